/**
 * Assembles two guards for node.ts. One keeps a bootstrapping node from serving or merging incomplete data. The other
 * keeps the drop of a database from deleting later writes.
 */

import { isNodeBootstrapStage } from '../../core/replication/readiness.ts';
import type { ClusterNode } from '../../replication/cluster/cluster.ts';
import {
  type DatabaseDropGuardContext,
  openDatabaseDropGuard,
} from '../../replication/cluster/readiness/drop-guard.ts';
import {
  NodeReadinessGate,
  type NodeReadinessGateContext,
} from '../../replication/cluster/readiness/readiness-gate.ts';
import type { CatalogStateMachineContext } from '../../replication/log/catalog/catalog-state-machine.ts';
import { clusterWideDatabaseIdentityOf } from '../../replication/log/catalog/replication-choice.ts';
import { applyRegionLogTailToDatabase } from '../../replication/multi-leader/regions/region-replicas.ts';
import { ReplacedReplicaTracker } from '../../replication/multi-leader/regions/replaced-replica-tracker.ts';
import type { Databases } from '../../storage/database/databases.ts';

type ReadinessGuardsContext = Omit<DatabaseDropGuardContext, 'isCutOff' | 'readBarrier'> &
  Omit<NodeReadinessGateContext, 'drops' | 'moving'> & { readonly cluster: ClusterNode; readonly databases: Databases };

export async function openReadinessAndDbDropGuards(context: ReadinessGuardsContext) {
  const { cluster, databases, leaderless, stage, store } = context;
  databases.holdMergesWhile((name) =>
    databases.replication(name).settings === undefined
      ? isNodeBootstrapStage(stage.current)
      : leaderless.placementOf(name)?.isCaughtUp !== true,
  );
  stage.onChange(() => databases.resolveConflicts());
  const drops = await openDatabaseDropGuard({
    ...context,
    readBarrier: () => cluster.readBarrier(),
    isCutOff: () => stage.current === 'whole' && !cluster.knowsLeader(),
  });
  cluster.beforeDrop((identity) => drops.announce(identity));
  const keepsDropped: CatalogStateMachineContext['keepsDropped'] = async (name) => {
    // The leader drops a `_replicator` that its log does not carry, to make room for one that it does. The documents then move there.
    if (name !== '_replicator' && !drops.mustKeep(clusterWideDatabaseIdentityOf(databases, name))) return false;
    await applyRegionLogTailToDatabase({ store, databases }, name);
    return true;
  };
  const moving = new ReplacedReplicaTracker(databases);
  return { drops, keepsDropped, moving, readiness: new NodeReadinessGate({ ...context, drops, moving }) };
}
