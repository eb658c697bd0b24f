/**
 * Adds checksums to the values of an old data directory (format 1), one range of keys after the other, while the store
 * is in use. The LevelDB store encodes and decodes every value through it.
 *
 *   a b c d │ e f g h          keys before the boundary have checksums, later ones have none; new values follow the same rule
 *           └ the record of the last commit has the boundary, so values and boundary change together, even in a crash
 *
 * LevelDB shows a batch a moment before the store learns that it is written. So while a batch that moves the boundary
 * is being written, readers look up the boundary before and after they read.
 */

import { decodeStoreCommitRecord, type StoreCommitRecord, storeCommitRecordKey } from './commit-record.ts';
import { successorKey } from './keys.ts';
import { fullValueOfStorePut, type StorePutOperation } from './large-values.ts';
import type { LevelDb } from './leveldb-open.ts';
import { compareStoreKeys } from './sorted-key-value-map.ts';
import type { StoreOperation } from './store.ts';
import { appendChecksum, appendChecksumYielding, verifyAndStripChecksum } from './value-checksums.ts';

/** Small, because the event loop waits while a range gets its checksums. */
const batchEntriesMax = 2_000;
const batchBytes = 1_048_576;

/** The first key without a checksum; undefined when all values have one. */
export type ChecksumBackfillBoundary = StoreCommitRecord['noChecksumFrom'];

export interface ChecksumBackfillBatch {
  readonly operations: readonly StoreOperation[];
  /** The boundary after these operations. */
  readonly boundary: ChecksumBackfillBoundary;
}

function hasChecksum(key: Uint8Array, boundary: ChecksumBackfillBoundary): boolean {
  return boundary === undefined || compareStoreKeys(key, boundary) < 0;
}

/** V8 counts the bytes of all buffers, and collects the whole heap whenever they have grown by some dozens of megabytes. */
const scratch = new ArrayBuffer(262_144);

/** The bytes to store for a value: with a checksum before the boundary, without one behind it. The next call may overwrite them. */
export function encodeStoredValue(key: Uint8Array, value: Uint8Array, boundary: ChecksumBackfillBoundary): Uint8Array {
  return hasChecksum(key, boundary) ? appendChecksum(key, value, scratch) : value;
}

/** The stored bytes of a long value. They are made in several ticks of the event loop. */
export async function encodeLargeStoredValue(
  put: StorePutOperation,
  boundary: ChecksumBackfillBoundary,
): Promise<Uint8Array> {
  const { key, tail, value } = put;
  if (!hasChecksum(key, boundary)) return fullValueOfStorePut(put);
  return appendChecksumYielding(key, tail === undefined ? [value] : [value, tail]);
}

/** The value in the stored bytes; undefined when the disk changed it. */
export function decodeStoredValue(
  key: Uint8Array,
  stored: Uint8Array,
  boundary: ChecksumBackfillBoundary,
): Uint8Array | undefined {
  return hasChecksum(key, boundary) ? verifyAndStripChecksum(key, stored) : stored;
}

/** The boundary in the last visible batch. */
function readChecksumBackfillBoundary(level: LevelDb): ChecksumBackfillBoundary {
  const stored = level.getSync(storeCommitRecordKey);
  return stored && decodeStoreCommitRecord(stored, true)?.noChecksumFrom;
}

/** Reads while a batch that moves the boundary may become visible. Returns the boundary that held for the read. */
export function readWithChecksumBackfillBoundary<Result>(
  level: LevelDb,
  read: () => Result,
  discard: (result: Result) => void,
): { readonly result: Result; readonly boundary: ChecksumBackfillBoundary } {
  for (let boundary = readChecksumBackfillBoundary(level); ;) {
    const result = read();
    const now = readChecksumBackfillBoundary(level);
    if (isSameBoundary(boundary, now)) return { result, boundary };
    discard(result);
    boundary = now;
  }
}

/** The next values without checksums, and the boundary behind them. Writing them adds the checksums. */
export async function nextChecksumBackfillBatch(level: LevelDb, from: Uint8Array): Promise<ChecksumBackfillBatch> {
  const iterator = level.iterator({ gte: from, highWaterMarkBytes: batchBytes });
  try {
    const entries = await iterator.nextv(batchEntriesMax);
    const operations = entries.map(([key, value]): StoreOperation => ({ kind: 'put', key, value }));
    const last = operations.at(-1);
    return { operations, boundary: last && successorKey(last.key) };
  } finally {
    await iterator.close();
  }
}

function isSameBoundary(left: ChecksumBackfillBoundary, right: ChecksumBackfillBoundary): boolean {
  return left === right || (left !== undefined && right !== undefined && compareStoreKeys(left, right) === 0);
}
