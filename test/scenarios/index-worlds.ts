/**
 * Databases under faults, for indexes that follow them. Each world has one database, and changes it in all the ways in which the
 * database of a node can change, a random one at a time.
 */

import { setImmediate as nextTick } from 'node:timers/promises';
import { buildLeaderlessSettings } from '../../simulation/leaderless/settings.ts';
import type { SeededRandom } from '../../simulation/random.ts';
import type { RevisionId } from '../../src/core/document/graph/revision.ts';
import type { ClusterNode } from '../../src/replication/cluster/cluster.ts';
import { asLogIndex, asRaftTerm } from '../../src/replication/log/group/raft/log-entry.ts';
import type { Database } from '../../src/storage/database/database.ts';
import type { Databases } from '../../src/storage/database/databases.ts';
import type { AckSettings, DatabaseReplicationConfig } from '../../src/storage/database/model.ts';
import { createMemoryStore, type MemoryStore } from '../../src/storage/store/memory-store.ts';
import type { StoreOperation } from '../../src/storage/store/store.ts';
import { collectBatches, documentEdit, openTestDatabases, replicatedRevision } from '../support/memory-database.ts';
import {
  applyEntriesInBatches,
  openScriptedFollower,
  type ScriptedLogReplica,
  ScriptedRaftLog,
} from '../support/scripted-log.ts';
import { transferSnapshot } from '../support/state-transfer.ts';

export const databaseName = 'films';
const documents = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
const revisionsMax = 3;

export interface IndexWorld {
  /** The databases of the node that keeps the index. They are others after a restart. */
  databases(): Databases;
  /** Changes the database, or lets it meet a fault. Returns the name of what it did. */
  act(): Promise<string>;
}

type Actions = Readonly<Record<string, () => Promise<unknown>>>;

async function actOnce(random: SeededRandom, actions: Actions, faults: Actions): Promise<string> {
  const chosen = random.chance(0.8) ? actions : faults;
  const name = random.pick(Object.keys(chosen));
  await chosen[name]!();
  return name;
}

// --- writes of clients and replicators

function someBody(random: SeededRandom): object {
  const tags = ['x', 'y', 'z'].filter(() => random.chance(0.4));
  return { ...(random.chance(0.9) && { year: random.between(1, 4) }), tags, salt: random.word() };
}

interface Leaves {
  readonly id: string;
  readonly winner: RevisionId | undefined;
  readonly live: readonly RevisionId[];
}

function leavesOf(database: Database, id: string): Leaves {
  const outcome = database.read(id, { conflicts: true });
  if (outcome.kind !== 'found') return { id, winner: undefined, live: [] };
  const { conflicts = [], revision } = outcome.document;
  return { id, winner: revision, live: [revision, ...conflicts] };
}

function writesTo(random: SeededRandom, database: () => Database) {
  const some = () => leavesOf(database(), random.pick(documents));
  const write = () => {
    const { id, winner } = some();
    return database().edit([documentEdit(id, someBody(random), winner)]);
  };
  return {
    write,
    writeAgain: write,
    writeMany: () =>
      database().edit(documents.map((id) => documentEdit(id, someBody(random), leavesOf(database(), id).winner))),
    remove: () => {
      const { id, winner } = some();
      return winner === undefined ? write() : database().edit([documentEdit(id, {}, winner, true)]);
    },
    /** A branch that was made elsewhere may win or lose against the one here. */
    branch: () => {
      const digests = Array.from({ length: random.between(1, revisionsMax) }, () => random.hex(16));
      const { id } = some();
      return database().insert([replicatedRevision(id, digests.length, digests, someBody(random), random.chance(0.2))]);
    },
    merge: () => {
      const { id, live, winner } = some();
      return database().edit([
        { ...documentEdit(id, someBody(random), winner), ...(live.length > 1 && { sides: live }) },
      ]);
    },
    purge: () => {
      const { id, live } = some();
      return database().purge(new Map([[id, random.chance(0.5) ? live : live.slice(0, 1)]]));
    },
    compact: async () => {
      database().compact();
      while ((await database().info()).compactRunning) await nextTick();
    },
  };
}

// --- a database whose replica takes writes itself

function leaderless(random: SeededRandom): DatabaseReplicationConfig {
  const resolver = random.pick(['siblings', 'last-write-wins', 'merge'] as const);
  return { strategy: 'leaderless', reference: 1, identity: 'f00', settings: buildLeaderlessSettings({ resolver }, 3) };
}

