/** Nodes with leaderless databases for tests: real links, memory stores that outlive a node, and no leader. */

import { buildLeaderlessSettings } from '../../simulation/leaderless/settings.ts';
import { defaultHintedHandoffLimits } from '../../src/core/leaderless/hint-scheduler.ts';
import type { LeaderlessSettings } from '../../src/core/leaderless/leaderless-settings.ts';
import { sha256Digest128 } from '../../src/core/runtime/digest.ts';
import type { Clock } from '../../src/core/runtime/ports.ts';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { systemRandom } from '../../src/core/runtime/system-random.ts';
import { CatchUpWaiter } from '../../src/replication/cluster/catch-up-waiter.ts';
import { LeaderlessStrategy } from '../../src/replication/leaderless/leaderless-strategy.ts';
import {
  type OpenLeaderlessOptions,
  openLeaderlessStrategy,
} from '../../src/replication/leaderless/open-leaderless.ts';
import { PeerInbox } from '../../src/replication/peers/inbox.ts';
import type { PeerTransportLimits } from '../../src/replication/peers/peer-limits.ts';
import type { Database } from '../../src/storage/database/database.ts';
import { Databases } from '../../src/storage/database/databases.ts';
import { createMemoryStore, type MemoryStore } from '../../src/storage/store/memory-store.ts';
import { closePeerNodes, linkPeerNodes, type PeerTestNode, startPeerNode, untilLinkUp } from './peer-nodes.ts';

export interface LeaderlessTestNode {
  readonly name: string;
  readonly store: MemoryStore;
  readonly databases: Databases;
  readonly replicas: LeaderlessStrategy;
  readonly defects: unknown[];
  /** The database that all nodes have. */
  readonly database: Database;
  /** The wait of `/readyz` after a start. */
  catchUp(): Promise<void>;
  close(): Promise<void>;
}

interface StartOptions {
  readonly names: readonly string[];
  readonly settings: LeaderlessSettings;
  readonly store?: MemoryStore;
  /** Id of the disk; by default that of the store. Another id stands for a replaced disk. */
  readonly disk?: string;
  readonly renewedDisk?: () => string | undefined;
  readonly clock?: Clock;
  /** Names of the members of the cluster; default all nodes. */
  readonly members?: () => readonly string[];
  readonly cluster?: OpenLeaderlessOptions['cluster'];
  /** Called before each request of another node is answered. It may throw a refusal. */
  readonly onRequest?: (kind: number) => void;
  /** Limits of the links to other nodes. */
  readonly limits?: Partial<PeerTransportLimits>;
  readonly isReplaying?: () => boolean;
}

interface Running extends LeaderlessTestNode {
  readonly node: PeerTestNode;
}

/** The disk id of all founding owners. */
const firstDisk = '00000000';
const inLog = { reference: 1, identity: 'carts-1' };

const running = new Map<string, Running>();

/** Closes all nodes, in `afterEach`. @throws when a node met a defect */
export async function closeLeaderlessNodes(): Promise<void> {
  const all = [...running.values()];
  await Promise.all(all.map((each) => each.close()));
  await closePeerNodes();
  const defects = all.flatMap((each) => each.defects);
  if (defects.length > 0) throw new AggregateError(defects, 'a node met a defect');
}

/** Starts nodes n1, n2 … that all know a database, and links them. */
export async function startLeaderlessNodes(
  count: number,
  overrides: Partial<LeaderlessSettings> = {},
  clock: Clock = systemClock,
): Promise<LeaderlessTestNode[]> {
  const names = Array.from({ length: count }, (_, index) => `n${index + 1}`);
  const settings = buildLeaderlessSettings({ readTimeoutMs: 20_000, writeTimeoutMs: 20_000, ...overrides }, count);
  const nodes: LeaderlessTestNode[] = [];
  for (const name of names) nodes.push(await startLeaderlessNode(name, { names, settings, clock }));
  return nodes;
}

export async function startLeaderlessNode(
  name: string,
  {
    clock = systemClock,
    disk = firstDisk,
    isReplaying = () => false,
    limits = {},
    members,
    names,
    cluster,
    onRequest,
    renewedDisk = () => undefined,
    settings,
    store = createMemoryStore(),
  }: StartOptions,
): Promise<LeaderlessTestNode> {
  const inbox = new PeerInbox(name);
  const defects: unknown[] = [];
  const node = await startPeerNode(name, {
    onMessage: inbox.onMessage,
    onRequest: (from, kind, bytes) => {
      onRequest?.(kind);
      return inbox.onRequest(from, kind, bytes);
    },
    onDefect: (error) => defects.push(error),
    limits,
  });
  const replicas = new LeaderlessStrategy({
    self: name,
    disk,
    renewedDisk,
    nodes: () => names,
    members: members ?? (() => names),
    digest: sha256Digest128,
    changeSettings: () => Promise.reject(new Error("settings are the group's")),
  });
  const databases = await new Databases({
    store,
    node: name,
    digest: sha256Digest128,
    clock,
    random: systemRandom,
    onBackgroundFailure: (_, cause) => defects.push(cause),
  }).open((...opening) => replicas.routeWrites(...opening) ?? opening[2]);
  const opened = await openLeaderlessStrategy(replicas, {
    inbox,
    ...(cluster && { cluster }),
    isReplaying,
    databases,
    store,
    clock,
    random: systemRandom,
    self: name,
    transport: node.transport,
    peers: () => names.filter((peer) => peer !== name),
    log: { info: () => {}, warn: () => {}, error: (fields: object) => void defects.push(fields) },
    onDefect: (error) => defects.push(error),
    settings: { hints: { ...defaultHintedHandoffLimits, backOffMsMin: 20, backOffMsMax: 100 }, bootstrapRetryMs: 50 },
  });
  await opened.start();
  if (!databases.has('carts')) {
    const owners = names.slice(0, settings.n).map((node) => ({ node, disk: firstDisk }));
    const replication = { ...inLog, strategy: 'leaderless', settings, owners } as const;
    await databases.create('carts', { incarnation: systemRandom.hex(8), replication });
  }
  const waiter = new CatchUpWaiter({ transport: node.transport, clock, log: { warn: () => {} } });
  const started: Running = {
    name,
    store,
    databases,
    replicas,
    defects,
    node,
    database: databases.get('carts'),
    catchUp: () => opened.catchUp(waiter),
    async close() {
      running.delete(name);
      waiter.close();
      await opened.close();
      await node.close();
      await databases.close();
    },
  };
  await linkToAll(node);
  running.set(name, started);
  return started;
}

async function linkToAll(node: PeerTestNode): Promise<void> {
  for (const other of running.values()) {
    linkPeerNodes(other.node, node);
    await Promise.all([untilLinkUp(other.node, node), untilLinkUp(node, other.node)]);
  }
}
