import { describe, expect, it } from 'vitest';
import {
  openLeaderlessDatabase,
  openTestDatabases,
  readBodyValue,
  replicatedRevision,
  writeDocument,
} from '../../../../test/support/memory-database.ts';
import { generationOf, type RevisionId, revisionDigestOf } from '../../../core/document/graph/revision.ts';
import { derivedTombstoneIdOf } from '../../../core/document/graph/tree-projection.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import { readReplicaLeafBatch } from '../../../replication/leaderless/messages/local-replica-reads.ts';
import type { Database } from '../database.ts';
import type { ReplicatedRevision } from '../model.ts';
import { toRevisionWithHistory } from '../reading/full-revisions.ts';
import type { ConflictResolverSetting } from '../settings.ts';

const limit = 50;

async function openNode(name: string, resolver: ConflictResolverSetting = 'merge'): Promise<Database> {
  const database = await (await openTestDatabases(undefined, undefined, undefined, name)).create('lists');
  await database.setResolver(resolver);
  await database.setRevisionsLimit(limit);
  return database;
}

function leavesOf(database: Database): ReplicatedRevision[] {
  return database
    .readOpenRevisions('one', 'all', { path: true })
    .flatMap((leaf) =>
      leaf.kind === 'found' ? toRevisionWithHistory(leaf.document, database.fieldVersionsOf(leaf.document)) : [],
    );
}

/** The leaves that a node would fetch from another one. */
function newsFor(to: Database, from: Database): ReplicatedRevision[] {
  const leaves = leavesOf(from);
  const named = new Map([['one', leaves.map(({ revision }) => revision)]]);
  const missing = to.revisionsDifference(named, { includesUnknownTombstones: true }).get('one')?.missing ?? [];
  return leaves.filter(({ revision }) => missing.includes(revision));
}

/** All nodes read before any of them writes, so their merges cross. Returns the number of revisions that were copied. */
async function copyAround(nodes: readonly Database[]): Promise<number> {
  const news = nodes.map((to, at) => newsFor(to, nodes[(at + 1) % nodes.length]!));
  await Promise.all(nodes.map((node, at) => node.insert(news[at]!)));
  await Promise.all(nodes.map((node) => node.whenConflictsResolved()));
  return news.flat().length;
}

async function untilQuiet(nodes: readonly Database[]): Promise<void> {
  for (let rounds = 0; (await copyAround(nodes)) > 0; rounds++) expect(rounds).toBeLessThan(20);
}

function winnerAt(database: Database) {
  const outcome = database.read('one', { conflicts: true, path: true });
  if (outcome.kind !== 'found') throw new Error(outcome.kind);
  return outcome.document;
}

async function change(database: Database, members: object): Promise<void> {
  await writeDocument(
    database,
    'one',
    { ...(readBodyValue(database, 'one') as object), ...members },
    winnerAt(database).revision,
  );
}

function endOf({ id, path, revision }: ReplicatedRevision): ReplicatedRevision {
  const end = derivedTombstoneIdOf(revision, sha256Digest128);
  return replicatedRevision(id, generationOf(end), [revisionDigestOf(end), ...path.ids], {}, true);
}

/** A line of edits with an ended side beside each, as a node sees it that copies faster writers. */
function busyHistory(generations: number) {
  const line = ['root'];
  const revisions = [replicatedRevision('one', 1, ['root'], { n: 0 })];
  const sides: ReplicatedRevision[] = [];
  for (let generation = 2; generation <= generations; generation++) {
    sides.push(replicatedRevision('one', generation, [`side${generation}`, ...line], { n: -generation }));
    line.unshift(`line${generation}`);
    revisions.push(endOf(sides.at(-1)!), replicatedRevision('one', generation, [...line], { n: 0 }));
  }
  return { revisions, sides };
}

