/**
 * Tells the key-value store when a database gets many new documents, so that the store can prepare for lookups of ids
 * that it does not have. `Database` calls it after each write batch.
 */

import { databaseKeyKinds } from '../store/keys.ts';
import type { ServerDatabaseContext } from './context.ts';
import type { DatabaseCounters } from './writing/write-batch.ts';

/** A store that expects new ids saves so much for each of them that a scan of this many documents is paid for. */
const scannedPerNewDocument = 16;
const scannedBytesPerDocument = 1_000;
const newDocumentsMin = 1_000;

/** Waits until the new documents are worth a scan of all. @returns `unreported` for the next call */
export function tellStoreToExpectNewIds(
  { keys, store }: ServerDatabaseContext,
  unreported: number,
  before: DatabaseCounters,
  now: DatabaseCounters,
): number {
  const heads = now.documents + now.tombstones;
  const added = unreported + heads - before.documents - before.tombstones;
  const scanCost = heads + now.bodyBytes / scannedBytesPerDocument;
  if (added < Math.max(newDocumentsMin, scanCost / scannedPerNewDocument)) return added;
  store.expectNewKeys?.(keys.range(databaseKeyKinds.head), heads);
  return 0;
}
