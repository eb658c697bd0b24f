/**
 * Stores the Merkle tree over the documents of a leaderless database. Write batches update it, and anti-entropy
 * compares the trees of two replicas to find their differences.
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

import type { DigestFunction, RevisionId } from '../../../core/document/graph/revision.ts';
import { revisionTreeLeavesOf } from '../../../core/document/graph/tree-projection.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { MerkleBucketEntry } from '../../../core/leaderless/bucket-entries.ts';
import { MerkleBucketSums } from '../../../core/leaderless/bucket-sums.ts';
import { createDocumentGrave } from '../../../core/leaderless/graves.ts';
import {
  documentMerkleHash,
  hashDocumentId,
  MerkleSumArray,
  merkleBucketCount,
  merkleBucketOf,
  merkleSumBytes,
  merkleTreeFanOut,
} from '../../../core/leaderless/merkle-buckets.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import {
  type DatabaseKeyBuilder,
  databaseKeyKinds,
  idDigestOfGraveKey,
  sequenceOrBucketOfStoreKey,
} from '../../store/keys.ts';
import type { StoreOperation } from '../../store/store.ts';
import { type DatabaseScanContext, readDocumentHeadRecord } from '../reading/reads.ts';
import { decodeDocumentHead } from '../storage/records.ts';
import {
  type EncodedMerkleBucketDocIds,
  encodeMerkleBucketDocIds,
  type MerkleBucketAndDocumentId,
  MerkleBucketDocIdIndex,
  pendingMerkleBucketDocIdsMax,
  sliceEncodedMerkleBucketDocIds,
  writeMerkleBucketDocIdRecords,
} from './bucket-ids.ts';
import { decodeGraveRecord } from './graves.ts';

const partBuckets = 256;
const deltaEntryBytes = 2 + merkleSumBytes;
/** The bytes before the sums of a delta, which hold their number. */
const countBytes = 4;
/** After this many deltas they are folded, because opening reads them all. */
const deltasMax = 4_096;
/** The initial capacity for changed sums, which is enough for most batches. */
const initialSlots = 32;
/** Up to this many deltas are read faster by their keys than by a scan. */
const fewDeltasMax = 64;
/** Holds a sum on its way between a record and a tree. */
const oneSum = new MerkleSumArray(1);
const noSums = new MerkleSumArray(0);
const noIds: EncodedMerkleBucketDocIds = { bytes: new Uint8Array(0), count: 0 };

/** A set of parts, with one bit for each. */
type Parts = bigint;
const partBits: readonly Parts[] = Array.from(
  { length: merkleBucketCount / partBuckets },
  (_, part) => 1n << BigInt(part),
);

export class MerkleTree {
  readonly #context: DatabaseScanContext;
  readonly #sums: MerkleBucketSums;
  #stale: Parts;
  readonly #ids: MerkleBucketDocIdIndex;
  #earlierDeltas: readonly Uint8Array[];

  /** Use {@link openMerkleTree}. */
  constructor(context: DatabaseScanContext, { earlierDeltas, ids, stale, sums }: OpenedSums) {
    this.#context = context;
    this.#sums = sums;
    this.#stale = stale;
    this.#ids = new MerkleBucketDocIdIndex(context, ids);
    this.#earlierDeltas = earlierDeltas;
  }

