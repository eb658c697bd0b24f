/**
 * The durable key-value store under all databases and Raft logs of a node: LevelDB through `classic-level`.
 * wiring/host-machine.ts opens it.
 *
 * A commit is one LevelDB batch written with an fsync. LevelDB shows a batch only after that fsync (`DBImpl::Write`
 * inserts into the memtable after `Sync` returned, and moves the sequence number that readers use last of all), which
 * keeps invariants 1 to 3 of store.ts. GroupCommit keeps 4 and 6, and a LevelDB snapshot keeps 5 and 8.
 *
 * Every batch also puts the number of the commit under the empty key (commit-record.ts). With these numbers,
 * leveldb-inspection.ts tells whether LevelDB's log is complete, and where to cut it after a failed write.
 *
 * Every value has a checksum (value-checksums.ts), which is checked at every read, so a value that the disk changed is never
 * returned. Values of format 1 have no checksums; they get them in the background (checksum-backfill.ts).
 *
 * When a write fails, the end of LevelDB's log is unknown: the record may be there, in part or completely. Batches
 * that were appended behind a torn record would be lost at the next start. So:
 *
 *   write fails → refuse all writes → cut the log behind the last acknowledged commit, and fsync that
 *                  cut worked: the write did not happen, nor will it after a restart   (insufficient_storage, disk_failure)
 *                  cut failed: nobody can know                                         (write_outcome_unknown)
 *   reads go on → wait until the disk takes as much as a reopening may need → close, cut again, reopen → writable
 *
 * Reads fail only during the reopening, with `service_unavailable`. Before that, scans get some time to
 * end.
 *
 * A write also fails when the disk does not answer for `silenceMsMax`, with `write_outcome_unknown`, because a log on
 * such a disk cannot be cut. As soon as the disk answers, the store takes the same steps and cuts the write off.
 * Until then readers see the state before the write, from a snapshot. A `reclaim` that waited behind the write makes
 * LevelDB begin another log, and then a cut does not remove the write. In this case one more commit restores the
 * values that the write replaced.
 */

import { setImmediate as nextTick, setTimeout as sleep } from 'node:timers/promises';
import { errnoFromMessage } from '../errors/error-messages.ts';
import { assert, failure, TercetError } from '../errors/errors.ts';
import {
  type ChecksumBackfillBatch,
  type ChecksumBackfillBoundary,
  decodeStoredValue,
  encodeLargeStoredValue,
  encodeStoredValue,
  nextChecksumBackfillBatch,
  readChecksumBackfillBoundary,
  readWithChecksumBackfillBoundary,
} from './checksum-backfill.ts';
import {
  decodeStoreCommitRecord,
  encodeStoreCommitRecord,
  type StoreCommitRecord,
  storeCommitRecordKey,
} from './commit-record.ts';
import { damagedValueError, describeStoreKey } from './damaged-values.ts';
import {
  asDataDirectoryError,
  claimDataDirectory,
  type DataDirectory,
  dataDirectoryInUseError,
  fsyncDirectory,
  mayLackValueChecksums,
  openDataDirectory,
  systemErrorCodeOf,
} from './data-directory.ts';
import { probeDiskWithTestWrite, removeDiskProbeFile } from './disk-space.ts';
import { DiskStallMonitor, formatStallDuration } from './disk-stall-monitor.ts';
import { GroupCommit } from './group-commit.ts';
import { KeyExistenceFilter } from './key-existence-filter.ts';
import { storeKeyToString } from './keys.ts';
import { isLargeStoreValue, type StorePutOperation } from './large-values.ts';
import {
  inspectLevelDbFiles,
  type LevelDbInspection,
  repairLevelDbFiles,
  truncateLevelDbLogAfterCommit,
} from './leveldb-inspection.ts';
import {
  damagedDataDirectoryError,
  isLevelDbLocked,
  type LevelDb,
  type LevelDbReadView,
  levelDbTuning,
  openLevelDb,
  readRawLevelDbValue,
} from './leveldb-open.ts';
import { flushLevelDbMemtable, rewriteLevelDbTables } from './leveldb-rewrite.ts';
import { type LevelDbScanEntry, LevelDbScanScheduler } from './leveldb-scans.ts';
import { SplitKeyRenewer } from './leveldb-split-keys.ts';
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

