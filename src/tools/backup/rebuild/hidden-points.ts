/** Keeps a full point of a new and empty cluster from hiding the points of the lost one from `tercet rebuild`. */

import { OptionsError } from '../../../core/config/config.ts';
import { isSystemDatabase } from '../../../storage/database/databases.ts';
import type { FoundPoint } from '../points/find-point.ts';
import { formatPointTime, type PointManifest, resultOrPointDamage } from '../points/manifest.ts';
import type { PointArchive, PointChain } from '../points/point-archive.ts';

/** Whether another cluster has made this point or chain than the one that has made the newest point. */
export function isOfEarlierCluster(
  { chains }: PointArchive,
  { cluster, founding }: Pick<PointChain, 'cluster'> & Pick<PointManifest, 'founding'>,
): boolean {
  const last = chains.at(-1)!;
  const differ = (one?: string, other?: string) => one !== undefined && other !== undefined && one !== other;
  return differ(cluster, last.cluster) || differ(founding, last.founding);
}

/** For a cluster that has made the newest point, and that no rebuild has filled. @throws OptionsError */
export async function refuseToHideEarlierCluster(archive: PointArchive): Promise<void> {
  const chains = archive.chains.filter((chain) => isOfEarlierCluster(archive, chain));
  const at = await findLastPointWithDatabases(archive, chains);
  if (at === undefined) return;
  throw new OptionsError(
    `This cluster stores its points in ${archive.store.location}, which also has points of an earlier cluster. No rebuild has brought that data back. To do so, add --at ${at}.`,
  );
}

/** For the last point, if the operator has not named it. @throws OptionsError */
export async function refuseEmptyLastPoint({ archive, at, manifests }: FoundPoint): Promise<void> {
  const filled = await resultOrPointDamage(findLastWithDatabases(archive, manifests));
  // The restore explains damage.
  if (filled instanceof Error || filled === manifests.at(-1)) return;
  const earlier = await findLastPointWithDatabases(archive, archive.chains);
  if (earlier === undefined) return;
  throw new OptionsError(
    `The last point has no database but those of the system, so nothing is restored. Add --at ${earlier} for the last point with databases, or --at ${at} if you mean the empty one.`,
  );
}

/** Passes over chains that cannot be read. */
async function findLastPointWithDatabases(archive: PointArchive, chains: readonly PointChain[]) {
  for (const chain of chains.toReversed()) {
    const found = await resultOrPointDamage(findLastWithDatabases(archive, (await archive.readChain(chain)).manifests));
    if (found !== undefined && !(found instanceof Error)) return formatPointTime(found.at);
  }
  return undefined;
}

/** @throws DamagedPointError */
async function findLastWithDatabases(archive: PointArchive, manifests: readonly PointManifest[]) {
  const names = new Set<string>();
  let found: PointManifest | undefined;
  for await (const [manifest, rows] of archive.readTables(manifests, ({ index }) => index)) {
    for (const [name, extent] of rows)
      if (extent === 'deleted') names.delete(name);
      else if (!isSystemDatabase(name)) names.add(name);
    if (names.size > 0) found = manifest;
  }
  return found;
}
