/**
 * The durable key-value store under all databases and Raft logs of a node: LevelDB through `classic-level`.
 * wiring/host-machine.ts opens it.
 *
 * A commit is one LevelDB batch written with an fsync. LevelDB shows a batch only after that fsync (`DBImpl::Write`
 * inserts into the memtable after `Sync` returned, and moves the sequence number that readers use last of all), which
 * keeps invariants 1 to 3 of store.ts. GroupCommit keeps 4 and 6, and leveldb-snapshots.ts keeps 5 and 8.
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
 * Until then readers see the state before the write, from a snapshot. A `reclaim` that LevelDB ran behind the write makes
 * LevelDB begin another log, and then a cut does not remove the write. In this case one more commit restores the
 * values that the write replaced.
 */

import { setImmediate as nextTick, setTimeout as sleep } from 'node:timers/promises';
import { errnoFromMessage } from '../../core/errors/error-messages.ts';
import { assert, failure, TercetError } from '../../core/errors/errors.ts';
import {
  type ChecksumBackfillBatch,
  type ChecksumBackfillBoundary,
  decodeStoredValue,
  encodeLargeStoredValue,
  encodeStoredValue,
  nextChecksumBackfillBatch,
  readWithChecksumBackfillBoundary,
} from './checksum-backfill.ts';
import {
  decodeStoreCommitRecord,
  encodeStoreCommitRecord,
  firstStoreKey,
  type StoreCommitRecord,
  storeCommitNumberOf,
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
import type { LevelDbSnapshot } from './leveldb-cursor.ts';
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
  levelDbOpeningError,
  levelDbTuning,
  openLevelDb,
  type StoredVersion,
  writeStoredVersions,
} from './leveldb-open.ts';
import type { LevelDbEntry } from './leveldb-pages.ts';
import { flushLevelDbMemtable, rewriteLevelDbTables } from './leveldb-rewrite.ts';
import { LevelDbScanScheduler } from './leveldb-scans.ts';
import { LevelDbSnapshots } from './leveldb-snapshots.ts';
import { mayHaveSplitKeys, recordNoSplitKeys, repairSplitKeys } from './leveldb-split-repair.ts';
import { removeReplacedValues } from './replaced-values.ts';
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
  /** Bytes of LevelDB's tables, and of the buffers for replaced values; tests use less. */
  readonly tableBytesMax?: number;
  readonly replacedBufferBytes?: number;
  /** The longest wait between two tries to become writable again. */
  readonly retryMsMax?: number;
  /** Called once for each lost value, and for each file in which changed bytes were corrected. */
  readonly onDamage?: (damage: DiskDamageEvent) => void;
  /** The longest time that a write waits for the disk's answer. */
  readonly silenceMsMax?: number;
  /** Called once when the disk fails or falls silent, once when it takes writes again, and before a long repair. */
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
const stoppingReason = 'This node is being stopped; ask another one.';
const reopeningReason = 'The store is being reopened after a disk failure; try again in a moment.';
/** The codes of classic-level for reads that met the closing of their database. */
const closedCodes: ReadonlySet<string> = new Set(['LEVEL_DATABASE_NOT_OPEN', 'LEVEL_ITERATOR_NOT_OPEN']);
/** A scan that nobody begins to read never ends by itself, and writers would keep values for it for ever. */
const abandonedScans = new FinalizationRegistry<() => void>((end) => end());

/** Creates the data directory and the store when they are missing. @throws DataDirectoryError */
export async function openLevelDbStore(directory: string, options: LevelDbStoreOptions): Promise<LevelDbStore> {
  const opened = await openDataDirectory(directory, { createdBy: options.createdBy });
  const { path, storePath } = opened;
  const release = await claimDataDirectory(path);
  const settings: Settings = {
    storePath,
    directory: opened,
    writeBufferBytes: options.writeBufferBytes ?? levelDbTuning.writeBufferBytes,
    tableBytesMax: options.tableBytesMax ?? levelDbTuning.tableBytesMax,
    replacedBufferBytes: options.replacedBufferBytes,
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
    return new LevelDbBackedStore(level, { inspection, lastCommit, settings });
  } catch (error) {
    release();
    throw error;
  }
}

