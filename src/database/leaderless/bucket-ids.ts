/**
 * Lists the documents in each bucket of the hash tree, so that a comparison does not have to read the whole database.
 *
 * An id arrives in the delta of the batch that brought its document (hash-tree.ts). Once {@link waitingMax} ids wait in
 * deltas, a batch gathers them into records of 32 buckets each, and the deltas start empty again:
 *
 *     delta 7   … a, b     delta 8   … c          waiting; in memory in the same encoding
 *     stretch 0   record 5   a, x · record 8   b  gathered; read only for comparisons
 *
 * A record for each id would cost a new document a third of what its hash tree costs. Ids of deleted documents stay
 * until a compaction, so callers must check whether the document exists.
 */

import { bucketCount } from '../../leaderless/core/hash-buckets.ts';
import type { DatabaseKeys } from '../../store/keys.ts';
import { earlierBucketId, keyKinds } from '../../store/keys.ts';
import type { Entry, Operation, Store } from '../../store/store.ts';

export interface PlacedId {
  readonly bucket: number;
  readonly id: string;
}

/** Many ids as {@link encodePlacedIds} writes them. An object for each id would cost more than everything else here. */
export interface EncodedIds {
  readonly bytes: Uint8Array;
  readonly count: number;
}

interface BucketIdsContext {
  readonly store: Store;
  readonly keys: DatabaseKeys;
}

/** Opening a database reads up to this many ids. Gathering them delays writes for the same time. */
export const waitingMax = 32_768;
/** The number of buckets in one record. */
const stretchBuckets = 32;
const stretchCount = bucketCount / stretchBuckets;
/** Code units below this are ASCII, and lengths below it take one byte. */
const ascii = 0x80;

const noRoom = new Uint8Array(0);
const decoder = new TextDecoder();

export class BucketIds {
  readonly #context: BucketIdsContext;
  /** Holds the waiting ids one after the other, and has room for more. */
  #room = noRoom;
  #waitingBytes = 0;
  #waitingCount = 0;

  /** @param waiting the ids that the deltas contain */
  constructor(context: BucketIdsContext, waiting: readonly EncodedIds[]) {
    this.#context = context;
    for (const ids of waiting) this.#wait(ids);
  }

