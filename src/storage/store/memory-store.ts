/**
 * The key-value store in memory, for nodes with `memory: true`, the simulator and tests. It keeps the invariants of
 * store.ts, and can fail like a disk.
 *
 * A group of commits is durable, and visible, once the injected `sync` resolves. `crash` gives a new store
 * with everything that was durable:
 *
 *   commit(a) → sync… → durable, visible          crash() here keeps a
 *   commit(b) → sync…                             crash() here loses b, which nobody was told of
 *
 * A `sync` that rejects with a TercetError fails its group with that error and stores nothing of it: a full disk is
 * `failure('insufficient_storage')`. Left out: space on disk (`approximateBytes` counts bytes of entries).
 */

import { assert, failure, TercetError } from '../../core/errors/errors.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { damagedValueError } from './damaged-values.ts';
import { DiskStallMonitor } from './disk-stall-monitor.ts';
import { GroupCommit } from './group-commit.ts';
import { storeKeyToString } from './keys.ts';
import { fullValueOfStorePut, type StorePutOperation } from './large-values.ts';
import { SortedKeyValueMap } from './sorted-key-value-map.ts';
import type {
  KeyValueStore,
  StoreCommitOptions,
  StoreDamage,
  StoreEntry,
  StoreHealth,
  StoreKeyRange,
  StoreOperation,
  StoreScanOptions,
  StoreSnapshot,
} from './store.ts';

export interface MemoryStoreOptions {
  /** Measures the delay of commits. Default: the clock of the system. */
  readonly clock?: Clock;
  /** Called once for each group of commits, like an fsync. Without it, commits are durable at once. */
  readonly sync?: () => Promise<void>;
}

export interface MemoryStore extends KeyValueStore {
  /** Ends this store as a power cut does, and returns one with the durable data. Unfinished commits never complete. */
  crash(): MemoryStore;
  /** Changes a value as a broken disk does. Reading it is an error until it is written again. */
  corrupt(key: Uint8Array): void;
  /** The number of commit groups that were made durable. */
  syncCount(): number;
}

const groupBytesMax = 4_194_304;
const chunkBytesDefault = 65_536;
const noBytes = new Uint8Array(0);

export function createMemoryStore(options: MemoryStoreOptions = {}): MemoryStore {
  return new InMemoryStore(new SortedKeyValueMap(), options);
}

class InMemoryStore implements MemoryStore {
  readonly #entries: SortedKeyValueMap;
  readonly #sync: () => Promise<void>;
  readonly #options: MemoryStoreOptions;
  readonly #group: GroupCommit;
  readonly #stallMonitor = new DiskStallMonitor();
  #state: 'open' | 'closed' | 'crashed' = 'open';
  #health: StoreHealth = { kind: 'writable' };
  #syncs = 0;
  readonly #damaged = new Map<string, Uint8Array>();

