/**
 * Stores which document ids belong to each bucket of a leaderless database's Merkle tree (merkle-tree.ts), so that
 * anti-entropy can compare a bucket without reading the whole database.
 *
 * An id arrives in the delta of the batch that brought its document (merkle-tree.ts). Once {@link
 * pendingMerkleBucketDocIdsMax} ids wait in deltas, a batch flushes them into records of 32 buckets each, and the deltas start
 * empty again:
 *
 *     delta 7   … a, b     delta 8   … c          waiting; in memory in the same encoding
 *     span 0    record 5   a, x · record 8   b    flushed; read only for comparisons
 *
 * A record for each id would cost a new document a third of what its Merkle tree costs. Ids of deleted documents stay
 * until a compaction, so callers must check whether the document exists.
 */

import { merkleBucketCount } from '../../../core/leaderless/merkle-buckets.ts';
import { type DatabaseKeyBuilder, databaseKeyKinds, parseLegacyMerkleBucketIdKey } from '../../store/keys.ts';
import type { StoreEntry, StoreOperation } from '../../store/store.ts';
import type { DatabaseStoreAndKeyBuilder } from '../context.ts';

export interface MerkleBucketAndDocumentId {
  readonly bucket: number;
  readonly id: string;
}

/** Many ids as {@link encodeMerkleBucketDocIds} writes them. An object for each id would cost more than everything else here. */
export interface EncodedMerkleBucketDocIds {
  readonly bytes: Uint8Array;
  readonly count: number;
}

/** Opening a database reads up to this many ids. Flushing them delays writes for the same time. */
export const pendingMerkleBucketDocIdsMax = 32_768;
const spanBuckets = 32;
const spanCount = merkleBucketCount / spanBuckets;
/** Code units below this are ASCII, and lengths below it take one byte. */
const ascii = 0x80;

const emptyBuffer = new Uint8Array(0);
const decoder = new TextDecoder();

export class MerkleBucketDocIdIndex {
  readonly #context: DatabaseStoreAndKeyBuilder;
  /** Holds the waiting ids one after the other, and has capacity for more. */
  #buffer = emptyBuffer;
  #waitingBytes = 0;
  #waitingCount = 0;
  /** Whether there were records of ids at the first use. Most databases are too small to have any, and then need no scans. */
  #hadRecords: Promise<boolean> | undefined;
  #hasFlushed = false;

  /** @param waiting the ids that the deltas contain */
  constructor(context: DatabaseStoreAndKeyBuilder, waiting: readonly EncodedMerkleBucketDocIds[]) {
    this.#context = context;
    for (const ids of waiting) this.#wait(ids);
  }

