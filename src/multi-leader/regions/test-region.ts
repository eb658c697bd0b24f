/**
 * Nodes of a region, each over a memory store that outlives it. A node that is not open says only what a test lets it say. Each node
 * has a cluster's log of its own, and all of these begin alike.
 */

import { Addresses } from '../../cluster/addresses.ts';
import type { Databases } from '../../database/databases.ts';
import { openTestDatabases } from '../../database/test-database.ts';
import { Catalog } from '../../log/catalog/catalog.ts';
import { type Command, encodeCommand } from '../../log/catalog/commands.ts';
import { openGroup } from '../../log/group/group.ts';
import { NodeGroups } from '../../log/group/node-groups.ts';
import { piecesOf } from '../../peers/peer-frames.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';
import { systemClock } from '../../runtime/system-clock.ts';
import { systemRandom } from '../../runtime/system-random.ts';
import type { MemoryStore } from '../../store/memory-store.ts';
import type { RegionStanding } from '../core/regions.ts';
import { Region } from './region.ts';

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
  /** Removes the other node from the cluster. It does not answer any more. */
  removeOther(): void;
  answer(from: string, kind: number, bytes: Uint8Array): Uint8Array | Promise<Uint8Array> | undefined;
  receive(from: string, kind: number, bytes: Uint8Array): void;
  createDatabase(name: string): Promise<void>;
  close(): Promise<void>;
}

const running = new Map<string, RegionNode>();

/**
 * Opens n1 or n2 with the multi-leader database `notes`.
 * @param isHeard resolves when the node hears how far the cluster's log is committed
 */
export async function openRegionNode(
  store: MemoryStore,
  name: string | undefined,
  self: 'n1' | 'n2' = 'n1',
  isHeard: Promise<void> = Promise.resolve(),
): Promise<RegionNode> {
  const peer = self === 'n1' ? 'n2' : 'n1';
  let isRemoved = false;
  const transport: PeerTransport = {
    start() {},
    accept: () => {},
    addPeer() {},
    removePeer: async () => {},
    send: (_, kind, bytes) => {
      const said = Buffer.concat([...piecesOf(bytes)]);
      setImmediate(() => running.get(peer)?.receive(self, kind, said));
      return 'sent';
    },
    request: async (_, kind, bytes) => {
      const answer = running.get(peer)?.answer(self, kind, Buffer.concat([...piecesOf(bytes)]));
      if (answer !== undefined) return answer;
      if (kind !== 65 || isRemoved)
        throw new PeerRequestError('link_down', 'not_delivered', `${peer} is not there`);
      return Buffer.from(JSON.stringify(node.other));
    },
    linkState: () => ({ kind: 'down', reason: 'not there', isRefused: false }),
    close: async () => {},
  };
  const common = {
    self,
    store,
    clock: systemClock,
    random: systemRandom,
    log: { info: () => {}, warn: () => {}, error: () => {} },
    settings: { tickMs: 5, retryMs: 10 },
  };
  const region = new Region({
    ...common,
    name,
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
  const databases = await openTestDatabases(
    store,
    systemClock,
    (...routed) => region.routeWrites(...routed) ?? routed[2],
  );
  const catalog = new Catalog({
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
  const groups = new NodeGroups(transport);
  const node: RegionNode = {
    region,
    databases,
    createDatabase,
    other: alone,
    removeOther: () => {
      isRemoved = true;
    },
    answer: (from, kind, bytes) => groups.serve(from, kind, bytes) ?? region.serve(from, kind, bytes),
    receive: (from, kind, bytes) => groups.receive(from, kind, bytes),
    close: async () => {
      running.delete(self);
      await region.close();
      await group.close();
      await databases.close();
    },
  };
  await region.open({ databases, catalog, group, groups });
  running.set(self, node);
  return node;
}
