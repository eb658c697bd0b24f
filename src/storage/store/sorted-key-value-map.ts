/**
 * A sorted map of byte keys with cheap copy-on-write snapshots, which holds the data of the in-memory store.
 *
 * One sorted array costs a long move for every insertion. So the entries are kept in pages of a few hundred, like the
 * leaves of a B+ tree. A search finds the page by the pages' first keys, then the place in it. A page that grows too
 * long is cut in two. A page is never changed once it has been handed to a snapshot: the next write copies it. So a
 * snapshot costs one copy of the list of pages.
 *
 *   pages: [a c f] [h k] [m p x]      get(k): last page whose first key is <= k is [h k]
 *
 * Left out: merging small pages. A page goes only when it is empty.
 */

import type { StoreEntry } from './store.ts';

const pageEntriesMax = 256;

interface Page {
  entries: StoreEntry[];
  /** True once a snapshot may read the page. It is then copied before it is changed. */
  shared: boolean;
}

/** Orders keys byte by byte. A prefix comes before longer keys. */
export function compareStoreKeys(left: Uint8Array, right: Uint8Array): number {
  const length = Math.min(left.length, right.length);
  for (let index = 0; index < length; index += 1) {
    const difference = left[index]! - right[index]!;
    if (difference !== 0) return difference;
  }
  return left.length - right.length;
}

export class SortedKeyValueMap {
  #pages: Page[] = [];

  get(key: Uint8Array): Uint8Array | undefined {
    const entries = this.#pages[this.#pageOf(key)]?.entries ?? [];
    const index = firstKeyAtLeast(entries, key);
    const entry = entries[index];
    return entry !== undefined && compareStoreKeys(entry.key, key) === 0 ? entry.value : undefined;
  }

  put(entry: StoreEntry): void {
    const at = Math.max(this.#pageOf(entry.key), 0);
    const page = this.#writable(at);
    const index = firstKeyAtLeast(page.entries, entry.key);
    const found = page.entries[index];
    const replaced = found !== undefined && compareStoreKeys(found.key, entry.key) === 0;
    page.entries.splice(index, replaced ? 1 : 0, entry);
    if (page.entries.length > pageEntriesMax) {
      this.#pages.splice(at + 1, 0, { entries: page.entries.splice(pageEntriesMax / 2), shared: false });
    }
  }

  delete(key: Uint8Array): void {
    const at = this.#pageOf(key);
    if (at < 0) return;
    const index = firstKeyAtLeast(this.#pages[at]!.entries, key);
    const found = this.#pages[at]!.entries[index];
    if (found === undefined || compareStoreKeys(found.key, key) !== 0) return;
    const page = this.#writable(at);
    page.entries.splice(index, 1);
    if (page.entries.length === 0) this.#pages.splice(at, 1);
  }

  /** The entries as they are now. Later writes do not change the snapshot. */
  snapshot(): SortedKeyValueMap {
    for (const page of this.#pages) page.shared = true;
    const copy = new SortedKeyValueMap();
    copy.#pages = [...this.#pages];
    return copy;
  }

  /** Entries with `from <= key < to`, in order or in reverse. They must not be written while the generator runs. */
  *range(from: Uint8Array, to: Uint8Array, reverse: boolean): Generator<StoreEntry> {
    const first = Math.max(this.#pageOf(from), 0);
    const last = this.#pageOf(to);
    const step = reverse ? -1 : 1;
    for (let at = reverse ? last : first; at >= first && at <= last; at += step) {
      const { entries } = this.#pages[at]!;
      const start = firstKeyAtLeast(entries, from);
      const end = firstKeyAtLeast(entries, to);
      for (let index = reverse ? end - 1 : start; index >= start && index < end; index += step) {
        yield entries[index]!;
      }
    }
  }

  /** The last page whose first key is not above `key`; -1 if there is none. */
  #pageOf(key: Uint8Array): number {
    let low = 0;
    let high = this.#pages.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compareStoreKeys(this.#pages[middle]!.entries[0]!.key, key) <= 0) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  #writable(at: number): Page {
    const page = this.#pages[at];
    if (page !== undefined && !page.shared) return page;
    const own: Page = { entries: [...(page?.entries ?? [])], shared: false };
    this.#pages[at] = own;
    return own;
  }
}

/** The position in a sorted list at which a key is, or would be inserted. */
export function firstKeyAtLeast(entries: readonly { readonly key: Uint8Array }[], key: Uint8Array): number {
  let low = 0;
  let high = entries.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareStoreKeys(entries[middle]!.key, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
