/** Finds the account of a login name among server admins and in `_users`, for authentication (authentication.ts). */

import type { JsonObject } from '../../core/document/json/json-values.ts';
import { BoundedMap } from '../../core/runtime/bounded-map.ts';
import type { DocumentRevision } from '../../storage/database/model.ts';
import { cacheKeyOfRevision } from '../../storage/database/reading/revision-cache-key.ts';
import type { KeyRing } from './key-ring.ts';
import { type LoginAccount, sessionTagsOfHash } from './login-account.ts';
import { passwordHashFromFields } from './password.ts';
import type { ServerAdmins } from './server-admins.ts';
import { isGrantableRole, userDocumentIdPrefix } from './user-documents.ts';

export interface AccountLookupContext {
  readonly admins: Pick<ServerAdmins, 'find'>;
  /** The winning revision of a document of `_users`. @throws TercetError when users cannot be read */
  readonly readUser: (id: string) => DocumentRevision | undefined;
  readonly loginKeys: KeyRing;
}

const cachedMax = 10_000;

/** `find` throws a TercetError for every name but those of admins, when users cannot be read. */
export function createAccountLookup({ admins, loginKeys, readUser }: AccountLookupContext) {
  // Reading a document's bytes as JSON for every request would cost more than the rest of authentication.
  const users = new BoundedMap<string, LoginAccount>(cachedMax);
  return {
    find(name: string): LoginAccount | undefined {
      const admin = admins.find(name);
      if (admin !== undefined) return admin;
      const stored = readUser(`${userDocumentIdPrefix}${name}`);
      const cached = users.get(name);
      if (cached !== undefined && stored !== undefined && cached.state === cacheKeyOfRevision(stored)) return cached;
      const account = stored && userAccount(name, stored, loginKeys);
      if (account === undefined) users.delete(name);
      else users.set(name, account);
      return account;
    },
  };
}

function userAccount(name: string, stored: DocumentRevision, loginKeys: KeyRing): LoginAccount | undefined {
  const document = JSON.parse(Buffer.from(stored.body).toString()) as JsonObject;
  const hash = passwordHashFromFields(document);
  if (hash === undefined || document.name !== name) return undefined;
  const roles = Array.isArray(document.roles) ? document.roles : [];
  const sessionTags = sessionTagsOfHash(loginKeys, hash);
  return {
    name,
    roles: roles.filter(isGrantableRole),
    isAdmin: false,
    hash,
    state: cacheKeyOfRevision(stored),
    sessionTags,
  };
}
