/**
 * Holds the bucket sums of a leaderless replica's Merkle tree, for database/leaderless/merkle-tree.ts, in memory that
 * grows with the documents.
 *
 * A sum for every bucket takes 1 MB, and a node may have a hundred thousand small databases. So a small tree lists only the
 * buckets that were ever used, in ascending order:
 *
 *     buckets   9    513   40,002          all others are zero
 *     sums      a    b     c               node 0 of level 1 covers buckets 0 to 4,095: a + b
 *
 * The levels above are not kept. A comparison adds up the buckets below the nodes that it asks for.
 */

import { MerkleSumArray, merkleBucketCount, merkleTreeFanOut } from './merkle-buckets.ts';

/** A tree with more buckets in use has a sum for every bucket, because inserting into a longer list would slow writes down. */
const listedMax = 4_096;
/** V8 keeps an array of up to 64 bytes inside its object. */
const initialCapacity = 4;
const zero = new MerkleSumArray(1);
const noBuckets = new Uint16Array(0);

export class MerkleBucketSums {
  /** The bucket of each slot in `#sums`. Undefined: every bucket has the slot of its number. */
  #buckets: Uint16Array | undefined = noBuckets;
  #sums = zero;
  #listed = 0;

  /** Makes the sum at `index` of `target` that of a bucket. */
  copyTo(target: MerkleSumArray, index: number, bucket: number): void {
    const slot = this.#slotFrom(bucket);
    if (this.#isAt(slot, bucket)) target.copy(index, this.#sums, slot);
    else target.copy(index, zero, 0);
  }

  /** Makes the sum of a bucket that at `index` of `source`. */
  set(bucket: number, source: MerkleSumArray, index: number): void {
    let slot = this.#slotFrom(bucket);
    if (this.#buckets !== undefined && !this.#isAt(slot, bucket)) {
      if (source.isZero(index)) return;
      slot = this.#insert(this.#buckets, slot, bucket);
    }
    this.#sums.copy(slot, source, index);
  }

  /** The sum of a node of the tree, as 32 hex digits. Level 0 is the root. */
  hex(level: number, index: number): string {
    const width = merkleBucketCount / merkleTreeFanOut ** level;
    const end = this.#slotFrom((index + 1) * width);
    const sum = new MerkleSumArray(1);
    for (let slot = this.#slotFrom(index * width); slot < end; slot++) sum.addSum(0, this.#sums, slot);
    return sum.hex(0);
  }

  /** A copy in which every bucket has the slot of its number. */
  all(): MerkleSumArray {
    const all = new MerkleSumArray(merkleBucketCount);
    const end = this.#slotFrom(merkleBucketCount);
    for (let slot = 0; slot < end; slot++) all.copy(this.#buckets?.[slot] ?? slot, this.#sums, slot);
    return all;
  }

  #isAt(slot: number, bucket: number): boolean {
    return this.#buckets === undefined || (slot < this.#listed && this.#buckets[slot] === bucket);
  }

  /** The slot of this bucket, or of the next one that is listed. */
  #slotFrom(bucket: number): number {
    const buckets = this.#buckets;
    if (buckets === undefined) return bucket;
    let low = 0;
    for (let high = this.#listed; low < high;) {
      const middle = (low + high) >>> 1;
      if (buckets[middle]! < bucket) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Lists a bucket that belongs at this slot. Returns the slot of its sum. */
  #insert(listed: Uint16Array, slot: number, bucket: number): number {
    if (this.#listed === listedMax) {
      this.#sums = this.all();
      this.#buckets = undefined;
      return bucket;
    }
    const buckets = this.#listed < listed.length ? listed : this.#grow(listed);
    buckets.copyWithin(slot + 1, slot, this.#listed);
    this.#sums.moveUp(slot, this.#listed);
    buckets[slot] = bucket;
    this.#listed += 1;
    return slot;
  }

  #grow(full: Uint16Array): Uint16Array {
    const capacity = Math.max(initialCapacity, 2 * full.length);
    this.#sums = this.#sums.grownTo(capacity);
    this.#buckets = new Uint16Array(capacity);
    this.#buckets.set(full);
    return this.#buckets;
  }
}
