/**
 * Nodes of a region, each over a memory store that outlives it. A node that is not open says only what a test lets it say. Each node
 * has a cluster's log of its own, and all of these begin alike.
 */

import { Addresses } from '../../src/cluster/addresses.ts';
import type { Databases } from '../../src/database/databases.ts';
import { Catalog } from '../../src/log/catalog/catalog.ts';
import { type Command, encodeCommand } from '../../src/log/catalog/commands.ts';
import { openGroup } from '../../src/log/group/group.ts';
import { NodeGroups } from '../../src/log/group/node-groups.ts';
import type { RegionStanding } from '../../src/multi-leader/core/regions.ts';
import { Region } from '../../src/multi-leader/regions/region.ts';
import { Inbox } from '../../src/peers/inbox.ts';
import { messages } from '../../src/peers/messages.ts';
import { PeerRefusal } from '../../src/peers/peer-acceptor.ts';
import { piecesOf } from '../../src/peers/peer-frames.ts';
import { type LinkState, PeerRequestError } from '../../src/peers/peer-link.ts';
import type { PeerTransport } from '../../src/peers/peer-transport.ts';
import { noPeers } from '../../src/peers/peer-transport.ts';
import type { Clock } from '../../src/runtime/ports.ts';
import { systemRandom } from '../../src/runtime/system-random.ts';
import type { MemoryStore } from '../../src/store/memory-store.ts';
import { testDatabases } from './memory-database.ts';

const creationOf = (name: string): Command => ({
  kind: 'create',
  name,
  incarnation: 'f'.repeat(16),
  replication: { strategy: 'multi-leader' },
});
const alone: RegionStanding = { region: 'seoul', group: undefined, members: [], leader: undefined };

export interface RegionNode {
  readonly region: Region;
  readonly databases: Databases;
  /** What the only other node of the cluster, n2, says of itself. */
  other: RegionStanding;
  /** The link to the other node, as the transport reports it. */
  link: LinkState;
  /** Removes the other node from the cluster. It does not answer any more. */
  removeOther(): void;
  /** Makes the cluster go on without the other node, as a forced leader does. */
  leaveOtherBehind(): void;
  answer: Inbox['onRequest'];
  readonly receive: Inbox['onMessage'];
  createDatabase(name: string): Promise<void>;
  close(): Promise<void>;
}

const running = new Map<string, RegionNode>();

/**
 * Opens n1 or n2 with the multi-leader database `notes`.
 * @param isHeard resolves when the node hears how far the cluster's log is committed
 */
export async function openRegionNode(
  clock: Clock,
  store: MemoryStore,
  name: string | undefined,
  self: 'n1' | 'n2' = 'n1',
  isHeard: Promise<void> = Promise.resolve(),
): Promise<RegionNode> {
  const peer = self === 'n1' ? 'n2' : 'n1';
  let isRemoved = false;
  const transport: PeerTransport = {
    ...noPeers,
    takesPeers: true,
    linkState: () => running.get(self)?.link ?? noPeers.linkState(peer),
    send: (_, kind, bytes) => {
      const said = Buffer.concat([...piecesOf(bytes)]);
      setImmediate(() => running.get(peer)?.receive(self, kind, said));
      return 'sent';
    },
    request: async (_, kind, bytes) => {
      try {
        const other = running.get(peer);
        if (other !== undefined) return other.answer(self, kind, Buffer.concat([...piecesOf(bytes)]));
      } catch (error) {
        if (!(error instanceof PeerRefusal)) throw error;
      }
      if (kind !== messages.regionStanding.kind || isRemoved)
        throw new PeerRequestError('link_down', 'not_delivered', `${peer} is not there`);
      return Buffer.from(JSON.stringify(node.other));
    },
  };
  const common = {
    self,
    store,
    clock,
    random: systemRandom,
    log: { info: () => {}, warn: () => {}, error: () => {} },
    settings: { retryMs: 10 },
  };
  const inbox = new Inbox(self);
  const databases = testDatabases(store, clock);
  const region = new Region({
    ...common,
    inbox,
    databases,
    groups: new NodeGroups(transport, inbox),
    name,
    stage: { now: 'whole', onChange: () => {} },
    clusterUuid: 'c'.repeat(32),
    addresses: new Addresses({
      self,
      url: undefined,
      fixed: [{ name: peer, url: `http://${peer}` }],
      learned: [],
    }),
    transport,
    followerWrites: 'forward',
    changeSettings: async () => {},
    requireWriter: () => ({ name: undefined, roles: [], isAdmin: true }),
    removal: () => undefined,
    members: () => (isRemoved ? [self] : [self, peer]).map((name) => ({ name, kind: 'voter' })),
  });
  await databases.open((...routed) => region.routeWrites(...routed) ?? routed[2]);
  const catalog = new Catalog({
    self: 'n1',
    store,
    databases,
    diskUuid: 'd'.repeat(32),
    region: () => region.id(),
    onMovedAside: () => {},
  });
  const group = await openGroup({
    ...common,
    // A node alone waits so long until it has applied its log.
    settings: { ...common.settings, handOverMsMax: 50 },
    diskUuid: 'd'.repeat(32),
    peers: [],
    transport,
    askMembership: async () => undefined,
    stateMachine: {
      appliedIndex: () => catalog.appliedIndex(),
      enterLineage: (forced) => catalog.enterLineage(forced),
      apply: (...committed) => isHeard.then(() => catalog.apply(...committed)),
    },
    onRecovered: async () => {},
    onStateNeeded: () => {},
    onDefect: (error) => {
      throw error;
    },
  });
  const createDatabase = async (name: string) => {
    const rule = { policy: { kind: 'async' }, onTimeout: 'fail', timeoutTicks: 100 } as const;
    await group.propose(encodeCommand(creationOf(name)), rule);
    await group.readBarrier();
  };
  if (!databases.has('notes')) await createDatabase('notes');
  const node: RegionNode = {
    region,
    databases,
    createDatabase,
    other: alone,
    link: noPeers.linkState(peer),
    removeOther: () => {
      isRemoved = true;
    },
    leaveOtherBehind: () => {
      const status = group.status.bind(group);
      group.status = () => ({ ...status(), leftBehind: [{ id: peer, name: peer }] });
      isRemoved = true;
    },
    answer: inbox.onRequest,
    receive: inbox.onMessage,
    close: async () => {
      running.delete(self);
      await region.close();
      await group.close();
      await databases.close();
    },
  };
  await region.open({ catalog, group });
  running.set(self, node);
  return node;
}
