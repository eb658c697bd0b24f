/** Connects the parts that keep a node from answering or merging with a part of its data, and a drop from deleting later writes. */

import type { Cluster } from '../cluster/cluster.ts';
import { type DropsContext, openDrops } from '../cluster/wholeness/drops.ts';
import { NodeWholeness, type WholenessContext } from '../cluster/wholeness/wholeness.ts';
import type { Databases } from '../database/databases.ts';
import type { CatalogContext } from '../log/catalog/catalog.ts';
import { identityOf } from '../log/catalog/replication-choice.ts';
import { MovingReplicas } from '../multi-leader/regions/moving-replicas.ts';
import { applyRestTo } from '../multi-leader/regions/region-replicas.ts';
import { isFilling } from '../replication/wholeness.ts';

type GuardsContext = Omit<DropsContext, 'isCutOff' | 'readBarrier'> &
  Omit<WholenessContext, 'drops' | 'moving'> & { readonly cluster: Cluster; readonly databases: Databases };

export async function openGuards(context: GuardsContext) {
  const { cluster, databases, leaderless, stage, store } = context;
  databases.holdMergesWhile((name) =>
    databases.replication(name).settings === undefined
      ? isFilling(stage.now)
      : leaderless.place(name)?.isWhole !== true,
  );
  stage.onChange(() => databases.settleConflicts());
  const drops = await openDrops({
    ...context,
    readBarrier: () => cluster.readBarrier(),
    isCutOff: () => stage.now === 'whole' && !cluster.knowsLeader(),
  });
  cluster.beforeDrop((identity) => drops.announce(identity));
  const keepsDropped: CatalogContext['keepsDropped'] = async (name) => {
    // The leader drops a `_replicator` that its log does not carry, to make room for one that it does. The documents then move there.
    if (name !== '_replicator' && !drops.mustKeep(identityOf(databases, name))) return false;
    await applyRestTo({ store, databases }, name);
    return true;
  };
  const moving = new MovingReplicas(databases);
  return { drops, keepsDropped, moving, wholeness: new NodeWholeness({ ...context, drops, moving }) };
}
