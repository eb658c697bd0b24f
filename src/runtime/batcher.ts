/**
 * Gathers items that arrive in one moment, that is, in one turn of the event loop, and sends them together. One request
 * for many items costs hardly more than a request for one.
 *
 *     add(x, a)  add(y, b)  add(x, c)   ──► send(x, [a, c])  send(y, [b])
 *
 * No item waits longer than this moment, so an item that comes alone loses no time.
 */

import { runAtEndOfTick } from './tick-end.ts';

export interface BatcherOptions<Common, Item> {
  /** A group with so many items, or so many bytes, is closed, and the next item begins a new one. */
  readonly itemsMax: number;
  readonly bytesMax: number;
  /** Sends one group. Never called before `add` returns. */
  readonly send: (common: Common, items: readonly Item[]) => void;
}

interface Batch<Item> {
  readonly items: Item[];
  bytes: number;
}

export class Batcher<Common, Item> {
  readonly #options: BatcherOptions<Common, Item>;
  /** The groups that still take items, by name. */
  readonly #open = new Map<string, Batch<Item>>();

  constructor(options: BatcherOptions<Common, Item>) {
    this.#options = options;
  }

  /** @param name the items of a group have the same name; every name has one `common` */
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