async function openInspected(
  path: string,
  settings: Settings,
): Promise<{ readonly level: LevelDb; readonly inspection: LevelDbInspection }> {
  const { directory, report, storePath } = settings;
  let inspection: LevelDbInspection;
  let needsSplitRepair: boolean;
  try {
    inspection = await inspectLevelDbFiles(storePath, directory.state);
    needsSplitRepair = directory.state !== 'new' && (await mayHaveSplitKeys(storePath));
    if (inspection.needsRepair && (await isLevelDbLocked(storePath))) throw dataDirectoryInUseError(path);
    await repairLevelDbFiles(storePath, inspection);
  } catch (error) {
    // The error may come from a running node, whose files change during the inspection.
    throw (await isLevelDbLocked(storePath)) ? dataDirectoryInUseError(path) : asDataDirectoryError(error, path);
  }
  const level = await openLevelDb(storePath, settings);
  try {
    if (needsSplitRepair) {
      report('an earlier release wrote the data, so this start rewrites all of it once');
      await repairSplitKeys(level, inspection.splitKeys);
    }
    await recordNoSplitKeys(storePath);
    await fsyncDirectory(storePath);
    await removeDiskProbeFile(storePath);
    await removeReplacedValues(storePath);
  } catch (error) {
    await level.close();
    throw levelDbOpeningError(error, storePath);
  }
  return { level, inspection };
}

interface Opened {
  readonly inspection: LevelDbInspection;
  readonly lastCommit: StoreCommitRecord;
  readonly settings: Settings;
}

interface Settings extends Required<Omit<LevelDbStoreOptions, 'createdBy' | 'replacedBufferBytes'>> {
  readonly replacedBufferBytes: number | undefined;
  readonly storePath: string;
  readonly directory: DataDirectory;
  /** Lets another store of this process open the directory. */
  readonly release: () => void;
}

/** The store at one moment. */
interface View {
  readonly snapshots: LevelDbSnapshots;
  readonly snapshot: LevelDbSnapshot;
  readonly boundary: ChecksumBackfillBoundary;
  /** Whether the view outlives its reader, which then must not close it. */
  readonly isShared: boolean;
}

