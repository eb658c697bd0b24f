/** A node that enters and leaves a region while its disk fails, or its process ends, between two steps. */

import { aroundEach, expect, test } from 'vitest';
import {
  openTestDatabases,
  readBodyValue,
  replicatedRevision,
  writeDocument,
} from '../../../../test/support/memory-database.ts';
import { openRegionNode, type RegionTestNode } from '../../../../test/support/region-nodes.ts';
import { HeldTime } from '../../../../test/whole-nodes/machines/held-time.ts';
import { failure } from '../../../core/errors/errors.ts';
import { applyDatabaseSettingsChange } from '../../../storage/database/writing/local-store-write-path.ts';
import { createMemoryStore, type MemoryStore } from '../../../storage/store/memory-store.ts';
import { initializeStoredRaftGroup } from '../../log/group/founding.ts';
import { regionRaftGroupNumber } from '../../log/group/group-numbers.ts';
import { raftLogKeyRange } from '../../log/group/log-storage.ts';
import { buildNodeId } from '../../log/group/node-id.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import type { RegionStatus } from '../core/region-formation.ts';
import { buildRegionMembershipStoreWrite } from './region-record.ts';
import { applyRegionLogTailToDatabase } from './region-replicas.ts';

const nodes: RegionTestNode[] = [];
let time: HeldTime;

aroundEach(async (runTest) => {
  time = new HeldTime();
  await time.run(runTest().finally(closeNodes));
});

async function open(store: MemoryStore, region?: string, self?: 'n1' | 'n2', isHeard?: Promise<void>) {
  const node = await openRegionNode(time, store, region, self, isHeard);
  nodes.push(node);
  return node;
}

async function closeNodes(): Promise<void> {
  for (const node of nodes.splice(0)) await node.close();
}

function createStore(sync?: () => Promise<void>): MemoryStore {
  return createMemoryStore({ clock: time, ...(sync && { sync }) });
}

/** Repeats a check by the held clock. Between two real polls, that clock would run through minutes. */
async function until(check: () => void): Promise<void> {
  for (const deadline = time.ranMs + 20_000; ; await time.wait(50)) {
    try {
      return check();
    } catch (error) {
      if (time.ranMs > deadline) throw error;
    }
  }
}

/** What a disk would hold if the power failed now. */
async function imageOf(store: MemoryStore): Promise<MemoryStore> {
  const image = createStore();
  for await (const entries of store.scan({ from: new Uint8Array(0), to: Uint8Array.of(0xff) }))
    await image.commit(entries.map(({ key, value }) => ({ kind: 'put', key, value })));
  return image;
}

test('a write that was acknowledged, but not applied before a crash, is there after the node left its region', async () => {
  const disk = { syncMs: 0 };
  const store = createStore(() => time.wait(disk.syncMs));
  const node = await open(store, 'seoul');
  node.region.start();
  await until(() => expect(node.region.regionStatus().leader).toBe('n1'));
  await writeDocument(node.databases.get('notes'), 'first', { n: 1 });
  await until(() => expect(readBodyValue(node.databases.get('notes'), 'first')).toEqual({ n: 1 }));
  disk.syncMs = 100;
  await writeDocument(node.databases.get('notes'), 'last', { n: 2 });
  const image = imageOf(store);
  expect(readBodyValue(node.databases.get('notes'), 'last')).toBeUndefined();
  disk.syncMs = 0;
  const restarted = await open(await image, undefined);
  expect(restarted.region.id()).toBeUndefined();
  expect(readBodyValue(restarted.databases.get('notes'), 'first')).toEqual({ n: 1 });
  expect(readBodyValue(restarted.databases.get('notes'), 'last')).toEqual({ n: 2 });
});

test('a write that was acknowledged, but not applied before a crash, is in the replica that a drop keeps', async () => {
  const disk = { syncMs: 0 };
  const store = createStore(() => time.wait(disk.syncMs));
  const node = await open(store, 'seoul');
  node.region.start();
  await until(() => expect(node.region.regionStatus().leader).toBe('n1'));
  await node.region.leadership.readBarrier();
  disk.syncMs = 100;
  await writeDocument(node.databases.get('notes'), 'late', { n: 1 });
  const image = await imageOf(store);
  disk.syncMs = 0;
  const databases = await openTestDatabases(image, time);
  expect(readBodyValue(databases.get('notes'), 'late')).toBeUndefined();
  await applyRegionLogTailToDatabase({ store: image, databases }, 'notes');
  expect(readBodyValue(databases.get('notes'), 'late')).toEqual({ n: 1 });
});

test('a write to a database that the node had heard of just before a crash is there after it left its region', async () => {
  const store = createStore();
  const node = await open(store, 'seoul');
  node.region.start();
  await until(() => expect(node.region.regionStatus().leader).toBe('n1'));
  const before = await imageOf(store);
  await node.createDatabase('new');
  await writeDocument(node.databases.get('new'), 'first', { n: 1 });
  // The disk has both logs, and nothing that was applied since.
  for (const log of [raftLogKeyRange(1), raftLogKeyRange(2)])
    for await (const entries of store.scan(log))
      await before.commit(entries.map(({ key, value }) => ({ kind: 'put', key, value })));
  const restarted = await open(before, 'oregon', 'n1', time.wait(100));
  restarted.region.start();
  await until(() => expect(restarted.region.id()).toBeUndefined());
  await until(() => expect(restarted.databases.has('new')).toBe(true));
  expect(readBodyValue(restarted.databases.get('new'), 'first')).toEqual({ n: 1 });
});

