/**
 * Nodes of a region, each over a memory store that outlives it. A node that is not open says only what a test lets it say. Each node
 * has a cluster's log of its own, and all of these begin alike.
 */

import type { Clock } from '../../src/core/runtime/ports.ts';
import { systemRandom } from '../../src/core/runtime/system-random.ts';
import { NodeAddressBook } from '../../src/replication/cluster/address-book.ts';
import { CatalogStateMachine } from '../../src/replication/log/catalog/catalog-state-machine.ts';
import { encodeRaftCommand, type RaftCommand } from '../../src/replication/log/catalog/raft-commands.ts';
import { RaftGroupRouter } from '../../src/replication/log/group/group-router.ts';
import { openRaftGroup } from '../../src/replication/log/group/raft-group.ts';
import type { RegionStatus } from '../../src/replication/multi-leader/core/region-formation.ts';
import { RegionManager } from '../../src/replication/multi-leader/regions/region-manager.ts';
import { PeerInbox } from '../../src/replication/peers/inbox.ts';
import { peerMessageRegistry } from '../../src/replication/peers/messages.ts';
import { PeerRequestRefusal } from '../../src/replication/peers/peer-acceptor.ts';
import { messageBuffersOf } from '../../src/replication/peers/peer-frames.ts';
import { PeerRequestError } from '../../src/replication/peers/peer-link.ts';
import type { PeerTransport } from '../../src/replication/peers/peer-transport.ts';
import { noopPeerTransport } from '../../src/replication/peers/peer-transport.ts';
import type { Databases } from '../../src/storage/database/databases.ts';
import type { MemoryStore } from '../../src/storage/store/memory-store.ts';
import { createTestDatabases } from './memory-database.ts';

const creationOf = (name: string): RaftCommand => ({
  kind: 'create',
  name,
  incarnation: 'f'.repeat(16),
  replication: { strategy: 'multi-leader' },
});
const ungroupedStatus: RegionStatus = { region: 'seoul', group: undefined, members: [], leader: undefined };

export interface RegionTestNode {
  readonly region: RegionManager;
  readonly databases: Databases;
  /** What the only other node of the cluster, n2, says of itself. */
  other: RegionStatus;
  /** Undefined: the release of the other node is unknown. */
  isOtherUpgraded?: boolean;
  /** Removes the other node from the cluster. It does not answer any more. */
  removeOther(): void;
  /** Makes the cluster go on without the other node, as a forced leader does. */
  leaveOtherBehind(): void;
  answer: PeerInbox['onRequest'];
  readonly receive: PeerInbox['onMessage'];
  createDatabase(name: string): Promise<void>;
  close(): Promise<void>;
}

const running = new Map<string, RegionTestNode>();

/**
 * Opens n1 or n2 with the multi-leader database `notes`.
 * @param whenCommitKnown resolves when the node hears how far the cluster's log is committed
 */
export async function openRegionNode(
  clock: Clock,
  store: MemoryStore,
  name: string | undefined,
  self: 'n1' | 'n2' = 'n1',
  whenCommitKnown: Promise<void> = Promise.resolve(),
): Promise<RegionTestNode> {
  const peer = self === 'n1' ? 'n2' : 'n1';
  let isRemoved = false;
  const transport: PeerTransport = {
    ...noopPeerTransport,
    takesPeers: true,
    send: (_, kind, bytes) => {
      const frame = Buffer.concat([...messageBuffersOf(bytes)]);
      setImmediate(() => running.get(peer)?.receive(self, kind, frame));
      return 'sent';
    },
    request: async (_, kind, bytes) => {
      try {
        const other = running.get(peer);
        if (other !== undefined) return other.answer(self, kind, Buffer.concat([...messageBuffersOf(bytes)]));
      } catch (error) {
        if (!(error instanceof PeerRequestRefusal)) throw error;
      }
      if (kind !== peerMessageRegistry.regionStatus.kind || isRemoved)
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
  const inbox = new PeerInbox(self);
  const databases = createTestDatabases(store, clock);
  const region = new RegionManager({
    ...common,
    inbox,
    databases,
    groups: new RaftGroupRouter(transport, inbox),
    name,
    stage: { current: 'whole', onChange: () => {} },
    clusterUuid: 'c'.repeat(32),
    addresses: new NodeAddressBook({
      self,
      url: undefined,
      fixed: [{ name: peer, url: `http://${peer}` }],
      learned: [],
    }),
    transport,
    releases: { runsAtLeast: (name) => name === self || running.get(self)?.isOtherUpgraded },
    followerWrites: 'forward',
    changeSettings: async () => {},
    requireWriter: () => ({ name: undefined, roles: [], isAdmin: true }),
    removal: () => undefined,
    compareDatabases: async () => ({ differing: [], gaps: new Map() }),
    members: () => (isRemoved ? [self] : [self, peer]).map((name) => ({ name, kind: 'voter' })),
  });
  await databases.open((...routed) => region.routeWrites(...routed) ?? routed[2]);
  const catalog = new CatalogStateMachine({
    self: 'n1',
    store,
    databases,
    diskUuid: 'd'.repeat(32),
    region: () => region.id(),
    onMovedAside: () => {},
  });
  const group = await openRaftGroup({
    ...common,
    // A node alone waits so long until it has applied its log.
    settings: { ...common.settings, handOverMsMax: 50 },
    diskUuid: 'd'.repeat(32),
    peers: [],
    transport,
    fetchMembership: async () => undefined,
    stateMachine: {
      appliedIndex: () => catalog.appliedIndex(),
      enterLineage: (forced) => catalog.enterLineage(forced),
      apply: (...committed) => whenCommitKnown.then(() => catalog.apply(...committed)),
    },
    onRecovered: async () => {},
    onSnapshotNeeded: () => {},
    onDefect: (error) => {
      throw error;
    },
  });
  const createDatabase = async (name: string) => {
    const rule = { policy: { kind: 'async' }, onTimeout: 'fail', timeoutTicks: 100 } as const;
    await group.propose(encodeRaftCommand(creationOf(name)), rule);
    await group.readBarrier();
  };
  if (!databases.has('notes')) await createDatabase('notes');
  const node: RegionTestNode = {
    region,
    databases,
    createDatabase,
    other: ungroupedStatus,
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
