/** What one replica does under `fields`, in the cases that whole nodes reach only by chance. */

import { expect, it, onTestFinished, vi } from 'vitest';
import {
  documentEdit,
  leaderlessTestConfig,
  openTestDatabases,
  readBodyValue,
  replicatedRevision,
  writeDocument,
  writtenRevisionOf,
} from '../../../../test/support/memory-database.ts';
import { TestClock } from '../../../../test/support/test-clock.ts';
import { type RevisionId, revisionDigestOf } from '../../../core/document/graph/revision.ts';
import type { FieldRules } from '../../../core/document/merge/field-rules.ts';
import { liveEditingLimits } from '../../../server/collaborate/limits.ts';
import { LiveDocumentStorage } from '../../../server/collaborate/live-document-storage.ts';
import { TimeSlicedYjsDoc } from '../../../server/collaborate/time-sliced-yjs-doc.ts';
import type { Database } from '../database.ts';
import type { DatabaseReplicationConfig, ReplicatedRevision } from '../model.ts';
import { toRevisionWithHistory } from '../reading/full-revisions.ts';
import { ConflictPolicyChooser } from './conflict-policy.ts';

const rules: FieldRules = { votes: 'counter', voters: 'set', due: 'latest' };
const multiLeader: DatabaseReplicationConfig = { strategy: 'multi-leader' };

async function openReplica(node: string, fields?: FieldRules, replication = multiLeader, clock = new TestClock()) {
  const databases = await openTestDatabases(undefined, clock, undefined, node);
  const database = await databases.create('cards', { incarnation: 'f00', replication });
  await database.setResolver('merge', fields);
  return database;
}

function leavesOf(database: Database): ReplicatedRevision[] {
  return database
    .readOpenRevisions('card', 'all', { path: true })
    .flatMap((leaf) =>
      leaf.kind === 'found' ? toRevisionWithHistory(leaf.document, database.fieldVersionsOf(leaf.document)) : [],
    );
}

/** One edit of a common card by each of several nodes that know the rules. */
async function concurrentEdits(card: object, edits: readonly object[]) {
  const first = await openReplica('n0', rules);
  const base = await writeDocument(first, 'card', card);
  const sides = edits.map(async (edit, at) => {
    const replica = await openReplica(`n${at + 1}`, rules);
    await replica.insert(leavesOf(first), { isCopy: true });
    await writeDocument(replica, 'card', edit, base);
    return leavesOf(replica)[0]!;
  });
  return { root: leavesOf(first)[0]!, sides: await Promise.all(sides) };
}

it.each([multiLeader, leaderlessTestConfig('merge')])(
  'leaves equal votes alone in a $strategy replica that has not heard of the rules, and then counts both',
  async (replication) => {
    const { root, sides } = await concurrentEdits({ votes: 10 }, [{ votes: 11 }, { votes: 11 }]);
    const clock = new TestClock();
    const lagging = await openReplica('n9', undefined, replication, clock);
    const untilIdle = async () => {
      clock.jump(1_000);
      await lagging.whenConflictsResolved();
    };
    await lagging.insert([root, ...sides], { isCopy: true });
    await untilIdle();
    expect(lagging.openConflicts()).toBe(1);
    await lagging.setResolver('merge', rules);
    await untilIdle();
    expect(readBodyValue(lagging, 'card')).toEqual({ votes: 12 });
  },
);

it('merges by the plain rule once the rules are removed', async () => {
  const { root, sides } = await concurrentEdits({}, [{ a: 1 }, { b: 1 }]);
  const replica = await openReplica('n9', rules);
  await replica.setResolver('merge', null);
  await replica.insert([root, ...sides], { isCopy: true });
  expect(readBodyValue(replica, 'card')).toEqual({ a: 1, b: 1 });
});

it('lets no time in the future win, which a client has written into its field versions', async () => {
  const { root, sides } = await concurrentEdits({ due: 'never' }, [{ due: 'forged' }, { due: 'honest' }]);
  const [forged, honest] = sides as [ReplicatedRevision, ReplicatedRevision];
  const versions = JSON.parse(forged.marks!);
  for (const write of Object.keys(versions.times)) versions.times[write] += 86_400_000;
  const replica = await openReplica('n9', rules);
  await replica.insert([root, honest, { ...forged, marks: JSON.stringify(versions) }]);
  await replica.whenConflictsResolved();
  expect(replica.openConflicts()).toBe(1);
});