export interface LevelDbStoreOptions {
  /** The version of Tercet that makes a new directory; its FORMAT file records it. */
  readonly createdBy: string;
  /** Bytes of LevelDB's memtable and log; tests with small disks use less. */
  readonly writeBufferBytes?: number;
  /** The longest wait between two tries to become writable again. */
  readonly retryMsMax?: number;
  /** Called once for each lost value, and for each file in which changed bytes were corrected. */
  readonly onDamage?: (damage: DiskDamageEvent) => void;
  /** The longest time that a write waits for the disk's answer. */
  readonly silenceMsMax?: number;
  /** Called once when the disk fails or falls silent, and once when it takes writes again. */
  readonly report?: (what: string) => void;
  /** Whether readers may still be at work when the store closes. Their next read is then `service_unavailable`, and no defect. */
  readonly interruptsReaders?: boolean;
}

export type DiskDamageEvent =
  | { readonly kind: 'mended'; readonly file: string; readonly bytes: number }
  | { readonly kind: 'lost'; readonly what: string };

export interface LevelDbStore extends KeyValueStore {
  /** The uuid of the data directory. */
  readonly identity: string;
  readonly raiseToBucketFormat: DataDirectory['raiseToBucketFormat'];
  /** The number of commit groups since the opening; each took one fsync. */
  syncCount(): number;
  /**
   * Resolves when no file has a value that was deleted or replaced in these ranges before the call; see leveldb-rewrite.ts.
   * @throws TercetError when a long reader or the disk prevents that now
   */
  rewrite(ranges: readonly StoreKeyRange[]): Promise<void>;
}

const groupBytesMax = 4_194_304;
const chunkBytesDefault = 65_536;
/** Handing so many operations to LevelDB takes some 20 ms. */
const operationsPerTick = 8_192;
const retryMsFirst = 250;
const retryMsMaxDefault = 10_000;
const scanEndMsMax = 5_000;
const rewriteWaitMsMax = 60_000;
/** A memory card takes most of this time for a batch of 64 MB. */
const silenceMsMaxDefault = 10_000;
const outOfFilesAdvice = 'this process may open no more files: raise its limit (ulimit -n)';
const noBytes = new Uint8Array(0);
/** The codes of classic-level for snapshots and iterators that were closed with their database. */
const closedCodes: ReadonlySet<string> = new Set([
  'LEVEL_DATABASE_NOT_OPEN',
  'LEVEL_ITERATOR_NOT_OPEN',
  'LEVEL_SNAPSHOT_NOT_OPEN',
]);

/** Creates the data directory and the store when they are missing. @throws DataDirectoryError */
export async function openLevelDbStore(directory: string, options: LevelDbStoreOptions): Promise<LevelDbStore> {
  const opened = await openDataDirectory(directory, { createdBy: options.createdBy });
  const { path, storePath } = opened;
  const release = await claimDataDirectory(path);
  const settings: Settings = {
    storePath,
    directory: opened,
    writeBufferBytes: options.writeBufferBytes ?? levelDbTuning.writeBufferBytes,
    retryMsMax: options.retryMsMax ?? retryMsMaxDefault,
    onDamage: options.onDamage ?? noop,
    silenceMsMax: options.silenceMsMax ?? silenceMsMaxDefault,
    report: options.report ?? noop,
    interruptsReaders: options.interruptsReaders ?? false,
    release,
  };
  try {
    const { level, inspection } = await openInspected(path, settings);
    const lastCommit = lastCommitIn(level, settings);
    if (lastCommit === undefined) {
      await level.close();
      throw damagedDataDirectoryError(storePath, 'the record of the last commit has changed');
    }
    if (opened.state === 'new') await opened.setState('ready');
    if (opened.state === 'format_1') await opened.setState('upgrading');
    const store = new LevelDbBackedStore(level, { inspection, lastCommit, settings });
    await store.renewer.start(inspection.splitKeys);
    return store;
  } catch (error) {
    release();
    throw error;
  }
}

