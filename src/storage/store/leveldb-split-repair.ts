/**
 * Repairs a LevelDB that a release before 0.6.0 has opened last. Such a release let the versions of a key part ways
 * (leveldb-iterator-gate.ts), in one of two states:
 *
 *     [ a … k₉ ] [ k₅ … z ]      in two tables of one level: the key is written again, and so meets both on its way down
 *     [ k₅ … z ] above [ k₉ ]    the older one in the higher level: a compaction of all tables keeps only the newer one
 *
 * No file says which keys are in the second state, so the repair rewrites the store once. It cannot help where LevelDB has dropped
 * the newer version, or where a later write was built on the older one.
 *
 * LevelDB begins a new MANIFEST at each opening. An empty file names the last MANIFEST of an opening that kept the rule, so the
 * repair also runs after a rollback to an earlier release.
 */

import { readdir, rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { storeCommitRecordKey } from './commit-record.ts';
import { undefinedIfFileMissing } from './data-directory.ts';
import { currentLevelDbManifestPath } from './leveldb-manifest.ts';
import { behindAllLevelDbKeys, type LevelDb, type StoredVersion, writeStoredVersions } from './leveldb-open.ts';
import { compareStoreKeys } from './sorted-key-value-map.ts';

const markerPrefix = 'UNSPLIT-';

/** To be called before LevelDB is opened. False for a directory without a LevelDB. */
export async function mayHaveSplitKeys(directory: string): Promise<boolean> {
  const marker = await undefinedIfFileMissing(currentMarkerName(directory));
  return marker !== undefined && !(await readdir(directory)).includes(marker);
}

/** To be called after each opening of a LevelDB without split keys. A power cut may lose the file, which only costs a repair. */
export async function recordNoSplitKeys(directory: string): Promise<void> {
  const marker = await currentMarkerName(directory);
  await writeFile(join(directory, marker), '');
  for (const name of await readdir(directory))
    if (name.startsWith(markerPrefix) && name !== marker) await rm(join(directory, name), { force: true });
}

/**
 * Must be called as soon as LevelDB has opened, because a compaction of its own may drop a split deletion.
 * @param splitKeys those that the MANIFEST has named before the opening
 */
export async function repairSplitKeys(level: LevelDb, splitKeys: readonly Uint8Array[]): Promise<void> {
  const [commitRecord, ...renewals] = await newestVersionsOf(level, [storeCommitRecordKey, ...splitKeys]);
  if (commitRecord?.stored === undefined) return;
  await writeStoredVersions(level, [commitRecord, ...renewals]);
  await level.compactRange(storeCommitRecordKey, behindAllLevelDbKeys);
  // A compaction reports no error. After a failed one, LevelDB refuses this write.
  await writeStoredVersions(level, [commitRecord]);
}

/** An iterator merges all levels by sequence number, so it finds the newest version wherever that lies. */
async function newestVersionsOf(level: LevelDb, keys: readonly Uint8Array[]): Promise<readonly StoredVersion[]> {
  const iterator = level.iterator();
  try {
    const versions: StoredVersion[] = [];
    for (const key of keys) {
      iterator.seek(key);
      const [found] = await iterator.nextv(1);
      versions.push({ key, stored: found && compareStoreKeys(found[0], key) === 0 ? found[1] : undefined });
    }
    return versions;
  } finally {
    await iterator.close();
  }
}

async function currentMarkerName(directory: string): Promise<string> {
  return markerPrefix + basename(await currentLevelDbManifestPath(directory));
}