  constructor(entries: SortedKeyValueMap, options: MemoryStoreOptions) {
    this.#entries = entries;
    this.#options = options;
    this.#sync = options.sync ?? (async () => {});
    this.#group = new GroupCommit({
      clock: options.clock,
      groupBytesMax,
      write: (operations) => this.#write(operations),
    });
  }

  get(key: Uint8Array): Uint8Array | undefined {
    this.#assertOpen();
    this.#assertIntact(key);
    return this.#entries.get(key);
  }

  scan(range: StoreKeyRange, options: StoreScanOptions = {}): AsyncIterable<readonly StoreEntry[]> {
    this.#assertOpen();
    const snapshot = this.#entries.snapshot();
    return this.#chunks(snapshot, range, options);
  }

  snapshot(): StoreSnapshot {
    this.#assertOpen();
    let entries: SortedKeyValueMap | undefined = this.#entries.snapshot();
    const read = () => {
      this.#assertOpen();
      if (entries === undefined) throw failure('service_unavailable', 'The snapshot of the store is closed.');
      return entries;
    };
    return {
      get: (key) => {
        this.#assertIntact(key);
        return read().get(key);
      },
      scan: (range, options = {}) => this.#chunks(read(), range, options),
      close: async () => {
        entries = undefined;
      },
    };
  }

  commit(operations: readonly StoreOperation[], options?: StoreCommitOptions): Promise<void> {
    this.#assertOpen();
    for (const { key } of operations) assert(key.byteLength > 0, 'a key has at least one byte');
    return this.#group.commit(operations, options);
  }

  hurry(): void {
    this.#group.hurry();
  }

  health(): StoreHealth {
    this.#assertOpen();
    const { silentMs } = this.#stallMonitor;
    return this.#health.kind === 'writable' && silentMs > 0 ? { kind: 'writable', silentMs } : this.#health;
  }

  damage(): StoreDamage {
    return { keys: [...this.#damaged.values()], repairedBytes: 0 };
  }

  corrupt(key: Uint8Array): void {
    this.#damaged.set(storeKeyToString(key), key);
  }

  async approximateBytes(range: StoreKeyRange): Promise<number> {
    this.#assertOpen();
    let bytes = 0;
    for (const { key, value } of this.#entries.range(range.from, range.to, false)) {
      bytes += key.byteLength + value.byteLength;
    }
    return bytes;
  }

  async reclaim(): Promise<void> {
    this.#assertOpen();
  }

  async close(): Promise<void> {
    if (this.#state === 'open') this.#state = 'closed';
    await this.#group.idle();
  }

  crash(): MemoryStore {
    this.#state = 'crashed';
    return new InMemoryStore(this.#entries.snapshot(), this.#options);
  }

  syncCount(): number {
    return this.#syncs;
  }

  async #write(operations: readonly StoreOperation[]): Promise<void> {
    try {
      await this.#stallMonitor.waitForDisk(this.#sync(), Number.POSITIVE_INFINITY);
    } catch (error) {
      if (error instanceof TercetError) this.#health = readOnlyBecause(error);
      throw error;
    }
    // The callers of a crashed store have ended with it, so it must not answer them.
    if (this.#state === 'crashed') await new Promise<never>(() => {});
    this.#health = { kind: 'writable' };
    this.#syncs += 1;
    for (const operation of operations) {
      this.#damaged.delete(storeKeyToString(operation.key));
      if (operation.kind === 'put') this.#entries.put(ownEntry(operation));
      else this.#entries.delete(operation.key);
    }
  }

  async *#chunks(
    snapshot: SortedKeyValueMap,
    range: StoreKeyRange,
    options: StoreScanOptions,
  ): AsyncGenerator<readonly StoreEntry[]> {
    const { limit = Number.POSITIVE_INFINITY, chunkBytes = chunkBytesDefault, keysOnly = false } = options;
    let chunk: StoreEntry[] = [];
    let bytes = 0;
    let count = 0;
    for (const { key, value } of snapshot.range(range.from, range.to, options.reverse ?? false)) {
      if (count >= limit) break;
      count += 1;
      if (!keysOnly && this.#isLost({ key, value }, options)) continue;
      const entry = { key, value: keysOnly ? noBytes : value };
      chunk.push(entry);
      bytes += entry.key.byteLength + entry.value.byteLength;
      if (bytes < chunkBytes) continue;
      yield chunk;
      this.#assertOpen();
      chunk = [];
      bytes = 0;
    }
    if (chunk.length > 0) yield chunk;
  }

  #isLost(entry: StoreEntry, { onLost }: StoreScanOptions): boolean {
    if (onLost === undefined) this.#assertIntact(entry.key);
    const isLost = this.#damaged.has(storeKeyToString(entry.key));
    if (isLost) onLost?.(entry);
    return isLost;
  }

  #assertIntact(key: Uint8Array): void {
    if (this.#damaged.size > 0 && this.#damaged.has(storeKeyToString(key))) throw damagedValueError(key);
  }

  #assertOpen(): void {
    assert(this.#state === 'open', `the store is ${this.#state}`);
  }
}

function readOnlyBecause(error: TercetError): StoreHealth {
  const cause = error.code === 'insufficient_storage' ? 'disk_full' : 'disk_failure';
  return { kind: 'read_only', cause, detail: error.reason };
}

/** Callers may reuse their buffers once a commit has resolved, so the store keeps copies. */
function ownEntry(put: StorePutOperation): StoreEntry {
  return { key: put.key.slice(), value: fullValueOfStorePut(put).slice() };
}
