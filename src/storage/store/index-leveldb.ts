/**
 * The LevelDB in which the index thread keeps secondary indexes, apart from the documents, so that building them
 * delays no write. Indexes can be computed again, so it writes without fsync, and a damaged one is emptied.
 *
 * After a power cut, a later write may be on the disk and an earlier one lost. LevelDB would open the rest silently, so its logs
 * are inspected first. Indexes that a release before 0.6.0 has opened are emptied too, because deleted rows may have returned in them
 * (leveldb-iterator-gate.ts).
 */

import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import { errnoFromMessage } from '../../core/errors/error-messages.ts';
import { failure, type TercetError } from '../../core/errors/errors.ts';
import type { LevelDbSnapshot } from './leveldb-cursor.ts';
import { parseLevelDbLog } from './leveldb-log.ts';
import { type LevelDb, type LevelDbTuning, levelDbTuning } from './leveldb-open.ts';
import type { LevelDbEntry, LevelDbValueForm } from './leveldb-pages.ts';
import { rewriteLevelDbTables } from './leveldb-rewrite.ts';
import { LevelDbSnapshots } from './leveldb-snapshots.ts';
import { mayHaveSplitKeys, recordNoSplitKeys } from './leveldb-split-repair.ts';
import { removeReplacedValues } from './replaced-values.ts';
import type { StoreKeyRange, StoreOperation } from './store.ts';

/** Entries that are read at once: few at first, since most queries want a page. */
const entriesAtFirst = 125;
const entriesAtOnceMax = 2_000;
const bytesAtOnceMax = 131_072;
const encodings = { keyEncoding: 'buffer', valueEncoding: 'buffer' } as const;

export interface IndexScanOptions<Form extends LevelDbValueForm> {
  readonly values: Form;
  readonly reverse?: boolean;
  /** Undefined: the scan shows the moment of its first read. */
  readonly snapshot?: LevelDbSnapshot | undefined;
}

/** It has one caller at a time, which may leave scans and snapshots open between its calls. */
export class IndexLevelDb {
  readonly #level: LevelDb;
  readonly #snapshots: LevelDbSnapshots;

  /** @param directory undefined for a level in memory */
  constructor(level: LevelDb, directory: string | undefined) {
    this.#level = level;
    // The readers get an error that names the disk. A write of the index meets the same disk, and reports more.
    this.#snapshots = new LevelDbSnapshots(level, { directory, onFailure: () => {} });
  }

  get(key: Buffer): Buffer | undefined {
    return this.#level.getSync(key) as Buffer | undefined;
  }

  getMany(keys: Buffer[]): Promise<(Buffer | undefined)[]> {
    return this.#level.getMany(keys) as Promise<(Buffer | undefined)[]>;
  }

  hasMany(keys: Buffer[]): Promise<boolean[]> {
    return this.#level.hasMany(keys);
  }

  /** The caller must pass the snapshot to {@link closeSnapshot}. */
  openSnapshot(range: StoreKeyRange): LevelDbSnapshot {
    return this.#snapshots.open(range);
  }

  closeSnapshot(snapshot: LevelDbSnapshot): void {
    this.#snapshots.close(snapshot);
  }

  async *scan<Form extends LevelDbValueForm>(
    range: StoreKeyRange,
    { reverse = false, snapshot: shared, values }: IndexScanOptions<Form>,
  ): AsyncGenerator<LevelDbEntry<Form>> {
    const snapshot = shared ?? this.#snapshots.open(range);
    const cursor = this.#snapshots.cursor(snapshot, range, { reverse, values });
    const next = (entriesMax: number) => cursor.next({ entriesMax, bytesMax: bytesAtOnceMax });
    let reading = next(entriesAtFirst);
    try {
      for (let size = entriesAtFirst; ;) {
        const entries = await reading;
        if (entries.length === 0) return;
        if (shared === undefined) snapshot.range = cursor.rest;
        size = Math.min(size * 4, entriesAtOnceMax);
        // LevelDB reads in threads of its own, so a long scan lets it read ahead.
        const isLong = size === entriesAtOnceMax;
        if (isLong) {
          reading = next(size);
          // If it fails, the error is thrown when these entries are awaited.
          reading.catch(() => undefined);
        }
        yield* entries;
        if (!isLong) reading = next(size);
      }
    } finally {
      await Promise.allSettled([reading]);
      await cursor.release();
      if (shared === undefined) this.#snapshots.close(snapshot);
    }
  }

  async entries(range: StoreKeyRange): Promise<readonly (readonly [key: Buffer, value: Buffer])[]> {
    const entries: (readonly [Buffer, Buffer])[] = [];
    for await (const [key, value] of this.scan(range, { values: 'bytes' })) entries.push([key, value as Buffer]);
    return entries;
  }

  /** Writes one atomic batch. */
  write(operations: readonly StoreOperation[]): Promise<void> {
    const batch = this.#level.batch();
    for (const operation of operations) {
      if (operation.kind === 'put') batch.put(operation.key, operation.value);
      else batch.del(operation.key);
    }
    return this.#snapshots.write({ operations, run: () => batch.write() });
  }