test('a node whose disk is full when it gives way to a larger group goes on once there is room', async () => {
  const disk = { isFull: false };
  const store = createStore(async () => {
    if (disk.isFull) throw failure('insufficient_storage');
  });
  const node = await open(store, 'seoul');
  node.region.start();
  await until(() => expect(node.region.regionStatus().leader).toBe('n1'));
  await writeDocument(node.databases.get('notes'), 'before', { n: 1 });
  await until(() => expect(readBodyValue(node.databases.get('notes'), 'before')).toEqual({ n: 1 }));
  disk.isFull = true;
  node.other = { region: 'seoul', group: 'n2#b', members: ['n2', 'n3'], leader: 'n2' };
  await until(() => expect(node.region.regionStatus().group).toBeUndefined());
  disk.isFull = false;
  await until(() => expect(node.region.regionStatus().group).toBe('n2#b'));
  // The others do not answer, so the node cannot enter their group yet. It takes writes by itself.
  expect(node.region.id()).toBeUndefined();
  await writeDocument(node.databases.get('notes'), 'after', { n: 2 });
});

async function openRegion(second: MemoryStore) {
  const n1 = await open(createStore(), 'seoul');
  const n2 = await open(second, 'seoul', 'n2');
  n1.region.start();
  n2.region.start();
  const voters = () => n1.region.status()?.members.filter(({ kind }) => kind === 'voter').length;
  await until(() => expect(voters()).toBe(2));
  await until(() => expect(n1.region.regionStatus().leader).toBe('n1'));
  return { n1, n2, voters };
}

test('the members of a region keep the same field versions, and forget old branches only when all of them can', async () => {
  const { n1, n2 } = await openRegion(createStore());
  const [leader, follower] = [n1.databases.get('notes'), n2.databases.get('notes')];
  for (const database of [leader, follower]) {
    const change = { resolver: 'merge', revisionsLimit: 10 } as const;
    await database.submit((batch) => applyDatabaseSettingsChange(batch, change, database.batchContext));
  }
  const ended = replicatedRevision('busy', 3, [`${'0'.repeat(16)}end`, 'side', 'root'], {}, true);
  await leader.insert([ended]);
  const keepsEndAt = async (generation: number) => {
    const line = replicatedRevision('busy', generation, Array(30).fill('line'));
    await leader.insert([line]);
    await leader.insert([{ ...line, marks: `[${generation}]` }]);
    for (const database of [leader, follower])
      await until(() => expect(database.fieldVersionsOf(line)).toBe(`[${generation}]`));
    expect([follower.place, follower.history('busy', 100)]).toEqual([leader.place, leader.history('busy', 100)]);
    return follower.read('busy', { revision: ended.revision }).kind === 'found';
  };
  expect(await keepsEndAt(50)).toBe(true);
  n1.isOtherUpgraded = false;
  expect(await keepsEndAt(75)).toBe(true);
  n1.isOtherUpgraded = true;
  expect(await keepsEndAt(100)).toBe(false);
});

test('a side that arrives in a region is merged in the same entry, so that no member shows it alone', async () => {
  const { n1, n2 } = await openRegion(createStore());
  const [leader, follower] = [n1.databases.get('notes'), n2.databases.get('notes')];
  for (const database of [leader, follower])
    await database.submit((batch) => applyDatabaseSettingsChange(batch, { resolver: 'merge' }, database.batchContext));
  await leader.insert([
    replicatedRevision('plan', 1, ['root'], {}),
    replicatedRevision('plan', 2, ['a', 'root'], { a: 1 }),
  ]);
  await until(() => expect(readBodyValue(follower, 'plan')).toEqual({ a: 1 }));
  const { lastEntry } = follower;
  await leader.insert([replicatedRevision('plan', 2, ['b', 'root'], { b: 1 })]);
  for (const database of [leader, follower])
    await until(() => expect(readBodyValue(database, 'plan')).toEqual({ a: 1, b: 1 }));
  expect([follower.lastEntry, follower.place]).toEqual([lastEntry! + 1, leader.place]);
});

test('the last node of a region takes writes although the others went to another region', async () => {
  const store = createStore();
  const { n1, n2 } = await openRegion(store);
  await writeDocument(n1.databases.get('notes'), 'before', {});
  await until(() => expect(readBodyValue(n2.databases.get('notes'), 'before')).toEqual({}));
  await n2.close();
  // A node that still leads would remove the other one, and keep its group.
  await until(() => expect(n1.region.regionStatus().leader).toBeUndefined());
  const moved = await open(store, 'oregon', 'n2');
  moved.region.start();
  await writeDocument(moved.databases.get('notes'), 'in-oregon', {});
  await until(() => expect(n1.region.id()).toBeUndefined());
  await writeDocument(n1.databases.get('notes'), 'in-seoul', {});
  expect(readBodyValue(n1.databases.get('notes'), 'before')).toEqual({});
});

