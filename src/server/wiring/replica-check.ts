/** Gives the comparison of replicas each strategy's way to catch up and to fetch a database, and adds the daily check to a node. */

import type { NodeLifecycle } from '../../core/runtime/lifecycle.ts';
import { DailyReplicaCheck } from '../../replication/check/daily-check.ts';
import { ReplicaChecker, type ReplicaCheckerContext } from '../../replication/check/replica-checker.ts';
import type { ClusterNode } from '../../replication/cluster/cluster.ts';
import type { PullFromPeersProgress } from '../../replication/cluster/copy-progress-tracker.ts';
import type { LeaderlessStrategy } from '../../replication/leaderless/leaderless-strategy.ts';
import type { RaftLogSubsystem } from '../../replication/log/replicated-log.ts';
import type { RegionManager } from '../../replication/multi-leader/regions/region-manager.ts';

interface ReplicaCheckParts extends Omit<ReplicaCheckerContext, 'catchUp' | 'catchUpCatalog' | 'peers' | 'refetch'> {
  readonly cluster: ClusterNode;
  readonly clusterLog: RaftLogSubsystem;
  readonly region: RegionManager;
  readonly leaderless: LeaderlessStrategy;
  readonly copyProgress: PullFromPeersProgress;
  readonly onDefect: (error: unknown) => void;
}

export function addReplicaCheck(parts: NodeLifecycle, context: ReplicaCheckParts): ReplicaChecker {
  const { cluster, clusterLog, copyProgress, databases, leaderless, region, self, strategies } = context;
  const peers = () => copyProgress.replicaNodesExcept(self);
  const catchUpCatalog = async () => (await strategies['single-leader'].catchUp([])).length === 0;
  const catchUp = async (database: string, from: readonly string[]) => {
    const withEach = async (fetch: (peer: string, names: string[]) => Promise<readonly string[] | undefined>) =>
      (await Promise.all(from.map((peer) => fetch(peer, [database])))).every((left) => left?.length === 0);
    switch (databases.replication(database).strategy) {
      case 'single-leader':
        return catchUpCatalog();
      case 'multi-leader':
        // The leader of a region copies for all its members.
        return (
          (await withEach((...call) => copyProgress.catchUpWith(...call))) && (await region.catchUp()).length === 0
        );
      case 'leaderless':
        return withEach((...call) => leaderless.catchUpWith(...call));
    }
  };
  const refetch = (database: string, from: string) =>
    (databases.replication(database).region === undefined ? clusterLog : region).refetch(database, from);
  const checker = parts.add(new ReplicaChecker({ ...context, peers, catchUp, catchUpCatalog, refetch }));
  const isInCharge = () => cluster.status().leader === self && peers().length > 0;
  parts.add(new DailyReplicaCheck({ ...context, checker, isInCharge }));
  return checker;
}
