/** Applies storage quotas to a user's HTTP writes of attachments, for their endpoints. */

import type { StorageQuotaReservation } from '../../../storage/database/admission/storage-quota.ts';
import type { Database } from '../../../storage/database/database.ts';
import { hasUserRecordSizeLimit, userRecordTooLargeError } from '../../operations/system-document-size.ts';
import type { HttpExchange } from './exchange.ts';

/** Undefined: the contents of the request may have any size. @throws TercetError `forbidden` */
export function reserveStorageQuota(exchange: HttpExchange, database: Database): StorageQuotaReservation | undefined {
  const { principal, handling, writeOptions } = exchange;
  if (principal.isAdmin || writeOptions.quota !== undefined) return writeOptions.quota;
  if (hasUserRecordSizeLimit(exchange, database) && database.name === '_users') throw userRecordTooLargeError();
  const quota = database.admission.openQuotaReservation();
  if (quota === undefined) return undefined;
  exchange.whenOver(() => quota.release());
  exchange.handling = { ...handling, writeOptions: { ...writeOptions, quota } };
  return quota;
}
