import { setImmediate } from 'node:timers/promises';
import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { sizeOfRun } from '../../../../test/runner/cases.ts';
import {
  documentEdit,
  openLeaderlessDatabase,
  openTestDatabases,
  readBodyValue,
  replicatedRevision,
} from '../../../../test/support/memory-database.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { textMergeFunctions } from '../../../core/document/text/text-merge-rule.ts';
import { createMemoryStore } from '../../store/memory-store.ts';
import type { Database } from '../database.ts';
import type { ReplicatedRevision } from '../model.ts';
import type { ConflictResolverSetting } from '../settings.ts';
import { BackgroundConflictResolver } from './background-resolver.ts';

async function openNode(name: string, resolver: ConflictResolverSetting): Promise<Database> {
  const database = await (await openTestDatabases(undefined, undefined, undefined, name)).create('notes');
  await database.setResolver(resolver);
  return database;
}

const origin = { start: 1, ids: ['00'.repeat(16)] };
const root = replicatedRevision('plan', 1, origin.ids, { a: 0, b: 0, c: 0 });

const stamped = (revision: ReplicatedRevision, ms: number) => ({ ...revision, stamp: { ms, counter: 0, node: 'n9' } });

/** All leaves of the document, as nodes copy them. With `isTree`, as a client brings them that knows only trees. */
function leavesOf(database: Database, isTree = false): ReplicatedRevision[] {
  return database.readOpenRevisions('plan', 'all', { path: true }).flatMap((leaf) => {
    if (leaf.kind === 'missing') return [];
    const { body, deleted, id, parents, path, revision, stamp } = leaf.document;
    const known = { id, revision, path: path!, deleted, body, attachments: [] };
    return [isTree ? { ...known, from: { user: undefined } } : { ...known, parents, stamp }];
  });
}

function sidesOf(database: Database): readonly string[] {
  const { conflicts = [], revision } = database.read('plan', { conflicts: true }) as never;
  return [revision, ...conflicts];
}

function shownBy(database: Database): object {
  const found = database.read('plan', { conflicts: true });
  if (found.kind !== 'found') return found;
  const { conflicts, revision } = found.document;
  return { revision, conflicts, body: readBodyValue(database, 'plan') };
}

/** The leaves that the node lacks. A replicator asks for these first. */
function missingOf(node: Database, leaves: readonly ReplicatedRevision[]): readonly ReplicatedRevision[] {
  const wanted = new Map([['plan', leaves.map(({ revision }) => revision)]]);
  const missing = node.revisionsDifference(wanted).get('plan')?.missing ?? [];
  return leaves.filter(({ revision }) => missing.includes(revision));
}

/** The copies between nodes in one round. All leaves of the round are read before any is written. */
type Round = readonly { readonly from: number; readonly to: number; readonly isTree: boolean }[];

async function exchange(nodes: readonly Database[], round: Round): Promise<void> {
  const told = round.map(({ from, isTree, to }) => ({ to, leaves: leavesOf(nodes[from]!, isTree) }));
  await Promise.all(told.map(({ leaves, to }) => nodes[to]!.insert(missingOf(nodes[to]!, leaves))));
  await Promise.all(nodes.map((node) => node.whenConflictsResolved()));
}

const ring: Round = [0, 1, 2].map((from) => ({ from, to: (from + 1) % 3, isTree: false }));

/** Repeats the round until no node gets a new revision. Returns the number of rounds. */
async function roundsUntilQuiet(nodes: readonly Database[], round: Round): Promise<number> {
  for (let rounds = 0; rounds < 30; rounds += 1) {
    const before = nodes.map(({ place }) => place).join();
    await exchange(nodes, round);
    if (nodes.map(({ place }) => place).join() === before) return rounds;
  }
  throw new Error('the nodes go on merging');
}

it('shows no side that wins without the last write of this node, not even for a moment', async () => {
  const node = await openNode('n1', 'merge');
  await node.insert([root]);
  await node.edit([documentEdit('plan', { a: 1, b: 0, c: 0 }, root.revision)]);
  await node.insert([replicatedRevision('plan', 3, ['y', 'x', ...origin.ids], { a: 0, b: 2, c: 0 })]);
  expect(shownBy(node)).toMatchObject({ body: { a: 1, b: 2, c: 0 } });
});

const names = ['n1', 'n2', 'n3'];

