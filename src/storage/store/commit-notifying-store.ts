/** Wraps the key-value store, and reports each commit to listeners. `Databases` puts it under all its databases. */

import type { KeyValueStore, StoreCommitOptions, StoreKeyRange, StoreOperation, StoreScanOptions } from './store.ts';

/** Called in the order of the commits, before their callers go on. Undefined: a commit failed, and may be on disk or not. */
export type StoreCommitListener = (operations: readonly StoreOperation[] | undefined) => void;

export class CommitNotifyingStore implements Required<KeyValueStore> {
  readonly #store: KeyValueStore;
  readonly #watchers = new Set<StoreCommitListener>();

  constructor(store: KeyValueStore) {
    this.#store = store;
  }

  /** Tells of every commit that is called from now on. The returned function stops that. */
  watch(watcher: StoreCommitListener): () => void {
    this.#watchers.add(watcher);
    return () => this.#watchers.delete(watcher);
  }

  commit(operations: readonly StoreOperation[], options?: StoreCommitOptions): Promise<void> {
    const committed = this.#store.commit(operations, options);
    if (this.#watchers.size === 0) return committed;
    committed.then(
      () => this.#notify(operations),
      () => this.#notify(undefined),
    );
    return committed;
  }

  #notify(operations: readonly StoreOperation[] | undefined): void {
    for (const watcher of this.#watchers) watcher(operations);
  }

  get(key: Uint8Array) {
    return this.#store.get(key);
  }

  scan(range: StoreKeyRange, options?: StoreScanOptions) {
    return this.#store.scan(range, options);
  }

  snapshot() {
    return this.#store.snapshot();
  }

  hurry() {
    this.#store.hurry();
  }

  expectNewKeys(range: StoreKeyRange, count: number) {
    this.#store.expectNewKeys?.(range, count);
  }

  health() {
    return this.#store.health();
  }

  damage() {
    return this.#store.damage();
  }

  approximateBytes(range: StoreKeyRange) {
    return this.#store.approximateBytes(range);
  }

  reclaim(range: StoreKeyRange) {
    return this.#store.reclaim(range);
  }

  close() {
    return this.#store.close();
  }
}
