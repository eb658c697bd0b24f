/**
 * Makes LevelDB rewrite the tables of key ranges, so that no file keeps a value that was deleted or replaced there. The node's
 * store and the index thread call it after an erasure.
 *
 * A manual compaction is not enough. It merges each level into the next one, and leaves a table of the lowest level alone unless a
 * key arrives from above. Such a table can have a value together with its deletion, when both came in one memtable.
 * So each table first gets a sentinel, which is the deletion of a key that does not exist:
 *
 *     memtable       ✕           ✕           ✕
 *     lowest level   [ a … f ]   [ g … m ]   [ n … z ]     each table meets a key, and is rewritten
 *
 * The MANIFEST goes on naming the first and the last key of the former tables, until LevelDB is opened again.
 */

import { randomBytes } from 'node:crypto';
import { readFile, rm, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { failure } from '../../core/errors/errors.ts';
import { undefinedIfFileMissing } from './data-directory.ts';
import { currentLevelDbManifestPath, type LevelDbManifest, parseLevelDbManifest } from './leveldb-manifest.ts';
import { behindAllLevelDbKeys } from './leveldb-open.ts';
import { compareStoreKeys } from './sorted-key-value-map.ts';
import type { StoreKeyRange } from './store.ts';

/** LevelDB cannot close during a compaction, and puts its own compactions off. So each one is kept short. */
const tablesPerPart = 16;
/** A memtable becomes a table of level 2, or of the level above the first table that it overlaps. */
const flushesToLevel0 = 3;

export interface RewritableLevelDb {
  readonly directory: string;
  compactRange(from: Uint8Array, to: Uint8Array): Promise<void>;
  deleteKeys(keys: readonly Uint8Array[]): Promise<void>;
}

/**
 * Pauses after each part. Values that are kept for an open snapshot stay.
 * @param ranges they do not overlap, and their bounds are no data of users
 * @throws TercetError `service_unavailable` when a table has stayed, as on a full disk
 */
export async function* rewriteLevelDbTables(
  level: RewritableLevelDb,
  ranges: readonly StoreKeyRange[],
): AsyncGenerator<undefined, void> {
  const sorted = ranges.toSorted((one, other) => compareStoreKeys(one.from, other.from));
  if (sorted.length === 0) return;
  await flushLevelDbMemtable(level);
  const tables = await readTables(level);
  const rewritten = new Set<number>();
  for (const { from, to } of partsOf(sorted, tables)) {
    const sentinels = [sentinelBehind(from)];
    for (const [number, { largest, smallest }] of tables) {
      if (isBefore(largest, from) || isBefore(to, smallest)) continue;
      rewritten.add(number);
      if (isBefore(from, smallest)) sentinels.push(sentinelBehind(smallest));
    }
    const end = sentinelBehind(to);
    await level.deleteKeys([...sentinels, end]);
    // LevelDB chooses the lowest level before it begins. The memtable, or a compaction of its own, may add a lower one.
    await level.compactRange(from, end);
    await level.compactRange(from, end);
    yield;
  }
  if ([...(await readTables(level)).keys()].some((number) => rewritten.has(number))) throw notRewrittenError();
  await forgetKeysOfCompactions(level, sentinelBehind(sorted[0]!.from));
}

/** Also waits for a running compaction, and removes the write-ahead log and the tables that nothing reads any more. */
export function flushLevelDbMemtable(level: Pick<RewritableLevelDb, 'compactRange'>): Promise<void> {
  return level.compactRange(behindAllLevelDbKeys, behindAllLevelDbKeys);
}

/** Ranges among the same few tables become one part, so that many small ranges cost no more than the whole store does. */
function* partsOf(ranges: readonly StoreKeyRange[], tables: LevelDbManifest['tables']): Generator<StoreKeyRange> {
  const starts = [...tables.values()].map(({ smallest }) => smallest).sort(compareStoreKeys);
  let from: Uint8Array = new Uint8Array(0);
  // The ranges from `first` up to `end` overlap the tables between `from` and `to`.
  let [first, end] = [0, 0];
  for (const to of [...starts.filter((_, at) => (at + 1) % tablesPerPart === 0), behindAllLevelDbKeys]) {
    while (first < ranges.length && !isBefore(from, ranges[first]!.to)) first += 1;
    while (end < ranges.length && isBefore(ranges[end]!.from, to)) end += 1;
    if (first < end) {
      const [lowest, highest] = [ranges[first]!.from, ranges[end - 1]!.to];
      yield { from: isBefore(lowest, from) ? from : lowest, to: isBefore(highest, to) ? highest : to };
    }
    from = to;
  }
}

/**
 * LevelDB writes keys of its compactions into its LOG. It also remembers the last key that it compacted in each level, for ever.
 * So a harmless key passes through the levels.
 */
async function forgetKeysOfCompactions(level: RewritableLevelDb, harmless: Uint8Array): Promise<void> {
  for (let flushes = 0; flushes < flushesToLevel0; flushes += 1) {
    await level.deleteKeys([harmless]);
    await flushLevelDbMemtable(level);
  }
  await level.compactRange(harmless, harmless);
  await undefinedIfFileMissing(truncate(join(level.directory, 'LOG')));
  await rm(join(level.directory, 'LOG.old'), { force: true });
}

async function readTables({ directory }: RewritableLevelDb): Promise<LevelDbManifest['tables']> {
  const manifest = parseLevelDbManifest(await readFile(await currentLevelDbManifestPath(directory)));
  if (manifest === undefined) throw notRewrittenError();
  return manifest.tables;
}

/** Users choose parts of keys, so only chance gives a key that nobody has. */
function sentinelBehind(key: Uint8Array): Uint8Array {
  return Buffer.concat([key, Uint8Array.of(0), randomBytes(16)]);
}

function isBefore(key: Uint8Array, other: Uint8Array): boolean {
  return compareStoreKeys(key, other) < 0;
}

function notRewrittenError() {
  return failure('service_unavailable', 'LevelDB has not rewritten all files that may have erased data.');
}
