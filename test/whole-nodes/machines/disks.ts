/** The disks of a run's machines: the store in memory, or the real one with tiny tables. */

import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { type LevelDbStore, openLevelDbStore } from '../../../src/storage/store/leveldb-store.ts';
import {
  createMemoryStore,
  type MemoryStore,
  type MemoryStoreOptions,
} from '../../../src/storage/store/memory-store.ts';
import type { KeyValueStore, StoreEntry } from '../../../src/storage/store/store.ts';

export interface Disk {
  /** The store for the next node. */
  open(): Promise<KeyValueStore>;
  /** Every key and value as of this moment, even if the node closes its store next. */
  records(): Promise<readonly StoreEntry[]>;
  /** Ends the use of the store that `open` gave. */
  release(): Promise<void>;
}

const allKeys = { from: new Uint8Array(0), to: new Uint8Array(64).fill(255) };

export class MemoryDisk implements Disk {
  #store: MemoryStore;

  constructor(options: MemoryStoreOptions) {
    this.#store = createMemoryStore(options);
  }

  async open(): Promise<KeyValueStore> {
    return this.#store;
  }

  async records(): Promise<readonly StoreEntry[]> {
    const chunks = this.#store.scan(allKeys, { chunkBytes: Infinity });
    return (await chunks[Symbol.asyncIterator]().next()).value ?? [];
  }

  async release(): Promise<void> {
    this.#store = this.#store.crash();
  }
}

/** The least that LevelDB allows. A few writes then make it flush and compact, and replaced values go to files. */
const tinySizes = { writeBufferBytes: 65_536, tableBytesMax: 1_048_576, replacedBufferBytes: 50_000 };

export class LevelDbDisk implements Disk {
  readonly #directory: string;
  #store: Promise<LevelDbStore> | undefined;
  /** The readings and closings so far, for which a closing or an opening waits. */
  #lastUse: Promise<unknown> = Promise.resolve();

  constructor(parentDirectory: string) {
    this.#directory = mkdtempSync(join(parentDirectory, 'disk-'));
  }

  open(): Promise<LevelDbStore> {
    this.#store ??= this.#lastUse.then(async () => {
      const store = await openLevelDbStore(this.#directory, {
        createdBy: 'test',
        interruptsReaders: true,
        ...tinySizes,
      });
      const closeNow = store.close.bind(store);
      let closing: Promise<void> | undefined;
      store.close = () => {
        if (closing === undefined) {
          this.#store = undefined;
          this.#lastUse = closing = this.#lastUse.then(closeNow);
        }
        return closing;
      };
      return store;
    });
    return this.#store;
  }

  records(): Promise<readonly StoreEntry[]> {
    const reading = this.open().then(async (store) => {
      const entries: StoreEntry[] = [];
      for await (const chunk of store.scan(allKeys)) entries.push(...chunk);
      return entries;
    });
    this.#lastUse = Promise.all([this.#lastUse, reading]);
    return reading;
  }

  async release(): Promise<void> {
    await (await this.#store)?.close();
  }
}
