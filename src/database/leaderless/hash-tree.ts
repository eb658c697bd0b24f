/**
 * The hash tree over the documents of a leaderless database. Two replicas compare their trees to find their differences.
 *
 * The sums of its buckets are in memory (up to 1 MB) and on disk. The batch that changes documents also writes the changed
 * sums, all in one record, a delta, together with the ids of new documents. A record for each sum would cost as much as
 * the documents' own records. From time to time a batch folds the deltas into parts of 256 buckets. So opening the tree
 * reads the parts and few deltas, but no documents.
 *
 *     parts   0 … 255    │ delta 7   bucket 9, 513    │ delta 8   bucket 9       a delta has complete sums:
 *                        │           ids a, b         │                          the latest one counts
 *
 * The levels above are computed from the sums when they are compared. bucket-ids.ts lists the documents of a bucket.
 */

import type { Digest, Revision } from '../../document/graph/revision.ts';
import { treeLeaves } from '../../document/graph/tree-projection.ts';
import { failure } from '../../errors/errors.ts';
import type { BucketEntry } from '../../leaderless/core/bucket-entries.ts';
import { BucketSums } from '../../leaderless/core/bucket-sums.ts';
import { graveOf } from '../../leaderless/core/graves.ts';
import {
  bucketCount,
  bucketOf,
  contributionOf,
  fanOut,
  idDigestOf,
  Sums,
  sumBytes,
} from '../../leaderless/core/hash-buckets.ts';
import { unlessLost } from '../../store/changed-on-disk.ts';
import type { DatabaseKeys } from '../../store/keys.ts';
import { graveIdDigestOf, keyKinds, numberOf } from '../../store/keys.ts';
import type { Operation, Store } from '../../store/store.ts';
import { decodeHead } from '../storage/records.ts';
import {
  BucketIds,
  type EncodedIds,
  encodedIds,
  encodePlacedIds,
  gather,
  type PlacedId,
  waitingMax,
} from './bucket-ids.ts';
import { decodeGrave } from './graves.ts';

export interface HashTreeContext {
  readonly store: Store;
  readonly keys: DatabaseKeys;
  readonly digest: Digest;
}

/** The number of buckets in one part. */
const partBuckets = 256;
const deltaEntryBytes = 2 + sumBytes;
/** The bytes before the sums of a delta, which hold their number. */
const countBytes = 4;
/** After this many deltas they are folded, because opening reads them all. */
const deltasMax = 4_096;
/** The initial room for changed sums, which is enough for most turns. */
const placesFirst = 32;
/** Up to this many deltas are read faster by their keys than by a scan. */
const fewDeltasMax = 64;
/** Holds a sum on its way between a record and a tree. */
const oneSum = new Sums(1);
const noSums = new Sums(0);
const noIds: EncodedIds = { bytes: new Uint8Array(0), count: 0 };

/** A set of parts, with one bit for each. */
type Parts = bigint;
const partBits: readonly Parts[] = Array.from({ length: bucketCount / partBuckets }, (_, part) => 1n << BigInt(part));

export class HashTree {
  readonly #context: HashTreeContext;
  readonly #sums: BucketSums;
  #stale: Parts;
  readonly #ids: BucketIds;
  #earlierDeltas: readonly Uint8Array[];

  /** Use {@link openHashTree}. */
  constructor(context: HashTreeContext, { earlierDeltas, ids, stale, sums }: OpenedSums) {
    this.#context = context;
    this.#sums = sums;
    this.#stale = stale;
    this.#ids = new BucketIds(context, ids);
    this.#earlierDeltas = earlierDeltas;
  }

