/**
 * What `tercet rebuild` does before and after its restore. Each step may be repeated, so a killed command begins again at the top:
 *
 *     write a marker ─► expect points ─► own the bucket ─► restore ─► store a full point ─► remove the marker
 *
 * 1. The cluster knows the target before it owns the bucket. So no sweep deletes the objects that only the points name.
 * 2. The first point of the new cluster follows the end of the restore. So the newest point never has half of the data.
 */

import { OptionsError } from '../../../core/config/config.ts';
import type { ClusterOverview } from '../../../core/overview/overview.ts';
import { restoredRevisionsIdPrefix } from '../../../storage/database/backup/backed-up-locals.ts';
import type { BackupTarget } from '../../../storage/database/backup-targets.ts';
import { BucketAdminClient } from '../../admin/attachments/bucket-admin-client.ts';
import { ignoreNotFound, requestJsonWithRetry } from '../../admin/database-requests.ts';
import {
  NodeAdminRequestError,
  type RunningNodeClient,
  retryWhileUnavailable,
} from '../../admin/running-node-client.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import { fetchBackupTargets } from '../capture/known-targets.ts';
import type { FoundPoint } from '../points/find-point.ts';
import { formatPointTime, isCompletePoint } from '../points/manifest.ts';

/** No backup has the local documents with this prefix. */
const markerPath = `/_users/${restoredRevisionsIdPrefix}rebuilding`;

/** Whether the cluster is the one that has made the points, or a rebuild has ended. @throws OptionsError for a cluster with other points */
export async function needsNoRebuild(node: RunningNodeClient, location: string): Promise<boolean> {
  const targets = (await retryWhileUnavailable(() => fetchBackupTargets(node))).map(({ target }) => target);
  if (targets.length === 0 || (await ignoreNotFound(requestJsonWithRetry(node, 'GET', markerPath)))) return false;
  if (targets.includes(location)) return true;
  throw new OptionsError(
    `${node.url} is no new cluster: it stores points in ${targets.join(', ')}. "tercet restore" brings a backup into a cluster that is in use.`,
  );
}

/** From now on, status and alerts say that points are overdue until the backup command runs again. */
export async function beginRebuild(node: RunningNodeClient, { archive, manifests }: FoundPoint): Promise<void> {
  await requestJsonWithRetry(node, 'PUT', markerPath, {});
  const last = manifests.at(-1)!;
  const target: BackupTarget = {
    target: archive.store.location,
    made_at: formatPointTime(last.at),
    complete: isCompletePoint(last),
    interval_ms: manifests.findLast(({ every_ms }) => every_ms !== undefined)?.every_ms,
  };
  await requestJsonWithRetry(node, 'POST', '/_backup/targets', target);
}

export async function endRebuild(node: RunningNodeClient): Promise<void> {
  await ignoreNotFound(requestJsonWithRetry(node, 'DELETE', markerPath));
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
