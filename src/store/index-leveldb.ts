/**
 * Opens the LevelDB in which the index thread keeps secondary indexes, apart from the documents, so that building them
 * delays no write. Indexes can be computed again, so it writes without fsync, and a damaged one is emptied.
 *
 * After a power cut, a later write may be on the disk and an earlier one lost. LevelDB would open the rest silently, so its logs
 * are inspected first.
 */

import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import { errnoFromMessage } from '../errors/error-messages.ts';
import { failure, type TercetError } from '../errors/errors.ts';
import { parseLevelDbLog } from './leveldb-log.ts';
import { rewriteLevelDbTables } from './leveldb-rewrite.ts';

export type IndexLevelDb = ClassicLevel<Buffer, Buffer>;
export type IndexLevelDbSnapshot = ReturnType<IndexLevelDb['snapshot']>;

/** @throws TercetError, and others, for failures that emptying the directory cannot repair */
export async function openIndexLevelDb(directory: string | undefined): Promise<IndexLevelDb> {
  if (directory === undefined) return openInMemory();
  if (await hasGap(directory)) await deleteIndexLevelDb(directory);
  try {
    return await openOnDisk(directory);
  } catch (error) {
    const failed = classifyLevelDbError(error);
    if (failed?.kind !== 'damaged') throw failed?.error ?? error;
    await deleteIndexLevelDb(directory);
    return openOnDisk(directory);
  }
}

export function deleteIndexLevelDb(directory: string): Promise<void> {
  return rm(directory, { recursive: true, force: true });
}

/** See leveldb-rewrite.ts. Only for indexes on a disk. */
export function rewriteIndexLevelDb(
  level: IndexLevelDb,
  ranges: readonly { readonly gte: Buffer; readonly lt: Buffer }[],
): AsyncGenerator<undefined, void> {
  return rewriteLevelDbTables(
    {
      directory: level.location,
      compactRange: (from, to) => level.compactRange(Buffer.from(from), Buffer.from(to)),
      deleteKeys: (keys) => level.batch(keys.map((key) => ({ type: 'del', key: Buffer.from(key) }))),
    },
    ranges.map(({ gte, lt }) => ({ from: gte, to: lt })),
  );
}

const failureCodes: ReadonlySet<unknown> = new Set(['LEVEL_CORRUPTION', 'LEVEL_IO_ERROR', 'LEVEL_LOCKED']);

type LevelFailure = { readonly kind: 'damaged' } | { readonly kind: 'refused'; readonly error: TercetError };

/** Undefined for an error that is not LevelDB's. */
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
  const level = new MemoryLevel<Buffer, Buffer>({ keyEncoding: 'buffer', valueEncoding: 'buffer' });
  await level.open();
  // Both have the interface of abstract-level. LevelDB adds the size of its files, and there are none here.
  const withoutFiles = { approximateSize: async () => 0, compactRange: async () => {} };
  return Object.assign(level, withoutFiles) as unknown as IndexLevelDb;
}

async function openOnDisk(directory: string): Promise<IndexLevelDb> {
  const level: IndexLevelDb = new ClassicLevel<Buffer, Buffer>(directory, {
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
  });
  await level.open({ writeBufferSize: 16_777_216, maxFileSize: 4_194_304 });
  return level;
}
