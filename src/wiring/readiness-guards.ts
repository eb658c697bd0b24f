/**
 * Assembles two guards for node.ts. One keeps a bootstrapping node from serving or merging incomplete data. The other
 * keeps the drop of a database from deleting later writes.
 */

import type { ClusterNode } from '../cluster/cluster.ts';
import { type DatabaseDropGuardContext, openDatabaseDropGuard } from '../cluster/readiness/drop-guard.ts';
import { NodeReadinessGate, type NodeReadinessGateContext } from '../cluster/readiness/readiness-gate.ts';
import type { Databases } from '../database/databases.ts';
import type { CatalogStateMachineContext } from '../log/catalog/catalog-state-machine.ts';
import { clusterWideDatabaseIdentityOf } from '../log/catalog/replication-choice.ts';
import { applyRegionLogTailToDatabase } from '../multi-leader/regions/region-replicas.ts';
import { ReplacedReplicaTracker } from '../multi-leader/regions/replaced-replica-tracker.ts';
import { isNodeBootstrapStage } from '../replication/readiness.ts';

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