class LevelDbBackedStore implements LevelDbStore {
  readonly identity: string;
  readonly raiseToBucketFormat: DataDirectory['raiseToBucketFormat'];
  readonly #settings: Settings;
  readonly #group: GroupCommit;
  readonly #stallMonitor: DiskStallMonitor;
  readonly #stop = new AbortController();
  /** Undefined while the database is being reopened. */
  #level: LevelDb | undefined;
  /** Those of the present or last opening of LevelDB. */
  #snapshots: LevelDbSnapshots;
  /**
   * The view that readers get while an unanswered write, which will be cut off, may still become visible.
   * Undefined: readers see the newest state.
   */
  #view: View | undefined;
  #lastCommit: StoreCommitRecord;
  /** The values that an unanswered write replaced. They are restored if the log cannot be cut before it. */
  #replaced: readonly StoredVersion[] | undefined;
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
    this.#snapshots = this.#newSnapshots(level);
    this.#reportInspection(inspection);
    if (mayLackValueChecksums(settings.directory.state)) this.#upgrading = this.#upgrade();
  }

  get(key: Uint8Array): Uint8Array | undefined {
    const level = this.#openLevel();
    if (this.#keyFilter.isCertainlyAbsent(key)) return undefined;
    if (this.#view !== undefined) return this.#getIn(this.#view, key);
    const { result: stored, boundary } = this.#read(level, () => level.getSync(key), noop);
    return this.#valueOf(key, stored, boundary);
  }

  scan(range: StoreKeyRange, options: StoreScanOptions = {}): AsyncIterable<readonly StoreEntry[]> {
    return this.#scan(this.#takeView(range), range, options);
  }

  snapshot(): StoreSnapshot {
    const view = this.#takeView();
    let isClosed = false;
    const requireOpen = () => {
      this.#openLevel();
      if (isClosed) throw failure('service_unavailable', 'The snapshot of the store is closed.');
    };
    return {
      get: (key) => {
        requireOpen();
        return this.#getIn(view, key);
      },
      scan: (range, options = {}) => {
        requireOpen();
        return this.#scan({ ...view, isShared: true }, range, options);
      },
      close: async () => {
        isClosed = true;
        closeView(view);
      },
    };
  }

  #newSnapshots(level: LevelDb): LevelDbSnapshots {
    const { replacedBufferBytes, report, storePath } = this.#settings;
    return new LevelDbSnapshots(level, {
      directory: storePath,
      bufferBytes: replacedBufferBytes,
      onFailure: (error) =>
        report(`long reads were ended, because the disk could not keep their data (${messageOf(error)})`),
    });
  }

  /** @param range the keys that the reader needs; undefined for all */
  #takeView(range?: StoreKeyRange): View {
    const level = this.#openLevel();
    if (this.#view !== undefined) return this.#view;
    const snapshots = this.#snapshots;
    const { result: snapshot, boundary } = this.#read(
      level,
      () => snapshots.open(range),
      (taken) => snapshots.close(taken),
    );
    return { snapshots, snapshot, boundary, isShared: false };
  }

  #getIn({ boundary, snapshot, snapshots }: View, key: Uint8Array): Uint8Array | undefined {
    try {
      return this.#valueOf(key, snapshots.get(snapshot, key), boundary);
    } catch (error) {
      throw this.#readFailure(error);
    }
  }

  #valueOf(key: Uint8Array, stored: Uint8Array | undefined, boundary: ChecksumBackfillBoundary) {
    if (stored === undefined) return undefined;
    const value = decodeStoredValue(key, stored, boundary);
    if (value === undefined) throw this.#recordDamagedValue(key);
    return value;
  }

  #scan(view: View, range: StoreKeyRange, options: StoreScanOptions): AsyncIterable<readonly StoreEntry[]> {
    const chunks = this.#chunks(view, range.from.length > 0 ? range : { ...range, from: firstStoreKey }, options);
    if (!view.isShared) abandonedScans.register(chunks, closeView.bind(undefined, view), view);
    return chunks;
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
    this.#keyFilter.forget(range);
    await this.#compactRange(range.from, range.to);
  }

  async #compactRange(from: Uint8Array, to: Uint8Array): Promise<void> {
    // LevelDB writes the kept entries anew before it drops the old tables. On a full disk that can only fail.
    const writableLevel = () => {
      const level = this.#openLevel();
      if (this.#health.kind === 'read_only') throw writeRefusedError(this.#health);
      return level;
    };
    writableLevel();
    // The write for which the compaction waits may fail.
    await this.#snapshots.compact(() => writableLevel().compactRange(from, to));
  }

  async rewrite(ranges: readonly StoreKeyRange[]): Promise<void> {
    const level = {
      directory: this.#settings.storePath,
      compactRange: (from: Uint8Array, to: Uint8Array) => this.#compactRange(from, to),
      deleteKeys: (keys: readonly Uint8Array[]) => this.commit(keys.map((key) => ({ kind: 'delete', key }))),
    };
    await this.#presentReadersEnded();
    for await (const _ of rewriteLevelDbTables(level, ranges)) this.#stop.signal.throwIfAborted();
    // Readers that began meanwhile may share a file of replaced values with the earlier ones.
    await this.#presentReadersEnded();
    await this.#snapshots.filesRemoved();
    await flushLevelDbMemtable(level);
  }

  async #presentReadersEnded(): Promise<void> {
    const present = [...this.#snapshots.openSnapshots];
    const deadline = performance.now() + rewriteWaitMsMax;
    while (present.some(({ closedBecause }) => closedBecause === undefined)) {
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
    await this.#snapshots.closeAll(stoppingReason);
    await this.#level?.close();
    this.#settings.release();
  }

  async #write(operations: readonly StoreOperation[]): Promise<void> {
    if (this.#health.kind === 'read_only') throw writeRefusedError(this.#health);
    const level = this.#level;
    assert(level !== undefined, 'a writable store has its database open');
    this.#keyFilter.beforeWrite(operations);
    const { number, noChecksumFrom } = this.#lastCommit;
    const backfill = this.#isBackfillDue ? await backfillFrom(level, noChecksumFrom) : undefined;
    this.#isBackfillDue = false;
    this.#isBackfilling = backfill !== undefined;
    const boundary = backfill === undefined ? noChecksumFrom : backfill.boundary;
    const commit = { number: number + 1n, noChecksumFrom: boundary };
    // A chained batch, because the array form clones every operation and takes ten times as long on the main thread.
    const batch = level.batch();
    batch.put(storeCommitRecordKey, encodeStoreCommitRecord(commit));
    if (backfill !== undefined) await putAll(batch, backfill.operations, boundary);
    const putting = putAll(batch, operations, boundary);
    if (putting !== undefined) await putting;
    const written = backfill === undefined ? operations : [...backfill.operations, ...operations];
    const writing = this.#snapshots.write({
      operations: written,
      run: () => batch.write({ sync: true }),
      isVisible: () => visibleCommitNumberIn(level) === commit.number,
    });
    const outcome = await this.#stallMonitor.waitForDisk(writing, this.#settings.silenceMsMax).catch(async (error) => {
      throw await this.#refuseWritesAfter(error);
    });
    if (outcome === 'silent') await this.#refuseWritesDuring(writing, written);
    this.#lastCommit = commit;
    this.#isBackfilling = false;
    this.#syncs += 1;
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
      if (this.#isBackfilling) return readWithChecksumBackfillBoundary(level, read, discard);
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
   * the disk answers, it cuts the write off. Resolves only if the disk has answered at the last moment.
   */
  async #refuseWritesDuring(writing: Promise<void>, operations: readonly StoreOperation[]): Promise<void> {
    const snapshots = this.#snapshots;
    const snapshot = snapshots.open();
    if (snapshot.write > snapshots.endedWrites) {
      snapshots.close(snapshot);
      return writing;
    }
    const detail = `it has not answered ${formatStallDuration(this.#settings.silenceMsMax)}`;
    this.#health = { kind: 'read_only', cause: 'disk_silent', detail };
    this.#view = { snapshots, snapshot, boundary: this.#lastCommit.noChecksumFrom, isShared: true };
    const answered = writing
      .then(() => {
        this.#replaced = operations.map(({ key }) => ({ key, stored: snapshots.get(snapshot, key) }));
      })
      .catch(noop);
    const { signal } = this.#stop;
    const stopped = new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()));
    this.#recovery = Promise.race([answered, stopped]).then(() => this.#recover());
    throw failure('write_outcome_unknown', `The disk is silent: ${detail}. The write may still happen.`);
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
    await this.#snapshots.closeAll(reopeningReason);
    await this.#level?.close();
    this.#level = undefined;
    this.#view = undefined;
    // While closing, LevelDB may write bytes of the failed write that it still held in memory.
    await truncateLevelDbLogAfterCommit(storePath, this.#lastCommit.number);
    const level = await openLevelDb(storePath, this.#settings);
    try {
      await recordNoSplitKeys(storePath);
      await this.#undoUncutWrite(level);
    } catch (error) {
      await level.close();
      throw error;
    }
    this.#replaced = undefined;
    this.#level = level;
    this.#snapshots = this.#newSnapshots(level);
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
    const commitRecord = { key: storeCommitRecordKey, stored: encodeStoreCommitRecord(commit) };
    await writeStoredVersions(level, [commitRecord, ...this.#replaced]);
    this.#lastCommit = commit;
  }

  async #scansEnded(): Promise<void> {
    const deadline = performance.now() + scanEndMsMax;
    while (this.#scansRunning > 0 && performance.now() < deadline && !this.#stop.signal.aborted) await sleep(10);
  }

  async *#chunks(view: View, range: StoreKeyRange, options: StoreScanOptions): AsyncGenerator<readonly StoreEntry[]> {
    const { boundary, isShared, snapshot, snapshots } = view;
    const {
      limit = Number.POSITIVE_INFINITY,
      keysOnly = false,
      chunkBytes = chunkBytesDefault,
      reverse = false,
    } = options;
    const cursor = snapshots.cursor(snapshot, range, { reverse, values: keysOnly ? 'none' : 'bytes' });
    this.#scansRunning += 1;
    try {
      if (this.#view !== undefined && snapshots.areCursorsWaiting)
        throw failure('service_unavailable', 'The disk is silent during a compaction; ask another node.');
      for await (const pairs of this.#scans.read(cursor, { limit, chunkBytes })) {
        if (!isShared) snapshot.range = cursor.rest;
        yield keysOnly
          ? pairs.map(([key]) => ({ key, value: noBytes }))
          : this.#entries(pairs, boundary, options.onLost);
      }
    } catch (error) {
      throw this.#readFailure(error);
    } finally {
      this.#scansRunning -= 1;
      abandonedScans.unregister(view);
      closeView(view);
    }
  }

  #entries(
    pairs: readonly LevelDbEntry<'bytes' | 'none'>[],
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
      throw failure('service_unavailable', stoppingReason);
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
  return failure('service_unavailable', reopeningReason);
}

function closeView({ isShared, snapshot, snapshots }: View): void {
  if (!isShared) snapshots.close(snapshot);
}

function visibleCommitNumberIn(level: LevelDb): bigint | undefined {
  const stored = level.getSync(storeCommitRecordKey);
  return stored && storeCommitNumberOf(stored);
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

function noop(): void {}
