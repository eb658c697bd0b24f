/** Limits the revisions that one transaction touches, for transact.ts: its write cannot yield. */

import { failure } from '../../core/errors/errors.ts';
import { yieldIfTimeSliceOver } from '../../core/runtime/time-slices.ts';
import type { Database } from '../../storage/database/database.ts';
import type { Caller } from './caller.ts';

/** @throws TercetError `too_large` when the histories of the documents are too long together */
export async function checkTransactionRevisionCount(
  caller: Caller,
  database: Database,
  ids: readonly string[],
): Promise<void> {
  // One document alone is bounded by `documentRevisionsMax`.
  if (caller.principal.isAdmin || ids.length < 2) return;
  const { touchedRevisionsMax } = caller.services.http.limits;
  let count = 0;
  for (const id of ids) {
    count += database.countRevisions(id);
    if (count > touchedRevisionsMax) {
      const reason = `The documents have more than ${touchedRevisionsMax} revisions together (touchedRevisionsMax). Send fewer at once.`;
      throw failure('too_large', reason, { limit: 'touchedRevisionsMax' });
    }
    const pause = yieldIfTimeSliceOver(caller.tenant);
    if (pause !== undefined) await pause;
  }
}