async function openInspected(
  path: string,
  { directory, storePath, writeBufferBytes }: Settings,
): Promise<{ readonly level: LevelDb; readonly inspection: LevelDbInspection }> {
  let inspection: LevelDbInspection;
  try {
    inspection = await inspectLevelDbFiles(storePath, directory.state);
    if (inspection.needsRepair && (await isLevelDbLocked(storePath))) throw dataDirectoryInUseError(path);
    await repairLevelDbFiles(storePath, inspection);
  } catch (error) {
    // The error may come from a running node, whose files change during the inspection.
    throw (await isLevelDbLocked(storePath)) ? dataDirectoryInUseError(path) : asDataDirectoryError(error, path);
  }
  const level = await openLevelDb(storePath, { writeBufferBytes });
  try {
    await fsyncDirectory(storePath);
    await removeDiskProbeFile(storePath);
  } catch (error) {
    await level.close();
    throw asDataDirectoryError(error, path);
  }
  return { level, inspection };
}

interface Opened {
  readonly inspection: LevelDbInspection;
  readonly lastCommit: StoreCommitRecord;
  readonly settings: Settings;
}

interface Settings extends Required<Omit<LevelDbStoreOptions, 'createdBy'>> {
  readonly storePath: string;
  readonly directory: DataDirectory;
  /** Lets another store of this process open the directory. */
  readonly release: () => void;
}

interface TakenView {
  readonly level: LevelDb;
  readonly view: LevelDbReadView;
  readonly boundary: ChecksumBackfillBoundary;
  /** Whether the view outlives its reader, which then must not close it. */
  readonly isShared: boolean;
}

class LevelDbBackedStore implements LevelDbStore {
  readonly identity: string;
  readonly raiseToBucketFormat: DataDirectory['raiseToBucketFormat'];
  renewer: SplitKeyRenewer;
  readonly #settings: Settings;
  readonly #group: GroupCommit;
  readonly #stallMonitor: DiskStallMonitor;
  readonly #stop = new AbortController();
  /** Undefined while the database is being reopened. */
  #level: LevelDb | undefined;
  /**
   * The snapshot that readers see while an unanswered write, which will be cut off, may still become visible.
   * Undefined: readers see the newest state.
   */
  #view: LevelDbReadView | undefined;
  #lastCommit: StoreCommitRecord;
  /** The values that an unanswered write replaced. They are restored if the log cannot be cut before it. */
  #replaced: readonly Stored[] | undefined;
  /** Whether the next batch should also add checksums to values of format 1. */
  #isBackfillDue = false;
  /** Whether a batch that adds checksums is being written, so that the boundary may move at any moment. */
  #isBackfilling = false;
  #upgrading: Promise<void> = Promise.resolve();
  #health: StoreHealth = { kind: 'writable' };
  #recovery: Promise<void> = Promise.resolve();
  #closing: Promise<void> | undefined;
  readonly #scans = new LevelDbScanScheduler();
  readonly #keyFilter = new KeyExistenceFilter({ scan: (range) => this.scan(range) });
  #scansRunning = 0;
  /** Those of readers that have not ended. LevelDB keeps all values that they show. */
  readonly #openViews = new Set<LevelDbReadView>();
  #syncs = 0;
  /** The keys of lost values, by their names. */
  readonly #damaged = new Map<string, Uint8Array>();
  #repairedBytes = 0;
  /** Each failure of reading is reported once, however many reads meet it. */
  readonly #readFailures = new Set<string>();

  constructor(level: LevelDb, { inspection, lastCommit, settings }: Opened) {
    this.identity = settings.directory.identity;
    this.raiseToBucketFormat = settings.directory.raiseToBucketFormat;
    this.#settings = settings;
    this.#stallMonitor = new DiskStallMonitor(settings.report);
    this.#level = level;
    this.#lastCommit = lastCommit;
    this.#group = new GroupCommit({ groupBytesMax, write: (operations) => this.#write(operations) });
    this.renewer = this.#newRenewer(level);
    this.#reportInspection(inspection);
    if (mayLackValueChecksums(settings.directory.state)) this.#upgrading = this.#upgrade();
  }

