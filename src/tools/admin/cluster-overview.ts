/** Fetches the status of every node of a cluster over HTTP, for the table that the command `tercet status` prints. */

import type { ClusterOverview, ClusterOverviewNode } from '../../core/overview/overview.ts';
import type { ClusterStatusResponse } from '../../core/overview/status-responses.ts';
import { explainPeerTooOld } from '../../replication/peers/peer-versions.ts';
import { ignoreNotFound } from './database-requests.ts';
import { NodeAdminRequestError, type RunningNodeClient } from './running-node-client.ts';

const overviewTimeoutMs = 5_000;
/** Short, so that a paused node does not delay the table. */
const otherNodeTimeoutMs = 2_000;

/** The command may reach nodes that the asked one does not reach, so it asks those itself. */
export async function fetchClusterOverview(node: RunningNodeClient, query: string): Promise<ClusterOverview> {
  const path = `/_cluster${query}`;
  const options = { timeoutMs: overviewTimeoutMs };
  const overview = await ignoreNotFound(node.json<ClusterOverview>('GET', `/_cluster/overview${query}`, options));
  // A node that has a status and no overview is older than the oldest peer.
  if (overview === undefined)
    throw new NodeAdminRequestError(
      explainPeerTooOld((await node.json<ClusterStatusResponse>('GET', path, options)).node),
    );
  const nodes = overview.nodes.map(async (each): Promise<ClusterOverviewNode> => {
    if (each.name === overview.node) return { ...each, url: node.url };
    if (each.answers || each.url === null) return each;
    const cluster = await fetchNodeStatus(node.at(each.url), path);
    if (cluster === undefined) return { ...each, late: false };
    return { ...each, answers: true, region: cluster.region_name ?? each.region, cluster };
  });
  return { ...overview, nodes: await Promise.all(nodes) };
}

/** Undefined when the node cannot be reached, refuses, or is too old to name its release. The table shows that. */
async function fetchNodeStatus(node: RunningNodeClient, path: string): Promise<ClusterStatusResponse | undefined> {
  try {
    const cluster = await node.json<ClusterStatusResponse>('GET', path, { timeoutMs: otherNodeTimeoutMs });
    return 'version' in cluster ? cluster : undefined;
  } catch (error) {
    if (error instanceof NodeAdminRequestError) return undefined;
    throw error;
  }
}
