/**
 * Records the documents that left the changes feed without a row: purged ones, and deleted ones that were forgotten.
 * Write batches add to the record. Indexes follow the feed, so index-feed.ts tells them of these documents from here.
 *
 * The record has the ids of the last thousand purged documents. An index must be built again when it is further behind,
 * or when it has not seen a deletion that was forgotten since.
 */

import { isDamagedDataError } from '../../store/damaged-values.ts';
import { type DatabaseKeyBuilder, databaseKeyKinds } from '../../store/keys.ts';
import type { StoreReader } from '../../store/store.ts';
import { type DocumentHead, decodeJsonRecord } from '../storage/records.ts';

const idsMax = 1_000;
const beyondAll = 1_000_000_000_000;

export type RemovedDocument = Pick<DocumentHead, 'deleted' | 'id' | 'sequence'>;

export interface PurgedDocumentsRecord {
  /** The number of documents that were purged so far. */
  readonly purged: number;
  /** The ids of the last purged documents, oldest first. */
  readonly ids: readonly string[];
  /** The highest place of a deletion that was forgotten or purged. */
  readonly forgottenPlace: number;
}

export function readPurgedDocumentsRecord({
  keys,
  store,
}: {
  readonly keys: DatabaseKeyBuilder;
  readonly store: StoreReader;
}): PurgedDocumentsRecord {
  try {
    const record = store.get(keys.single(databaseKeyKinds.vanished));
    if (record === undefined) return { purged: 0, ids: [], forgottenPlace: 0 };
    return decodeJsonRecord(record);
  } catch (error) {
    if (!isDamagedDataError(error)) throw error;
    // No index has reached such a number, so every index is built again.
    return { purged: beyondAll, ids: [], forgottenPlace: 0 };
  }
}

export function appendToPurgedDocsRecord(
  before: PurgedDocumentsRecord,
  documents: readonly RemovedDocument[],
): Uint8Array {
  const purged = documents.filter(({ deleted }) => !deleted).map(({ id }) => id);
  const forgotten = documents.filter(({ deleted }) => deleted).map(({ sequence }) => sequence);
  const now: PurgedDocumentsRecord = {
    purged: before.purged + purged.length,
    ids: [...before.ids, ...purged].slice(-idsMax),
    forgottenPlace: forgotten.reduce((highest, place) => Math.max(highest, place), before.forgottenPlace),
  };
  return Buffer.from(JSON.stringify(now));
}

/**
 * The purged documents that an index must remove.
 * @param seen the number of purged documents that it knows, and the place up to which it has followed the feed
 * @returns undefined when the index has missed a change that is no longer known
 */
export function purgedDocumentIdsSince(
  { forgottenPlace, ids, purged }: PurgedDocumentsRecord,
  seen: { readonly purged: number; readonly place: number },
): readonly string[] | undefined {
  const missed = purged - seen.purged;
  if (missed < 0 || missed > ids.length || forgottenPlace > seen.place) return undefined;
  return missed === 0 ? [] : ids.slice(-missed);
}
