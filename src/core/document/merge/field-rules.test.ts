import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { sizeOfRun } from '../../../../test/runner/cases.ts';
import { MergingTestReplica } from '../../../../test/support/merging-replicas.ts';
import { ExactNumber } from '../json/exact-number.ts';
import type { JsonObject } from '../json/json-values.ts';
import { documentRuleScope, type FieldRules, ruleScopeAtPath } from './field-rules.ts';
import { withoutFutureTimes } from './field-versions.ts';

const rules: FieldRules = { n: 'counter', 'a.b.n': 'counter', tags: 'set', note: 'conflict', '*': 'latest' };

function created(document: JsonObject): MergingTestReplica {
  const node = new MergingTestReplica({ rules });
  node.put(document);
  return node;
}

const copyOf = (node: MergingTestReplica) => new MergingTestReplica({ rules }).pull(node);
const pouchOf = (node: MergingTestReplica) => new MergingTestReplica({ keepsFieldVersions: false }).pull(node);
const fieldVersionsOf = (node: MergingTestReplica) => node.fieldVersionsOf(node.live[0]!)!;

/** Each edit is made from the same revision, and later than the one before it. */
function merged(document: JsonObject, ...edits: (JsonObject | undefined)[]): readonly JsonObject[] {
  const node = created(document);
  const others = edits.map((edit, at) => {
    const other = Object.assign(copyOf(node), { nowMs: 1_000 * (at + 1) });
    other.put(edit);
    return other;
  });
  for (const other of others) node.pull(other);
  return node.resolveConflicts().sides;
}

it('takes the rule of the longest path, and of a name before a wildcard', () => {
  const scope = documentRuleScope({ '*': 'latest', '*.n': 'counter', 'a.*': 'set', b: 'conflict', 'c\\.d': 'set' });
  const ruleOf = (...path: string[]) => ruleScopeAtPath(scope, path).rule;
  const paths = [['x'], ['x', 'y', 'z'], ['b', 'n'], ['b', 'y'], ['a', 'n'], ['c.d'], ['_attachments', 'photo']];
  expect(paths.map((path) => ruleOf(...path)).join(' ')).toBe('latest latest counter conflict set set conflict');
});

it('adds whole numbers exactly, and decimal fractions as people do', () => {
  const large = 2 ** 53 - 1;
  expect(merged({ n: large - 1 }, { n: large }, { n: large }, { n: large })).toEqual([
    { n: new ExactNumber('9007199254740993') },
  ]);
  expect(merged({ n: 0 }, { n: 0.1 }, { n: 0.2 })).toEqual([{ n: 0.3 }]);
});

it('counts from nothing where a field, its object or its document is new', () => {
  const edit = { n: 1, a: { b: { n: 2 } }, tags: ['x'] };
  expect(merged({}, edit, edit)).toEqual([{ n: 2, a: { b: { n: 4 } }, tags: ['x'] }]);
  expect(
    created({ n: 1 })
      .pull(created({ n: 1 }))
      .resolveConflicts().sides,
  ).toEqual([{ n: 2 }]);
});

it('leaves a conflict for another type, a removal, and a text that people type together', () => {
  for (const other of [{ n: 'many' }, { n: null }, {}, { n: { up: 1 } }])
    expect(merged({ n: 1 }, { n: 2 }, other)).toHaveLength(2);
  expect(merged({ tags: ['a'] }, { tags: ['a', 'b'] }, { tags: 'a' })).toHaveLength(2);
  expect(merged({ text: '' }, { text: 'a', yjs: 'A' }, { text: 'b', yjs: 'B' })).toHaveLength(2);
  expect(merged({ title: '' }, { title: 'b' }, { title: 'a' }, {}, { title: { x: 1 } })).toEqual([{ title: { x: 1 } }]);
});

it('does not double a counter when two people undo one deletion, or resolve one conflict alike', () => {
  const node = created({ n: 5 });
  node.put(undefined);
  const other = copyOf(node);
  for (const each of [node, other]) each.put({ n: 5 });
  expect(node.pull(other).resolveConflicts().sides).toEqual([{ n: 5 }, { n: 5 }]);

  const [ann, ben] = [created({ n: 1 }), new MergingTestReplica({ rules })];
  ben.pull(ann).change({ n: 0 });
  ann.change({ n: 0 }).pull(ben);
  for (const each of [ben.pull(ann), ann]) each.put({ n: 0 }, [...each.live]);
  expect(ann.pull(ben).resolveConflicts().sides).toEqual([{ n: 0 }]);
});

