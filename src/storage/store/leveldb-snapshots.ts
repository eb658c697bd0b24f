/**
 * Snapshots of a LevelDB that may stay open for any time, for the node's store and for the indexes. LevelDB's own snapshots must not
 * (leveldb-iterator-gate.ts), so all writes, scans and manual compactions pass through here.
 *
 * A snapshot is the number of the last write that it shows. Its readers read the present entries, and then undo the later writes:
 *
 *     write 7: k = a     snapshot 7     write 8: k = b, and the value a is kept     get(k) at 7: b was written later, so a
 *
 * 1. Before a write can become visible, the values that it replaces in the range of an open snapshot are kept (replaced-values.ts).
 * 2. A reader looks at the kept values after it has read LevelDB, so it finds those of every write that it may have seen.
 * 3. A write never fails for a reader's sake. When its replaced values cannot be kept, the open snapshots fail.
 */

import { setImmediate as nextTick } from 'node:timers/promises';
import { assert } from '../../core/errors/errors.ts';
import { LevelDbCursor, type LevelDbSnapshot, requireOpenSnapshot } from './leveldb-cursor.ts';
import { LevelDbIteratorGate } from './leveldb-iterator-gate.ts';
import type { LevelDb } from './leveldb-open.ts';
import { LevelDbPageReader, type LevelDbReadOptions, type LevelDbValueForm } from './leveldb-pages.ts';
import { ReplacedValues, type ReplacedValuesOptions } from './replaced-values.ts';
import { compareStoreKeys, firstKeyAtLeast } from './sorted-key-value-map.ts';
import type { StoreKeyRange } from './store.ts';

/** Reading so many replaced values takes some milliseconds. */
const keptPerTick = 250;
const notKeptReason = 'The disk could not keep the data of this long read.';

export interface LevelDbWrite {
  /** The keys that the write puts or deletes. */
  readonly operations: readonly { readonly key: Uint8Array }[];
  readonly run: () => Promise<void>;
  /** Whether LevelDB shows the write, which it does a moment before `run` resolves. Without it, no snapshot may open meanwhile. */
  readonly isVisible?: () => boolean;
}

interface RunningWrite extends LevelDbWrite {
  sortedOperations?: LevelDbWrite['operations'];
}

export class LevelDbSnapshots {
  readonly #level: LevelDb;
  readonly #gate = new LevelDbIteratorGate();
  readonly #replaced: ReplacedValues;
  readonly #onFailure: ReplacedValuesOptions['onFailure'];
  /** The oldest comes first. */
  readonly #open = new Set<LevelDbSnapshot>();
  #endedWrites = 0;
  #running: RunningWrite | undefined;