  get(key: Uint8Array): Uint8Array | undefined {
    const level = this.#openLevel();
    if (this.#keyFilter.isCertainlyAbsent(key)) return undefined;
    const { result: stored, boundary } = this.#read(level, () => readRawLevelDbValue(level, key, this.#view), noop);
    return this.#valueOf(key, stored, boundary);
  }

  scan(range: StoreKeyRange, options: StoreScanOptions = {}): AsyncIterable<readonly StoreEntry[]> {
    return this.#scan(this.#takeView(), range, options);
  }

  snapshot(): StoreSnapshot {
    const taken = this.#takeView();
    const { boundary, isShared, level, view } = taken;
    const syncs = this.#syncs;
    let isClosed = false;
    const requireOpen = () => {
      if (this.#openLevel() !== level) throw reopeningError();
      if (isClosed) throw failure('service_unavailable', 'The snapshot of the store is closed.');
    };
    return {
      get: (key) => {
        requireOpen();
        try {
          return this.#valueOf(key, readRawLevelDbValue(level, key, view), boundary);
        } catch (error) {
          throw this.#readFailure(error);
        }
      },
      scan: (range, options = {}) => {
        requireOpen();
        return this.#scan({ ...taken, isShared: true }, range, options);
      },
      close: async () => {
        isClosed = true;
        if (isShared) return;
        // Only later commits give a key the versions that LevelDB may split.
        const maySplit = this.#syncs > syncs;
        // LevelDB drops no deletion that is newer than an open snapshot.
        if (maySplit) await this.renewer.renew();
        await view.snapshot.close();
        this.#openViews.delete(view);
        // Large values have waited for this moment.
        if (maySplit) await this.renewer.renew();
      },
    };
  }

  #newRenewer(level: LevelDb): SplitKeyRenewer {
    return new SplitKeyRenewer({
      level,
      openViews: this.#openViews,
      commit: () => this.#group.commit([]),
      onFailure: (error) => this.#settings.report(`LevelDB's tables could not be checked (${messageOf(error)})`),
    });
  }

  #takeView(): TakenView {
    const level = this.#openLevel();
    const isShared = this.#view !== undefined;
    const take = (): LevelDbReadView => this.#view ?? { snapshot: level.snapshot() };
    const { result: view, boundary } = this.#read(level, take, ({ snapshot }) => void snapshot.close());
    if (!isShared) this.#openViews.add(view);
    return { level, view, boundary, isShared };
  }

