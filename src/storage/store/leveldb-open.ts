/**
 * Opens LevelDB with its tuning for the node's store (leveldb-store.ts), and translates its errors for operators.
 *
 * The tuning is about resident memory: LevelDB maps its table files into memory, and pages of a mapped file count.
 */

import { dirname } from 'node:path';
import { ClassicLevel, type Iterator } from 'classic-level';
import { errnoFromMessage } from '../../core/errors/error-messages.ts';
import { asDataDirectoryError, DataDirectoryError, dataDirectoryInUseError } from './data-directory.ts';

export type LevelDb = ClassicLevel<Uint8Array, Uint8Array>;
export type LevelDbIterator<Value> = Iterator<LevelDb, Uint8Array, Value>;

export const behindAllLevelDbKeys = new Uint8Array(8).fill(0xff);

/**
 * Measured with a million documents as three million entries (190 MB on disk): opening after a kill took 0.2 s.
 * Resident memory was 215 to 270 MB while loading, scanning everything and reading 100,000 at random; 85 MB of it are
 * Node and its loader.
 */
export const levelDbTuning = {
  /**
   * The size of LevelDB's memtable, and so of its log. Two memtables may exist at once, and opening checks and
   * replays up to two logs of this size. Half the size makes twice as many level-0 tables to merge in a bulk load.
   */
  writeBufferBytes: 16_777_216,
  /** For uncompressed blocks of tables. More gained nothing, because the operating system caches the mapped tables. */
  blockCacheBytes: 16_777_216,
  /**
   * The number of tables that LevelDB keeps open. Every write looks for the present head of its document. For a new
   * id, a table's filter answers that, and LevelDB must open the table for it when more tables are in use than stay
   * open. With 64 open tables, a new document with a random id cost four times as much processor time among a million
   * documents as among 200,000. With 1,000 it costs less than twice as much.
   */
  openFilesMax: 1_000,
  /**
   * Together with {@link openFilesMax} this sets the size, 4 GB, up to which a store writes random ids at an even
   * pace. Tables are mapped into memory: pages that were read count as resident until the system needs the memory.
   */
  tableBytesMax: 4_194_304,
} as const;

export type LevelDbTuning = { readonly [Name in keyof typeof levelDbTuning]?: number | undefined };

/** Creates the database when the directory is empty. @throws DataDirectoryError */
export async function openLevelDb(storePath: string, tuning: LevelDbTuning): Promise<LevelDb> {
  const level: LevelDb = new ClassicLevel<Uint8Array, Uint8Array>(storePath, {
    keyEncoding: 'view',
    valueEncoding: 'view',
  });
  try {
    await level.open({
      writeBufferSize: tuning.writeBufferBytes ?? levelDbTuning.writeBufferBytes,
      cacheSize: tuning.blockCacheBytes ?? levelDbTuning.blockCacheBytes,
      maxOpenFiles: tuning.openFilesMax ?? levelDbTuning.openFilesMax,
      maxFileSize: tuning.tableBytesMax ?? levelDbTuning.tableBytesMax,
    });
  } catch (error) {
    throw levelDbOpeningError(error, storePath);
  }
  return level;
}

/** The stored bytes of a key, with or without a checksum; undefined when the key has no value. */
export interface StoredVersion {
  readonly key: Uint8Array;
  readonly stored: Uint8Array | undefined;
}

/** One durable batch, for repairs right after an opening, when LevelDB has no readers yet. */
export function writeStoredVersions(level: LevelDb, versions: readonly StoredVersion[]): Promise<void> {
  const batch = level.batch();
  for (const { key, stored } of versions) {
    if (stored === undefined) batch.del(key);
    else batch.put(key, stored);
  }
  return batch.write({ sync: true });
}

/** Whether another process has the database open. Changes nothing but LevelDB's LOG file. */
export async function isLevelDbLocked(storePath: string): Promise<boolean> {
  const level = new ClassicLevel(storePath);
  try {
    // LevelDB takes its lock before it reports that the database exists.
    await level.open({ errorIfExists: true, createIfMissing: false });
    await level.close();
    return false;
  } catch (error) {
    const found = levelDbOpeningError(error, storePath);
    return found instanceof DataDirectoryError && found.kind === 'in_use';
  }
}

export function levelDbOpeningError(error: unknown, storePath: string): unknown {
  const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
  if (!(cause instanceof Error)) return error;
  const { message } = cause;
  const code = 'code' in cause ? cause.code : undefined;
  if (code === 'LEVEL_LOCKED') return dataDirectoryInUseError(dirname(storePath));
  if (code === 'LEVEL_CORRUPTION') return damagedDataDirectoryError(storePath, message, cause);
  const errno = errnoFromMessage(message);
  if (errno === 'EACCES' || errno === 'ENOSPC') {
    return asDataDirectoryError(Object.assign(new Error(message), { code: errno }), storePath);
  }
  if (code === 'LEVEL_IO_ERROR') {
    return asDataDirectoryError(Object.assign(new Error(message), { code: 'EIO' }), storePath);
  }
  return asDataDirectoryError(cause, storePath);
}

export function damagedDataDirectoryError(storePath: string, what: string, cause?: unknown): DataDirectoryError {
  return new DataDirectoryError(
    'damaged',
    `The data in ${storePath} is damaged: ${what}. Nothing was changed. ` +
      'Move it away. A node with peers then catches up from them, and a node without peers needs a backup.',
    { cause },
  );
}
