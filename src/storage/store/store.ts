/**
 * The interface of the key-value store in which databases and Raft logs keep their data: ordered byte keys, synchronous
 * point reads, snapshot scans and atomic, durable commits. leveldb-store.ts and memory-store.ts implement it.
 *
 * Invariants every implementation keeps (the conformance suite in test/conformance/ holds them):
 * 1. `commit` is atomic: after any crash either all operations of a batch are there or none.
 * 2. `commit` resolves only once the batch is durable; a rejected commit says if it definitely did not happen.
 * 3. A batch is not visible to `get` or `scan` before it is durable.
 * 4. Commits become visible in the order in which they were called.
 * 5. A scan sees the state at the moment of its call, whatever is committed while it runs.
 * 6. Commits that arrive during a write share the next fsync (group commit).
 * 7. A commit with `delayMsMax` waits for others to share an fsync with, until its time is over or `hurry` is called. It keeps
 *    its place in the order: a later commit is durable later, or together with it.
 * 8. All reads of a snapshot see the state at the moment of the call of `snapshot`, whenever they begin.
 */

export interface StoreKeyRange {
  /** First key of the range, included. */
  readonly from: Uint8Array;
  /** End of the range, excluded. */
  readonly to: Uint8Array;
}

export interface StoreScanOptions {
  readonly reverse?: boolean;
  /** At most this many entries in total. */
  readonly limit?: number;
  /** Leaves values out (`value` is an empty array), which is cheaper when only keys are wanted. */
  readonly keysOnly?: boolean;
  /** The approximate bytes of entries in one chunk; the default suits sequential reading. */
  readonly chunkBytes?: number;
  /** Called with each entry whose value the disk changed, as the disk gives it. The scan then leaves the entry out. */
  readonly onLost?: (entry: StoreEntry) => void;
}

export interface StoreEntry {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

export type StoreOperation =
  /** The stored value is `value` and then `tail`: see large-values.ts. */
  | {
      readonly kind: 'put';
      readonly key: Uint8Array;
      readonly value: Uint8Array;
      readonly tail?: Uint8Array | undefined;
    }
  | { readonly kind: 'delete'; readonly key: Uint8Array };

export interface StoreCommitOptions {
  /** The milliseconds that a commit may wait for another one, to share its fsync. Default 0: it does not wait. */
  readonly delayMsMax?: number;
}

export type StoreHealth =
  /** `silentMs`: for how long the disk has not answered a write. Undefined: none is due, or it has just begun. */
  | { readonly kind: 'writable'; readonly silentMs?: number }
  /** Writes are refused with `cause`, and reads go on. The store tries by itself to become writable again. */
  | {
      readonly kind: 'read_only';
      readonly cause: 'disk_full' | 'disk_failure' | 'disk_silent' | 'too_many_open_files';
      readonly detail: string;
    };

export interface StoreDamage {
  /** The keys whose values are lost and were not written since. Reading one is an error, `damaged_data`. */
  readonly keys: readonly Uint8Array[];
  /** The number of bytes that were corrected since the start, because a checksum showed the original. */
  readonly repairedBytes: number;
}

export interface StoreReader {
  /**
   * Keys have at least one byte, in all methods.
   * @throws TercetError `damaged_data` when the disk changed the value
   */
  get(key: Uint8Array): Uint8Array | undefined;
  /**
   * Chunks of entries in key order, from a snapshot that is taken at the call. The scan ends early when the consumer
   * stops, and with `damaged_data` at a value that the disk changed.
   */
  scan(range: StoreKeyRange, options?: StoreScanOptions): AsyncIterable<readonly StoreEntry[]>;
}

/** The whole store at one moment. Later commits keep the values that they replace or delete, until `close`. */
export interface StoreSnapshot extends StoreReader {
  /** Reads then fail with `service_unavailable`, as they do once the disk has failed or had no room for those values. */
  close(): Promise<void>;
}

export interface KeyValueStore extends StoreReader {
  /** Costs the same for any amount of data. The caller must close it. */
  snapshot(): StoreSnapshot;
  /**
   * Makes a batch durable, then visible. Its bytes must not be changed before the promise completes.
   * @throws TercetError `insufficient_storage` or `disk_failure` when the write did not happen,
   * `write_outcome_unknown` when it may have
   */
  commit(operations: readonly StoreOperation[], options?: StoreCommitOptions): Promise<void>;
  /** Sends delayed commits to the disk now, because a caller waits for them. */
  hurry(): void;
  /**
   * A hint that many reads will ask for keys that the range does not have. It changes no result, and may cost a scan of the range.
   * @param range all keys of one kind of one database
   * @param count how many keys the range has now
   */
  expectNewKeys?(range: StoreKeyRange, count: number): void;
  health(): StoreHealth;
  damage(): StoreDamage;
  approximateBytes(range: StoreKeyRange): Promise<number>;
  /** Asks the store to give the space of deleted entries in a range back to the disk. */
  reclaim(range: StoreKeyRange): Promise<void>;
  /** Waits for unfinished commits, then closes. Later calls throw, but closing again is harmless. */
  close(): Promise<void>;
}