it('names the counter in the explanation of sides that are equal and stay in conflict', async () => {
  const { root, sides } = await concurrentEdits({ votes: 10, due: 1 }, [
    { votes: 11, due: 2 },
    { votes: 11, due: 2 },
  ]);
  const replica = await openReplica('n9', rules);
  await replica.insert([root, sides[0]!, { ...sides[1]!, marks: undefined }]);
  await replica.whenConflictsResolved();
  const [before, after] = [10, 11].map((value) => ({ kind: 'value', value }));
  expect(replica.explainConflict('card')).toMatchObject({
    count: 2,
    fields: [{ path: ['votes'], before, values: [after, after] }],
  });
});

it('keeps a tally of the greatest size through a merge, a resolution of many sides, an edit and PouchDB', async () => {
  const { root, sides } = await concurrentEdits(
    { votes: 0 },
    Array.from({ length: 6 }, (_, title) => ({ votes: 1, title })),
  );
  const crowd = Array.from({ length: 1_400 }, (_, at) => [
    `2-${`${at}`.padStart(10, '0')}~${`${at}`.padStart(10, 'a')}`,
    1,
  ]);
  const withCrowd = (side: ReplicatedRevision, title: number) => {
    const versions = JSON.parse(side.marks!);
    Object.assign(versions.members.votes.tally.runs, Object.fromEntries(crowd));
    return { ...side, body: documentEdit('card', { votes: 1_401, title }).body, marks: JSON.stringify(versions) };
  };
  const replica = await openReplica('n9', rules);
  await replica.insert([root, ...sides.map(withCrowd)]);
  await replica.whenConflictsResolved();
  const live = replica.explainConflict('card')!.sides.map(({ revision }) => revision);
  expect(live.map((side) => readBodyValue(replica, 'card', side))).toMatchObject(sides.map(() => ({ votes: 1_406 })));
  const resolution = { ...documentEdit('card', { votes: 1_406 }, live[0]), sides: live };
  const resolved: RevisionId = writtenRevisionOf((await replica.edit([resolution]))[0]);
  const edited = await writeDocument(replica, 'card', { votes: 1_407 }, resolved);
  expect(replica.fieldVersionsOf({ id: 'card', revision: edited })!.length).toBeGreaterThan(35_000);
  const generation = Number.parseInt(edited, 10);
  await replica.insert([
    replicatedRevision('card', generation, ['f'.repeat(32), revisionDigestOf(resolved)], { votes: 1_416 }),
  ]);
  await replica.whenConflictsResolved();
  expect(readBodyValue(replica, 'card')).toEqual({ votes: 1_417 });
});

it.each([
  { beside: 'a long text', large: { notes: 'key: "value"\n'.repeat(60_000) } },
  { beside: 'a set of 5,000 times', large: { voters: Array.from({ length: 5_000 }, (_, at) => new Date(at)) } },
])('counts the votes beside $beside', async ({ large }) => {
  const card = (votes: number) => JSON.parse(JSON.stringify({ ...large, votes }));
  const { root, sides } = await concurrentEdits(card(10), [card(11), card(11)]);
  const replica = await openReplica('n9', rules);
  await replica.insert([root, ...sides], { isCopy: true });
  await replica.whenConflictsResolved();
  expect(replica.openConflicts()).toBe(0);
  expect(readBodyValue(replica, 'card')).toMatchObject({ votes: 12 });
});

it.each([
  { votes: 10, joinsSides: true },
  { votes: 11, joinsSides: false },
])('lets a live text join its sides only if they have counted the same edits: %j', async ({ joinsSides, votes }) => {
  const edits = ['Buy milk', 'milk today'].map((text) => ({ votes, text }));
  const { root, sides } = await concurrentEdits({ votes: 10, text: 'milk' }, edits);
  // The editors save before the resolver has come to the document.
  const held = vi.spyOn(ConflictPolicyChooser.prototype, 'inForce').mockReturnValue(undefined);
  onTestFinished(() => held.mockRestore());
  const replica = await openReplica('n9', rules);
  await replica.insert([root, ...sides], { isCopy: true });
  const context = { database: () => replica, id: 'card', documentBytesMax: 1_000_000, limits: liveEditingLimits };
  const storage = new LiveDocumentStorage(context, new TimeSlicedYjsDoc());
  await storage.load({ checkCapacity() {}, onLoaded() {}, onErased() {} });
  expect((await storage.edit())?.sides !== undefined).toBe(joinsSides);
});

it('leaves a conflict between votes in a document that is too large for field versions', async () => {
  const large = Object.fromEntries(Array.from({ length: 2_500 }, (_, at) => [`field${at}`, 0]));
  const card = (votes: number) => ({ ...large, votes });
  const { root, sides } = await concurrentEdits(card(10), [card(11), card(11)]);
  const replica = await openReplica('n9', rules);
  await replica.insert([root, ...sides], { isCopy: true });
  await replica.whenConflictsResolved();
  expect(replica.openConflicts()).toBe(1);
});
