/** The rights that depend on a single document. The right to its database is checked before an operation begins. */

import type { DocumentRenderOptions } from '../../core/document/document.ts';
import { renderDocumentParts } from '../../core/document/document.ts';
import { parseLosslessJson, stringifyLosslessJson } from '../../core/document/json/lossless-json.ts';
import { TercetError } from '../../core/errors/errors.ts';
import type { DocumentAccessHooks } from '../../replication/services/node-services.ts';
import type { Database } from '../../storage/database/database.ts';
import { templatesDatabaseName } from '../../storage/database/databases.ts';
import type { DocumentRevision } from '../../storage/database/model.ts';
import {
  isDatabaseMember,
  readOnlyAccessError,
  requireDatabaseAdmin,
  requireServerAdmin,
} from '../access/database-security.ts';
import type { Caller } from './caller.ts';
import { requireJsonObject } from './json-arguments.ts';

export function documentAccessHooksOf(caller: Caller, database: Database): DocumentAccessHooks | undefined {
  const { access, sharing } = caller.services;
  return database.name === templatesDatabaseName ? sharing?.templateHooks : access.documentHooks?.(database.name);
}

/** Whether an admitted user may not write. A reader who is removed while his request runs stays one, and so gains nothing. */
export function isReadOnlyUser(caller: Caller, database: Database): boolean {
  return (
    documentAccessHooksOf(caller, database) === undefined && !isDatabaseMember(caller.principal, database.security())
  );
}

/** Refuses readers. Design documents control a database, so only its admins write them. @throws TercetError `unauthorized`, `forbidden` */
export function authorizeDocumentWrite(caller: Caller, database: Database, id: string): void {
  if (isReadOnlyUser(caller, database)) throw readOnlyAccessError();
  if (caller.principal.isAdmin || !id.startsWith('_design/')) return;
  requireDatabaseAdmin(caller.principal, database.security());
}

/**
 * A replicated revision can open a conflict. A user could keep an account or its roles in the losing side, which wins when an admin
 * deletes the other one. So where hooks guard documents, only admins replicate. @throws TercetError `unauthorized`, `forbidden`
 */
export function authorizeReplicatedWrite(caller: Caller, database: Database): void {
  if (documentAccessHooksOf(caller, database) !== undefined) requireServerAdmin(caller.principal);
}

/** The reason why the reader may not see a document; has to be known before any of it is sent. */
export function documentReadRefusal(
  caller: Caller,
  database: Database,
  document: DocumentRevision,
): TercetError | undefined {
  if (documentAccessHooksOf(caller, database) === undefined) return undefined;
  return refusalOf(() => renderDocumentForReader(caller, database, document));
}

/** The reason why the reader may not learn whether a document exists. */
export function documentExistenceRefusal(caller: Caller, database: Database, id: string): TercetError | undefined {
  const hooks = documentAccessHooksOf(caller, database);
  return hooks && refusalOf(() => hooks.beforeRead(id, caller.principal));
}

function refusalOf(action: () => void): TercetError | undefined {
  try {
    action();
    return undefined;
  } catch (error) {
    if (error instanceof TercetError) return error;
    throw error;
  }
}

/** For requests that reveal something about a document without showing it. @throws TercetError when a hook hides it */
export function requireDocumentReadAccess(caller: Caller, database: Database, document: DocumentRevision): void {
  const refusal = documentReadRefusal(caller, database, document);
  if (refusal !== undefined) throw refusal;
}

/** Applies the database's afterRead hook. Documents are parsed only for that hook. */
export function applyAfterReadHook(caller: Caller, database: Database, rendered: Uint8Array): Uint8Array {
  const hooks = documentAccessHooksOf(caller, database);
  if (hooks === undefined) return rendered;
  const document = requireJsonObject(parseLosslessJson(rendered));
  return Buffer.from(stringifyLosslessJson(hooks.afterRead(document, caller.principal)));
}

/** The document as its reader may see it, attachments as stubs. @throws TercetError when a hook hides it */
export function renderDocumentForReader(
  caller: Caller,
  database: Database,
  document: DocumentRevision,
  options?: DocumentRenderOptions,
): Uint8Array {
  const { head, rest } = renderDocumentParts(document, options);
  // Node's pool of buffers is several times faster than the array of `renderDocument`, which browsers use too.
  const rendered = Buffer.allocUnsafe(Buffer.byteLength(head) + rest.length);
  rendered.set(rest, rendered.write(head));
  return applyAfterReadHook(caller, database, rendered);
}