  constructor(level: LevelDb, options: ReplacedValuesOptions) {
    this.#level = level;
    this.#onFailure = options.onFailure;
    this.#replaced = new ReplacedValues({ ...options, onFailure: (error) => this.#failSnapshots(error) }, () =>
      this.#readableWrites(),
    );
  }

  get endedWrites(): number {
    return this.#endedWrites;
  }

  /** Whether cursors wait for the end of the running write, as they do during a manual compaction. */
  get areCursorsWaiting(): boolean {
    return this.#gate.blockingWrite !== undefined;
  }

  get openSnapshots(): ReadonlySet<LevelDbSnapshot> {
    return this.#open;
  }

  /** The caller must pass the snapshot to {@link close}. */
  open(range?: StoreKeyRange): LevelDbSnapshot {
    const [running, write] = [this.#running, this.#endedWrites];
    assert(running === undefined || running.isVisible !== undefined, 'the running write tells when it is visible');
    try {
      const showsRunning = running !== undefined && !this.#keepForNewSnapshot(running, range);
      const snapshot = { write: showsRunning ? write + 1 : write, range };
      this.#open.add(snapshot);
      return snapshot;
    } catch (error) {
      this.#onFailure(error);
      return { write, range, closedBecause: notKeptReason };
    }
  }

  /** @param reason for later readers of the snapshot */
  close(snapshot: LevelDbSnapshot, reason = 'The snapshot of the store is closed.'): void {
    if (!this.#open.delete(snapshot)) return;
    snapshot.closedBecause = reason;
    this.#replaced.dropNeedless();
  }

  get(snapshot: LevelDbSnapshot, key: Uint8Array): Uint8Array | undefined {
    requireOpenSnapshot(snapshot);
    // No write begins in this tick, and the values that a running one replaces are kept already.
    const replaced = this.#replaced.find(key, snapshot.write);
    return replaced === undefined ? this.#level.getSync(key) : replaced.read();
  }

  /** @param range lies within that of the snapshot */
  cursor<Form extends LevelDbValueForm>(
    snapshot: LevelDbSnapshot,
    range: StoreKeyRange,
    options: LevelDbReadOptions<Form>,
  ): LevelDbCursor<Form> {
    const pages = new LevelDbPageReader(this.#level, this.#gate, options);
    return new LevelDbCursor({ ...options, pages, range, replaced: this.#replaced, snapshot });
  }

  /** One write at a time. */
  async write(write: LevelDbWrite): Promise<void> {
    assert(this.#running === undefined, 'LevelDB gets one write at a time');
    const running: RunningWrite = { ...write };
    this.#running = running;
    try {
      if (this.#open.size > 0) await this.#keepForOpenSnapshots(running).catch((error) => this.#failSnapshots(error));
      await this.#gate.write(write.run);
    } finally {
      this.#running = undefined;
      this.#endedWrites += 1;
      this.#replaced.dropNeedless();
    }
  }

  /** @param work calls LevelDB's `compactRange` */
  compact(work: () => Promise<void>): Promise<void> {
    return this.#gate.compact(work);
  }

  /** Resolves when the files of values that no open snapshot needs are gone. */
  filesRemoved(): Promise<void> {
    return this.#replaced.idle();
  }

  /** To be called before LevelDB closes. */
  async closeAll(reason: string): Promise<void> {
    for (const snapshot of this.#open) this.close(snapshot, reason);
    await this.#replaced.idle();
  }

  *#readableWrites(): Generator<number> {
    for (const { write } of this.#open) yield write;
    // The next snapshot may rely on values that the running write has kept for a closed one.
    yield this.#endedWrites;
  }

  async #keepForOpenSnapshots(running: RunningWrite): Promise<void> {
    const operations = sortedOperationsOf(running);
    // A value that the newest snapshot lacks is the only one that any snapshot lacks.
    const newestReader = new Float64Array(operations.length).fill(-1);
    for (const { range, write } of this.#open) newestReader.fill(write, ...boundsIn(operations, range));
    let kept = 0;
    for (const [at, { key }] of operations.entries()) {
      if (newestReader[at] === -1 || this.#replaced.find(key, newestReader[at]!) !== undefined) continue;
      this.#replaced.keep(key, this.#level.getSync(key), this.#endedWrites + 1);
      kept += 1;
      if (this.#replaced.isFull) await this.#replaced.idle();
      else if (kept % keptPerTick === 0) await nextTick();
      if (this.#open.size === 0) return;
    }
  }

  /** False when LevelDB shows the running write already, or began to show it while the values were read. */
  #keepForNewSnapshot(running: RunningWrite, range: StoreKeyRange | undefined): boolean {
    const isVisible = running.isVisible!;
    if (isVisible()) return false;
    const operations = sortedOperationsOf(running);
    const lacking = operations
      .slice(...boundsIn(operations, range))
      .filter(({ key }) => this.#replaced.find(key, this.#endedWrites) === undefined)
      .map(({ key }) => ({ key, value: this.#level.getSync(key) }));
    if (lacking.length > 0 && isVisible()) return false;
    for (const { key, value } of lacking) this.#replaced.keep(key, value, this.#endedWrites + 1);
    return true;
  }

  #failSnapshots(cause: unknown): void {
    for (const snapshot of this.#open) this.close(snapshot, notKeptReason);
    this.#onFailure(cause);
  }
}

function sortedOperationsOf(running: RunningWrite): LevelDbWrite['operations'] {
  running.sortedOperations ??= running.operations.toSorted((one, other) => compareStoreKeys(one.key, other.key));
  return running.sortedOperations;
}

function boundsIn(sorted: LevelDbWrite['operations'], range: StoreKeyRange | undefined): [start: number, end: number] {
  return range === undefined
    ? [0, sorted.length]
    : [firstKeyAtLeast(sorted, range.from), firstKeyAtLeast(sorted, range.to)];
}