it('counts the edits of PouchDB, also from a compacted revision, and leaves its latest values in conflict', () => {
  const node = created({ n: 1, title: '' }).change({ n: 2 });
  const [first, second] = [pouchOf(node).change({ n: 3 }).change({ n: 4 }), pouchOf(node).change({ title: 'b' })];
  node.change({ n: 12, title: 'a' }).compact().pull(first).resolveConflicts();
  expect(node.sides).toEqual([{ n: 14, title: 'a' }]);
  const { sides } = node.pull(second).resolveConflicts();
  expect(sides.map(({ n, title }) => `${n} ${title}`).sort()).toEqual(['14 a', '14 b']);
});

it('leaves a conflict where two nodes got edits of PouchDB in different portions', () => {
  const node = created({ n: 0 });
  const [pouch, other] = [pouchOf(node), copyOf(node)];
  other.pull(pouch.change({ n: 1 })).change({ n: 11 });
  node.pull(pouch.change({ n: 0 }));
  expect(node.pull(other).resolveConflicts().sides).toHaveLength(2);
});

it('counts a thousand writers of a nested counter, who arrive one by one and in a crowd', () => {
  const node = created({ a: { b: { n: 0 } } });
  const writers = Array.from({ length: 1_000 }, () => copyOf(node).change({ a: { b: { n: 1 } } }));
  for (const [at, writer] of writers.entries())
    if (node.pull(writer) && (at < 40 || at % 200 === 0)) node.resolveConflicts();
  expect(node.resolveConflicts().sides).toEqual([{ a: { b: { n: 1_000 } } }]);
  expect(fieldVersionsOf(node).length).toBeLessThan(30_000);
});

it('keeps one entry for a writer, however long two replicas are apart', () => {
  const node = Object.assign(created({ n: 0 }), { revisionsLimit: 10 });
  const other = Object.assign(copyOf(node), { revisionsLimit: 10 });
  for (let n = 1; n <= 100; n++) for (const each of [node, other]) each.change({ n }).resolveConflicts();
  expect(node.pull(other).resolveConflicts().sides).toEqual([{ n: 200 }]);
  expect(fieldVersionsOf(node).length).toBeLessThan(1_000);
});

it('folds old writers, counts a replica that has seen them, and leaves a conflict with one that has not', () => {
  const node = created({ n: 0 });
  const pouch = pouchOf(node);
  const away = new Map<number, MergingTestReplica>();
  // Each edit of PouchDB counts as a writer.
  for (let n = 1; n <= 1_520; n++) {
    pouch.change({ n });
    if (n % 100 === 0 || n === 1_520) node.pull(pouch);
    if (n === 100 || n === 1_400) away.set(n, copyOf(node).change({ n: n + 1 }));
  }
  expect(fieldVersionsOf(node)).toContain('folded');
  expect(node.pull(away.get(1_400)!).resolveConflicts().sides).toEqual([{ n: 1_521 }]);
  expect(node.pull(away.get(100)!).resolveConflicts().sides).toEqual([{ n: 1_521 }, { n: 101 }]);
});

it('ignores a tally that does not add up to its value, and a time in the future', () => {
  const node = created({ n: 0 });
  const forger = Object.assign(copyOf(node), { nowMs: 5_000 }).change({ n: 1 });
  const honest = fieldVersionsOf(forger);
  expect(withoutFutureTimes(honest, 5_000)).toBe(honest);
  expect(withoutFutureTimes(honest, 4_999)).not.toContain('5000');
  Object.assign(forger, { fieldVersionsOf: () => honest.replace('":1}', '":1000}') });
  const { sides } = node.change({ n: 2 }).pull(forger).resolveConflicts();
  expect(sides.map(({ n }) => n).sort()).toEqual([1, 2]);
});

it('comes to rest when a hundred voters leave a side each', () => {
  const node = created({ n: 0, note: 0 });
  const voters = Array.from({ length: 100 }, (_, at) => copyOf(node).change({ n: 1, note: at + 1 }));
  for (const voter of voters) node.pull(voter);
  expect(node.resolveConflicts().sides).toHaveLength(100);
  expect(node.sides[0]!.n).toBe(100);
  node.put(node.sides[0], node.live);
  expect(node.resolveConflicts().sides).toMatchObject([{ n: 100 }]);
});

it('lets no later removal of an object discard the votes inside it', () => {
  const withVotes = (n: number) => ({ a: { b: { n } } });
  expect(merged(withVotes(0), withVotes(1), {})).toHaveLength(2);
  expect(merged({ place: { x: 0 } }, { place: { x: 1 } }, {})).toEqual([{}]);
});

