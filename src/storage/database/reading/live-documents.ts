/**
 * The documents of a database that are not deleted, as of one sequence, and how they follow the by-sequence index.
 * live-list.ts stores this value and reads by it.
 *
 *     through 40: a 12, c 31, d 7        41 b   42 c deleted   43 a         through 43: a 43, b 41, d 7
 */

import { lowerBound } from '../../../core/runtime/lower-bound.ts';
import { sequenceOrBucketOfStoreKey } from '../../store/keys.ts';
import type { StoreEntry } from '../../store/store.ts';
import { decodeChangesFeedRecord } from '../storage/records.ts';

/** The keys are stored ones. */
export interface LiveDocuments {
  readonly through: number;
  /** In rising order. Each character is a byte of the id's key, so that these texts compare as the keys do. */
  readonly ids: readonly string[];
  /** The sequence of each id's latest change. */
  readonly sequences: readonly number[];
}

export const noLiveDocuments: LiveDocuments = { through: 0, ids: [], sequences: [] };

/** The list is read and written whole, so its ids may have only so many bytes. */
const idBytesMax = 4_000_000;

/**
 * @param changes all entries of the by-sequence index after `before.through`, up to `through`
 * @returns undefined when the list would be too long, or the work was stopped
 */
export async function advanceLiveDocuments(
  before: LiveDocuments,
  changes: AsyncIterable<readonly StoreEntry[]>,
  through: number,
  isStopped: () => boolean,
): Promise<LiveDocuments | undefined> {
  const added = new Map<string, number>();
  const replaced = new Set<number>();
  let bytes = 0;
  for await (const entries of changes) {
    for (const { key, value } of entries) {
      const record = decodeChangesFeedRecord(value);
      const id = Buffer.from(record.id).toString('latin1');
      const at = lowerBound(before.ids, id);
      if (before.ids[at] === id) replaced.add(at);
      if (record.deleted) continue;
      added.set(id, sequenceOrBucketOfStoreKey(key));
      bytes += id.length;
    }
    if (bytes > idBytesMax || isStopped()) return undefined;
  }
  if (added.size + replaced.size === 0) return { ...before, through };
  const [ids, sequences]: [string[], number[]] = [[], []];
  let next = 0;
  const keepUpTo = (end: number) => {
    for (; next < end; next++) {
      if (replaced.has(next)) continue;
      ids.push(before.ids[next]!);
      sequences.push(before.sequences[next]!);
      bytes += before.ids[next]!.length;
    }
  };
  for (const id of [...added.keys()].sort()) {
    keepUpTo(lowerBound(before.ids, id));
    ids.push(id);
    sequences.push(added.get(id)!);
  }
  keepUpTo(before.ids.length);
  return bytes > idBytesMax ? undefined : { through, ids, sequences };
}
