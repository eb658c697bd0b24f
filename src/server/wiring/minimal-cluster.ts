/** Opens only the cluster's Raft log and its databases, without HTTP or regions, for `--new-cluster` and for tests. */

import { NodeLifecycle } from '../../core/runtime/lifecycle.ts';
import { ClusterNode } from '../../replication/cluster/cluster.ts';
import { type OpenClusterRaftLogOptions, openClusterRaftLog } from '../../replication/cluster/open-cluster-log.ts';
import { RaftGroupRouter } from '../../replication/log/group/group-router.ts';
import { RaftLogSubsystem } from '../../replication/log/replicated-log.ts';
import { SingleLeaderStrategy } from '../../replication/single-leader/single-leader.ts';

type MinimalClusterOptions = Omit<OpenClusterRaftLogOptions, keyof typeof fixedOptions | 'groups' | 'openRecovery'>;

const fixedOptions = {
  followerWrites: 'forward',
  leaderChoice: 'elected',
  readLease: false,
  fetchMembership: async () => undefined,
} as const;

/** Opens the databases, too. The caller closes them. */
export async function openClusterLogAndDbs(
  options: MinimalClusterOptions,
): Promise<{ cluster: ClusterNode; close: () => Promise<void> }> {
  const context = { ...fixedOptions, ...options, groups: new RaftGroupRouter(options.transport, options.inbox) };
  const parts = new NodeLifecycle();
  const replicated = parts.add(new RaftLogSubsystem('cluster', context));
  const cluster = new ClusterNode(replicated, {
    ...context,
    hasSecret: false,
    peerHeaders: () => ({}),
    placeOwners: ({ n, nodes }) => nodes.slice(0, n),
  });
  const { openRecovery, routeWrites } = new SingleLeaderStrategy({ ...context, cluster, replicated });
  await options.databases.open((...opened) => routeWrites(...opened) ?? cluster.routeWrites(...opened));
  parts.add(await openClusterRaftLog(cluster, replicated, { ...context, openRecovery }));
  return { cluster, close: () => parts.close() };
}