  /** The ids that are not flushed yet, as the deltas encode them. */
  get waiting(): EncodedMerkleBucketDocIds {
    return { bytes: this.#buffer.subarray(0, this.#waitingBytes), count: this.#waitingCount };
  }

  get waitingCount(): number {
    return this.#waitingCount;
  }

  /** The ids of one bucket, sorted. Some may belong to deleted documents. */
  async of(bucket: number): Promise<string[]> {
    const { keys, store } = this.#context;
    const first = bucket - (bucket % spanBuckets);
    // If the search fails, the scan below reports the cause.
    this.#hadRecords ??= this.#findRecord().catch(() => true);
    const scan = (await this.#hadRecords) || this.#hasFlushed ? store.scan(keys.bucketIdsOf(first, spanBuckets)) : [];
    const ids = new Set<string>();
    for (const { id } of decodeMerkleBucketDocIds(this.waiting.bytes, 0, bucket)) ids.add(id);
    for await (const entries of scan) {
      for (const entry of entries) for (const { id } of bucketedIdsIn(entry, bucket)) ids.add(id);
    }
    return [...ids].sort();
  }

  async #findRecord(): Promise<boolean> {
    const { keys, store } = this.#context;
    for await (const _ of store.scan(keys.range(databaseKeyKinds.bucketIds), { keysOnly: true, limit: 1 })) return true;
    return false;
  }

  /** Takes over the ids of a batch that is durable now. */
  adopt(added: EncodedMerkleBucketDocIds, areFlushed: boolean): void {
    if (!areFlushed) return this.#wait(added);
    this.#hasFlushed = true;
    this.#buffer = emptyBuffer;
    this.#waitingBytes = 0;
    this.#waitingCount = 0;
  }

  #wait(ids: EncodedMerkleBucketDocIds): void {
    if (ids.count === 0) return;
    const end = this.#waitingBytes + ids.bytes.length;
    if (end > this.#buffer.length) {
      const grown = new Uint8Array(Math.ceil(1.5 * end));
      grown.set(this.#buffer);
      this.#buffer = grown;
    }
    this.#buffer.set(ids.bytes, this.#waitingBytes);
    this.#waitingBytes = end;
    this.#waitingCount += ids.count;
  }
}

/** Writes ids into new records. @param number one that no record has yet, or only records that are deleted with this batch */
export function writeMerkleBucketDocIdRecords(
  ids: readonly EncodedMerkleBucketDocIds[],
  { keys, number }: { readonly keys: DatabaseKeyBuilder; readonly number: number },
  operations: StoreOperation[],
): void {
  const lengths = new Uint32Array(spanCount);
  for (const { bytes } of ids) {
    for (let at = 0, end = 0; at < bytes.length; at = end) {
      end = endOfEntry(bytes, at);
      lengths[spanAt(bytes, at)]! += end - at;
    }
  }
  const records = Array.from(lengths, (length) => (length === 0 ? undefined : Buffer.allocUnsafe(length)));
  const offsets = new Uint32Array(spanCount);
  for (const { bytes } of ids) {
    for (let at = 0, end = 0; at < bytes.length; at = end) {
      end = endOfEntry(bytes, at);
      const span = spanAt(bytes, at);
      records[span]!.set(bytes.subarray(at, end), offsets[span]);
      offsets[span]! += end - at;
    }
  }
  for (const [span, value] of records.entries()) {
    if (value === undefined) continue;
    operations.push({ kind: 'put', key: keys.bucketIds(span * spanBuckets, number), value });
  }
}

function spanAt(bytes: Uint8Array, at: number): number {
  return Math.floor(bucketAt(bytes, at) / spanBuckets);
}

function bucketAt(bytes: Uint8Array, at: number): number {
  return (bytes[at]! << 8) | bytes[at + 1]!;
}

interface SpanRecords {
  readonly keys: readonly Uint8Array[];
  readonly ids: readonly MerkleBucketAndDocumentId[];
}

/** All records of ids, one span after the other. */
export async function* scanMerkleBucketDocIdRecords({
  keys,
  store,
}: DatabaseStoreAndKeyBuilder): AsyncGenerator<SpanRecords> {
  let [first, found, ids]: [number, Uint8Array[], MerkleBucketAndDocumentId[]] = [0, [], []];
  for await (const entries of store.scan(keys.range(databaseKeyKinds.bucketIds))) {
    for (const entry of entries) {
      for (const bucketed of bucketedIdsIn(entry)) {
        if (bucketed.bucket >= first + spanBuckets) {
          if (found.length > 0) yield { keys: found, ids };
          [first, found, ids] = [bucketed.bucket - (bucketed.bucket % spanBuckets), [], []];
        }
        ids.push(bucketed);
        if (found.at(-1) !== entry.key) found.push(entry.key);
      }
    }
  }
  if (found.length > 0) yield { keys: found, ids };
}

/** Replaces the records of a span by one without repetitions, if that removes ids of deleted documents. */
export function compactMerkleBucketDocIdRecords(
  { ids, keys: found }: SpanRecords,
  keys: DatabaseKeyBuilder,
  exists: (id: string) => boolean,
): StoreOperation[] {
  const existing = new Map(ids.filter(({ id }) => exists(id)).map((bucketed) => [bucketed.id, bucketed]));
  if (existing.size === ids.length) return [];
  const operations: StoreOperation[] = found.map((key) => ({ kind: 'delete', key }));
  // Number 0 is free: a record with it is among those deleted here, because flushing batches always use new numbers.
  const kept = [...existing.values()];
  writeMerkleBucketDocIdRecords(
    [{ bytes: encodeMerkleBucketDocIds(kept, 0), count: kept.length }],
    { keys, number: 0 },
    operations,
  );
  return operations;
}

/** `headerBytes` empty bytes, then for each id: u16 bucket · length of the id in groups of seven bits, low first · id */
export function encodeMerkleBucketDocIds(ids: readonly MerkleBucketAndDocumentId[], headerBytes: number): Buffer {
  let bytesMax = headerBytes;
  for (const { id } of ids) bytesMax += 6 + 3 * id.length;
  const bytes = Buffer.allocUnsafe(bytesMax);
  let at = headerBytes;
  for (const { bucket, id } of ids) {
    bytes[at] = bucket >>> 8;
    bytes[at + 1] = bucket;
    at = writeAscii(bytes, at + 2, id) ?? writeText(bytes, at + 2, id);
  }
  return bytes.subarray(0, at);
}

/** Most ids are short and ASCII, for which a loop is faster than an encoder. Undefined for other ids. */
function writeAscii(bytes: Uint8Array, start: number, id: string): number | undefined {
  if (id.length >= ascii) return undefined;
  bytes[start] = id.length;
  for (let index = 0; index < id.length; index += 1) {
    const unit = id.charCodeAt(index);
    if (unit >= ascii) return undefined;
    bytes[start + 1 + index] = unit;
  }
  return start + 1 + id.length;
}

function writeText(bytes: Buffer, start: number, id: string): number {
  let at = start;
  let rest = Buffer.byteLength(id);
  for (; rest >= 0x80; rest >>>= 7) bytes[at++] = (rest & 0x7f) | 0x80;
  bytes[at++] = rest;
  return at + bytes.write(id, at);
}

/** Decodes ids that {@link encodeMerkleBucketDocIds} wrote from `start` on; with `wanted`, only those of this bucket. */
export function decodeMerkleBucketDocIds(
  bytes: Uint8Array,
  start: number,
  wanted?: number,
): MerkleBucketAndDocumentId[] {
  const ids: MerkleBucketAndDocumentId[] = [];
  for (let at = start, end = 0; at < bytes.length; at = end) {
    const bucket = bucketAt(bytes, at);
    const { idStart, idEnd } = rangeOfId(bytes, at);
    end = idEnd;
    if (wanted === undefined || bucket === wanted)
      ids.push({ bucket, id: decoder.decode(bytes.subarray(idStart, idEnd)) });
  }
  return ids;
}

export function sliceEncodedMerkleBucketDocIds(bytes: Uint8Array, start: number): EncodedMerkleBucketDocIds {
  let count = 0;
  for (let at = start; at < bytes.length; at = endOfEntry(bytes, at)) count += 1;
  return { bytes: bytes.subarray(start), count };
}

function endOfEntry(bytes: Uint8Array, at: number): number {
  const length = bytes[at + 2]!;
  return length < ascii ? at + 3 + length : rangeOfId(bytes, at).idEnd;
}

function rangeOfId(bytes: Uint8Array, start: number): { readonly idStart: number; readonly idEnd: number } {
  let at = start + 2;
  let [length, shift] = [0, 0];
  for (; bytes[at]! >= 0x80; at++, shift += 7) length |= (bytes[at]! & 0x7f) << shift;
  length |= bytes[at]! << shift;
  return { idStart: at + 1, idEnd: at + 1 + length };
}

function bucketedIdsIn({ key, value }: StoreEntry, wanted?: number): readonly MerkleBucketAndDocumentId[] {
  const legacy = parseLegacyMerkleBucketIdKey(key);
  if (legacy === undefined) return decodeMerkleBucketDocIds(value, 0, wanted);
  return wanted === undefined || legacy.bucket === wanted ? [legacy] : [];
}
