/**
 * Runs the range scans of the LevelDB store. Each scan sees one snapshot, and a slow reader costs no more memory than
 * its position.
 *
 * A LevelDB iterator holds much memory that V8 does not know of: copies of the entries that it read last, the blocks
 * that they were in, and the memtable and table files of the time when it was made. A thousand readers that wait for
 * slow clients would hold a thousand times that. So the iterator of a reader that has not come back for a while is
 * closed, and the next chunk gets a new one on the same snapshot:
 *
 *   read a chunk → the reader asks for more soon      → the same iterator goes on
 *                → `idleMsMin` passed without a word  → iterator closed; the snapshot and the last key are kept
 *
 * All scans together read only a few chunks at once. More reads would take every thread of the pool from writes, and
 * fill the memory with chunks that wait for the event loop.
 */

import { storeCommitRecordKey } from './commit-record.ts';
import type { LevelDb, LevelDbIterator, LevelDbReadView } from './leveldb-open.ts';
import type { StoreKeyRange } from './store.ts';

/** One less than the threads of Node's pool, so that one thread is left for writes. */
const readingMax = 3;
/** After this many reads, one new scan may begin, even when others are waiting to continue. */
const readsPerBeginning = 4;
/** A reader that is this slow does not notice the cost of a new iterator. */
const idleMsMin = 50;
/** Copies of fewer bytes may stay until V8 collects them with their iterator. */
const heldBytesMin = 16_384;
/** Copies of at least this many bytes are freed at once: they cost more than a new iterator. */
const heavyBytesMin = 262_144;
const chunkEntriesMax = 1_000;

/** A key and its stored value. The value is undefined when only keys are wanted. */
export type LevelDbScanEntry = readonly [Uint8Array, Uint8Array | undefined];

export interface LevelDbScanOptions {
  readonly range: StoreKeyRange;
  readonly reverse: boolean;
  readonly keysOnly: boolean;
  /** The limit for all chunks together. */
  readonly limit: number;
  readonly chunkBytes: number;
}

export class LevelDbScanScheduler {
  #reading = 0;
  #reads = 0;
  /** Scans that continue read before those that begin, because their readers still hold the last chunk. */
  readonly #toContinue: (() => void)[] = [];
  readonly #toBegin: (() => void)[] = [];
  /** Scans with an iterator whose reader is busy with a chunk, each with the time at which it got the chunk. */
  readonly #waiting = new Map<LevelDbScan, number>();
  #timer: NodeJS.Timeout | undefined;

  /** @param view is closed at the end of the scan, unless it `isShared` */
  async *read(
    level: LevelDb,
    { isShared, ...view }: LevelDbReadView & { readonly isShared: boolean },
    options: LevelDbScanOptions,
  ): AsyncGenerator<readonly LevelDbScanEntry[]> {
    const scan = new LevelDbScan(level, view, options);
    try {
      for (;;) {
        const pairs = await this.#next(scan);
        if (pairs.length === 0) return;
        this.#waiting.set(scan, performance.now());
        this.#timer ??= setInterval(() => void this.#closeIdleIterators(), idleMsMin).unref();
        yield pairs;
        this.#waiting.delete(scan);
      }
    } finally {
      this.#waiting.delete(scan);
      await scan.closeIterator();
      if (!isShared) await view.snapshot.close();
    }
  }

  async #next(scan: LevelDbScan): Promise<readonly LevelDbScanEntry[]> {
    if (this.#reading < readingMax) this.#reading += 1;
    else {
      const queue = scan.hasBegun ? this.#toContinue : this.#toBegin;
      await new Promise<void>((resolve) => queue.push(resolve));
    }
    try {
      return await scan.next();
    } finally {
      this.#reads += 1;
      const mayBegin = this.#reads % readsPerBeginning === 0 ? this.#toBegin.shift() : undefined;
      const next = mayBegin ?? this.#toContinue.shift() ?? this.#toBegin.shift();
      // The next scan takes over the slot, so `#reading` stays as it is.
      if (next === undefined) this.#reading -= 1;
      else next();
    }
  }

  async #closeIdleIterators(): Promise<void> {
    if (this.#waiting.size === 0) {
      clearInterval(this.#timer);
      this.#timer = undefined;
    }
    const before = performance.now() - idleMsMin;
    for (const [scan, since] of this.#waiting) {
      if (since > before) return;
      this.#waiting.delete(scan);
      await scan.closeIterator();
    }
  }
}

class LevelDbScan {
  readonly #level: LevelDb;
  readonly #view: LevelDbReadView;
  readonly #options: LevelDbScanOptions;
  #iterator: LevelDbIterator | undefined;
  /** Bytes of values that the iterator holds copies of. */
  #heldBytes = 0;
  #lastKey: Uint8Array | undefined;
  #left: number;
  #closingIterator: Promise<void> = Promise.resolve();

  constructor(level: LevelDb, view: LevelDbReadView, options: LevelDbScanOptions) {
    this.#level = level;
    this.#view = view;
    this.#options = options;
    this.#left = options.limit;
  }

  get hasBegun(): boolean {
    return this.#lastKey !== undefined;
  }

  /** The next chunk; empty at the end. */
  async next(): Promise<readonly LevelDbScanEntry[]> {
    if (this.#left === 0) return [];
    this.#iterator ??= this.#open();
    const pairs = await this.#iterator.nextv(Math.min(this.#left, chunkEntriesMax));
    this.#left -= pairs.length;
    this.#lastKey = pairs.at(-1)?.[0] ?? this.#lastKey;
    this.#heldBytes = 0;
    for (const [, value] of pairs) this.#heldBytes += value?.length ?? 0;
    if (this.#heldBytes >= heavyBytesMin) void this.closeIterator();
    return pairs;
  }

  /** Closes the iterator and frees its copies. Never rejects. */
  closeIterator(): Promise<void> {
    const iterator = this.#iterator;
    this.#iterator = undefined;
    if (iterator !== undefined) this.#closingIterator = this.#discard(iterator);
    return this.#closingIterator;
  }

  /**
   * An iterator frees the copies of its last read at its next read, or when V8 collects the iterator, which can take
   * long. So this reads once more, at a position without entries.
   */
  async #discard(iterator: LevelDbIterator): Promise<void> {
    try {
      if (this.#heldBytes >= heldBytesMin) {
        iterator.seek(this.#options.range.to);
        await iterator.nextv(1);
      }
    } catch {
      // A database that is being closed has closed the iterator. The next read of values reports a failing disk.
    }
    await iterator.close();
  }

  #open(): LevelDbIterator {
    const { chunkBytes, keysOnly, range, reverse } = this.#options;
    const last = this.#lastKey;
    const from = last !== undefined && !reverse ? last : undefined;
    const isFromStart = range.from.byteLength === 0;
    return this.#level.iterator({
      ...(from !== undefined ? { gt: from } : isFromStart ? { gt: storeCommitRecordKey } : { gte: range.from }),
      lt: last !== undefined && reverse ? last : range.to,
      reverse,
      values: !keysOnly,
      highWaterMarkBytes: chunkBytes,
      ...this.#view,
    });
  }
}