  /**
   * Sums of nodes in one level, as 32 hex digits. Level 0 is the root, level 4 the buckets. The children of node `i` are
   * the nodes `16 i` to `16 i + 15` one level below. @throws TercetError `bad_request` for a node that does not exist
   */
  sums(level: number, indexes: readonly number[]): string[] {
    const known = level >= 0 && level <= 4 && Number.isInteger(level);
    const isNode = (index: number) => Number.isInteger(index) && index >= 0 && index < fanOut ** level;
    if (!known || !indexes.every(isNode)) throw failure('bad_request', 'The Merkle tree has no such node.');
    return indexes.map((index) => this.#sums.hex(level, index));
  }

  /** The entries of a bucket now: documents in the order of their ids, then graves in the order of their digests. */
  async entries(bucket: number): Promise<BucketEntry[]> {
    const { keys, store } = this.#context;
    const entries: BucketEntry[] = [];
    for (const id of await this.#ids.of(bucket)) {
      // A document that the disk lost has no entry until a copy replaces it.
      const head = unlessLost(() => store.get(keys.ofText(keyKinds.head, id)));
      if (head !== undefined) entries.push({ kind: 'document', id, leaves: this.#treeLeavesOf(id, head) });
    }
    for await (const part of store.scan(keys.gravesOf(bucket))) {
      for (const { key, value } of part)
        entries.push({ kind: 'grave', ...graveOf(graveIdDigestOf(key), decodeGrave(value)) });
    }
    return entries;
  }

  /** The id of a document of this replica, found by its digest. */
  async idOf(idDigest: string): Promise<string | undefined> {
    const { digest, keys, store } = this.#context;
    const ids = await this.#ids.of(bucketOf(idDigest));
    const id = ids.find((each) => idDigestOf(each, digest) === idDigest);
    return id === undefined || unlessLost(() => store.get(keys.ofText(keyKinds.head, id))) === undefined
      ? undefined
      : id;
  }

  /** Includes derived tombstones. They tell a replica that lacks a merge which branches it ended. */
  #treeLeavesOf(id: string, record: Uint8Array): readonly Revision[] {
    const { graph } = decodeHead(id, record);
    return treeLeaves(graph, this.#context.digest).map((leaf) => leaf.revision);
  }

  /** The committed sums, for a turn. */
  get committed(): Pick<BucketSums, 'copyTo'> {
    return this.#sums;
  }

  /** A copy that stays unchanged while writes go on. */
  copyOfSums(): Sums {
    return this.#sums.all();
  }

  /** Parts that differ from their records on disk, for a turn. */
  get stale(): Parts {
    return this.#stale;
  }

  /** The ids in the deltas, for a turn. */
  get ids(): Pick<BucketIds, 'waiting' | 'waitingCount'> {
    return this.#ids;
  }

  /** Keys of deltas of earlier builds, for a turn. The next folding deletes them. */
  get earlierDeltas(): readonly Uint8Array[] {
    return this.#earlierDeltas;
  }

  /** Takes over the changes of a turn that is durable now. */
  adopt({ areIdsGathered, came, isFolded, places, sums }: SumsChange): void {
    if (places.size === 0) return;
    this.#ids.adopt(came, areIdsGathered);
    if (isFolded) {
      this.#stale = 0n;
      this.#earlierDeltas = [];
    }
    for (const [bucket, place] of places) {
      this.#sums.set(bucket, sums, place);
      if (!isFolded) this.#stale |= partOf(bucket);
    }
  }
}

/**
 * Reads the sums, but no documents.
 * @param deltas what the counters of the database say; undefined: nothing was ever written
 */
export async function openHashTree(context: HashTreeContext, deltas: Deltas | undefined): Promise<HashTree> {
  const opened = new OpenedSums();
  const few = deltas === undefined ? [] : fewDeltas(context, deltas);
  if (few === undefined) await opened.scan(context);
  else for (const delta of few) opened.readDelta(delta);
  return new HashTree(context, opened);
}

/**
 * The deltas of a small tree that was never folded, which are all of its records. Reading them by their keys costs a fraction of
 * three scans. Undefined for any other tree.
 */
function fewDeltas({ keys, store }: HashTreeContext, { first, next }: Deltas): Uint8Array[] | undefined {
  if (first !== 0 || next > fewDeltasMax) return undefined;
  const found = Array.from({ length: next }, (_, number) =>
    unlessLost(() => store.get(keys.ofNumber(keyKinds.hashDelta, number))),
  );
  return found.every((delta) => delta !== undefined) ? found : undefined;
}

/** The records of a tree, as far as they were read. */
class OpenedSums {
  readonly sums = new BucketSums();
  /** Parts that differ from their records on disk. */
  stale: Parts = 0n;
  /** The ids in the deltas. */
  readonly ids: EncodedIds[] = [];
  /** Keys of deltas of earlier builds. */
  readonly earlierDeltas: Uint8Array[] = [];

  async scan({ keys, store }: HashTreeContext): Promise<void> {
    // Sums that the disk lost are computed again right after opening: see mending.ts.
    const onLost = () => {};
    for await (const entries of store.scan(keys.range(keyKinds.hashPart), { onLost })) {
      for (const { key, value } of entries) {
        const first = numberOf(key) * partBuckets;
        for (let index = 0; index < partBuckets; index++) this.#readSum(first + index, value, index * sumBytes);
      }
    }
    for await (const entries of store.scan(keys.range(keyKinds.earlierHashDelta), { onLost })) {
      for (const { key, value } of entries) {
        this.earlierDeltas.push(key);
        this.#readChanged(value, 0, value.length);
      }
    }
    for await (const entries of store.scan(keys.range(keyKinds.hashDelta), { onLost })) {
      for (const { value } of entries) this.readDelta(value);
    }
  }

  readDelta(delta: Uint8Array): void {
    const count = new DataView(delta.buffer, delta.byteOffset).getUint32(0);
    const idsStart = countBytes + count * deltaEntryBytes;
    this.#readChanged(delta, countBytes, idsStart);
    this.ids.push(encodedIds(delta, idsStart));
  }

  #readChanged(delta: Uint8Array, start: number, end: number): void {
    for (let at = start; at < end; at += deltaEntryBytes) {
      const bucket = (delta[at]! << 8) | delta[at + 1]!;
      this.#readSum(bucket, delta, at + 2);
      this.stale |= partOf(bucket);
    }
  }

  #readSum(bucket: number, bytes: Uint8Array, at: number): void {
    oneSum.read(0, bytes, at);
    this.sums.set(bucket, oneSum, 0);
  }
}

/** The changes of a turn to the sums. */
export interface SumsChange {
  /** Bucket → the index of its new sum in `sums`. */
  readonly places: ReadonlyMap<number, number>;
  readonly sums: Sums;
  /** Whether all parts are equal to their records now. */
  readonly isFolded: boolean;
  /** The ids of documents that are new. */
  readonly came: EncodedIds;
  /** Whether no id is left in a delta now. */
  readonly areIdsGathered: boolean;
}

/** The numbers of the deltas that are not folded: from `first` up to, but not including, `next`. */
export interface Deltas {
  readonly first: number;
  readonly next: number;
}

/** The sums that one turn changes. */
export class TurnSums {
  readonly #tree: HashTree;
  readonly #digest: Digest;
  readonly #places = new Map<number, number>();
  readonly #came: PlacedId[] = [];
  /** Allocated on first use, because most turns only find out what a write would do. */
  #sums = noSums;
  #room = 0;