describe.each(['last-write-wins', 'merge', 'text'] as const)(
  'nodes that resolve by %s at the same moment',
  (resolver) => {
    const change = fc.record({
      node: fc.nat(2),
      field: fc.constantFrom('a', 'b', 'c', 'd'),
      value: fc.nat(2),
      isDeletion: fc.boolean(),
    });
    const link = fc.record({ from: fc.nat(2), to: fc.nat(2), isTree: fc.boolean() });

    it('come to the same document, and to rest, whatever they hear in whichever order', async () => {
      const story = fc.array(fc.oneof(change, fc.array(link, { maxLength: 3 })), { maxLength: 12 });
      await fc.assert(
        fc.property(story, async (steps) => {
          const nodes = await Promise.all(names.map((name) => openNode(name, resolver)));
          // A save that changes nothing has the time of its parent, so the root needs one.
          for (const node of nodes) await node.insert([stamped(root, Date.now() - 1_000)]);
          for (const step of steps) {
            if (Array.isArray(step)) await exchange(nodes, step);
            else {
              const node = nodes[step.node]!;
              const found = node.read('plan');
              if (found.kind !== 'found') continue;
              const body = { ...(readBodyValue(node, 'plan') as object), [step.field]: step.value };
              await node.edit([
                documentEdit('plan', body, found.document.revision, step.isDeletion && step.value === 0),
              ]);
            }
          }
          await roundsUntilQuiet(nodes, ring);
          expect(shownBy(nodes[1]!)).toEqual(shownBy(nodes[0]!));
          expect(shownBy(nodes[2]!)).toEqual(shownBy(nodes[0]!));
          const isTimed = steps.every((step) => !Array.isArray(step) || step.every(({ isTree }) => !isTree));
          if (resolver === 'last-write-wins' && isTimed) expect(nodes[0]!.openConflicts()).toBe(0);
        }),
        { numRuns: sizeOfRun(25, 500) },
      );
    });

    it('make no merges for ever where each hears of one neighbour only', async () => {
      const nodes = await Promise.all(names.map((name) => openNode(name, resolver)));
      for (const [at, node] of nodes.entries()) {
        await node.insert([root]);
        await node.edit([documentEdit('plan', { a: 0, b: 0, c: 0, [names[at]!]: at }, root.revision)]);
      }
      expect(await roundsUntilQuiet(nodes, ring)).toBeLessThan(8);
      expect(nodes.map((node) => sidesOf(node).length)).toEqual([1, 1, 1]);
      const merged = { a: 0, b: 0, c: 0, n1: 0, n2: 1, n3: 2 };
      const expected = resolver === 'last-write-wins' ? { n3: 2 } : merged;
      expect(readBodyValue(nodes[0]!, 'plan')).toMatchObject(expected);
    });
  },
);

describe('a deletion that meets an edit under last-write-wins', () => {
  const earlyEdit = stamped(replicatedRevision('plan', 2, ['e'.repeat(32), ...origin.ids], { a: 1 }), 5);
  const deletion = documentEdit('plan', {}, root.revision, true);

  async function outcome(database: Database): Promise<string> {
    await database.whenConflictsResolved();
    return database.read('plan').kind;
  }

  it.each([
    [5, 'deleted'],
    [2 ** 47, 'found'],
  ])('wins if it is later: with an edit at %i the document is %s', async (ms, kind) => {
    const database = await openNode('n1', 'last-write-wins');
    await database.insert([root]);
    await database.edit([deletion]);
    await database.insert([stamped(earlyEdit, ms)]);
    expect(await outcome(database)).toBe(kind);
  });

  it('wins after a restart that came before the rule', async () => {
    const store = createMemoryStore();
    const database = await (await openTestDatabases(store)).create('notes');
    await database.setResolver('last-write-wins');
    await database.insert([root]);
    await database.edit([deletion]);
    const looking = vi.spyOn(BackgroundConflictResolver.prototype, 'wake').mockReturnValue();
    await database.insert([earlyEdit]);
    expect(await outcome(database)).toBe('found');
    looking.mockRestore();
    expect(await outcome((await openTestDatabases(store.crash())).get('notes'))).toBe('deleted');
  });

  it('does not win if it was made under another rule, or by a build that did not say what it deletes', async () => {
    const database = await openNode('n1', 'keep');
    await database.insert([root]);
    await database.edit([deletion]);
    await database.insert([earlyEdit]);
    await database.setResolver('last-write-wins');
    expect(await outcome(database)).toBe('found');
  });

  it.each([
    ['multi-leader', () => openNode('n1', 'last-write-wins')],
    ['leaderless', () => openLeaderlessDatabase({ resolver: 'last-write-wins' })],
  ])('does not win if it ends one side of a conflict in a %s database', async (_, open) => {
    const database = await open();
    const untimed = replicatedRevision('plan', 2, ['f'.repeat(32), ...origin.ids], { a: 2 });
    await database.insert([root, earlyEdit, untimed]);
    await database.whenConflictsResolved();
    await database.edit([documentEdit('plan', {}, untimed.revision, true)]);
    expect([await outcome(database), readBodyValue(database, 'plan')]).toEqual(['found', { a: 1 }]);
  });

  it('costs other writes no search', async () => {
    const database = await openNode('n1', 'last-write-wins');
    await database.insert([root]);
    await database.edit([deletion]);
    await database.insert([stamped(earlyEdit, 2 ** 47)]);
    await database.whenConflictsResolved();
    const looking = vi.spyOn(BackgroundConflictResolver.prototype, 'wake');
    await database.edit([documentEdit('other', {})]);
    expect(looking).not.toHaveBeenCalled();
  });
});

