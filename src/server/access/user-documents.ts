/**
 * The rules of the `_users` database: who may write and see a user document, and how its password is stored. HTTP
 * handlers run them as hooks on every read and write of such a document.
 *
 *   PUT /_users/org.couchdb.user:anna   { "name": "anna", "type": "user", "roles": ["staff"], "password": "…" }
 *   GET by anna                         { "name": "anna", "type": "user", "roles": ["staff"] }
 *   GET by an admin                     the same with the hash of the password
 *
 * Rules and words are CouchDB 3's: admins may do everything, and users may read and change their own document but not
 * its roles. Admins see hashes, so that users can sign in after an admin has copied the database and put it back with
 * any tool. Unlike in CouchDB, users do not see even their own hash. A document that is written back without password
 * and hash keeps the hash it had, so it is safe to read a document, change it and write it.
 */

import type { JsonObject } from '../../core/document/json/json-values.ts';
import { failure, TercetError } from '../../core/errors/errors.ts';
import type {
  ConfigSections,
  DocumentAccessHooks,
  NodeServices,
  Principal,
} from '../../replication/services/node-services.ts';
import type { Database } from '../../storage/database/database.ts';
import type { SecurityObject } from '../../storage/database/model.ts';
import { isPublicDatabase } from './database-security.ts';
import {
  type PasswordHash,
  passwordBytesMax,
  passwordHashFields,
  passwordHashFromFields,
  passwordHashToFields,
} from './password.ts';

export const userDocumentIdPrefix = 'org.couchdb.user:';

/** CouchDB's way to let everybody create users has two steps: a setting, and a `_security` of `_users` without members. */
export function settingsAllowSignUp(sections: ConfigSections | undefined, security: SecurityObject): boolean {
  return sections?.get('couchdb')?.get('users_db_security_editable') === 'true' && isPublicDatabase(security);
}

export function isSignUpOpen({ access, settings }: NodeServices, users: Database): boolean {
  return access.signUpByOption ?? settingsAllowSignUp(settings?.sections(), users.security());
}

export interface UserDocumentHooksContext {
  /** The stored document with this id, hashes included; undefined when there is none. */
  readonly current: (id: string) => JsonObject | undefined;
  readonly hash: (password: string, by: Principal) => Promise<PasswordHash>;
  /** Present where users must give their old password to set a new one, or to delete their account. @throws TercetError `unauthorized` */
  readonly checkOldPassword?: ((name: string, password: string) => unknown) | undefined;
  /** Whether the `_security` of `_users` names this user as an admin. */
  readonly isNamedAdmin?: ((principal: Principal) => boolean) | undefined;
  /** Runs before a client creates a user, and may refuse that. */
  readonly beforeCreation?: ((name: string, how: { readonly isReplicated: boolean }) => Promise<void>) | undefined;
  /** Runs before a client changes a user. */
  readonly beforeChange?: ((name: string) => Promise<void>) | undefined;
}

export function createUserDocumentHooks(context: UserDocumentHooksContext): DocumentAccessHooks {
  /** Looks only at the id, so that the answer is the same whether or not the user exists. */
  const requireOwn = (id: string, principal: Principal): void => {
    if (principal.isAdmin) return;
    if (principal.name === undefined) throw failure('unauthorized');
    if (id === `${userDocumentIdPrefix}${principal.name}`) return;
    if (context.isNamedAdmin?.(principal) !== true) throw failure('not_found');
    throw failure('forbidden', 'Only server admins may read and write other users. Admins of _users may not.');
  };
  return {
    async beforeEdit(edit, principal) {
      // The other node has checked its revisions, and they must stay as they are.
      if (principal.isPeer) return edit;
      const id = String(edit._id);
      requireOwn(id, principal);
      // A password would outlive the token, and the provider could not block the person any more.
      if (principal.by === 'token') throw failure('forbidden', 'A token of an identity provider cannot change a user.');
      if (id.startsWith('_design/')) return edit;
      const current = context.current(id);
      if (current !== undefined && !principal.isAdmin) await requireOldPassword(edit, principal, context);
      if (edit._deleted === true) return omitFields(edit, ['password', 'old_password']);
      checkUserDocument(edit, principal, current);
      // The body of a request can arrive long after its login was checked.
      if (current === undefined && !principal.isAdmin && principal.by !== 'anonymous')
        throw failure('forbidden', 'This user was deleted. Only a server admin can create it again.');
      if (current === undefined)
        await context.beforeCreation?.(String(edit.name), { isReplicated: edit._rev !== undefined });
      else await context.beforeChange?.(String(edit.name));
      return withHash(edit, principal, current, context);
    },
    beforeRead: requireOwn,
    afterRead(document, principal) {
      // Peers are admins too, so replication copies hashes.
      if (principal.isAdmin) return document;
      requireOwn(String(document._id), principal);
      return omitFields(document, passwordHashFields);
    },
  };
}

