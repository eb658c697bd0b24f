/**
 * An in-memory filter that tells the LevelDB store that a key is absent, so that bulk inserts skip a read.
 *
 * Every write of a new document first looks for its head, which is not there. Such a read is the dearest one, because it passes
 * every level of LevelDB. LevelDB also counts it against the first table that it passes, and merges a table after a few hundred
 * such reads. So while documents with random ids arrive, it would rewrite the whole database again and again.
 *
 * 1. The hashes of a range cover every key that the store has in it. They come from a scan that begins between two writes, and from
 *    every write after that, before it becomes visible. A deleted key keeps its hash.
 * 2. Hashes are used only if the scan found as many keys as the caller has counted, each with a right checksum. A key that the disk
 *    changed can hide others from a scan, which a read would still find.
 */

import { randomInt } from 'node:crypto';
import { TercetError } from '../../core/errors/errors.ts';
import { databaseKeyPrefixLength, readUint48BE } from './keys.ts';
import { compareStoreKeys } from './sorted-key-value-map.ts';
import type { StoreEntry, StoreKeyRange, StoreOperation } from './store.ts';

/** Enough for twelve million keys. */
const bytesMaxDefault = 67_108_864;

export interface KeyExistenceFilterOptions {
  /** Scans a snapshot that is taken at the call. */
  readonly scan: (range: StoreKeyRange) => AsyncIterable<readonly StoreEntry[]>;
  /** For the hashes of all ranges together. The ranges that were learned first are evicted. */
  readonly bytesMax?: number;
}

interface RangeFilter {
  readonly range: StoreKeyRange;
  readonly count: number;
  readonly hashes: HashSet;
  isComplete: boolean;
}

export class KeyExistenceFilter {
  readonly #scan: KeyExistenceFilterOptions['scan'];
  readonly #bytesMax: number;
  /** By the prefix that all keys of a range share. */
  readonly #filters = new Map<number, RangeFilter>();
  readonly #scanning = new Set<Promise<void>>();
  #wanted: Pick<RangeFilter, 'count' | 'range'>[] = [];
  #isClosed = false;

  constructor({ bytesMax = bytesMaxDefault, scan }: KeyExistenceFilterOptions) {
    this.#scan = scan;
    this.#bytesMax = bytesMax;
  }

  /** True only for a key that is certainly not in the store. */
  isCertainlyAbsent(key: Uint8Array): boolean {
    const filter = this.#filterOf(key);
    return filter?.isComplete === true && !filter.hashes.has(hashOf(key));
  }