it('does not count a request twice that one node took before it knew the rules', () => {
  const node = created({ n: 0 });
  const unaware = new MergingTestReplica().pull(node);
  for (const each of [node, unaware]) each.put({ n: 1 }, undefined, { key: 'one vote' });
  expect(node.change({ n: 2 }).pull(unaware).resolveConflicts().sides).toEqual([{ n: 2 }, { n: 1 }]);
  node.put({ n: 2 }, node.live);
  const other = copyOf(node).change({ n: 3 });
  expect(node.change({ n: 3 }).pull(other).resolveConflicts().sides).toEqual([{ n: 4 }]);
});

it('counts a vote that meets the resolution of another field, however a person resolves it', () => {
  const resolutions: readonly ((node: MergingTestReplica) => unknown)[] = [
    (node) => node.put(node.sides[1], node.live),
    (node) => node.put({ ...node.sides[0], note: 'both' }, node.live),
    (node) => node.put(undefined, node.live.slice(0, 1)),
    (node) => node.put(undefined, node.live.slice(1)),
  ];
  for (const resolve of resolutions) {
    const node = created({ n: 0, note: '' });
    const other = copyOf(node).change({ n: 1, note: 'b' });
    node.change({ n: 1, note: 'a' }).pull(other).resolveConflicts();
    const voter = copyOf(node).change({ n: 3 }).resolveConflicts();
    resolve(node);
    const { note } = node.sides[0]!;
    expect(node.pull(voter).resolveConflicts().sides).toEqual([{ n: 3, note }]);
  }
});

it('keeps a document alive by a vote that a deletion has not seen, and deletes the votes that it has seen', () => {
  const node = created({ n: 0 });
  const voter = copyOf(node).change({ n: 10 });
  node.change({ n: 1 }).put(undefined);
  const undone = copyOf(node);
  undone.put({ n: 1 });
  expect(node.pull(voter).resolveConflicts().sides).toEqual([{ n: 11 }]);
  expect(undone.pull(voter).resolveConflicts().sides).toEqual([{ n: 1 }, { n: 10 }]);
});

it.each([
  { counts: 1 },
  { ends: [1] },
  ...[1, 'null', '{', '{"n":"x"}', '{"n":7}', '['.repeat(9_000)].map((body) => ({ body })),
])('takes no counts from a malformed tombstone: %#', (junk) => {
  const node = created({ n: 0 });
  const sender = copyOf(node).change({ n: 1 });
  const versions = JSON.parse(sender.fieldVersionsOf(sender.put(undefined))!);
  Object.assign('body' in junk ? versions.counts : versions, junk);
  Object.assign(sender, { fieldVersionsOf: () => JSON.stringify(versions) });
  expect(node.change({ n: 10 }).pull(sender).resolveConflicts().sides).toEqual([{ n: 10 }]);
});

it('throws for no field versions that a device may send', async () => {
  const unprintable = { toString: 1, valueOf: 1 };
  const junk = [null, true, -1, 1e300, 0.5, '', '1e99', [], [[0]], [0, 0, unprintable], [1e15, 0], {}, unprintable];
  const names = ['base', 'start', 'folded', 'runs', 'items', 'tally', 'times', 'outline', 'dropped', 'isDeletion'];
  const objectsIn = (value: unknown): JsonObject[] =>
    typeof value === 'object' && value ? [value as JsonObject, ...Object.values(value).flatMap(objectsIn)] : [];
  const changes = fc.array(fc.tuple(fc.nat(), fc.nat(), fc.constantFrom<unknown>(...junk)), { maxLength: 3 });
  const meet = (spoil: (versions: JsonObject) => void) => {
    const node = created({ n: 1, tags: ['a'], title: '' });
    const sender = copyOf(node).change({ n: 2, tags: ['a', 'b'], title: 'b' });
    const versions = JSON.parse(fieldVersionsOf(sender));
    spoil(versions);
    const text = withoutFutureTimes(JSON.stringify(versions), 0);
    Object.assign(sender, { fieldVersionsOf: () => text });
    const editor = copyOf(sender).change({ n: 3, tags: ['b'] });
    node.change({ n: 2, tags: [], title: 'a' }).pull(sender).resolveConflicts();
    node.compact().pull(editor.compact()).resolveConflicts();
  };
  meet((versions) => Object.assign(versions, { times: { a: unprintable } }));
  meet((versions) => {
    for (const each of objectsIn(versions)) if (each.runs) Object.assign(each, { folded: [0, 0, unprintable] });
  });
  const property = fc.property(changes, (all) =>
    meet((versions) => {
      for (const [where, which, value] of all) {
        const objects = objectsIn(versions);
        const object = objects[where % objects.length]!;
        const keys = [...Object.keys(object), ...names];
        Object.assign(object, { [keys[which % keys.length]!]: structuredClone(value) });
      }
    }),
  );
  await fc.assert(property, { numRuns: 5 * sizeOfRun(20, 1_000) });
}, 600_000);
