/**
 * Makes a copied data directory a cluster of its own (`--new-cluster`): its Raft group goes on with this node alone,
 * and forgets the others. wiring/disk.ts runs it at the start, before the node speaks with any peer.
 */

import { assert, failure } from '../../core/errors/errors.ts';
import { NodeAddressBook } from '../../replication/cluster/address-book.ts';
import {
  readStoredRaftGroup,
  toJoinedGroupRecord,
  writeRaftGroupFoundingRecord,
} from '../../replication/log/group/founding.ts';
import { clusterRaftGroupNumber } from '../../replication/log/group/group-numbers.ts';
import { buildNodeId } from '../../replication/log/group/node-id.ts';
import { PeerInbox } from '../../replication/peers/inbox.ts';
import { noopPeerTransport } from '../../replication/peers/peer-transport.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { KeyValueStore } from '../../storage/store/store.ts';
import { authorizeForwardedWrite } from './access.ts';
import { openClusterLogAndDbs } from './minimal-cluster.ts';
import type { ClockRandomAndLogger } from './peer-network.ts';

const leaderTimeoutMs = 10_000;

export interface ForceNewClusterContext extends ClockRandomAndLogger {
  readonly store: KeyValueStore;
  readonly diskUuid: string;
  readonly self: string;
  /** They are not open yet, and are closed afterwards. */
  readonly databases: Databases;
}

/** @throws TercetError for a node that cannot lead: a witness, a learner */
export async function forceNewCluster(context: ForceNewClusterContext): Promise<void> {
  const { databases, diskUuid, self, store } = context;
  const { close, cluster } = await openClusterLogAndDbs({
    ...context,
    addresses: new NodeAddressBook({ self, url: undefined, fixed: [], learned: [] }),
    transport: noopPeerTransport,
    inbox: new PeerInbox(self),
    peers: [],
    mayFound: true,
    requireWriter: authorizeForwardedWrite,
  });
  try {
    if (cluster.status().members.length > 1) await cluster.promote({ dryRun: false, force: true });
    if ((await cluster.leader(leaderTimeoutMs)).kind !== 'here')
      throw failure('no_leader', `${self} cannot lead a cluster of its own.`);
    for (const name of cluster.leftBehind()) await cluster.nodes.remove(name);
  } finally {
    await close();
    await databases.close();
  }
  const record = (await readStoredRaftGroup({ store, group: clusterRaftGroupNumber }))?.record;
  assert(record !== undefined, 'a node that has led belongs to a group');
  // A group recognises its nodes by its list of founders. With another list, the nodes of the old cluster are strangers.
  await writeRaftGroupFoundingRecord(
    { store, group: clusterRaftGroupNumber },
    toJoinedGroupRecord({ ...record, founders: [buildNodeId(self, record.disk ?? diskUuid)] }),
  );
}
