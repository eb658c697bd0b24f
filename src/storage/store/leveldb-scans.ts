/**
 * Schedules the range scans of the LevelDB store, so that a slow reader costs no more memory than its position.
 *
 * A LevelDB iterator holds much memory that V8 does not know of: copies of the entries that it read last, the blocks
 * that they were in, and the memtable and table files of the time when it was made. A thousand readers that wait for
 * slow clients would hold a thousand times that. So the iterator of a reader that has not come back for a while is
 * closed, and the next chunk gets a new one:
 *
 *   read a chunk → the reader asks for more soon      → the same iterator goes on, unless a write has begun
 *                → `idleMsMin` passed without a word  → iterator closed; the cursor keeps its position
 *
 * All scans together read only a few chunks at once. More reads would take every thread of the pool from writes, and
 * fill the memory with chunks that wait for the event loop.
 */

import type { LevelDbCursor } from './leveldb-cursor.ts';
import type { LevelDbEntry, LevelDbValueForm } from './leveldb-pages.ts';

/** One less than the threads of Node's pool, so that one thread is left for writes. */
const readingMax = 3;
/** After this many reads, one new scan may begin, even when others are waiting to continue. */
const readsPerBeginning = 4;
/** A reader that is this slow does not notice the cost of a new iterator. */
const idleMsMin = 50;
const chunkEntriesMax = 1_000;

export interface LevelDbScanOptions {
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
  /** Cursors whose reader is busy with a chunk, each with the time at which it got the chunk. */
  readonly #waiting = new Map<LevelDbCursor<LevelDbValueForm>, number>();
  #timer: NodeJS.Timeout | undefined;

  async *read<Form extends LevelDbValueForm>(
    cursor: LevelDbCursor<Form>,
    { chunkBytes, limit }: LevelDbScanOptions,
  ): AsyncGenerator<readonly LevelDbEntry<Form>[]> {
    try {
      for (let [left, queue] = [limit, this.#toBegin]; left > 0; queue = this.#toContinue) {
        const limits = { entriesMax: Math.min(left, chunkEntriesMax), bytesMax: chunkBytes };
        const entries = await this.#inSlot(queue, () => cursor.next(limits));
        if (entries.length === 0) return;
        left -= entries.length;
        this.#waiting.set(cursor, performance.now());
        this.#timer ??= setInterval(() => void this.#closeIdleIterators(), idleMsMin).unref();
        yield entries;
        this.#waiting.delete(cursor);
      }
    } finally {
      this.#waiting.delete(cursor);
      await cursor.release();
    }
  }

  async #inSlot<Chunk>(queue: (() => void)[], read: () => Promise<Chunk>): Promise<Chunk> {
    if (this.#reading < readingMax) this.#reading += 1;
    else await new Promise<void>((resolve) => queue.push(resolve));
    try {
      return await read();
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
    for (const [cursor, since] of this.#waiting) {
      if (since > before) return;
      this.#waiting.delete(cursor);
      await cursor.release();
    }
  }
}