  /**
   * Sums of nodes in one level, as 32 hex digits. Level 0 is the root, level 4 the buckets. The children of node `i` are
   * the nodes `16 i` to `16 i + 15` one level below. @throws TercetError `bad_request` for a node that does not exist
   */
  sums(level: number, indexes: readonly number[]): string[] {
    const known = level >= 0 && level <= 4 && Number.isInteger(level);
    const isNode = (index: number) => Number.isInteger(index) && index >= 0 && index < merkleTreeFanOut ** level;
    if (!known || !indexes.every(isNode)) throw failure('bad_request', 'The Merkle tree has no such node.');
    return indexes.map((index) => this.#sums.hex(level, index));
  }

  /**
   * The entries of a bucket now: documents in the order of their ids, then graves in the order of their digests.
   * @param hasGraves false if the database counts none
   */
  async entries(bucket: number, hasGraves = true): Promise<MerkleBucketEntry[]> {
    const { keys, store } = this.#context;
    const entries: MerkleBucketEntry[] = [];
    const ids = await this.#ids.of(bucket);
    for (const id of ids) {
      // A document that the disk lost has no entry until a copy replaces it.
      const head = readUnlessDamaged(() => readDocumentHeadRecord(this.#context, id));
      if (head !== undefined) entries.push({ kind: 'document', id, leaves: this.#treeLeavesOf(id, head) });
    }
    // A grave can be read in the place of its document a moment before it is counted.
    if (!hasGraves && entries.length === ids.length) return entries;
    for await (const part of store.scan(keys.gravesOf(bucket))) {
      for (const { key, value } of part)
        entries.push({ kind: 'grave', ...createDocumentGrave(idDigestOfGraveKey(key), decodeGraveRecord(value)) });
    }
    return entries;
  }

  async idOf(idDigest: string): Promise<string | undefined> {
    const ids = await this.#ids.of(merkleBucketOf(idDigest));
    const id = ids.find((each) => hashDocumentId(each, this.#context.digest) === idDigest);
    return id === undefined || !readUnlessDamaged(() => readDocumentHeadRecord(this.#context, id)) ? undefined : id;
  }

  /** Includes derived tombstones. They tell a replica that lacks a merge which branches it ended. */
  #treeLeavesOf(id: string, record: Uint8Array): readonly RevisionId[] {
    const { graph } = decodeDocumentHead(id, record);
    return revisionTreeLeavesOf(graph, this.#context.digest).map((leaf) => leaf.revision);
  }

  get committed(): Pick<MerkleBucketSums, 'copyTo'> {
    return this.#sums;
  }

  /** A copy that stays unchanged while writes go on. */
  copyOfSums(): MerkleSumArray {
    return this.#sums.all();
  }

  /** Parts that differ from their records on disk, for a batch. */
  get stale(): Parts {
    return this.#stale;
  }

  get ids(): Pick<MerkleBucketDocIdIndex, 'waiting' | 'waitingCount'> {
    return this.#ids;
  }

  /** Keys of deltas of earlier builds, for a batch. The next folding deletes them. */
  get earlierDeltas(): readonly Uint8Array[] {
    return this.#earlierDeltas;
  }

  /** Takes over the changes of a batch that is durable now. */
  adopt({ areIdsFlushed, addedIds, isFolded, slots, sums }: MerkleBatchResult): void {
    if (slots.size === 0) return;
    this.#ids.adopt(addedIds, areIdsFlushed);
    if (isFolded) {
      this.#stale = 0n;
      this.#earlierDeltas = [];
    }
    for (const [bucket, slot] of slots) {
      this.#sums.set(bucket, sums, slot);
      if (!isFolded) this.#stale |= partOf(bucket);
    }
  }
}

/**
 * Reads the sums, but no documents.
 * @param deltas what the counters of the database say; undefined: nothing was ever written
 */
export async function openMerkleTree(
  context: DatabaseScanContext,
  deltas: UnfoldedMerkleDeltaRange | undefined,
): Promise<MerkleTree> {
  const opened = new OpenedSums();
  const few = deltas === undefined ? [] : fewDeltas(context, deltas);
  if (few === undefined) await opened.scan(context);
  else for (const delta of few) opened.readDelta(delta);
  return new MerkleTree(context, opened);
}

/**
 * The deltas of a small tree that was never folded, which are all of its records. Reading them by their keys costs a fraction of
 * three scans. Undefined for any other tree.
 */
function fewDeltas(
  { keys, store }: DatabaseScanContext,
  { first, next }: UnfoldedMerkleDeltaRange,
): Uint8Array[] | undefined {
  if (first !== 0 || next > fewDeltasMax) return undefined;
  const found = Array.from({ length: next }, (_, number) =>
    readUnlessDamaged(() => store.get(keys.ofNumber(databaseKeyKinds.merkleDelta, number))),
  );
  return found.every((delta) => delta !== undefined) ? found : undefined;
}

/** The records of a tree, as far as they were read. */
class OpenedSums {
  readonly sums = new MerkleBucketSums();
  stale: Parts = 0n;
  readonly ids: EncodedMerkleBucketDocIds[] = [];
  readonly earlierDeltas: Uint8Array[] = [];

  async scan({ keys, store }: DatabaseScanContext): Promise<void> {
    // Sums that the disk lost are computed again right after opening: see replica-repairer.ts.
    const onLost = () => {};
    for await (const entries of store.scan(keys.range(databaseKeyKinds.merklePart), { onLost })) {
      for (const { key, value } of entries) {
        const first = sequenceOrBucketOfStoreKey(key) * partBuckets;
        for (let index = 0; index < partBuckets; index++) this.#readSum(first + index, value, index * merkleSumBytes);
      }
    }
    for await (const entries of store.scan(keys.range(databaseKeyKinds.legacyMerkleDelta), { onLost })) {
      for (const { key, value } of entries) {
        this.earlierDeltas.push(key);
        this.#readChanged(value, 0, value.length);
      }
    }
    for await (const entries of store.scan(keys.range(databaseKeyKinds.merkleDelta), { onLost })) {
      for (const { value } of entries) this.readDelta(value);
    }
  }

  readDelta(delta: Uint8Array): void {
    const count = new DataView(delta.buffer, delta.byteOffset).getUint32(0);
    const idsStart = countBytes + count * deltaEntryBytes;
    this.#readChanged(delta, countBytes, idsStart);
    this.ids.push(sliceEncodedMerkleBucketDocIds(delta, idsStart));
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

export interface MerkleBatchResult {
  /** Bucket → the index of its new sum in `sums`. */
  readonly slots: ReadonlyMap<number, number>;
  readonly sums: MerkleSumArray;
  /** Whether all parts are equal to their records now. */
  readonly isFolded: boolean;
  readonly addedIds: EncodedMerkleBucketDocIds;
  /** Whether no id is left in a delta now. */
  readonly areIdsFlushed: boolean;
}

/** The numbers of the deltas that are not folded: from `first` up to, but not including, `next`. */
export interface UnfoldedMerkleDeltaRange {
  readonly first: number;
  readonly next: number;
}

export class MerkleTreeBatchUpdate {
  readonly #tree: MerkleTree;
  readonly #digest: DigestFunction;
  readonly #slots = new Map<number, number>();
  readonly #addedIds: MerkleBucketAndDocumentId[] = [];
  /** Allocated on first use, because most batches only find out what a write would do. */
  #sums = noSums;
  #capacity = 0;

  constructor(tree: MerkleTree, digest: DigestFunction) {
    this.#tree = tree;
    this.#digest = digest;
  }

  /** Replaces the contribution of an id's old leaves by that of its new ones. Undefined: there were or are none. */
  replace(idDigest: string, before: readonly RevisionId[] | undefined, now: readonly RevisionId[] | undefined): void {
    if (before === undefined && now === undefined) return;
    const slot = this.#slotOf(merkleBucketOf(idDigest));
    if (before !== undefined) this.#sums.subtract(slot, documentMerkleHash(idDigest, before, this.#digest));
    if (now !== undefined) this.#sums.add(slot, documentMerkleHash(idDigest, now, this.#digest));
  }

  /** Records the id of a new document. Its leaves go to {@link replace}. */
  addNewId(idDigest: string, id: string): void {
    this.#addedIds.push({ bucket: merkleBucketOf(idDigest), id });
  }

  /** Records an id that may be missing in the index. A repeated id does no harm. */
  reindexId(idDigest: string, id: string): void {
    this.#slotOf(merkleBucketOf(idDigest));
    this.addNewId(idDigest, id);
  }

  /** Adds 32 hex digits to a wrong sum. The sum is written even when the digits are zeros. */
  correct(bucket: number, by: string): void {
    const slot = this.#slotOf(bucket);
    this.#sums.add(slot, by);
  }

  /** Adds the operations to the batch. {@link MerkleTree.adopt} needs the returned change once the batch is durable. */
  finish(
    keys: DatabaseKeyBuilder,
    { first, next }: UnfoldedMerkleDeltaRange,
    operations: StoreOperation[],
  ): { readonly change: MerkleBatchResult; readonly deltas: UnfoldedMerkleDeltaRange } {
    const [slots, sums, count] = [this.#slots, this.#sums, this.#addedIds.length];
    if (slots.size === 0) {
      const change = { slots, sums, isFolded: false, addedIds: noIds, areIdsFlushed: false };
      return { change, deltas: { first, next } };
    }
    const sumsBytes = countBytes + slots.size * deltaEntryBytes;
    const delta = encodeMerkleBucketDocIds(this.#addedIds, sumsBytes);
    const addedIds = { bytes: delta.subarray(sumsBytes), count };
    const key = keys.ofNumber(databaseKeyKinds.merkleDelta, next);
    const { waitingCount } = this.#tree.ids;
    const areIdsFlushed = waitingCount + count > pendingMerkleBucketDocIdsMax;
    if (next - first < deltasMax && !areIdsFlushed) {
      this.#writeSums(delta);
      operations.push({ kind: 'put', key, value: delta });
      const change = { slots, sums, isFolded: false, addedIds, areIdsFlushed };
      return { change, deltas: { first, next: next + 1 } };
    }
    this.#fold(keys, operations);
    for (let number = first; number < next; number++) {
      operations.push({ kind: 'delete', key: keys.ofNumber(databaseKeyKinds.merkleDelta, number) });
    }
    for (const legacyKey of this.#tree.earlierDeltas) operations.push({ kind: 'delete', key: legacyKey });
    const ids = [this.#tree.ids.waiting, addedIds];
    if (areIdsFlushed) writeMerkleBucketDocIdRecords(ids, { keys, number: next }, operations);
    else {
      const none = new Uint8Array(countBytes);
      operations.push({ kind: 'put', key, value: Buffer.concat([none, ...ids.map(({ bytes }) => bytes)]) });
    }
    const deltas = { first: next, next: next + 1 };
    return { change: { slots, sums, isFolded: true, addedIds, areIdsFlushed }, deltas };
  }

  #slotOf(bucket: number): number {
    const known = this.#slots.get(bucket);
    if (known !== undefined) return known;
    const slot = this.#slots.size;
    if (slot === this.#capacity) {
      this.#capacity = Math.max(initialSlots, this.#capacity * 4);
      this.#sums = this.#sums.grownTo(this.#capacity);
    }
    this.#tree.committed.copyTo(this.#sums, slot, bucket);
    this.#slots.set(bucket, slot);
    return slot;
  }

  /** Writes a delta: u32 number of sums · u16 bucket · sum, for each bucket · ids */
  #writeSums(delta: Buffer): void {
    delta.writeUInt32BE(this.#slots.size);
    let at = countBytes;
    for (const [bucket, slot] of this.#slots) {
      delta[at] = bucket >>> 8;
      delta[at + 1] = bucket;
      this.#sums.write(slot, delta, at + 2);
      at += deltaEntryBytes;
    }
  }

  #fold(keys: DatabaseKeyBuilder, operations: StoreOperation[]): void {
    let parts = this.#tree.stale;
    for (const bucket of this.#slots.keys()) parts |= partOf(bucket);
    for (const [part, bit] of partBits.entries()) {
      if ((parts & bit) === 0n) continue;
      const value = new Uint8Array(partBuckets * merkleSumBytes);
      for (let index = 0; index < partBuckets; index++) {
        const bucket = part * partBuckets + index;
        const slot = this.#slots.get(bucket);
        if (slot === undefined) this.#tree.committed.copyTo(oneSum, 0, bucket);
        else oneSum.copy(0, this.#sums, slot);
        oneSum.write(0, value, index * merkleSumBytes);
      }
      operations.push({ kind: 'put', key: keys.ofNumber(databaseKeyKinds.merklePart, part), value });
    }
  }
}

function partOf(bucket: number): Parts {
  return partBits[Math.floor(bucket / partBuckets)]!;
}