describe('a busy document', () => {
  it('stops growing, and ends as one leaf with the last value of each writer', async () => {
    const nodes = await Promise.all(['n1', 'n2', 'n3'].map((name) => openNode(name)));
    await writeDocument(nodes[0]!, 'one', {});
    await untilQuiet(nodes);
    /** Every write reads and stores the graph, and every copy compares the leaves. */
    const most = [0, 1, 2].map(() => ({ revisions: 0, leaves: 0 }));
    for (let round = 0; round < 96; round++) {
      await Promise.all(nodes.map((node, at) => change(node, { [`of${at}`]: round })));
      await copyAround(nodes);
      const third = most[Math.floor(round / 32)]!;
      third.revisions = Math.max(third.revisions, nodes[0]!.countRevisions('one'));
      third.leaves = Math.max(third.leaves, leavesOf(nodes[0]!).length);
    }
    await untilQuiet(nodes);
    expect(most[2]!.revisions).toBeLessThan(1.1 * most[1]!.revisions);
    expect(most[2]!.leaves).toBeLessThan(1.1 * most[1]!.leaves);
    const { revision } = winnerAt(nodes[0]!);
    for (const node of nodes) expect(winnerAt(node)).toMatchObject({ revision, conflicts: undefined });
    expect(winnerAt(nodes[0]!).path?.ids.length).toBeGreaterThanOrEqual(limit);
    expect(readBodyValue(nodes[0]!, 'one')).toEqual({ of0: 95, of1: 95, of2: 95 });
  });

  it('keeps all branches where no rule would resolve a side that comes back', async () => {
    const database = await openNode('n1', 'keep');
    await database.insert(busyHistory(200).revisions);
    expect(leavesOf(database)).toHaveLength(200);
  });

  it('asks a replica that forgets nothing for an old end only when it has an old side', async () => {
    const [forgetting, keeping] = [await openNode('n1'), await openNode('n2', 'keep')];
    const { revisions, sides } = busyHistory(200);
    for (const node of [forgetting, keeping]) await node.insert(revisions);
    expect(leavesOf(forgetting).length).toBeLessThan(limit);
    expect(newsFor(forgetting, keeping)).toEqual([]);
    await forgetting.insert([sides[120]!]);
    await untilQuiet([forgetting, keeping]);
    for (const node of [forgetting, keeping]) expect(winnerAt(node).conflicts).toBeUndefined();
  });

  it('never takes a forgotten side that comes back for a new edit', async () => {
    const database = await openNode('n1');
    const { revisions, sides } = busyHistory(200);
    await database.insert(revisions);
    await database.insert([sides[120]!]);
    await database.whenConflictsResolved();
    expect(readBodyValue(database, 'one')).toEqual({ n: 0 });
  });

  it('gives a device a history without gaps, and a short one also during a conflict', async () => {
    const database = await openNode('n1');
    await database.insert(busyHistory(200).revisions);
    const generations = (history: string) =>
      parseRevisionHistory(history).nodes.map(({ revision }) => generationOf(revision));
    const whole = generations(database.readSynced('one').history);
    const oldest = whole.at(-1)!;
    expect(whole.filter((generation) => generation === oldest)).toHaveLength(3);
    await database.setResolver('keep');
    await database.insert([replicatedRevision('one', 195, ['other', 'line194'])]);
    const { cut, history, sides } = database.readSynced('one', 20);
    expect([cut, generations(history).at(-1), sides]).toEqual([175, 176, 2]);
  });

  it('is told to another replica with each revision about once, and hearing it again is no change', async () => {
    const [from, to] = [await openLeaderlessDatabase(), await openLeaderlessDatabase()];
    const { revisions, sides } = busyHistory(100);
    await from.insert(revisions);
    const told = readReplicaLeafBatch(from, 'one', new Set<RevisionId>()).revisions;
    expect(told.flatMap(({ path }) => path.ids).length).toBeLessThan(2 * from.countRevisions('one'));
    await to.insert([...sides, ...told]);
    expect(to.readSynced('one').history).toBe(from.readSynced('one').history);

    const side = replicatedRevision('one', 100, ['merged', 'line99']);
    const parents = [winnerAt(to).revision, side.revision];
    await to.insert([side, { ...replicatedRevision('one', 101, ['merge', 'line100']), parents }]);
    const { place } = to;
    await to.insert([endOf(side)]);
    expect(to.place).toBe(place);
  });
});
