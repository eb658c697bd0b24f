/**
 * Makes a copied data directory a cluster of its own (`--new-cluster`). The group goes on with this node alone, as after a forced
 * promotion, and forgets the other nodes. All of that happens before the node speaks with any peer.
 */

import { Addresses } from '../cluster/addresses.ts';
import type { Databases } from '../database/databases.ts';
import { assert, failure } from '../errors/errors.ts';
import { readGroup, settled, writeRecord } from '../log/group/founding.ts';
import { clusterGroup } from '../log/group/kinds.ts';
import { nodeIdOf } from '../log/group/node-id.ts';
import { Inbox } from '../peers/inbox.ts';
import { noPeers } from '../peers/peer-transport.ts';
import type { Log } from '../runtime/log.ts';
import type { Clock, Random } from '../runtime/ports.ts';
import type { Store } from '../store/store.ts';
import { requireWriter } from './access.ts';
import { openBareCluster } from './bare-cluster.ts';

const leaderMsMax = 10_000;

export interface SeparatingContext {
  readonly clock: Clock;
  readonly random: Random;
  readonly store: Store;
  readonly diskUuid: string;
  readonly self: string;
  readonly log: Log;
  /** They are not open yet, and are closed afterwards. */
  readonly databases: Databases;
}

/** @throws TercetError for a node that cannot lead: a witness, a learner */
export async function separate(context: SeparatingContext): Promise<void> {
  const { databases, diskUuid, self, store } = context;
  const { close, cluster } = await openBareCluster({
    ...context,
    addresses: new Addresses({ self, url: undefined, fixed: [], learned: [] }),
    transport: noPeers,
    inbox: new Inbox(self),
    peers: [],
    mayFound: true,
    requireWriter,
  });
  try {
    if (cluster.status().members.length > 1) await cluster.promote({ dryRun: false, force: true });
    if ((await cluster.leader(leaderMsMax)).kind !== 'here')
      throw failure('no_leader', `${self} cannot lead a cluster of its own.`);
    for (const name of cluster.leftBehind()) await cluster.nodes.remove(name);
  } finally {
    await close();
    await databases.close();
  }
  const record = (await readGroup({ store, group: clusterGroup }))?.record;
  assert(record !== undefined, 'a node that has led belongs to a group');
  // A group recognises its nodes by its list of founders. With another list, the nodes of the old cluster are strangers.
  await writeRecord(
    { store, group: clusterGroup },
    settled({ ...record, founders: [nodeIdOf(self, record.disk ?? diskUuid)] }),
  );
}
