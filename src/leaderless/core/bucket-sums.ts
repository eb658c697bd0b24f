/**
 * The sums of all buckets of one hash tree (hash-buckets.ts), in memory that grows with the documents.
 *
 * A sum for every bucket takes 1 MB, and a node may have a hundred thousand small databases. So a small tree lists only the
 * buckets that were ever used, in ascending order:
 *
 *     buckets   9    513   40,002          all others are zero
 *     sums      a    b     c               node 0 of level 1 covers buckets 0 to 4,095: a + b
 *
 * The levels above are not kept. A comparison adds up the buckets below the nodes that it asks for.
 */

import { bucketCount, fanOut, Sums } from './hash-buckets.ts';

/** A tree with more buckets in use has a sum for every bucket, because inserting into a longer list would slow writes down. */
const listedMax = 4_096;
/** V8 keeps an array of up to 64 bytes inside its object. */
const roomFirst = 4;
const zero = new Sums(1);
const noBuckets = new Uint16Array(0);

export class BucketSums {
  /** The bucket of each place in `#sums`. Undefined: every bucket has the place of its number. */
  #buckets: Uint16Array | undefined = noBuckets;
  #sums = zero;
  #listed = 0;

  /** Makes the sum at `index` of `target` that of a bucket. */
  copyTo(target: Sums, index: number, bucket: number): void {
    const place = this.#placeFrom(bucket);
    if (this.#isAt(place, bucket)) target.copy(index, this.#sums, place);
    else target.copy(index, zero, 0);
  }

  /** Makes the sum of a bucket that at `index` of `source`. */
  set(bucket: number, source: Sums, index: number): void {
    let place = this.#placeFrom(bucket);
    if (this.#buckets !== undefined && !this.#isAt(place, bucket)) {
      if (source.isZero(index)) return;
      place = this.#insert(this.#buckets, place, bucket);
    }
    this.#sums.copy(place, source, index);
  }

  /** The sum of a node of the tree, as 32 hex digits. Level 0 is the root. */
  hex(level: number, index: number): string {
    const width = bucketCount / fanOut ** level;
    const end = this.#placeFrom((index + 1) * width);
    const sum = new Sums(1);
    for (let place = this.#placeFrom(index * width); place < end; place++) sum.addSum(0, this.#sums, place);
    return sum.hex(0);
  }

  /** A copy in which every bucket has the place of its number. */
  all(): Sums {
    const all = new Sums(bucketCount);
    const end = this.#placeFrom(bucketCount);
    for (let place = 0; place < end; place++) all.copy(this.#buckets?.[place] ?? place, this.#sums, place);
    return all;
  }

  #isAt(place: number, bucket: number): boolean {
    return this.#buckets === undefined || (place < this.#listed && this.#buckets[place] === bucket);
  }

  /** The place of this bucket, or of the next one that is listed. */
  #placeFrom(bucket: number): number {
    const buckets = this.#buckets;
    if (buckets === undefined) return bucket;
    let low = 0;
    for (let high = this.#listed; low < high; ) {
      const middle = (low + high) >>> 1;
      if (buckets[middle]! < bucket) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Makes room for a bucket that belongs at this place of the list. Returns the place of its sum. */
  #insert(listed: Uint16Array, place: number, bucket: number): number {
    if (this.#listed === listedMax) {
      this.#sums = this.all();
      this.#buckets = undefined;
      return bucket;
    }
    const buckets = this.#listed < listed.length ? listed : this.#grow(listed);
    buckets.copyWithin(place + 1, place, this.#listed);
    this.#sums.moveUp(place, this.#listed);
    buckets[place] = bucket;
    this.#listed += 1;
    return place;
  }

  #grow(full: Uint16Array): Uint16Array {
    const room = Math.max(roomFirst, 2 * full.length);
    this.#sums = this.#sums.grownTo(room);
    this.#buckets = new Uint16Array(room);
    this.#buckets.set(full);
    return this.#buckets;
  }
}
