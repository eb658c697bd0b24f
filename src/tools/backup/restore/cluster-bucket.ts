/** Asks the cluster which attachments of a point its own bucket has, so that `tercet restore` can refer to them. */

import type { ClusterOverview } from '../../../core/overview/overview.ts';
import { requestJsonWithRetry } from '../../admin/database-requests.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import type { ClusterContentFinder } from '../points/bucket-references.ts';
import { findNodesBeforeRelease } from './preconditions.ts';
import { RestoreRequestSender } from './request-sender.ts';

export function createClusterContentFinder(
  node: RunningNodeClient,
  progress: CliProgressReporter,
): ClusterContentFinder {
  const requests = new RestoreRequestSender(node, '/_users');
  const takesReferences = async () => {
    const overview = await requestJsonWithRetry<ClusterOverview>(node, 'GET', '/_cluster/overview');
    const buckets = overview.nodes.flatMap(({ health }) => health?.bucket ?? []);
    const foreign = buckets.find(({ state }) => state === 'foreign');
    if (foreign !== undefined)
      progress.print(
        `Warning: attachments are copied to the disks, because another cluster owns ${foreign.location} and may delete them there. If this cluster replaces that one, stop, and run "tercet rebuild".`,
      );
    const hasOlderNode = findNodesBeforeRelease(overview, '0.6.0').older.length > 0;
    return !hasOlderNode && buckets.some(({ state }) => state === 'active');
  };
  let asking: Promise<boolean> | undefined;
  return async (content) => {
    asking ??= takesReferences();
    return (await asking) ? requests.inspect(content) : {};
  };
}