describe('nodes that resolve texts', () => {
  const place = fc.constantFrom('first', 'last');
  const story = fc.array(
    fc.oneof(
      fc.record({ node: fc.nat(2), place }),
      fc.array(fc.record({ from: fc.nat(2), to: fc.nat(2), isTree: fc.constant(false) }), { maxLength: 3 }),
    ),
    { maxLength: 10 },
  );

  it('rest after a slow merge, and then merge together the sides that came meanwhile', async () => {
    const node = await openNode('n1', 'text');
    const { mergeTextFields } = textMergeFunctions;
    let nowMs = performance.now();
    vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
    const merging = vi.spyOn(textMergeFunctions, 'mergeTextFields').mockImplementation((...given) => {
      nowMs += 25;
      return mergeTextFields(...given);
    });
    await node.insert([replicatedRevision('plan', 1, origin.ids, { text: 'begun' })]);
    const lines = Array.from({ length: 10 }, (_, at) => `line${at}`);
    for (const [at, line] of lines.entries()) {
      await node.insert([replicatedRevision('plan', 2, [`a${at}`, ...origin.ids], { text: `begun\n${line}` })]);
      for (const _ of lines) await setImmediate();
    }
    await node.whenConflictsResolved();
    const { text } = readBodyValue(node, 'plan') as { readonly text: string };
    expect(text.split('\n').toSorted()).toEqual(['begun', ...lines]);
    expect(merging.mock.calls.length).toBeLessThan(lines.length - 1);
  });

  it('keep each word that anybody wrote, once, whatever they hear in whichever order', async () => {
    // Merges that take no time need no rest.
    vi.spyOn(performance, 'now').mockReturnValue(0);
    await fc.assert(
      fc.property(story, async (steps) => {
        const nodes = await Promise.all(names.map((name) => openNode(name, 'text')));
        for (const node of nodes) await node.insert([replicatedRevision('plan', 1, origin.ids, { text: 'begun' })]);
        for (const node of nodes) await node.edit([documentEdit('plan', { text: 'begun alike' }, root.revision)]);
        const words = ['begun', 'alike'];
        for (const [at, step] of steps.entries()) {
          if (Array.isArray(step)) {
            await exchange(nodes, step);
            continue;
          }
          const node = nodes[step.node]!;
          const { revision } = (node.read('plan') as { readonly document: { readonly revision: RevisionId } }).document;
          const body = readBodyValue(node, 'plan') as { readonly text: string };
          words.push(`w${at}`);
          const text = step.place === 'first' ? `w${at} ${body.text}` : `${body.text} w${at}`;
          await node.edit([documentEdit('plan', { ...body, text }, revision)]);
        }
        await roundsUntilQuiet(nodes, ring);
        for (const node of nodes) {
          expect(shownBy(node)).toEqual(shownBy(nodes[0]!));
          expect(node.openConflicts()).toBe(0);
          const { text } = readBodyValue(node, 'plan') as { readonly text: string };
          expect(text.split(' ').toSorted()).toEqual(words.toSorted());
        }
      }),
      { numRuns: 30 },
    );
  }, 60_000);
});

