/** What a request of a user may store while users' databases have a size. The database counts; see size-limit.ts. */

import { limits } from '../../config/config.ts';
import type { Room } from '../../database/admission/size-limit.ts';
import type { Database } from '../../database/database.ts';
import { failure, type TercetError } from '../../errors/errors.ts';
import type { Exchange } from './exchange.ts';

/** The room for the contents of a request. Undefined: they may have any size. @throws TercetError `forbidden` */
export function roomOf(exchange: Exchange, database: Database): Room | undefined {
  const { principal, terms, writeOptions } = exchange;
  if (principal.isAdmin || writeOptions.room !== undefined) return writeOptions.room;
  if (hasSmallRecords(exchange, database) && database.name === '_users') throw recordTooLarge();
  const room = database.admission.room();
  if (room === undefined) return undefined;
  exchange.whenOver(() => room.release());
  exchange.terms = { ...terms, writeOptions: { ...writeOptions, room } };
  return room;
}

/**
 * Bounds a user's own document in `_users`, and a `_security`. They have a limit of their own, because a user must be able to
 * change a password or to remove a member while the database is full. A record that is larger already cannot grow.
 * @throws TercetError `forbidden`
 */
export function requireSmallRecord(
  exchange: Exchange,
  database: Database,
  { before, bytes }: { readonly before: number; readonly bytes: number },
): void {
  const isTooLarge = bytes > Math.max(limits.userRecordBytesMax, before);
  if (isTooLarge && hasSmallRecords(exchange, database)) throw recordTooLarge();
}

function hasSmallRecords({ principal, services }: Exchange, { bytesMax, name }: Database): boolean {
  if (principal.isAdmin) return false;
  return name === '_users' ? services.userDatabases?.haveSize() === true : bytesMax !== undefined;
}

function recordTooLarge(): TercetError {
  const reason =
    `Only a server admin can give an account or a _security more than ${limits.userRecordBytesMax} bytes, ` +
    'or an attachment (userRecordBytesMax).';
  return failure('forbidden', reason, { limit: 'userRecordBytesMax' });
}
