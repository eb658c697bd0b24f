/**
 * The hash functions and sums of the Merkle tree over a leaderless database. The replica updates its tree with them at
 * each write, and anti-entropy and digest reads compare the results.
 *
 * Every document belongs to one of 65,536 buckets, by the digest of its id, and contributes 128 bits to it: a digest of
 * its id and its leaves. A bucket's value is the sum of its contributions modulo 2^128, so a document that changes is
 * one subtraction and one addition, whatever else the bucket holds, and the order of changes leaves no trace:
 *
 *     value' = value - contribution(before) + contribution(now)
 *
 * The value of a node above, up to the root, is the sum of the sixteen below it:
 *
 *     level 0   1 root · level 1   16 · level 2   256 · level 3   4,096 · level 4   65,536 buckets
 *
 * Replicas with equal sums have equal leaves, except for an accident of 1 in 2^128. The sum does not protect against a writer
 * who searches for contents with equal sums (Wagner, A Generalized Birthday Problem, 2002): such a writer can make a comparison
 * overlook its own writes.
 */

import type { DigestFunction, RevisionId } from '../document/graph/revision.ts';
import { looksLikeDerivedTombstone } from '../document/graph/tree-projection.ts';

export const merkleBucketCount = 65_536;
export const merkleTreeFanOut = 16;
/** Bytes of a sum as {@link MerkleSumArray.write} lays it out. */
export const merkleSumBytes = 16;

const encoder = new TextEncoder();
const scratch = new Uint8Array(4_096);
const zero = 0x30;
const nine = 0x39;
/** Subtracted from the code of a letter, which makes the letter a stand for ten. */
const letters = 0x61 - 10;

/** Digest of a document's id, 32 hex digits. A replica keeps it after it has forgotten the id. */
export function hashDocumentId(id: string, digest: DigestFunction): string {
  return digest(bytesOf(id));
}

/** The number of the bucket, 0 to 65,535. */
export function merkleBucketOf(idDigest: string): number {
  return wordOf(idDigest, 0) >>> 16;
}

/**
 * The contribution of a document with these leaves to its bucket, as 32 hex digits. The order of the leaves does not matter.
 * Derived tombstones are left out, because one replica may store a tombstone that another one only derives
 * (document/graph/tree-projection.ts).
 */
export function documentMerkleHash(idDigest: string, leaves: readonly RevisionId[], digest: DigestFunction): string {
  return digest(bytesOf(`${idDigest}\n${textOf(leaves)}`));
}

/**
 * Digest of a document's leaves on one replica, 32 hex digits, which digest reads compare. Unlike a contribution it
 * does not cover the id: the request has named the document.
 */
export function hashLeafRevisions(leaves: readonly RevisionId[], digest: DigestFunction): string {
  return digest(bytesOf(textOf(leaves)));
}

function textOf(leaves: readonly RevisionId[]): string {
  if (leaves.length === 1) return leaves[0]!;
  return leaves
    .filter((leaf) => !looksLikeDerivedTombstone(leaf))
    .sort()
    .join(',');
}

/** Sums of 128 bits, four words each, the highest first. */
export class MerkleSumArray {
  readonly #words: Uint32Array;

  constructor(count: number) {
    this.#words = new Uint32Array(count * 4);
  }

  /** Adds 32 hex digits to the sum at `index`. */
  add(index: number, hex: string): void {
    this.#addWords(index, wordOf(hex, 0), wordOf(hex, 8), wordOf(hex, 16), wordOf(hex, 24));
  }

  subtract(index: number, hex: string): void {
    const words = this.#words;
    const at = index * 4;
    let borrow = 0;
    for (let word = 3; word >= 0; word--) {
      const difference = words[at + word]! - wordOf(hex, word * 8) - borrow;
      borrow = difference < 0 ? 1 : 0;
      words[at + word] = difference;
    }
  }

  /** Adds a sum of `other` to the sum at `index`. */
  addSum(index: number, other: MerkleSumArray, otherIndex: number): void {
    const from = other.#words;
    const at = otherIndex * 4;
    this.#addWords(index, from[at]!, from[at + 1]!, from[at + 2]!, from[at + 3]!);
  }

  hex(index: number): string {
    let text = '';
    for (let word = index * 4; word < index * 4 + 4; word++) {
      text += this.#words[word]!.toString(16).padStart(8, '0');
    }
    return text;
  }

  /** Makes the sum at `index` that of `other`. */
  copy(index: number, other: MerkleSumArray, otherIndex: number): void {
    const [from, to] = [otherIndex * 4, index * 4];
    for (let word = 0; word < 4; word++) this.#words[to + word] = other.#words[from + word]!;
  }

  isZero(index: number): boolean {
    const [words, at] = [this.#words, index * 4];
    return (words[at]! | words[at + 1]! | words[at + 2]! | words[at + 3]!) === 0;
  }

  /** Moves the sums from `start` up to, but not including, `end` to the next higher index. */
  moveUp(start: number, end: number): void {
    this.#words.copyWithin((start + 1) * 4, start * 4, end * 4);
  }

  /** A copy with capacity for more sums. */
  grownTo(count: number): MerkleSumArray {
    const grown = new MerkleSumArray(count);
    grown.#words.set(this.#words);
    return grown;
  }

  /** Takes the sum at `index` from 16 bytes of `bytes`, as {@link MerkleSumArray.write} wrote them. */
  read(index: number, bytes: Uint8Array, at: number): void {
    const view = new DataView(bytes.buffer, bytes.byteOffset + at, merkleSumBytes);
    for (let word = 0; word < 4; word++) this.#words[index * 4 + word] = view.getUint32(word * 4);
  }

  /** Writes the sum at `index` as 16 bytes, big endian. */
  write(index: number, bytes: Uint8Array, at: number): void {
    let offset = at;
    for (let word = index * 4; word < index * 4 + 4; word++) {
      const value = this.#words[word]!;
      bytes[offset++] = value >>> 24;
      bytes[offset++] = value >>> 16;
      bytes[offset++] = value >>> 8;
      bytes[offset++] = value;
    }
  }

  #addWords(index: number, first: number, second: number, third: number, fourth: number): void {
    const words = this.#words;
    const at = index * 4;
    let sum = words[at + 3]! + fourth;
    words[at + 3] = sum;
    sum = words[at + 2]! + third + (sum > 0xffff_ffff ? 1 : 0);
    words[at + 2] = sum;
    sum = words[at + 1]! + second + (sum > 0xffff_ffff ? 1 : 0);
    words[at + 1] = sum;
    words[at] = words[at]! + first + (sum > 0xffff_ffff ? 1 : 0);
  }
}

/** Parses eight lowercase hex digits. The loop is many times faster than cutting the text and parsing it. */
function wordOf(hex: string, at: number): number {
  let word = 0;
  for (let index = at; index < at + 8; index++) {
    const code = hex.charCodeAt(index);
    word = (word << 4) | (code > nine ? code - letters : code - zero);
  }
  return word >>> 0;
}

/** The text's bytes, valid until the next call. */
function bytesOf(text: string): Uint8Array {
  if (text.length * 3 > scratch.length) return encoder.encode(text);
  // Most ids are short ASCII, for which this loop is faster than the encoder.
  for (let index = 0; index < text.length; index++) {
    const unit = text.charCodeAt(index);
    if (unit > 0x7f) return scratch.subarray(0, encoder.encodeInto(text, scratch).written);
    scratch[index] = unit;
  }
  return scratch.subarray(0, text.length);
}
