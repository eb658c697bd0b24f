/**
 * Limits the size of design documents, users and `_security` before they are written. Every node parses
 * and copies such JSON in one step, and again for many later requests. Ordinary documents stay bytes, and need no such
 * limit.
 */

import { limits } from '../../core/config/config.ts';
import { bodyFieldNamesOf } from '../../core/document/document.ts';
import { type JsonObject, keysInSourceOrder } from '../../core/document/json/json-values.ts';
import { failure, type TercetError } from '../../core/errors/errors.ts';
import { isJsonWithinSize } from '../../core/query/selector.ts';
import type { Database } from '../../storage/database/database.ts';
import type { Caller } from './caller.ts';

/** Copying a field of a wide object takes as long as copying several values. */
const nameWeight = 4;

/**
 * @param namesOf the fields that count. By default these are not the attachments and the history of a document.
 * @throws TercetError `forbidden`, because replicators then skip the document and go on with the others
 */
export function limitSystemDocumentSize(
  { principal }: Caller,
  definition: JsonObject,
  namesOf: (definition: JsonObject) => readonly string[] = bodyFieldNamesOf,
): void {
  if (principal.isAdmin) return;
  const { definitionSizeMax } = limits;
  // The names are counted first, because copying very many fields takes long.
  if (keysInSourceOrder(definition).length * nameWeight <= definitionSizeMax) {
    const counted = Object.fromEntries(namesOf(definition).map((name) => [name, definition[name]]));
    if (isJsonWithinSize(counted, definitionSizeMax, nameWeight)) return;
  }
  const reason =
    `Only a server admin can give a design document, a user or _security more than ${definitionSizeMax} values ` +
    `(definitionSizeMax). A name counts as ${nameWeight}, and each 32 characters as one more.`;
  throw failure('forbidden', reason, { limit: 'definitionSizeMax' });
}

/**
 * Bounds a user's own document in `_users`, and a `_security`. They have a limit of their own, because a user must be able to
 * change a password or to remove a member while the database is full. A record that is larger already cannot grow.
 * @throws TercetError `forbidden`
 */
export function checkUserRecordSize(
  caller: Caller,
  database: Database,
  { before, bytes }: { readonly before: number; readonly bytes: number },
): void {
  const isTooLarge = bytes > Math.max(limits.userRecordBytesMax, before);
  if (isTooLarge && hasUserRecordSizeLimit(caller, database)) throw userRecordTooLargeError();
}

export function hasUserRecordSizeLimit({ principal, services }: Caller, { bytesMax, name }: Database): boolean {
  if (principal.isAdmin) return false;
  return name === '_users' ? services.userDatabases?.haveSize() === true : bytesMax !== undefined;
}

export function userRecordTooLargeError(): TercetError {
  const reason =
    `Only a server admin can give an account or a _security more than ${limits.userRecordBytesMax} bytes, ` +
    'or an attachment (userRecordBytesMax).';
  return failure('forbidden', reason, { limit: 'userRecordBytesMax' });
}
