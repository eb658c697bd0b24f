/**
 * Orders the iterators, writes and manual compactions of one LevelDB, so that no key ever lies in two tables of one level.
 *
 * While a snapshot is open, a compaction keeps all versions of a key that are newer than the snapshot, and may end a table between
 * them. LevelDB 1.20, which classic-level bundles, may later compact the first table without the second:
 *
 *     [ a … k₉ ] [ k₅ … z ]     k₉ moves down a level   → point reads find k₅ first
 *                               k₉ is a deletion        → LevelDB drops it in the lowest level, and k₅ is back for ever
 *
 * A compaction keeps only one version if every open snapshot shows all that the tables have. classic-level takes a snapshot for each
 * iterator, so the rule is: no iterator is open when a write that it does not show is flushed to a table. Only two things flush:
 *
 * 1. A write may flush the writes before it. So it waits for the iterators that were opened before the last write ended.
 * 2. A manual compaction flushes at an unknown moment of its call. So iterators and writes take turns during that call.
 *
 * An iterator reads one page at a time, and closes after that page when a write begins. So a write waits for a page at most, and
 * never for a reader. leveldb-snapshots.ts gives readers one moment across their pages.
 */

import { assert } from '../../core/errors/errors.ts';

export class LevelDbIteratorGate {
  /** For each open iterator: the promise that it has closed, and the function that asks it to close. */
  readonly #iterators = new Map<Promise<void>, () => void>();
  /** The iterators that were open when the last write ended. */
  #outdated: readonly Promise<void>[] = [];
  /** Resolves when the present write has ended. */
  #write: Promise<void> | undefined;
  #compactions = 0;

  /** The write whose end a new iterator must await, and then ask again. Undefined: an iterator may open in this tick. */
  get blockingWrite(): Promise<void> | undefined {
    return this.#compactions > 0 ? this.#write : undefined;
  }

  /**
   * Registers an iterator that opens in this tick. The caller calls the returned function once the iterator has closed.
   * @param release asks the iterator to close after the page that it is reading
   */
  register(release: () => void): () => void {
    assert(this.blockingWrite === undefined, 'no iterator opens during a write that a compaction may flush');
    const closed = createSignal();
    this.#iterators.set(closed.promise, release);
    if (this.#write !== undefined) queueMicrotask(release);
    return () => {
      this.#iterators.delete(closed.promise);
      closed.resolve();
    };
  }

  async write(work: () => Promise<void>): Promise<void> {
    assert(this.#write === undefined, 'LevelDB gets one write at a time');
    const ended = createSignal();
    this.#write = ended.promise;
    try {
      const open = this.#releaseIterators();
      const awaited = this.#compactions > 0 ? open : this.#outdated;
      if (awaited.length > 0) await Promise.all(awaited);
      await work();
    } finally {
      this.#outdated = [...this.#iterators.keys()];
      this.#write = undefined;
      // Waiting iterators open before the caller can begin its next write.
      ended.resolve();
    }
  }

  async compact(work: () => Promise<void>): Promise<void> {
    this.#compactions += 1;
    try {
      await this.#write;
      await Promise.all(this.#releaseIterators());
      await work();
    } finally {
      this.#compactions -= 1;
    }
  }

  #releaseIterators(): readonly Promise<void>[] {
    for (const release of this.#iterators.values()) release();
    return [...this.#iterators.keys()];
  }
}

function createSignal(): { readonly promise: Promise<void>; readonly resolve: () => void } {
  let resolve = () => {};
  const promise = new Promise<void>((given) => {
    resolve = given;
  });
  return { promise, resolve };
}