  constructor(tree: HashTree, digest: Digest) {
    this.#tree = tree;
    this.#digest = digest;
  }

  /**
   * Replaces the contribution of an id's old leaves by that of its new ones. Undefined: there were none, or there are
   * none now.
   */
  replace(idDigest: string, before: readonly Revision[] | undefined, now: readonly Revision[] | undefined): void {
    if (before === undefined && now === undefined) return;
    const place = this.#placeOf(bucketOf(idDigest));
    if (before !== undefined) this.#sums.subtract(place, contributionOf(idDigest, before, this.#digest));
    if (now !== undefined) this.#sums.add(place, contributionOf(idDigest, now, this.#digest));
  }

  /** Records the id of a new document. Its leaves go to {@link replace}. */
  come(idDigest: string, id: string): void {
    this.#came.push({ bucket: bucketOf(idDigest), id });
  }

  /** Records an id that may be missing in the index. A repeated id does no harm. */
  nameAgain(idDigest: string, id: string): void {
    this.#placeOf(bucketOf(idDigest));
    this.come(idDigest, id);
  }

  /** Adds 32 hex digits to a wrong sum. The sum is written even when the digits are zeros. */
  correct(bucket: number, by: string): void {
    const place = this.#placeOf(bucket);
    this.#sums.add(place, by);
  }

