/** The cluster's log and its single-leader databases without the rest of a node: no HTTP, no region, no quorums. */

import { Cluster } from '../cluster/cluster.ts';
import type { OpenClusterOptions } from '../cluster/open-cluster.ts';
import { openCluster } from '../cluster/open-cluster.ts';
import { NodeGroups } from '../log/group/node-groups.ts';
import { ReplicatedLog } from '../log/replicated-log.ts';
import { Parts } from '../runtime/parts.ts';
import { SingleLeader } from '../single-leader/single-leader.ts';

type BareOptions = Omit<OpenClusterOptions, keyof typeof fixed | 'groups' | 'openRecovery'>;

const fixed = {
  followerWrites: 'forward',
  leaderChoice: 'elected',
  readLease: false,
  askMembership: async () => undefined,
} as const;

/** Opens the databases, too. The caller closes them. */
export async function openBareCluster(options: BareOptions): Promise<{ cluster: Cluster; close: () => Promise<void> }> {
  const context = { ...fixed, ...options, groups: new NodeGroups(options.transport, options.inbox) };
  const parts = new Parts();
  const replicated = parts.add(new ReplicatedLog('cluster', context));
  const cluster = new Cluster(replicated, {
    ...context,
    hasSecret: false,
    peerHeaders: () => ({}),
    placeOwners: ({ n, nodes }) => nodes.slice(0, n),
  });
  const { openRecovery, routeWrites } = new SingleLeader({ ...context, cluster, replicated });
  await options.databases.open((...opened) => routeWrites(...opened) ?? cluster.routeWrites(...opened));
  parts.add(await openCluster(cluster, replicated, { ...context, openRecovery }));
  return { cluster, close: () => parts.close() };
}
