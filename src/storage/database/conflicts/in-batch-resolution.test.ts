import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  collectChanges,
  documentEdit,
  leaderlessTestConfig,
  openLeaderlessDatabase,
  openTestDatabases,
  readBodyValue,
  replicatedRevision,
  writeDocument,
} from '../../../../test/support/memory-database.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { HlcStamp } from '../../../core/document/hlc-stamp.ts';
import { mergeConflictingLeaves } from '../../../core/document/merge/merge-leaves.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import { createMemoryStore } from '../../store/memory-store.ts';
import type { Database } from '../database.ts';
import type { ReplicatedRevision } from '../model.ts';
import { applyReplicatedRevisions } from '../writing/apply-writes.ts';

const [a, b, c, d] = ['a', 'b', 'c', 'd'].map((digit) => digit.repeat(32)) as [string, string, string, string];
const at = (ms: number): HlcStamp => ({ ms, counter: 0, node: 'n9' });

function conflictsOf(database: Database, id: string): readonly RevisionId[] {
  const outcome = database.read(id, { conflicts: true });
  return outcome.kind === 'found' ? (outcome.document.conflicts ?? []) : [];
}

/** All revisions that a database sends to another one. */
async function toldBy(database: Database): Promise<ReplicatedRevision[]> {
  const { rows } = await collectChanges(database.changes({ since: '0', style: 'all_docs' }));
  return rows.flatMap(({ id }) =>
    database.readOpenRevisions(id, 'all', { path: true }).flatMap((leaf) => {
      if (leaf.kind !== 'found') return [];
      const { path, ...told } = leaf.document;
      return [{ ...told, path: path!, attachments: [] }];
    }),
  );
}

describe('last-write-wins', () => {
  const early = { ...replicatedRevision('x', 2, [b, a], { by: 'early' }), stamp: at(5) };
  const late = { ...replicatedRevision('x', 2, [c, a], { by: 'late' }), stamp: at(7) };

  it('resolves the conflict that an arrival makes, in the same batch, and after a crash it is there', async () => {
    const store = createMemoryStore();
    const database = await openLeaderlessDatabase({ store, resolver: 'last-write-wins' });
    await database.insert([late]);
    await database.insert([early]);
    for (const isCrashed of [false, true]) {
      const one = isCrashed ? await openLeaderlessDatabase({ store: store.crash() }) : database;
      expect(readBodyValue(one, 'x')).toEqual({ by: 'late' });
      expect(conflictsOf(one, 'x')).toEqual([]);
      const { rows } = await collectChanges(one.changes({ since: '0', style: 'all_docs' }));
      expect(rows).toMatchObject([{ id: 'x', deleted: false }]);
      const outcome = one.read('x', { path: true });
      expect(outcome).toMatchObject({ document: { parents: [`2-${c}`, `2-${b}`], stamp: at(7) } });
    }
  });

  it('makes the same of it everywhere', async () => {
    const [left, right] = [
      await openLeaderlessDatabase({ resolver: 'last-write-wins' }),
      await openLeaderlessDatabase({ resolver: 'last-write-wins' }),
    ];
    await left.insert([early, late]);
    await right.insert([late]);
    await right.insert([early]);
    const winners = [left, right].map((database) => database.read('x'));
    expect(winners[0]).toEqual(winners[1]);
  });

  it('lets a deletion win that is later, and not one that is earlier', async () => {
    for (const [stamp, kind] of [
      [at(9), 'deleted'],
      [at(1), 'found'],
    ] as const) {
      const database = await openLeaderlessDatabase({ resolver: 'last-write-wins' });
      await database.insert([late, { ...replicatedRevision('x', 4, [d, b, b, a], {}, true), stamp }]);
      expect(database.read('x').kind).toBe(kind);
    }
  });

  it('leaves a write on the winner alone', async () => {
    const database = await openLeaderlessDatabase({ resolver: 'last-write-wins' });
    const first = await writeDocument(database, 'x', { n: 1 });
    const second = await writeDocument(database, 'x', { n: 2 }, first);
    expect(database.read('x')).toMatchObject({ document: { revision: second } });
    expect(await database.edit([documentEdit('x', { n: 3 }, first)])).toMatchObject([{ error: { status: 409 } }]);
  });

  it('ends with one and the same revision wherever branches meet, in whatever order', async () => {
    const stamps = fc.array(fc.nat(3), { minLength: 2, maxLength: 4 });
    const meetings = fc.array(fc.tuple(fc.nat(2), fc.nat(2)), { maxLength: 6 });
    await fc.assert(
      fc.property(stamps, meetings, async (times, meet) => {
        const opened = [0, 1, 2].map(() => openLeaderlessDatabase({ resolver: 'last-write-wins' }));
        const replicas = await Promise.all(opened);
        for (const [index, ms] of times.entries()) {
          const revision = replicatedRevision('x', 1, [`${index}`.repeat(32)], { index });
          await replicas[index % 3]!.insert([{ ...revision, stamp: at(ms) }]);
        }
        const exchanges = [...meet, ...[0, 1, 2, 0, 1, 2].map((one) => [one, (one + 1) % 3] as const)];
        for (const [one, other] of exchanges) {
          await replicas[one]!.insert(await toldBy(replicas[other]!));
          await replicas[other]!.insert(await toldBy(replicas[one]!));
        }
        const winners = replicas.map((replica) => replica.read('x', { conflicts: true }));
        expect(winners[1]).toEqual(winners[0]);
        expect(winners[2]).toEqual(winners[0]);
        const roots = await Promise.all(replicas.map((one) => one.leaderless!.tree.sums(0, [0])));
        expect(new Set(roots.map(([root]) => root)).size).toBe(1);
      }),
      { numRuns: 25 },
    );
  });
});