  /**
   * Adds the operations to the batch. Returns the change for {@link HashTree.adopt}, which needs it once the batch is
   * durable.
   */
  finish(
    keys: DatabaseKeys,
    { first, next }: Deltas,
    operations: Operation[],
  ): { readonly change: SumsChange; readonly deltas: Deltas } {
    const [places, sums, count] = [this.#places, this.#sums, this.#came.length];
    if (places.size === 0) {
      const change = { places, sums, isFolded: false, came: noIds, areIdsGathered: false };
      return { change, deltas: { first, next } };
    }
    const sumsBytes = countBytes + places.size * deltaEntryBytes;
    const delta = encodePlacedIds(this.#came, sumsBytes);
    const came = { bytes: delta.subarray(sumsBytes), count };
    const key = keys.ofNumber(keyKinds.hashDelta, next);
    const { waitingCount } = this.#tree.ids;
    const areIdsGathered = waitingCount + count > waitingMax;
    if (next - first < deltasMax && !areIdsGathered) {
      this.#writeSums(delta);
      operations.push({ kind: 'put', key, value: delta });
      const change = { places, sums, isFolded: false, came, areIdsGathered };
      return { change, deltas: { first, next: next + 1 } };
    }
    this.#fold(keys, operations);
    for (let number = first; number < next; number++) {
      operations.push({ kind: 'delete', key: keys.ofNumber(keyKinds.hashDelta, number) });
    }
    for (const earlier of this.#tree.earlierDeltas) operations.push({ kind: 'delete', key: earlier });
    const ids = [this.#tree.ids.waiting, came];
    if (areIdsGathered) gather(ids, { keys, number: next }, operations);
    else {
      const none = new Uint8Array(countBytes);
      operations.push({ kind: 'put', key, value: Buffer.concat([none, ...ids.map(({ bytes }) => bytes)]) });
    }
    const deltas = { first: next, next: next + 1 };
    return { change: { places, sums, isFolded: true, came, areIdsGathered }, deltas };
  }

  #placeOf(bucket: number): number {
    const known = this.#places.get(bucket);
    if (known !== undefined) return known;
    const place = this.#places.size;
    if (place === this.#room) {
      this.#room = Math.max(placesFirst, this.#room * 4);
      this.#sums = this.#sums.grownTo(this.#room);
    }
    this.#tree.committed.copyTo(this.#sums, place, bucket);
    this.#places.set(bucket, place);
    return place;
  }

  /** Writes a delta: u32 number of sums · u16 bucket · sum, for each bucket · ids */
  #writeSums(delta: Buffer): void {
    delta.writeUInt32BE(this.#places.size);
    let at = countBytes;
    for (const [bucket, place] of this.#places) {
      delta[at] = bucket >>> 8;
      delta[at + 1] = bucket;
      this.#sums.write(place, delta, at + 2);
      at += deltaEntryBytes;
    }
  }

  #fold(keys: DatabaseKeys, operations: Operation[]): void {
    let parts = this.#tree.stale;
    for (const bucket of this.#places.keys()) parts |= partOf(bucket);
    for (const [part, bit] of partBits.entries()) {
      if ((parts & bit) === 0n) continue;
      const value = new Uint8Array(partBuckets * sumBytes);
      for (let index = 0; index < partBuckets; index++) {
        const bucket = part * partBuckets + index;
        const place = this.#places.get(bucket);
        if (place === undefined) this.#tree.committed.copyTo(oneSum, 0, bucket);
        else oneSum.copy(0, this.#sums, place);
        oneSum.write(0, value, index * sumBytes);
      }
      operations.push({ kind: 'put', key: keys.ofNumber(keyKinds.hashPart, part), value });
    }
  }
}

function partOf(bucket: number): Parts {
  return partBits[Math.floor(bucket / partBuckets)]!;
}