/** @throws TercetError `forbidden` with CouchDB's reasons */
function checkUserDocument(edit: JsonObject, principal: Principal, current: JsonObject | undefined): void {
  const { name, roles } = edit;
  const refuse = (reason: string) => failure('forbidden', reason);
  if (edit.type !== 'user') throw refuse('doc.type must be user');
  if (typeof name !== 'string' || name === '') throw refuse('doc.name is required');
  if (!Array.isArray(roles)) throw refuse(roles === undefined ? 'doc.roles must exist' : 'doc.roles must be an array');
  if (!roles.every((role) => typeof role === 'string')) throw refuse('doc.roles can only contain strings');
  if (edit._id !== `${userDocumentIdPrefix}${name}`) throw refuse('Doc ID must be of the form org.couchdb.user:name');
  if (name.includes(':')) throw refuse('Character `:` is not allowed in usernames.');
  if (!roles.every(isGrantableRole)) throw refuse('No system roles (starting with underscore) in users db.');
  if (!principal.isAdmin && !sameRoles(roles, current?.roles)) throw refuse('Only _admin may edit roles');
}

async function requireOldPassword(
  edit: JsonObject,
  { name = '' }: Principal,
  { checkOldPassword }: UserDocumentHooksContext,
): Promise<void> {
  const keepsAccount = edit._deleted !== true && (edit.password ?? null) === null;
  if (checkOldPassword === undefined || keepsAccount) return;
  if (typeof edit.old_password !== 'string')
    throw failure('forbidden', 'To set a new password or delete the account, send the present one as old_password.');
  try {
    await checkOldPassword(name, edit.old_password);
  } catch (error) {
    // An app takes a 401 for the end of its session.
    const isWrong = error instanceof TercetError && error.code === 'unauthorized';
    throw isWrong ? failure('forbidden', 'The old password is incorrect.', { subcode: 'wrong_password' }) : error;
  }
}

/** The only system role that an account may have, under CouchDB's name. It shows the state of nodes, and no data. */
export const metricsReaderRole = '_metrics';

/** A replicated user or a token may name the role `_admin`, but only the node's options and settings make admins. */
export function isGrantableRole(role: unknown): role is string {
  return typeof role === 'string' && (!role.startsWith('_') || role === metricsReaderRole);
}

function sameRoles(roles: readonly string[], current: unknown): boolean {
  const before: readonly unknown[] = Array.isArray(current) ? current : [];
  return roles.length === before.length && roles.every((role) => before.includes(role));
}

async function withHash(
  edit: JsonObject,
  principal: Principal,
  current: JsonObject | undefined,
  { hash }: UserDocumentHooksContext,
): Promise<JsonObject> {
  const { password } = edit;
  const bare = omitFields(edit, ['password', 'old_password', ...passwordHashFields]);
  if (password !== undefined && password !== null) {
    if (typeof password !== 'string' || password === '') {
      throw failure('bad_request', 'A password must be a string that is not empty.');
    }
    if (Buffer.byteLength(password) > passwordBytesMax) {
      throw failure('bad_request', `A password has at most ${passwordBytesMax} bytes.`);
    }
    return { ...bare, ...passwordHashToFields(await hash(password, principal)) };
  }
  // An admin may write a hash, for example when moving users from CouchDB or restoring a backup. Other users may not,
  // because the hash decides how costly a login is. The hash fields stay as they came: other nodes may know the
  // revision by its digest.
  if (principal.isAdmin && (edit.derived_key ?? edit.password_sha ?? null) !== null) {
    if (passwordHashFromFields(edit) !== undefined) return omitFields(edit, ['password']);
    const reason = 'This password hash cannot be checked: use the schemes of CouchDB, or send a password.';
    throw failure('forbidden', reason);
  }
  return { ...bare, ...pickFields(current ?? {}, passwordHashFields) };
}

function omitFields(document: JsonObject, fields: readonly string[]): JsonObject {
  return Object.fromEntries(Object.entries(document).filter(([field]) => !fields.includes(field)));
}

function pickFields(document: JsonObject, fields: readonly string[]): JsonObject {
  return Object.fromEntries(Object.entries(document).filter(([field]) => fields.includes(field)));
}
