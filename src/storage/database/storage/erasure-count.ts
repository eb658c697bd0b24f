/** Tells the node's erasure task that somebody has asked to erase data of a database. */

import type { Database } from '../database.ts';

/**
 * Grows with each purge and each requested compaction, also when they come in a snapshot. In `_users` it grows with every change
 * but the creation of an account, so that a deleted profile or a former password needs no request.
 */
export function erasureCountOf(database: Database): number {
  const { documents, lastSequence, purgeSequence } = database.counters;
  const ofAccounts = database.name === '_users' ? lastSequence - documents : 0;
  return purgeSequence + (database.applySettings().compactions ?? 0) + ofAccounts;
}
