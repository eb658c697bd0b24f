/**
 * Batches the items that arrive in one tick of the event loop, because one request for many costs hardly more than a
 * request for one. Edits on their way to the Raft log or to the leader use it, and so do calls of design functions.
 *
 *     add(x, a)  add(y, b)  add(x, c)   ──► send(x, [a, c])  send(y, [b])
 *
 * No item waits longer than this tick, so an item that comes alone loses no time.
 */

import { runAtEndOfTick } from './tick-end.ts';

export interface BatcherOptions<Common, Item> {
  /** A batch with so many items, or so many bytes, is closed, and the next item begins a new one. */
  readonly itemsMax: number;
  readonly bytesMax: number;
  /** Sends one batch. Never called before `add` returns. */
  readonly send: (common: Common, items: readonly Item[]) => void;
}

interface Batch<Item> {
  readonly items: Item[];
  bytes: number;
}

export class Batcher<Common, Item> {
  readonly #options: BatcherOptions<Common, Item>;
  /** The batches that still take items, by name. */
  readonly #open = new Map<string, Batch<Item>>();

  constructor(options: BatcherOptions<Common, Item>) {
    this.#options = options;
  }

  /** @param name the items of a batch have the same name; every name has one `common` */
  add(name: string, common: Common, item: Item, bytes: number): void {
    const { bytesMax, itemsMax } = this.#options;
    const batch = this.#open.get(name) ?? this.#begin(name, common);
    batch.items.push(item);
    batch.bytes += bytes;
    if (batch.items.length >= itemsMax || batch.bytes >= bytesMax) this.#open.delete(name);
  }

  #begin(name: string, common: Common): Batch<Item> {
    const batch: Batch<Item> = { items: [], bytes: 0 };
    this.#open.set(name, batch);
    runAtEndOfTick(() => {
      if (this.#open.get(name) === batch) this.#open.delete(name);
      this.#options.send(common, batch.items);
    });
    return batch;
  }
}
