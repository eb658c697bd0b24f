/**
 * Makes a copied data directory a cluster of its own (`--new-cluster`). The group goes on with this node alone, as after a forced
 * promotion, and forgets the other nodes. All of that happens before the node speaks with any peer.
 */

import type { Databases, RouteWrites } from '../database/databases.ts';
import { assert, failure } from '../errors.ts';
import { readGroup, settled, writeRecord } from '../log/group/founding.ts';
import { clusterGroup } from '../log/group/kinds.ts';
import { nodeIdOf } from '../log/group/node-id.ts';
import { groupTickMs } from '../log/group/settings.ts';
import { PeerRequestError } from '../peers/peer-link.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import type { Log } from '../runtime/log.ts';
import type { Clock, Random } from '../runtime/ports.ts';
import type { Store } from '../store/store.ts';
import { Addresses } from './addresses.ts';
import { Cluster } from './cluster.ts';
import { type OpenClusterOptions, openCluster } from './open-cluster.ts';

const leaderMsMax = 10_000;

/** A transport that reaches no peer, and that no peer reaches. */
const silence: PeerTransport = {
  start() {},
  accept: (_request, socket) => socket.destroy(),
  addPeer() {},
  removePeer: async () => {},
  send: () => 'link_down',
  request: (peer) =>
    Promise.reject(new PeerRequestError('link_down', 'not_delivered', `${peer} is not asked`)),
  linkState: () => ({ kind: 'down', reason: 'not asked', isRefused: false }),
  close: async () => {},
};

export interface SeparatingContext {
  readonly store: Store;
  readonly diskUuid: string;
  readonly name: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly openDatabases: (routeWrites: RouteWrites) => Promise<Databases>;
  /** The strategy whose content travels by the log, for that cluster. */
  readonly contentOf: (cluster: Cluster) => {
    readonly routeWrites: (...opened: Parameters<RouteWrites>) => ReturnType<RouteWrites> | undefined;
    readonly openContent: OpenClusterOptions['openContent'];
  };
}

/** @throws TercetError for a node that cannot lead: a witness, a learner */
export async function separate(context: SeparatingContext): Promise<void> {
  const { clock, contentOf, diskUuid, log, name: self, openDatabases, random, store } = context;
  const addresses = new Addresses({ self, url: undefined, fixed: [], learned: [] });
  const cluster = new Cluster({
    clock,
    random,
    tickMs: groupTickMs,
    followerWrites: 'refuse',
    leaderChoice: 'elected',
    readLease: false,
    addresses,
    transport: undefined,
    hasSecret: false,
    peerHeaders: () => ({}),
    placeOwners: ({ n, nodes }) => nodes.slice(0, n),
  });
  const content = contentOf(cluster);
  const databases = await openDatabases(
    (...opened) => content.routeWrites(...opened) ?? cluster.routeWrites(...opened),
  );
  const opened = await openCluster(cluster, {
    store,
    databases,
    diskUuid,
    self,
    peers: [],
    mayFound: true,
    addresses,
    transport: silence,
    leaderChoice: 'elected',
    readLease: false,
    clock,
    random,
    log,
    askMembership: async () => undefined,
    openContent: content.openContent,
  });
  try {
    if (cluster.status().members.length > 1) await cluster.promote({ dryRun: false, force: true });
    if ((await cluster.leader(leaderMsMax)).kind !== 'here')
      throw failure('no_leader', `${self} cannot lead a cluster of its own.`);
    for (const name of cluster.leftBehind()) await cluster.nodes.remove(name);
  } finally {
    await opened.close();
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