  /** The ids that are not gathered yet, as the deltas encode them. */
  get waiting(): EncodedIds {
    return { bytes: this.#room.subarray(0, this.#waitingBytes), count: this.#waitingCount };
  }

  get waitingCount(): number {
    return this.#waitingCount;
  }

  /** The ids of one bucket, sorted. Some may belong to deleted documents. */
  async of(bucket: number): Promise<string[]> {
    const { keys, store } = this.#context;
    const first = bucket - (bucket % stretchBuckets);
    const scan = store.scan(keys.bucketIdsOf(first, stretchBuckets));
    const ids = new Set<string>();
    for (const { id } of decodePlacedIds(this.waiting.bytes, 0, bucket)) ids.add(id);
    for await (const entries of scan) {
      for (const entry of entries) for (const { id } of placedIn(entry, bucket)) ids.add(id);
    }
    return [...ids].sort();
  }

  /** Takes over the ids of a turn that is durable now. */
  adopt(came: EncodedIds, areGathered: boolean): void {
    if (!areGathered) return this.#wait(came);
    this.#room = noRoom;
    this.#waitingBytes = 0;
    this.#waitingCount = 0;
  }

  #wait(ids: EncodedIds): void {
    if (ids.count === 0) return;
    const end = this.#waitingBytes + ids.bytes.length;
    if (end > this.#room.length) {
      const grown = new Uint8Array(Math.ceil(1.5 * end));
      grown.set(this.#room);
      this.#room = grown;
    }
    this.#room.set(ids.bytes, this.#waitingBytes);
    this.#waitingBytes = end;
    this.#waitingCount += ids.count;
  }
}

/** Writes ids into new records. @param number one that no record has yet, or only records that are deleted with this batch */
export function gather(
  ids: readonly EncodedIds[],
  { keys, number }: { readonly keys: DatabaseKeys; readonly number: number },
  operations: Operation[],
): void {
  const lengths = new Uint32Array(stretchCount);
  for (const { bytes } of ids) {
    for (let at = 0, end = 0; at < bytes.length; at = end) {
      end = endOfPlaced(bytes, at);
      lengths[stretchAt(bytes, at)]! += end - at;
    }
  }
  const records = Array.from(lengths, (length) => (length === 0 ? undefined : Buffer.allocUnsafe(length)));
  const filled = new Uint32Array(stretchCount);
  for (const { bytes } of ids) {
    for (let at = 0, end = 0; at < bytes.length; at = end) {
      end = endOfPlaced(bytes, at);
      const stretch = stretchAt(bytes, at);
      records[stretch]!.set(bytes.subarray(at, end), filled[stretch]);
      filled[stretch]! += end - at;
    }
  }
  for (const [stretch, value] of records.entries()) {
    if (value === undefined) continue;
    operations.push({ kind: 'put', key: keys.bucketIds(stretch * stretchBuckets, number), value });
  }
}

function stretchAt(bytes: Uint8Array, at: number): number {
  return Math.floor(bucketAt(bytes, at) / stretchBuckets);
}

function bucketAt(bytes: Uint8Array, at: number): number {
  return (bytes[at]! << 8) | bytes[at + 1]!;
}

/** All records and ids of one stretch. */
interface StretchRecords {
  readonly keys: readonly Uint8Array[];
  readonly ids: readonly PlacedId[];
}

/** All records of ids, one stretch after the other. */
export async function* stretchesIn({ keys, store }: BucketIdsContext): AsyncGenerator<StretchRecords> {
  let [first, found, ids]: [number, Uint8Array[], PlacedId[]] = [0, [], []];
  for await (const entries of store.scan(keys.range(keyKinds.bucketIds))) {
    for (const entry of entries) {
      for (const placed of placedIn(entry)) {
        if (placed.bucket >= first + stretchBuckets) {
          if (found.length > 0) yield { keys: found, ids };
          [first, found, ids] = [placed.bucket - (placed.bucket % stretchBuckets), [], []];
        }
        ids.push(placed);
        if (found.at(-1) !== entry.key) found.push(entry.key);
      }
    }
  }
  if (found.length > 0) yield { keys: found, ids };
}

/** Replaces the records of a stretch by one without repetitions, if that removes ids of deleted documents. */
export function tidied(
  { ids, keys: found }: StretchRecords,
  keys: DatabaseKeys,
  isThere: (id: string) => boolean,
): Operation[] {
  const there = new Map(ids.filter(({ id }) => isThere(id)).map((placed) => [placed.id, placed]));
  if (there.size === ids.length) return [];
  const operations: Operation[] = found.map((key) => ({ kind: 'delete', key }));
  // Number 0 is free: a record with it is among those deleted here, because gathering batches always use new numbers.
  const kept = [...there.values()];
  gather([{ bytes: encodePlacedIds(kept, 0), count: kept.length }], { keys, number: 0 }, operations);
  return operations;
}

/** `room` empty bytes, then for each id: u16 bucket · length of the id in groups of seven bits, low first · id */
export function encodePlacedIds(ids: readonly PlacedId[], room: number): Buffer {
  let bytesMax = room;
  for (const { id } of ids) bytesMax += 6 + 3 * id.length;
  const bytes = Buffer.allocUnsafe(bytesMax);
  let at = room;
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

/** Decodes ids that {@link encodePlacedIds} wrote from `start` on; with `wanted`, only those of this bucket. */
export function decodePlacedIds(bytes: Uint8Array, start: number, wanted?: number): PlacedId[] {
  const ids: PlacedId[] = [];
  for (let at = start, end = 0; at < bytes.length; at = end) {
    const bucket = bucketAt(bytes, at);
    const { idStart, idEnd } = placeOfId(bytes, at);
    end = idEnd;
    if (wanted === undefined || bucket === wanted)
      ids.push({ bucket, id: decoder.decode(bytes.subarray(idStart, idEnd)) });
  }
  return ids;
}

/** The encoded ids from `start` on. */
export function encodedIds(bytes: Uint8Array, start: number): EncodedIds {
  let count = 0;
  for (let at = start; at < bytes.length; at = endOfPlaced(bytes, at)) count += 1;
  return { bytes: bytes.subarray(start), count };
}

function endOfPlaced(bytes: Uint8Array, at: number): number {
  const length = bytes[at + 2]!;
  return length < ascii ? at + 3 + length : placeOfId(bytes, at).idEnd;
}

function placeOfId(bytes: Uint8Array, start: number): { readonly idStart: number; readonly idEnd: number } {
  let at = start + 2;
  let [length, shift] = [0, 0];
  for (; bytes[at]! >= 0x80; at++, shift += 7) length |= (bytes[at]! & 0x7f) << shift;
  length |= bytes[at]! << shift;
  return { idStart: at + 1, idEnd: at + 1 + length };
}

function placedIn({ key, value }: Entry, wanted?: number): readonly PlacedId[] {
  const earlier = earlierBucketId(key);
  if (earlier === undefined) return decodePlacedIds(value, 0, wanted);
  return wanted === undefined || earlier.bucket === wanted ? [earlier] : [];
}
