/**
 * Runs many asynchronous tasks at once, limited by their bytes or their number, so that they share round trips to disks
 * and other nodes. Attachment uploads, backups and replication use it.
 *
 *   const storing = new BoundedTaskGroup(8_000_000);
 *   for (const one of contents) {
 *     const full = storing.begin(one.length, () => store(one));
 *     if (full !== undefined) await full;
 *   }
 *   await storing.allDone();
 */

import { setImmediate as nextTick } from 'node:timers/promises';

/** Work that never waits for a disk or a peer would otherwise keep the node from answering until all items are done. */
const itemsPerTick = 256;

export class BoundedTaskGroup {
  readonly #bytesMax: number;
  readonly #running = new Set<Promise<void>>();
  #bytes = 0;
  #failure: { readonly cause: unknown } | undefined;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /**
   * Begins the work as soon as its bytes fit; a single piece of work always fits. Returns undefined
   * when the work has begun at once. Callers should not await then, so that more work gets into the same round trip.
   * @throws the error of earlier work, also directly instead of by a promise
   */
  begin(bytes: number, work: () => Promise<void>): Promise<void> | undefined {
    if (this.#failure !== undefined) throw this.#failure.cause;
    if (!this.#hasCapacity(bytes)) return this.#beginLater(bytes, work);
    this.#bytes += bytes;
    const running = work()
      .catch((cause: unknown) => {
        this.#failure ??= { cause };
      })
      .finally(() => {
        this.#bytes -= bytes;
        this.#running.delete(running);
      });
    this.#running.add(running);
    return undefined;
  }

  async #beginLater(bytes: number, work: () => Promise<void>): Promise<void> {
    while (!this.#hasCapacity(bytes)) await Promise.race(this.#running);
    await this.begin(bytes, work);
  }

  #hasCapacity(bytes: number): boolean {
    return this.#running.size === 0 || this.#bytes + bytes <= this.#bytesMax;
  }

  /** Resolves when all work has ended. @throws the error of the first work that failed */
  async allDone(): Promise<void> {
    await Promise.all(this.#running);
    if (this.#failure !== undefined) throw this.#failure.cause;
  }
}

/**
 * Does the work for each item, for at most `concurrency` items at a time.
 * @throws the first error, once the work that had begun has ended; no further item is taken after an error
 */
export async function forEachConcurrently<Item>(
  items: Iterable<Item>,
  concurrency: number,
  work: (item: Item) => Promise<unknown>,
): Promise<void> {
  const all = [...items];
  const failures: unknown[] = [];
  let next = 0;
  let pause: Promise<void> | undefined;
  const takeItems = async () => {
    while (next < all.length && failures.length === 0) {
      const at = next++;
      if (at > 0 && at % itemsPerTick === 0) pause = nextTick();
      if (pause !== undefined) await pause;
      await work(all[at]!);
    }
  };
  const length = Math.min(concurrency, all.length);
  await Promise.all(Array.from({ length }, () => takeItems().catch((cause) => failures.push(cause))));
  if (failures.length > 0) throw failures[0];
}