  /** See `KeyValueStore.expectNewKeys`. The range is learned from the next write on. */
  learn(range: StoreKeyRange, count: number): void {
    if (!this.#isClosed && bytesFor(count) <= this.#bytesMax) this.#wanted.push({ range, count });
  }

  /** To be called before each write, when the one before it has ended. */
  beforeWrite(operations: readonly StoreOperation[]): void {
    if (this.#wanted.length > 0) for (const wanted of this.#wanted.splice(0)) this.#begin(wanted);
    if (this.#filters.size === 0) return;
    for (const { key, kind } of operations) {
      const filter = kind === 'put' ? this.#filterOf(key) : undefined;
      if (filter !== undefined) this.#add(filter, key);
    }
  }

  /** Frees the hashes of the ranges that overlap this one. */
  forget({ from, to }: StoreKeyRange): void {
    for (const filter of this.#filters.values()) {
      if (compareStoreKeys(filter.range.from, to) < 0 && compareStoreKeys(from, filter.range.to) < 0)
        this.#drop(filter);
    }
  }

  /** Resolves when no scan runs any more. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#wanted = [];
    this.#filters.clear();
    await Promise.all(this.#scanning);
  }

  #filterOf(key: Uint8Array): RangeFilter | undefined {
    return this.#filters.size === 0 || key.length < databaseKeyPrefixLength
      ? undefined
      : this.#filters.get(readUint48BE(key, 0));
  }

  #begin({ count, range }: Pick<RangeFilter, 'count' | 'range'>): void {
    if (this.#filterOf(range.from) !== undefined) return;
    const filter = { range, count, hashes: new HashSet(bytesFor(count)), isComplete: false };
    this.#filters.set(readUint48BE(range.from, 0), filter);
    this.#evictOverLimit();
    const scanning = this.#scanIntoFilter(filter).finally(() => this.#scanning.delete(scanning));
    this.#scanning.add(scanning);
  }

  async #scanIntoFilter(filter: RangeFilter): Promise<void> {
    let found = 0;
    try {
      for await (const entries of this.#scan(filter.range)) {
        if (!this.#isKept(filter)) return;
        for (const { key } of entries) this.#add(filter, key);
        found += entries.length;
      }
      filter.isComplete = found === filter.count;
    } catch (error) {
      // The store reports damage and a failing disk by itself. Reads of the range just go on asking LevelDB.
      if (!(error instanceof TercetError)) throw error;
    }
    if (!filter.isComplete) this.#drop(filter);
  }

  #add({ hashes }: RangeFilter, key: Uint8Array): void {
    if (hashes.isFull) {
      hashes.double();
      this.#evictOverLimit();
    }
    hashes.add(hashOf(key));
  }

  #evictOverLimit(): void {
    let bytes = 0;
    for (const filter of [...this.#filters.values()].reverse()) {
      if (bytes + filter.hashes.bytes <= this.#bytesMax) bytes += filter.hashes.bytes;
      else this.#drop(filter);
    }
  }

  #drop(filter: RangeFilter): void {
    if (this.#isKept(filter)) this.#filters.delete(readUint48BE(filter.range.from, 0));
  }

  #isKept(filter: RangeFilter): boolean {
    return this.#filterOf(filter.range.from) === filter;
  }
}

const slotBytes = Uint32Array.BYTES_PER_ELEMENT;
const fullShare = 3 / 4;

function bytesFor(count: number): number {
  return slotBytes * 2 ** Math.ceil(Math.log2(Math.max(16, (count + 1) / fullShare)));
}

/** A set of 32-bit numbers other than 0, with open addressing. The highest bits choose the slot, so doubling writes in order. */
class HashSet {
  #slots: Uint32Array;
  #count = 0;

  /** @param bytes a power of two */
  constructor(bytes: number) {
    this.#slots = new Uint32Array(bytes / slotBytes);
  }

  get bytes(): number {
    return this.#slots.byteLength;
  }

  get isFull(): boolean {
    return this.#count >= this.#slots.length * fullShare;
  }

  has(hash: number): boolean {
    return this.#slots[this.#slotOf(hash)] !== 0;
  }

  add(hash: number): void {
    const slot = this.#slotOf(hash);
    if (this.#slots[slot] === 0) this.#count += 1;
    this.#slots[slot] = hash;
  }

  double(): void {
    const before = this.#slots;
    this.#slots = new Uint32Array(2 * before.length);
    for (const hash of before) if (hash !== 0) this.#slots[this.#slotOf(hash)] = hash;
  }

  /** The slot that has the hash, or the free one that would take it. */
  #slotOf(hash: number): number {
    const slots = this.#slots;
    let slot = hash >>> (Math.clz32(slots.length) + 1);
    while (slots[slot] !== 0 && slots[slot] !== hash) slot = (slot + 1) & (slots.length - 1);
    return slot;
  }
}

/** Clients do not know the seed, so they cannot choose ids that crowd into neighbouring slots. */
const seed = randomInt(2 ** 31);

function hashOf(key: Uint8Array): number {
  let hash = seed;
  for (let at = databaseKeyPrefixLength; at < key.length; at += 1) {
    hash = Math.imul(hash ^ key[at]!, 0x5bd1e995);
    hash ^= hash >>> 15;
  }
  return Math.imul(hash, 0x85ebca6b) >>> 0 || 1;
}