  put(key: Buffer, value: Buffer): Promise<void> {
    return this.write([{ kind: 'put', key, value }]);
  }

  delete(keys: readonly Uint8Array[]): Promise<void> {
    return this.write(keys.map((key) => ({ kind: 'delete', key })));
  }

  /** LevelDB's own `clear` would hold a snapshot across its writes. */
  async clear(range: StoreKeyRange): Promise<void> {
    const keys: Buffer[] = [];
    for await (const [key] of this.scan(range, { values: 'none' }))
      if (keys.push(key) === entriesAtOnceMax) await this.delete(keys.splice(0));
    await this.delete(keys);
  }

  approximateBytes({ from, to }: StoreKeyRange): Promise<number> {
    return this.#level.approximateSize(from, to);
  }

  compact({ from, to }: StoreKeyRange): Promise<void> {
    return this.#snapshots.compact(() => this.#level.compactRange(from, to));
  }

  /** See leveldb-rewrite.ts. Only for indexes on a disk. */
  rewrite(ranges: readonly StoreKeyRange[]): AsyncGenerator<undefined, void> {
    const level = {
      directory: this.#level.location,
      compactRange: (from: Uint8Array, to: Uint8Array) => this.compact({ from, to }),
      deleteKeys: (keys: readonly Uint8Array[]) => this.delete(keys),
    };
    return rewriteLevelDbTables(level, ranges);
  }

  async close(): Promise<void> {
    await this.#snapshots.closeAll('The query was interrupted: ask again.');
    await this.#level.close();
  }
}

/** @throws TercetError, and others, for failures that emptying the directory cannot repair */
export async function openIndexLevelDb(
  directory: string | undefined,
  tuning: LevelDbTuning = {},
): Promise<IndexLevelDb> {
  if (directory === undefined) return openInMemory();
  try {
    if ((await mayHaveSplitKeys(directory)) || (await hasGap(directory))) await deleteIndexLevelDb(directory);
    return await openOnDisk(directory, tuning);
  } catch (error) {
    const failed = classifyLevelDbError(error);
    if (failed?.kind !== 'damaged') throw failed?.error ?? error;
    await deleteIndexLevelDb(directory);
    return openOnDisk(directory, tuning);
  }
}

export function deleteIndexLevelDb(directory: string): Promise<void> {
  return rm(directory, { recursive: true, force: true });
}

const failureCodes: ReadonlySet<unknown> = new Set([
  ...['LEVEL_CORRUPTION', 'LEVEL_IO_ERROR', 'LEVEL_LOCKED'],
  ...['EACCES', 'EDQUOT', 'EMFILE', 'ENOSPC', 'EPERM', 'EROFS'],
]);

type LevelFailure = { readonly kind: 'damaged' } | { readonly kind: 'refused'; readonly error: TercetError };

/** Undefined for an error that is neither LevelDB's nor the file system's refusal. */
export function classifyLevelDbError(error: unknown): LevelFailure | undefined {
  const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
  if (!(cause instanceof Error && 'code' in cause) || !failureCodes.has(cause.code)) return undefined;
  const errno = errnoFromMessage(cause.message);
  const refused = (reason: string) => ({ kind: 'refused', error: failure('service_unavailable', reason) }) as const;
  if (errno === 'ENOSPC') return refused('The disk has no room for the index.');
  if (cause.code === 'LEVEL_LOCKED') return refused('Another process has the indexes open.');
  // The message names files of the server, which clients should not read.
  if (errno === 'EMFILE') return refused('The node may open no more files for the index (ulimit -n).');
  if (errno === 'EACCES')
    return refused(
      'The system does not let the node open files of the index: check the permissions in its data directory.',
    );
  return { kind: 'damaged' };
}

/** Whether a log has broken bytes before its end. */
async function hasGap(directory: string): Promise<boolean> {
  const names = await readdir(directory).catch(() => []);
  for (const name of names.filter((one) => one.endsWith('.log'))) {
    const records = parseLevelDbLog(await readFile(join(directory, name)));
    if (records.some(({ brokenBefore }) => brokenBefore !== undefined)) return true;
  }
  return false;
}

async function openInMemory(): Promise<IndexLevelDb> {
  const { MemoryLevel } = await import('memory-level');
  const level = new MemoryLevel(encodings);
  await level.open();
  // Both have the interface of abstract-level. LevelDB adds the size of its files, and there are none here.
  const withoutFiles = { approximateSize: async () => 0, compactRange: async () => {} };
  return new IndexLevelDb(Object.assign(level, withoutFiles) as unknown as LevelDb, undefined);
}

async function openOnDisk(directory: string, tuning: LevelDbTuning): Promise<IndexLevelDb> {
  const level: LevelDb = new ClassicLevel(directory, encodings);
  await level.open({
    writeBufferSize: tuning.writeBufferBytes ?? levelDbTuning.writeBufferBytes,
    maxFileSize: tuning.tableBytesMax ?? levelDbTuning.tableBytesMax,
  });
  try {
    await recordNoSplitKeys(directory);
    await removeReplacedValues(directory);
  } catch (error) {
    await level.close();
    throw error;
  }
  return new IndexLevelDb(level, directory);
}
