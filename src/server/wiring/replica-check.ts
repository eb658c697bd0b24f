/** Gives the comparison of replicas each strategy's way to catch up and to fetch a database, and adds the daily check to a node. */

import type { ReplicationStrategyName } from '../../core/config/strategies.ts';
import type { NodeLifecycle } from '../../core/runtime/lifecycle.ts';
import { DailyReplicaCheck } from '../../replication/check/daily-check.ts';
import { ReplicaChecker, type ReplicaCheckerContext } from '../../replication/check/replica-checker.ts';
import type { ClusterNode } from '../../replication/cluster/cluster.ts';
import type { PullFromPeersProgress } from '../../replication/cluster/copy-progress-tracker.ts';
import type { LeaderlessStrategy } from '../../replication/leaderless/leaderless-strategy.ts';
import type { RaftLogSubsystem } from '../../replication/log/replicated-log.ts';
import type { RegionManager } from '../../replication/multi-leader/regions/region-manager.ts';

interface ReplicaCheckParts
  extends Omit<ReplicaCheckerContext, 'catchUp' | 'catchUpCatalog' | 'leader' | 'peers' | 'refetch'> {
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
  const catchUpCatalog = () => isNothingLeft([strategies['single-leader'].catchUp([])]);
  const catchUps: Record<ReplicationStrategyName, (names: string[], from: readonly string[]) => Promise<boolean>> = {
    'single-leader': catchUpCatalog,
    // The leader of a region copies for all its members.
    'multi-leader': async (names, from) =>
      (await isNothingLeft(from.map((peer) => copyProgress.catchUpWith(peer, names)))) &&
      isNothingLeft([region.catchUp()]),
    leaderless: (names, from) => isNothingLeft(from.map((peer) => leaderless.catchUpWith(peer, names))),
  };
  const catchUp = (name: string, from: readonly string[]) =>
    catchUps[databases.replication(name).strategy]([name], from);
  const refetch = (database: string, from: string) =>
    (databases.replication(database).region === undefined ? clusterLog : region).refetch(database, from);
  const leader = () => cluster.status().leader;
  const checker = parts.add(new ReplicaChecker({ ...context, leader, peers, catchUp, catchUpCatalog, refetch }));
  const isInCharge = () => leader() === self && peers().length > 0;
  parts.add(new DailyReplicaCheck({ ...context, checker, isInCharge }));
  return checker;
}

/** @param catchUps each resolves with what may still be missing, or with undefined if its peer is silent */
async function isNothingLeft(catchUps: readonly Promise<readonly string[] | undefined>[]): Promise<boolean> {
  return (await Promise.all(catchUps)).every((left) => left?.length === 0);
}
