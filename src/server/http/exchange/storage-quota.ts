/** Applies storage quotas to a user's HTTP writes of attachments, accounts and `_security`, for their endpoints. */

import { limits } from '../../../core/config/config.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import type { StorageQuotaReservation } from '../../../storage/database/admission/storage-quota.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { HttpExchange } from './exchange.ts';

/** Undefined: the contents of the request may have any size. @throws TercetError `forbidden` */
export function reserveStorageQuota(exchange: HttpExchange, database: Database): StorageQuotaReservation | undefined {
  const { principal, handling, writeOptions } = exchange;
  if (principal.isAdmin || writeOptions.quota !== undefined) return writeOptions.quota;
  if (hasRecordSizeLimit(exchange, database) && database.name === '_users') throw recordTooLarge();
  const quota = database.admission.openQuotaReservation();
  if (quota === undefined) return undefined;
  exchange.whenOver(() => quota.release());
  exchange.handling = { ...handling, writeOptions: { ...writeOptions, quota } };
  return quota;
}

/**
 * Bounds a user's own document in `_users`, and a `_security`. They have a limit of their own, because a user must be able to
 * change a password or to remove a member while the database is full. A record that is larger already cannot grow.
 * @throws TercetError `forbidden`
 */
export function checkUserRecordSize(
  exchange: HttpExchange,
  database: Database,
  { before, bytes }: { readonly before: number; readonly bytes: number },
): void {
  const isTooLarge = bytes > Math.max(limits.userRecordBytesMax, before);
  if (isTooLarge && hasRecordSizeLimit(exchange, database)) throw recordTooLarge();
}

function hasRecordSizeLimit({ principal, services }: HttpExchange, { bytesMax, name }: Database): boolean {
  if (principal.isAdmin) return false;
  return name === '_users' ? services.userDatabases?.haveSize() === true : bytesMax !== undefined;
}

function recordTooLarge(): TercetError {
  const reason =
    `Only a server admin can give an account or a _security more than ${limits.userRecordBytesMax} bytes, ` +
    'or an attachment (userRecordBytesMax).';
  return failure('forbidden', reason, { limit: 'userRecordBytesMax' });
}
