/** Nodes with single-leader databases for tests: real groups over real links, each over a memory store that outlives it. */

import { randomUUID } from 'node:crypto';
import { expect } from 'vitest';
import { failure } from '../../src/core/errors/errors.ts';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { systemRandom } from '../../src/core/runtime/system-random.ts';
import { NodeAddressBook } from '../../src/replication/cluster/address-book.ts';
import type { ClusterNode } from '../../src/replication/cluster/cluster.ts';
import { raftDefaults } from '../../src/replication/log/group/raft/state.ts';
import type { RaftGroupSettings } from '../../src/replication/log/group/settings.ts';
import { PeerInbox } from '../../src/replication/peers/inbox.ts';
import { openClusterLogAndDbs } from '../../src/server/wiring/minimal-cluster.ts';
import type { Databases } from '../../src/storage/database/databases.ts';
import { catalogKeyRange } from '../../src/storage/store/keys.ts';
import { createMemoryStore, type MemoryStore } from '../../src/storage/store/memory-store.ts';
import { createTestDatabases } from './memory-database.ts';
import { closePeerNodes, linkPeerNodes, type PeerTestNode, retryUntilPassing, startPeerNode } from './peer-nodes.ts';

/** Logs so short that a node which is away for a moment needs a state. */
const shortLogs: Partial<RaftGroupSettings> = {
  tickMs: 20,
  raft: { ...raftDefaults, electionTicksMin: 20, electionTicksMax: 40, stateTransferTicksMax: 100 },
  retryMs: 20,
  logEntriesKept: 5,
  logEntriesMax: 10,
  catchUpEntriesMax: 10,
};

export interface TestDataDirectory {
  readonly uuid: string;
  readonly store: MemoryStore;
}

export function createTestDataDirectory(): TestDataDirectory {
  return { uuid: randomUUID(), store: createMemoryStore() };
}

/** The same directory on a disk that refuses the first `count` commits that change the catalog of databases. */
export function withFailingCatalogCommits({ store, uuid }: TestDataDirectory, count: number) {
  let refused = 0;
  const refusing: MemoryStore = {
    get: (key) => store.get(key),
    scan: (range, options) => store.scan(range, options),
    snapshot: () => store.snapshot(),
    async commit(operations) {
      const isCatalog = operations.some(({ key }) => key[0] === catalogKeyRange.from[0]);
      if (isCatalog && refused < count) {
        refused += 1;
        throw failure('insufficient_storage');
      }
      await store.commit(operations);
    },
    hurry: () => store.hurry(),
    health: () => store.health(),
    damage: () => store.damage(),
    corrupt: (key) => store.corrupt(key),
    approximateBytes: (range) => store.approximateBytes(range),
    reclaim: (range) => store.reclaim(range),
    close: () => store.close(),
    crash: () => store.crash(),
    syncCount: () => store.syncCount(),
  };
  return { directory: { store: refusing, uuid }, refused: () => refused };
}

export interface SingleLeaderTestNode {
  readonly name: string;
  readonly url: string;
  readonly directory: TestDataDirectory;
  readonly databases: Databases;
  readonly cluster: ClusterNode;
  /** Warnings and errors that the node logged. */
  readonly complaints: string[];
  /** Defects that its links reported. Refusals are not among them. */
  readonly defects: readonly unknown[];
  /** Sends a request to another node. */
  ask(peer: string, kind: number, bytes: Uint8Array): Promise<Uint8Array>;
  close(): Promise<void>;
}

interface Running extends SingleLeaderTestNode {
  readonly node: PeerTestNode;
}

const running = new Set<Running>();

/** For `afterEach`. */
export async function closeClusterNodes(): Promise<void> {
  await Promise.all([...running].map((each) => each.close()));
  await closePeerNodes();
}

export interface SingleLeaderTestNodeOptions {
  /** The node knows the address at which others reach it. A node needs that to take others in. */
  readonly isAdvertised?: boolean;
  readonly mayFound?: boolean;
}

export async function startClusterNode(
  name: string,
  names: readonly string[],
  directory: TestDataDirectory = createTestDataDirectory(),
  { isAdvertised = false, mayFound = true }: SingleLeaderTestNodeOptions = {},
): Promise<SingleLeaderTestNode> {
  const inbox = new PeerInbox(name);
  const complaints: string[] = [];
  const node = await startPeerNode(name, inbox);
  const { store, uuid } = directory;
  const addresses = new NodeAddressBook({
    self: name,
    url: isAdvertised ? node.url : undefined,
    fixed: [],
    learned: [],
  });
  const databases = createTestDatabases(store);
  const complain = (fields: object, message: string) => complaints.push(`${message} ${String(Object.values(fields))}`);
  const { close, cluster } = await openClusterLogAndDbs({
    clock: systemClock,
    random: systemRandom,
    inbox,
    store,
    databases,
    diskUuid: uuid,
    self: name,
    transport: node.transport,
    peers: names.filter((peer) => peer !== name),
    mayFound,
    addresses,
    log: { info: () => {}, warn: complain, error: complain },
    settings: shortLogs,
    requireWriter: (onBehalfOf) => {
      if (onBehalfOf !== 'kim') throw failure('forbidden');
      return { name: onBehalfOf, roles: [], isAdmin: false };
    },
  });
  const started: Running = {
    name,
    url: node.url,
    directory,
    databases,
    cluster,
    complaints,
    node,
    defects: node.defects,
    ask: (peer, kind, bytes) => node.transport.request(peer, kind, bytes, { timeoutMs: 5_000 }),
    async close() {
      running.delete(started);
      await close();
      await node.close();
      await databases.close();
    },
  };
  for (const other of running) linkPeerNodes(other.node, node);
  running.add(started);
  return started;
}

export async function waitForLeaderAmong(nodes: readonly SingleLeaderTestNode[]): Promise<SingleLeaderTestNode> {
  let found: SingleLeaderTestNode | undefined;
  await retryUntilPassing(async () => {
    const locations = await Promise.all(nodes.map(({ cluster }) => cluster.leader(0)));
    found = nodes.find((_, at) => locations[at]?.kind === 'here');
    expect(found).toBeDefined();
  });
  return found as SingleLeaderTestNode;
}