  #valueOf(key: Uint8Array, stored: Uint8Array | undefined, boundary: ChecksumBackfillBoundary) {
    if (stored === undefined) return undefined;
    const value = decodeStoredValue(key, stored, boundary);
    if (value === undefined) throw this.#recordDamagedValue(key);
    return value;
  }

  #scan({ boundary, isShared, level, view }: TakenView, range: StoreKeyRange, options: StoreScanOptions) {
    const { limit = Number.POSITIVE_INFINITY, keysOnly = false, chunkBytes = chunkBytesDefault } = options;
    this.#scansRunning += 1;
    const entriesOf = (pairs: readonly LevelDbScanEntry[]) =>
      keysOnly ? pairs.map(([key]) => ({ key, value: noBytes })) : this.#entries(pairs, boundary, options.onLost);
    const scanOptions = { range, limit, keysOnly, chunkBytes, reverse: options.reverse ?? false };
    return this.#chunks(
      this.#scans.read(level, { ...view, isShared }, scanOptions),
      entriesOf,
      isShared ? undefined : view,
    );
  }

  commit(operations: readonly StoreOperation[], options?: StoreCommitOptions): Promise<void> {
    this.#assertOpen();
    for (const { key } of operations) assert(key.byteLength > 0, 'a key has at least one byte');
    return this.#group.commit(operations, options);
  }

  hurry(): void {
    this.#group.hurry();
  }

  expectNewKeys(range: StoreKeyRange, count: number): void {
    this.#keyFilter.learn(range, count);
  }

  health(): StoreHealth {
    this.#assertOpen();
    const { silentMs } = this.#stallMonitor;
    return this.#health.kind === 'writable' && silentMs > 0 ? { kind: 'writable', silentMs } : this.#health;
  }

  damage(): StoreDamage {
    return { keys: [...this.#damaged.values()], repairedBytes: this.#repairedBytes };
  }

  async approximateBytes(range: StoreKeyRange): Promise<number> {
    return this.#openLevel().approximateSize(range.from, range.to);
  }

  async reclaim(range: StoreKeyRange): Promise<void> {
    const level = this.#openLevel();
    // LevelDB writes the kept entries anew before it drops the old tables. On a full disk that can only fail.
    if (this.#health.kind === 'read_only') throw writeRefusedError(this.#health);
    this.#keyFilter.forget(range);
    await level.compactRange(range.from, range.to);
  }

  async rewrite(ranges: readonly StoreKeyRange[]): Promise<void> {
    const level = {
      directory: this.#settings.storePath,
      compactRange: async (from: Uint8Array, to: Uint8Array) => {
        if (this.#health.kind === 'read_only') throw writeRefusedError(this.#health);
        await this.#openLevel().compactRange(from, to);
      },
      deleteKeys: (keys: readonly Uint8Array[]) => this.commit(keys.map((key) => ({ kind: 'delete', key }))),
    };
    await this.#presentReadersEnded();
    for await (const _ of rewriteLevelDbTables(level, ranges)) this.#stop.signal.throwIfAborted();
    // Readers that began meanwhile keep the former files.
    await this.#presentReadersEnded();
    await flushLevelDbMemtable(level);
  }

  async #presentReadersEnded(): Promise<void> {
    const present = [...this.#openViews];
    const deadline = performance.now() + rewriteWaitMsMax;
    while (present.some((view) => this.#openViews.has(view))) {
      if (performance.now() > deadline)
        throw failure('service_unavailable', 'A long reader, such as a backup, still sees erased data.');
      await sleep(10, undefined, { signal: this.#stop.signal });
    }
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  syncCount(): number {
    return this.#syncs;
  }

  async #close(): Promise<void> {
    this.#stop.abort();
    await this.#keyFilter.close();
    await this.#upgrading;
    await this.#group.idle();
    await this.#recovery;
    await this.renewer.close();
    await this.#level?.close();
    this.#settings.release();
  }

  async #write(operations: readonly StoreOperation[]): Promise<void> {
    if (this.#health.kind === 'read_only') throw writeRefusedError(this.#health);
    assert(this.#level !== undefined, 'a writable store has its database open');
    this.#keyFilter.beforeWrite(operations);
    const { number, noChecksumFrom } = this.#lastCommit;
    const backfill = this.#isBackfillDue ? await backfillFrom(this.#level, noChecksumFrom) : undefined;
    this.#isBackfillDue = false;
    this.#isBackfilling = backfill !== undefined;
    const boundary = backfill === undefined ? noChecksumFrom : backfill.boundary;
    const commit = { number: number + 1n, noChecksumFrom: boundary };
    // A chained batch, because the array form clones every operation and takes ten times as long on the main thread.
    const batch = this.#level.batch();
    this.renewer.addRenewalTo(batch);
    batch.put(storeCommitRecordKey, encodeStoreCommitRecord(commit));
    if (backfill !== undefined) await putAll(batch, backfill.operations, boundary);
    const putting = putAll(batch, operations, boundary);
    if (putting !== undefined) await putting;
    const writing = batch.write({ sync: true });
    const outcome = await this.#stallMonitor.waitForDisk(writing, this.#settings.silenceMsMax).catch(async (error) => {
      throw await this.#refuseWritesAfter(error);
    });
    if (outcome === 'silent') {
      const replacing = [...(backfill?.operations ?? []), ...operations];
      throw this.#refuseWritesDuring(writing, replacing);
    }
    this.#lastCommit = commit;
    this.#isBackfilling = false;
    this.#syncs += 1;
    this.renewer.afterWrite(operations);
    if (backfill !== undefined) this.renewer.afterWrite(backfill.operations);
    if (this.#damaged.size > 0) for (const { key } of operations) this.#damaged.delete(storeKeyToString(key));
  }

  /** Adds checksums to values of format 1, a range with each commit. Never rejects: the next start continues. */
  async #upgrade(): Promise<void> {
    const { signal } = this.#stop;
    for (;;) {
      const before = this.#lastCommit.noChecksumFrom;
      if (before === undefined || signal.aborted) break;
      this.#isBackfillDue = true;
      // The write itself decides what a failing disk means for the store.
      await this.#group.commit([]).catch(noop);
      if (this.#lastCommit.noChecksumFrom !== before) continue;
      await sleep(this.#settings.retryMsMax, undefined, { signal, ref: false }).catch(noop);
    }
    if (!signal.aborted) await this.#settings.directory.setState('ready').catch(noop);
  }

  /** Reads, and gives the boundary that held for the read: keys before it have values with checksums. */
  #read<Result>(level: LevelDb, read: () => Result, discard: (result: Result) => void) {
    try {
      if (this.#isBackfilling && this.#view === undefined)
        return readWithChecksumBackfillBoundary(level, read, discard);
      if (this.#isBackfilling) return { result: read(), boundary: readChecksumBackfillBoundary(level, this.#view) };
      return { result: read(), boundary: this.#lastCommit.noChecksumFrom };
    } catch (error) {
      throw this.#readFailure(error);
    }
  }

  #readFailure(error: unknown): TercetError {
    if (error instanceof TercetError) return error;
    const code = systemErrorCodeOf(error);
    if (code !== undefined && closedCodes.has(code)) return reopeningError();
    const detail = messageOf(error);
    if (!this.#readFailures.has(detail)) this.#settings.report(`the disk failed while reading (${detail})`);
    this.#readFailures.add(detail);
    return failure('disk_failure', 'The disk failed while reading; the log of the node says more.');
  }

  /** Returns the error for the callers of the failed write. */
  async #refuseWritesAfter(error: unknown): Promise<TercetError> {
    const health = readOnlyBecause(error);
    this.#health = health;
    this.#settings.report(`writes are refused: ${health.cause} (${health.detail})`);
    try {
      await truncateLevelDbLogAfterCommit(this.#settings.storePath, this.#lastCommit.number);
      return writeRefusedError(health);
    } catch (cutError) {
      this.#settings.report(`the failed write could not be cut off the log (${messageOf(cutError)})`);
      const advice = health.cause === 'too_many_open_files' ? `: ${outOfFilesAdvice}` : '';
      return failure(
        'write_outcome_unknown',
        `The disk failed during the write, which may or may not have happened${advice}.`,
      );
    } finally {
      this.#recovery = this.#recover();
    }
  }

  /**
   * The write may still happen when the disk answers again, or after a crash. If this process is still running when
   * the disk answers, it cuts the write off.
   */
  #refuseWritesDuring(writing: Promise<void>, operations: readonly StoreOperation[]): TercetError {
    const detail = `it has not answered ${formatStallDuration(this.#settings.silenceMsMax)}`;
    this.#health = { kind: 'read_only', cause: 'disk_silent', detail };
    const level = this.#level!;
    const view = { snapshot: level.snapshot() };
    this.#view = view;
    const answered = writing
      .then(() => {
        this.#replaced = operations.map(({ key }) => ({ key, stored: readRawLevelDbValue(level, key, view) }));
      })
      .catch(noop);
    const { signal } = this.#stop;
    const stopped = new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()));
    this.#recovery = Promise.race([answered, stopped]).then(() => this.#recover());
    return failure('write_outcome_unknown', `The disk is silent: ${detail}. The write may still happen.`);
  }

  /** Tries at growing intervals until the store is writable again or closed. Never rejects. */
  async #recover(): Promise<void> {
    const { signal } = this.#stop;
    for (let delayMs = retryMsFirst; ; delayMs = Math.min(delayMs * 2, this.#settings.retryMsMax)) {
      await sleep(delayMs, undefined, { signal, ref: false }).catch(noop);
      if (signal.aborted) return;
      try {
        await this.#reopen();
        this.#health = { kind: 'writable' };
        this.#settings.report('writes are taken again');
        return;
      } catch (error) {
        this.#health = readOnlyBecause(error);
      }
    }
  }

  async #reopen(): Promise<void> {
    const { storePath, writeBufferBytes } = this.#settings;
    // Opening writes the contents of up to two logs into tables, and a MANIFEST. The database stays open until there
    // is space for that, because reads would fail without it.
    await probeDiskWithTestWrite(storePath, 2 * writeBufferBytes + 2_097_152);
    await this.#scansEnded();
    const splitKeys = await this.renewer.close();
    await this.#level?.close();
    this.#level = undefined;
    this.#view = undefined;
    this.#openViews.clear();
    // While closing, LevelDB may write bytes of the failed write that it still held in memory.
    await truncateLevelDbLogAfterCommit(storePath, this.#lastCommit.number);
    const level = await openLevelDb(storePath, { writeBufferBytes });
    try {
      await this.#undoUncutWrite(level);
    } catch (error) {
      await level.close();
      throw error;
    }
    this.#replaced = undefined;
    this.#level = level;
    this.renewer = this.#newRenewer(level);
    // Not awaited: a renewal can be written only after this method has returned.
    void this.renewer.start(splitKeys);
  }

  /** Undoes a write that was not cut off, by restoring the values that it replaced. */
  async #undoUncutWrite(level: LevelDb): Promise<void> {
    const found = lastCommitIn(level, this.#settings)?.number;
    const { number, noChecksumFrom } = this.#lastCommit;
    if (found === number) return;
    if (found !== number + 1n || this.#replaced === undefined) {
      throw new Error(`the store came back with commit ${found} instead of ${number}`);
    }
    const commit = { number: found + 1n, noChecksumFrom };
    const batch = level.batch();
    batch.put(storeCommitRecordKey, encodeStoreCommitRecord(commit));
    for (const { key, stored } of this.#replaced) {
      if (stored === undefined) batch.del(key);
      else batch.put(key, stored);
    }
    await batch.write({ sync: true });
    this.#lastCommit = commit;
  }

  async #scansEnded(): Promise<void> {
    const deadline = performance.now() + scanEndMsMax;
    while (this.#scansRunning > 0 && performance.now() < deadline && !this.#stop.signal.aborted) await sleep(10);
  }

  async *#chunks(
    chunks: AsyncIterable<readonly LevelDbScanEntry[]>,
    entriesOf: (pairs: readonly LevelDbScanEntry[]) => readonly StoreEntry[],
    ownView: LevelDbReadView | undefined,
  ): AsyncGenerator<readonly StoreEntry[]> {
    try {
      for await (const pairs of chunks) yield entriesOf(pairs);
    } catch (error) {
      throw this.#readFailure(error);
    } finally {
      this.#scansRunning -= 1;
      if (ownView !== undefined) this.#openViews.delete(ownView);
    }
  }

  #entries(
    pairs: readonly LevelDbScanEntry[],
    boundary: ChecksumBackfillBoundary,
    onLost: StoreScanOptions['onLost'],
  ): readonly StoreEntry[] {
    const entries: StoreEntry[] = [];
    for (const [key, stored = noBytes] of pairs) {
      const value = decodeStoredValue(key, stored, boundary);
      if (value !== undefined) {
        entries.push({ key, value });
        continue;
      }
      const error = this.#recordDamagedValue(key);
      if (onLost === undefined) throw error;
      onLost({ key, value: stored });
    }
    return entries;
  }

  #recordDamagedValue(key: Uint8Array): TercetError {
    const name = storeKeyToString(key);
    if (!this.#damaged.has(name)) {
      this.#damaged.set(name, key);
      this.#settings.onDamage({ kind: 'lost', what: describeStoreKey(key) });
    }
    return damagedValueError(key);
  }

  /**
   * Reports the damage that was found before the database was opened. A lost value is reported only if no later write
   * has replaced it, so it is read.
   */
  #reportInspection({ damagedKeys, repairs }: LevelDbInspection): void {
    for (const { changed, name } of repairs) {
      this.#repairedBytes += changed.length;
      this.#settings.onDamage({ kind: 'mended', file: name, bytes: changed.length });
    }
    for (const key of damagedKeys) {
      try {
        this.get(key);
      } catch (error) {
        if (!(error instanceof TercetError)) throw error;
      }
    }
  }

  #openLevel(): LevelDb {
    if (this.#closing !== undefined && this.#settings.interruptsReaders)
      throw failure('service_unavailable', 'This node is being stopped; ask another one.');
    this.#assertOpen();
    if (this.#level === undefined) throw reopeningError();
    return this.#level;
  }

  #assertOpen(): void {
    assert(this.#closing === undefined, 'the store is open');
  }
}

type ReadOnly = Extract<StoreHealth, { kind: 'read_only' }>;

function readOnlyBecause(error: unknown): ReadOnly {
  const detail = messageOf(error);
  const code = errnoFromMessage(detail) ?? systemErrorCodeOf(error);
  if (code === 'ENOSPC' || code === 'EDQUOT') return { kind: 'read_only', cause: 'disk_full', detail };
  if (code !== 'EMFILE' && code !== 'ENFILE') return { kind: 'read_only', cause: 'disk_failure', detail };
  return { kind: 'read_only', cause: 'too_many_open_files', detail: `${outOfFilesAdvice} (${detail})` };
}

/** The system's own words name files of the server, so only the log has them. */
function writeRefusedError({ cause, detail }: ReadOnly): TercetError {
  switch (cause) {
    case 'disk_full':
      return failure('insufficient_storage');
    case 'disk_failure':
      return failure('disk_failure');
    case 'too_many_open_files':
      return failure('disk_failure', `The write did not happen: ${outOfFilesAdvice}.`);
    case 'disk_silent':
      return failure('disk_failure', `The disk is silent; the write did not happen (${detail}).`);
  }
}

function reopeningError(): TercetError {
  return failure('service_unavailable', 'The store is being reopened after a disk failure; try again in a moment.');
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

function lastCommitIn(level: LevelDb, { directory }: Settings): StoreCommitRecord | undefined {
  const stored = level.getSync(storeCommitRecordKey);
  if (stored === undefined) return { number: 0n, noChecksumFrom: undefined };
  return decodeStoreCommitRecord(stored, mayLackValueChecksums(directory.state));
}

/** Undefined also when the disk cannot read these values: the writes in the same batch do not depend on them. */
function backfillFrom(
  level: LevelDb,
  boundary: ChecksumBackfillBoundary,
): Promise<ChecksumBackfillBatch | undefined> | undefined {
  return boundary && nextChecksumBackfillBatch(level, boundary).catch(() => undefined);
}

type Batch = ReturnType<LevelDb['batch']>;

/** Returns a promise only for batches with long values, or with very many. */
function putAll(
  batch: Batch,
  operations: readonly StoreOperation[],
  boundary: ChecksumBackfillBoundary,
  from = 0,
): Promise<void> | undefined {
  for (let at = from; at < operations.length; at += 1) {
    if (at - from === operationsPerTick) return nextTick().then(() => putAll(batch, operations, boundary, at));
    const operation = operations[at]!;
    const { key } = operation;
    if (operation.kind === 'delete') batch.del(key);
    else if (operation.tail !== undefined || isLargeStoreValue(operation.value))
      return putLong(batch, operation, boundary).then(() => putAll(batch, operations, boundary, at + 1));
    else batch.put(key, encodeStoredValue(key, operation.value, boundary));
  }
  return undefined;
}

/** LevelDB copies the whole value in one tick of the event loop. The checksum is made in ticks before it. */
async function putLong(batch: Batch, operation: StorePutOperation, boundary: ChecksumBackfillBoundary): Promise<void> {
  const stored = await encodeLargeStoredValue(operation, boundary);
  batch.put(operation.key, stored);
  await nextTick();
}

/** The stored bytes of a key, with or without a checksum; undefined when the key had no value. */
interface Stored {
  readonly key: Uint8Array;
  readonly stored: Uint8Array | undefined;
}

function noop(): void {}