describe('two people who make the same change of a text apart', () => {
  type Way = 'node' | 'device';
  const ways = (['node', 'device'] as const).flatMap((ann) =>
    (['node', 'device'] as const).map((ben) => [ann, ben] as const),
  );

  async function write(node: Database, way: Way, text: unknown, digit: string): Promise<void> {
    const [{ path, revision }] = leavesOf(node) as [ReplicatedRevision];
    const body = { ...(readBodyValue(node, 'plan') as object), text };
    if (way === 'node') await node.edit([documentEdit('plan', body, revision)]);
    else await node.insert([replicatedRevision('plan', path.start + 1, [digit.repeat(32), ...path.ids], body)]);
  }

  describe.each(ways)('on a %s and on a %s', (annsWay, bensWay) => {
    it.each([
      ['milk', ['milk, eggs'], 'milk, eggs', 'milk, eggs'],
      ['milk', ['milk, eggs', 'milk'], 'milk, eggs', 'milk, eggs'],
      ['milk', ['milk, eggs', 'tea, milk, eggs'], 'milk, eggs', 'tea, milk, eggs'],
      ['[ ] milk', ['[x] milk'], '[x] milk', '[x] milk'],
      ['[ ] milk', ['[x] milk', '[ ] milk'], '[x] milk', '[x] milk'],
      [{ en: 'a' }, [{ en: 'b', ko: 'c' }], { en: 'b' }, { en: 'b', ko: 'c' }],
    ])('have it once: %j became %j and %j', async (before, anns, bens, merged) => {
      const nodes = await Promise.all(names.map((name) => openNode(name, 'text')));
      for (const node of nodes) await node.edit([documentEdit('plan', { text: before })]);
      for (const text of anns) await write(nodes[0]!, annsWay, text, 'a');
      await write(nodes[1]!, bensWay, bens, 'b');
      await roundsUntilQuiet(nodes, ring);
      for (const node of nodes) expect(shownBy(node)).toMatchObject({ body: { text: merged } });
      expect(nodes.map((node) => node.openConflicts())).toEqual([0, 0, 0]);
    });
  });
});

describe('a rule that is chosen later', () => {
  it('resolves what is there, and another rule what the first one could not', async () => {
    const database = await openNode('n1', 'keep');
    await database.insert([root]);
    const clash = [1, 2].map((a) =>
      replicatedRevision('plan', 2, [`${a}`.repeat(32), ...origin.ids], { a, b: 0, c: 0 }),
    );
    await database.insert(clash.map(stamped));
    await database.whenConflictsResolved();
    expect(database.openConflicts()).toBe(1);
    await database.setResolver('merge');
    await database.whenConflictsResolved();
    expect(database.openConflicts()).toBe(1);
    await database.setResolver('last-write-wins');
    await database.whenConflictsResolved();
    expect(database.openConflicts()).toBe(0);
  });

  it('merges nothing that functions of design documents would have to judge', async () => {
    const database = await openNode('n1', 'merge');
    await database.edit([documentEdit('_design/rules', { validate_doc_update: 'function () {}' })]);
    const sides = ['b', 'c'].map((field, n) =>
      replicatedRevision('plan', 2, [`${n + 1}`.repeat(32), ...origin.ids], { a: 0, b: 0, c: 0, [field]: 1 }),
    );
    await database.insert([root, ...sides.map(stamped)]);
    await database.whenConflictsResolved();
    expect(database.openConflicts()).toBe(1);
    await database.setResolver('last-write-wins');
    await database.whenConflictsResolved();
    expect(database.openConflicts()).toBe(0);
  });

  it('resolves thousands of sides of one document, some at a time', async () => {
    const count = sizeOfRun(2_500, 10_000);
    const database = await openNode('n1', 'keep');
    await database.insert([root]);
    const tips = Array.from({ length: count }, (_, n) =>
      replicatedRevision('plan', 2, [n.toString(16).padStart(32, '0'), ...origin.ids], { n }),
    );
    await database.insert(tips.map(stamped));
    expect((await database.conflicts({ limit: 1 })).rows[0]?.count).toBe(count);
    await database.setResolver('last-write-wins');
    await database.whenConflictsResolved();
    expect(database.openConflicts()).toBe(0);
    expect(readBodyValue(database, 'plan')).toEqual({ n: count - 1 });
    // None of the ended leaves comes back.
    const { place } = database;
    await database.insert(tips.slice(0, 10));
    expect(database.place).toBe(place);
  });
});

it('lets only a few databases begin their merges at once when a bootstrap ends, and reaches them all', async () => {
  const store = createMemoryStore();
  const databases = await openTestDatabases(store);
  let isBootstrapping = true;
  databases.holdMergesWhile(() => isBootstrapping);
  for (let at = 0; at < 200; at += 1) await (await databases.create(`person-${at}`)).setResolver('merge');
  const scans = vi.spyOn(store, 'scan');
  isBootstrapping = false;
  databases.resolveConflicts();
  expect(scans.mock.calls.length).toBeLessThan(50);
  await vi.waitUntil(() => scans.mock.calls.length === 2 * databases.count);
});
