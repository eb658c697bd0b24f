/**
 * What `tercet rebuild` does before and after its restore. Each step may be repeated, so a killed command begins again at the top:
 *
 *     check names ─► close sign-up ─► write a marker ─► expect points ─► own the bucket ─► check accounts again
 *                 ─► restore, which opens sign-up ─► store a full point ─► end the marker
 *
 * 1. The cluster knows the target before it owns the bucket. So no sweep deletes the objects that only the points name.
 * 2. The first point of the new cluster follows the end of the restore. So the newest point never has half of the data.
 * 3. The marker names the point before the restore writes. So no rebuild mixes two points.
 * 4. The last check of accounts follows the closing of sign-up, and comes before the restore. So no stranger's account meets old data.
 */

import { OptionsError } from '../../../core/config/config.ts';
import type { ClusterOverview } from '../../../core/overview/overview.ts';
import { restoredFromId, restoredRevisionsIdPrefix } from '../../../storage/database/backup/backed-up-locals.ts';
import type { BackupTarget } from '../../../storage/database/backup-targets.ts';
import type { ObjectStore } from '../../../storage/objects/object-store.ts';
import { BucketAdminClient } from '../../admin/attachments/bucket-admin-client.ts';
import { fetchDatabaseSecurity, ignoreNotFound, requestJsonWithRetry } from '../../admin/database-requests.ts';
import {
  NodeAdminRequestError,
  type RunningNodeClient,
  retryWhileUnavailable,
} from '../../admin/running-node-client.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import { fetchBackupTargets } from '../capture/known-targets.ts';
import { type FoundPoint, findPoint, openArchiveWithPoints } from '../points/find-point.ts';
import { formatPointTime, isCompletePoint } from '../points/manifest.ts';
import { isOfEarlierCluster, refuseToHideEarlierCluster } from './hidden-points.ts';

/** No backup has the local documents with this prefix. */
const markerPath = `/_users/${restoredRevisionsIdPrefix}rebuilding`;

export interface RebuildMarker {
  /** `prepared`: the restore has written nothing, so the rebuild may still take another point. */
  readonly phase: 'prepared' | 'restoring' | 'ended';
  readonly target: string;
  /** The time of the point. */
  readonly point: string;
  /** `--at` as it was typed. */
  readonly at: string | undefined;
}

export async function readRebuildMarker(node: RunningNodeClient): Promise<RebuildMarker | undefined> {
  // A node catches up with the leader before it gives an admin a `_security`.
  await fetchDatabaseSecurity(node, '_users');
  return ignoreNotFound(requestJsonWithRetry<RebuildMarker>(node, 'GET', markerPath));
}

export async function writeRebuildMarker(node: RunningNodeClient, marker: RebuildMarker): Promise<void> {
  await requestJsonWithRetry(node, 'PUT', markerPath, marker);
}

/**
 * Whether the cluster is the one that has made the point, or a rebuild has brought it back.
 * @throws OptionsError for a cluster with other points, and for one that has never restored the earlier cluster of its target
 */
export async function needsNoRebuild(
  node: RunningNodeClient,
  store: ObjectStore,
  { atMs, marker }: { readonly atMs: number | undefined; readonly marker: RebuildMarker | undefined },
): Promise<boolean> {
  const targets = (await retryWhileUnavailable(() => fetchBackupTargets(node))).map(({ target }) => target);
  if (targets.length === 0 || (marker !== undefined && marker.phase !== 'ended')) return false;
  if (!targets.includes(store.location))
    throw new OptionsError(
      `${node.url} is no new cluster: it stores points in ${targets.join(', ')}. "tercet restore" brings a backup into a cluster that is in use.`,
    );
  const asked = atMs === undefined ? undefined : await findPoint(store, atMs);
  if (asked !== undefined && isOfEarlierCluster(asked.archive, asked.manifests.at(-1)!))
    return asked.at === marker?.point;
  if (marker === undefined) await refuseToHideEarlierCluster(asked?.archive ?? (await openArchiveWithPoints(store)));
  return true;
}

/** Whether `tercet restore` has brought databases of the point's cluster into this one. */
export async function hasRestoredFrom(node: RunningNodeClient, { cluster }: FoundPoint): Promise<boolean> {
  type Source = { readonly cluster: string };
  const source = await ignoreNotFound(requestJsonWithRetry<Source>(node, 'GET', `/_users/${restoredFromId}`));
  return source?.cluster === cluster;
}

/** From now on, status and alerts say that points are overdue until the backup command runs again. */
export async function expectPoints(node: RunningNodeClient, { archive, manifests }: FoundPoint): Promise<void> {
  const last = manifests.at(-1)!;
  const target: BackupTarget = {
    target: archive.store.location,
    made_at: formatPointTime(last.at),
    complete: isCompletePoint(last),
    interval_ms: manifests.findLast(({ every_ms }) => every_ms !== undefined)?.every_ms,
  };
  await requestJsonWithRetry(node, 'POST', '/_backup/targets', target);
}

/** Resolves when every node uses the bucket, because any other one would copy attachments to its disk. @throws NodeAdminRequestError */
export function ownBucket(node: RunningNodeClient, progress: CliProgressReporter): Promise<void> {
  let hasTakenOver = false;
  return retryWhileUnavailable(async () => {
    const { nodes } = await requestJsonWithRetry<ClusterOverview>(node, 'GET', '/_cluster/overview');
    const buckets = nodes.flatMap(({ health, name }) => (health?.bucket ? { ...health.bucket, name } : []));
    const unready = buckets.find(({ state }) => state !== 'active');
    if (unready === undefined) return;
    if (!hasTakenOver && buckets.some(({ state }) => state === 'foreign')) {
      const { location } = await new BucketAdminClient(node).takeOver();
      hasTakenOver = true;
      progress.print(`This cluster owns ${location} now.`);
    }
    const reason = `${unready.name}: ${unready.problem ?? `Its bucket is ${unready.state}.`}`;
    throw new NodeAdminRequestError(reason, { status: 503, error: 'service_unavailable', reason, subcode: undefined });
  });
}
