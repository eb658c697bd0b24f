/** Limits the revisions that one transaction touches, for the handler of `_transact`: its write cannot yield. */

import { failure } from '../../../core/errors/errors.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { HttpExchange } from '../exchange/exchange.ts';

/** @throws TercetError `too_large` when the histories of the documents are too long together */
export async function checkTransactionRevisionCount(
  exchange: HttpExchange,
  database: Database,
  ids: readonly string[],
): Promise<void> {
  // One document alone is bounded by `documentRevisionsMax`.
  if (exchange.principal.isAdmin || ids.length < 2) return;
  const { touchedRevisionsMax } = exchange.services.http.limits;
  let count = 0;
  for (const id of ids) {
    count += database.countRevisions(id);
    if (count > touchedRevisionsMax) {
      const reason = `The documents have more than ${touchedRevisionsMax} revisions together (touchedRevisionsMax). Send fewer at once.`;
      throw failure('too_large', reason, { limit: 'touchedRevisionsMax' });
    }
    const pause = yieldIfTimeSliceOver(exchange.tenant);
    if (pause !== undefined) await pause;
  }
}