/** A multi-leader or leaderless database. Its disk may lose what it had synced, or be put back from an older copy. */
export async function openWritingWorld(
  random: SeededRandom,
  strategy: 'multi-leader' | 'leaderless',
): Promise<IndexWorld> {
  const options = {
    incarnation: random.hex(8),
    replication: strategy === 'leaderless' ? leaderless(random) : ({ strategy } as const),
  };
  let store = createMemoryStore({ sync: () => nextTick() });
  let databases = await openTestDatabases(store);
  await databases.create(databaseName, options);
  let older = await copyOf(store);
  const database = () => databases.get(databaseName);
  const reopen = async (next: MemoryStore) => {
    store = next;
    databases = await openTestDatabases(store);
  };
  const writes = writesTo(random, database);
  const forget = async () => {
    const rows = await collectDeleted(database());
    await database().leaderless!.forgetTombstones(new Map(rows));
  };
  const faults: Actions = {
    cutPower: async () => {
      // The client of this write gets no answer, or the end of the process.
      writes.write().catch(() => undefined);
      await Promise.resolve();
      await reopen(store.crash());
    },
    copyDisk: async () => {
      older = await copyOf(store);
    },
    loseNewestWrites: async () => reopen(await copyOf(older)),
    beginAnew: async () => {
      await databases.delete(databaseName).catch(() => databases.drop(databaseName, []));
      await databases.create(databaseName, { ...options, incarnation: random.hex(8) });
    },
    ...(strategy === 'leaderless'
      ? { forget, forgetAgain: forget }
      : { setResolver: () => database().setResolver(random.pick(['keep', 'last-write-wins', 'merge'])) }),
  };
  return { databases: () => databases, act: () => actOnce(random, writes, faults) };
}

async function copyOf(store: MemoryStore): Promise<MemoryStore> {
  const operations: StoreOperation[] = [];
  for (const { key, value } of await collectBatches(store.scan({ from: new Uint8Array(), to: Uint8Array.of(0xff) })))
    operations.push({ kind: 'put', key, value });
  const copy = createMemoryStore({ sync: () => nextTick() });
  await copy.commit(operations);
  return copy;
}

async function collectDeleted(database: Database): Promise<[string, RevisionId[]][]> {
  const deleted: [string, RevisionId[]][] = [];
  for (const id of documents) {
    const leaves = database.readOpenRevisions(id, 'all');
    const revisions = leaves.flatMap((leaf) => (leaf.kind === 'found' ? [leaf.document] : []));
    if (revisions.length > 0 && revisions.every((leaf) => leaf.deleted))
      deleted.push([id, revisions.map(({ revision }) => revision)]);
  }
  return deleted;
}

// --- a follower's replica of a single-leader database

const ack: AckSettings = { policy: 'semi-sync', followers: 'majority', onTimeout: 'block', timeoutMs: 1_000 };

interface Side {
  readonly log: ScriptedRaftLog;
  readonly leader: ScriptedLogReplica & { readonly cluster: ClusterNode };
}

async function openSide(): Promise<Side> {
  const log = new ScriptedRaftLog();
  const leader = await log.openLeader();
  await leader.cluster.createDatabase(databaseName, { strategy: 'single-leader', ack });
  await log.whenApplied();
  return { log, leader };
}

/** A follower, which applies the log, fetches states, and finds itself on the lost side of a forced promotion. */
export async function openFollowingWorld(random: SeededRandom): Promise<IndexWorld> {
  let side = await openSide();
  let follower = await openScriptedFollower();
  let forcedTerm = 1_000;
  const follow = async () => {
    const { log } = side;
    await log.whenApplied();
    const next = log.entries.slice(follower.catalog.appliedIndex());
    await applyEntriesInBatches(follower, next.slice(0, random.between(1, next.length)), [random.between(1, 5)]);
  };
  const fetchState = async (scope: 'changes' | 'whole') => {
    await side.log.whenApplied();
    await transferSnapshot({ from: side.leader, to: follower, scope });
  };
  await follow();
  const writes = writesTo(random, () => side.leader.databases.get(databaseName));
  const faults: Actions = {
    restart: async () => {
      follower = await openScriptedFollower(follower.store.crash());
    },
    fetchChanges: () => fetchState('changes'),
    fetchWhole: () => fetchState('whole'),
    forcePromotion: async () => {
      forcedTerm += 1;
      const forced = { index: asLogIndex(side.log.entries.length), term: asRaftTerm(forcedTerm) };
      await side.leader.catalog.enterLineage(forced);
      await follower.catalog.enterLineage(forced);
    },
    loseToOtherSide: async () => {
      side = await openSide();
      await writes.writeMany();
      await fetchState('whole');
    },
  };
  const act = async () => {
    const name = await actOnce(random, writes, faults);
    if (random.chance(0.6)) await follow();
    return name;
  };
  return { databases: () => follower.databases, act };
}