describe('merge', () => {
  const root = replicatedRevision('x', 1, [a], { n: 1, m: 1 });

  it('puts together what branches changed in different fields since their common ancestor', async () => {
    const database = await openLeaderlessDatabase({ resolver: 'merge' });
    await database.insert([root, replicatedRevision('x', 2, [b, a], { n: 2, m: 1 })]);
    await database.insert([replicatedRevision('x', 2, [c, a], { n: 1, m: 2 })]);
    expect([readBodyValue(database, 'x'), conflictsOf(database, 'x')]).toEqual([{ n: 2, m: 2 }, []]);
  });

  it('keeps siblings that changed the same field, and those whose ancestor is not kept any more', async () => {
    const database = await openLeaderlessDatabase({ resolver: 'merge' });
    await database.insert([root, replicatedRevision('x', 2, [b, a], { n: 2, m: 1 })]);
    await database.insert([replicatedRevision('x', 2, [c, a], { n: 3, m: 1 })]);
    expect(conflictsOf(database, 'x')).toEqual([`2-${b}`]);
    await database.insert([replicatedRevision('y', 2, [b, a], { n: 2 }), replicatedRevision('y', 2, [c, a], { m: 2 })]);
    expect(conflictsOf(database, 'y')).toEqual([`2-${b}`]);
  });
});

describe('siblings', () => {
  it('are kept by a database that has no rule', async () => {
    const database = await openLeaderlessDatabase({ resolver: 'siblings' });
    await database.insert([replicatedRevision('x', 1, [a], { n: 1 }), replicatedRevision('x', 1, [b], { n: 1 })]);
    expect(conflictsOf(database, 'x')).toEqual([`1-${a}`]);
  });
});

describe('siblings that are too much for a batch', () => {
  const many = Object.fromEntries(Array.from({ length: 10_000 }, (_, index) => [`f${index}`, index]));

  it('are merged afterwards, into the revision that the rule makes of them', async () => {
    const database = await openLeaderlessDatabase({ resolver: 'merge' });
    const root = replicatedRevision('x', 1, [a], many);
    const sides = [b, c].map((id, ms) => ({
      ...replicatedRevision('x', 2, [id, a], { ...many, [id]: 1 }),
      stamp: at(ms),
    }));
    await database.insert([root, ...sides]);
    expect(conflictsOf(database, 'x')).toHaveLength(1);
    await database.whenConflictsResolved();
    const leaves = sides.map((side) => ({ ...side, attachments: [] }));
    const all = [...leaves, { ...root, attachments: [] }];
    const names = all
      .map(({ revision }) => revision)
      .sort()
      .reverse();
    const graph = parseRevisionHistory(names.join(`<${root.revision} `));
    const contentOf = (wanted: string) => all.find(({ revision }) => revision === wanted);
    const history = { graph, contentOf, fieldVersionsOf: () => undefined, digest: sha256Digest128 };
    const merge = mergeConflictingLeaves({ rule: 'merge', leaves, history, joinsAllSides: true });
    const { revision, stamp } = merge.kind === 'merged' ? merge.revision : expect.unreachable();
    expect(database.read('x', { conflicts: true })).toMatchObject({
      document: { revision, stamp, conflicts: undefined },
    });
  });

  it.each(['found', 'deleted'])('lose to the latest one afterwards, which is %s', async (kind) => {
    const database = await openLeaderlessDatabase({ resolver: 'last-write-wins' });
    const pad = 'x'.repeat(4_000_000);
    const sides = [...'12345678'].map((digit, ms) => ({
      ...replicatedRevision('x', 2, [digit.repeat(32), a], { digit, pad }, kind === 'deleted' && ms === 0),
      stamp: at(10 - ms),
    }));
    await database.insert(sides);
    expect(conflictsOf(database, 'x')).not.toEqual([]);
    await database.whenConflictsResolved();
    expect([database.read('x').kind, conflictsOf(database, 'x')]).toEqual([kind, []]);
    if (kind === 'found') expect(readBodyValue(database, 'x')).toMatchObject({ digit: '1' });
  });
});

describe('siblings that may not be merged at once', () => {
  const sides = [
    replicatedRevision('x', 1, [a], { left: 0, right: 0 }),
    replicatedRevision('x', 2, [b, a], { left: 1, right: 0 }),
    replicatedRevision('x', 2, [c, a], { left: 0, right: 1 }),
  ];

  it('are merged when the replica has bootstrapped', async () => {
    const databases = await openTestDatabases();
    let isBootstrapping = true;
    databases.holdMergesWhile(() => isBootstrapping);
    const database = await databases.create('carts', {
      incarnation: 'f00',
      replication: leaderlessTestConfig('merge'),
    });
    await database.insert(sides);
    await database.whenConflictsResolved();
    expect(conflictsOf(database, 'x')).toHaveLength(1);
    isBootstrapping = false;
    databases.resolveConflicts();
    await database.whenConflictsResolved();
    expect(readBodyValue(database, 'x')).toEqual({ left: 1, right: 1 });
  });

  it.each([
    ['stay if it has a function', { validate_doc_update: 'function () {}' }, { left: 0, right: 1 }],
    ['are merged if it has none', {}, { left: 1, right: 1 }],
  ])('because their batch has a design document %s', async (_, design, shown) => {
    const database = await openLeaderlessDatabase({ resolver: 'merge' });
    const arrivals = [...sides, replicatedRevision('_design/rules', 1, [d], design)];
    await database.submit((batch) => applyReplicatedRevisions(batch, arrivals, database.applySettings()));
    await database.whenConflictsResolved();
    expect(readBodyValue(database, 'x')).toEqual(shown);
  });
});