test.each(['n1', 'n2'] as const)(
  'a region of two goes on with what the other node has when %s comes back with an empty disk',
  async (wiped) => {
    const { n1, n2 } = await openRegion(createStore());
    const [lost, intact] = wiped === 'n1' ? [n1, n2] : [n2, n1];
    await writeDocument(n1.databases.get('notes'), 'before', {});
    await until(() => expect(readBodyValue(intact.databases.get('notes'), 'before')).toEqual({}));
    const { group } = intact.region.regionStatus();
    await lost.close();
    const empty = await open(createStore(), 'seoul', wiped);
    empty.region.start();
    const statuses = () => [intact, empty].map((node) => node.region.regionStatus());
    const isNew = (status: RegionStatus) => status.leader !== undefined && status.group !== group;
    await until(() => expect(statuses().every(isNew)).toBe(true));
    const [one, other] = statuses();
    expect(other?.group).toBe(one?.group);
    // If the empty node founds the new group, the other one brings its documents along.
    const { databases } = intact;
    expect(databases.names().some((name) => readBodyValue(databases.get(name), 'before') !== undefined)).toBe(true);
    await writeDocument((one?.leader === wiped ? empty : intact).databases.get('notes'), 'after', {});
    for (const node of [intact, empty])
      await until(() => expect(readBodyValue(node.databases.get('notes'), 'after')).toEqual({}));
  },
);

/** Opens n1, which waits to be taken into the group of n2. */
async function openWaiting() {
  const store = createStore();
  const group = buildNodeId('n2', 'b'.repeat(32));
  const record = { cluster: 'c'.repeat(32), name: 'seoul', group, member: 'a'.repeat(32), through: ['n2'] };
  await store.commit([buildRegionMembershipStoreWrite(record)]);
  await initializeStoredRaftGroup({ store, group: regionRaftGroupNumber }, { founders: [group], isJoining: true });
  const node = await open(store, 'seoul');
  expect(node.region.regionStatus().group).toBe(group);
  return { group, node };
}

test('two emptied nodes do not wait for each other to be taken into a group that has ended', async () => {
  const { group, node } = await openWaiting();
  node.other = { region: 'seoul', group, members: [], leader: undefined };
  node.region.start();
  await until(() => expect(node.region.regionStatus().leader).toBe('n1'));
});

test('a node does not join again the group that a removed node named last', async () => {
  const { group, node } = await openWaiting();
  node.other = { region: 'seoul', group, members: ['n2'], leader: 'n2' };
  node.region.start();
  await until(() => expect(node.region.isPresent('n2')).toBe(true));
  node.removeOther();
  await until(() => expect(node.region.regionStatus().group).toBeUndefined());
  const groups: unknown[] = [];
  node.region.onChange(() => groups.push(node.region.regionStatus().group));
  // Leaving tells of a change twice, so the third call belongs to a later round.
  await until(() => expect(groups.length).toBeGreaterThan(2));
  expect(groups).not.toContain(group);
});

test('a node goes on by itself when the one through which it entered a region was removed meanwhile', async () => {
  const { node } = await openWaiting();
  node.removeOther();
  node.region.start();
  await until(() => expect(node.region.regionStatus().group).toBeUndefined());
  await writeDocument(node.databases.get('notes'), 'after', {});
});

test('a node that a forced leader left behind stays in its region, until the region lacks its vote', async () => {
  const { n1, n2 } = await openRegion(createStore());
  const disks = () => n1.region.status()?.members.map(({ id, kind }) => `${id} ${kind}`);
  const before = disks();
  n1.leaveOtherBehind();
  const { answer } = n2;
  let rounds = 0;
  n2.answer = (from, kind, bytes) => {
    if (kind === 65) rounds += 1;
    return answer(from, kind, bytes);
  };
  await until(() => expect(rounds).toBeGreaterThan(1));
  expect(disks()).toEqual(before);
  await n2.close();
  await until(() => expect(n1.region.status()?.members.length ?? 1).toBe(1));
});

test('a node that is too busy to say its region stays in it, and one that was removed comes back', async () => {
  const { n1, n2, voters } = await openRegion(createStore());
  const { answer } = n2;
  let refused = 0;
  n2.answer = (from, kind, bytes) => {
    if (kind !== 65) return answer(from, kind, bytes);
    refused += 1;
    throw new PeerRequestError('refused', 'not_delivered', 'n2: it has too much to do for this peer already');
  };
  await until(() => expect(refused).toBeGreaterThan(2));
  expect(voters()).toBe(2);
  n2.answer = (from, kind, bytes) =>
    kind === 65 ? Buffer.from(JSON.stringify({ members: [] })) : answer(from, kind, bytes);
  await until(() => expect(voters()).toBe(1));
  n2.answer = answer;
  await until(() => expect(voters()).toBe(2));
  await writeDocument(n1.databases.get('notes'), 'after', {});
  await until(() => expect(readBodyValue(n2.databases.get('notes'), 'after')).toEqual({}));
});
