import { afterEach, expect, test, vi } from 'vitest';
import {
  closeLeaderlessNodes,
  type LeaderlessTestNode,
  startLeaderlessNode,
  startLeaderlessNodes,
} from '../../../test/support/leaderless-nodes.ts';
import { replicatedRevision } from '../../../test/support/memory-database.ts';
import type { ReplicatedRevision } from '../../storage/database/model.ts';
import { handlePurgeMessage } from './purge.ts';

afterEach(closeLeaderlessNodes);

const first = replicatedRevision('a', 1, ['a'.repeat(32)]);
const second = replicatedRevision('a', 2, ['b'.repeat(32), 'a'.repeat(32)]);
const insertAt = ({ database }: LeaderlessTestNode, revision: ReplicatedRevision) =>
  database.insert([revision], { coordinator: 'client' });
const counts = (nodes: readonly LeaderlessTestNode[]) => nodes.map(({ database }) => database.documentCount());

/** A node is suspected until its first heartbeat, and a busy machine may cause that again for a moment. */
const purgeAt = ({ database }: LeaderlessTestNode, { id, revision }: ReplicatedRevision) =>
  vi.waitFor(() => database.purge(new Map([[id, [revision]]])), { timeout: 20_000 });

test('a purge also removes the revision from a stand-in, and needs none', async () => {
  const [owner, standIn, gone] = await startLeaderlessNodes(3, { n: 1, r: 1, w: 1 });
  for (const node of [owner!, standIn!, gone!]) await insertAt(node, first);
  const { settings } = gone!.replicas.sets.of('carts')!;
  await gone!.close();
  await purgeAt(owner!, first);
  expect(owner!.database.documentCount()).toBe(0);
  const returned = await startLeaderlessNode('n3', { names: ['n1', 'n2', 'n3'], settings, store: gone!.store });
  await vi.waitFor(() => expect(counts([standIn!, returned])).toEqual([0, 0]), { timeout: 20_000 });
}, 30_000);

test('a purge at an owner that lags removes the revision and its ancestors from all', async () => {
  const nodes = await startLeaderlessNodes(3);
  await insertAt(nodes[1]!, first);
  await insertAt(nodes[2]!, second);
  expect((await purgeAt(nodes[0]!, second)).purged).toEqual(new Map([['a', [second.revision]]]));
  expect(counts(nodes)).toEqual([0, 0, 0]);
}, 30_000);

test('a late copy does not bring a purged revision back, and a late purge spares what a client wrote again', async () => {
  const nodes = await startLeaderlessNodes(3, { w: 3 });
  const { database } = nodes[0]!;
  await database.insert([second]);
  await purgeAt(nodes[0]!, second);
  await nodes[1]!.database.insert([first, second], { isMoved: true });
  expect(counts(nodes)).toEqual([0, 0, 0]);

  await nodes[1]!.database.insert([second]);
  const { purges } = database.replicatedPurges(undefined);
  await handlePurgeMessage(database, { op: 'purge', identity: '', request: [['a', [second.revision]]], purges });
  expect(counts(nodes)).toEqual([1, 1, 1]);
}, 30_000);

test('an owner that lacks a purge gets it by anti-entropy', async () => {
  const nodes = await startLeaderlessNodes(3);
  for (const node of nodes) await insertAt(node, first);
  const purges = [{ id: 'a', revisions: [first.revision], ancestors: [], timeMs: 1 }];
  await nodes[0]!.database.insertPurges(purges, { isCopy: true });
  for (const { replicas } of nodes) await replicas.compareNow('carts');
  expect(counts(nodes)).toEqual([0, 0, 0]);
}, 30_000);

test('an owner that is away during a restore gets its purges later, although no document differs', async () => {
  const [owner, , away] = await startLeaderlessNodes(3);
  const { settings } = away!.replicas.sets.of('carts')!;
  await away!.close();
  await owner!.database.insertPurges([{ id: 'a', revisions: [], ancestors: [first.revision], timeMs: 1 }]);
  const returned = await startLeaderlessNode('n3', { names: ['n1', 'n2', 'n3'], settings, store: away!.store });
  const compare = async () => {
    await owner!.replicas.compareNow('carts');
    expect(returned.database.purgeFencesOf('a')).toHaveLength(1);
  };
  await vi.waitFor(compare, { timeout: 10_000 });
}, 30_000);

test('a purge takes a revision out of quarantine', async () => {
  const [node] = await startLeaderlessNodes(1, { n: 1, r: 1, w: 1 });
  const { database } = node!;
  await database.submit(({ leaderless }) => leaderless!.quarantine.add({ ...first, attachments: [], sinceMs: 0 }));
  await purgeAt(node!, second);
  expect(database.leaderless?.counts().quarantined).toBe(1);
  await purgeAt(node!, first);
  expect(database.leaderless?.counts().quarantined).toBe(0);
});
