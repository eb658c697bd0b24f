/**
 * The law of a rule for a move, among replicas that know no upgrade: they agree and come to rest, and each value shows in some side
 * until a person replaces the side that shows it.
 */

import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { sizeOfRun } from '../../../../test/runner/cases.ts';
import { MergingTestReplica } from '../../../../test/support/merging-replicas.ts';
import { valueAtFieldPath } from '../json/field-paths.ts';
import type { JsonObject } from '../json/json-values.ts';

const flat = (title: unknown): JsonObject => ({ title });
const nested = (title: unknown): JsonObject => ({ label: { title } });
/** Each rule, with the fields that give a document a title in the new shape. */
const moves = [
  ['name -> title', flat],
  ['* -> title', flat],
  ['name -> label.title', nested],
  ['name -> label', nested],
] as const;
const shown = (side: JsonObject) => side.name ?? side.title ?? valueAtFieldPath(side, ['label', 'title']);

const steps = fc.record({
  action: fc.constantFrom('name', 'title', 'title', 'other', 'rewrite', 'settle', 'pull', 'pull', 'pull', 'compact'),
  isOfPouch: fc.constantFrom(false, false, true),
  node: fc.nat(2),
  /** A side to edit, or a node to pull from. */
  other: fc.nat(2),
});

it.for(moves)(
  'under %s, no old value hides one that its writer has not seen',
  { timeout: sizeOfRun(60_000, 1_200_000) },
  async ([rule, titled]) => {
    const rules = { '*': 'conflict', [rule]: 'conflict' } as const;
    const firsts = fc.constantFrom<JsonObject>({ name: 'milk' }, titled('milk'));
    await fc.assert(
      fc.property(firsts, fc.array(steps, { minLength: 5, maxLength: 20, size: 'max' }), (first, story) => {
        const author = new MergingTestReplica({ rules });
        author.put(first);
        const nodes = [0, 1, 2].map(() => new MergingTestReplica({ rules }).pull(author));
        const current = new Set<unknown>(['milk']);
        for (const [at, { action, isOfPouch, other, ...step }] of story.entries()) {
          const node = nodes[step.node]!;
          const writer = isOfPouch ? new MergingTestReplica({ keepsFieldVersions: false }).pull(node) : node;
          const [side, parent] = [writer.sides[other % writer.live.length]!, writer.live[other % writer.live.length]!];
          const { name: _, ...withoutName } = side;
          if (action === 'name' || action === 'title') {
            current.delete(shown(side));
            current.add(`text ${at}`);
            const text = `text ${at}`;
            writer.put(action === 'name' ? { ...side, name: text } : { ...withoutName, ...titled(text) }, [parent]);
          } else if (action === 'other') writer.put({ ...side, [`field ${at}`]: 1 }, [parent]);
          else if (action === 'rewrite') writer.put({ ...withoutName, ...titled(shown(side)) }, [parent]);
          else if (action === 'settle' && !isOfPouch) {
            for (const each of node.sides) if (shown(each) !== shown(side)) current.delete(shown(each));
            node.put(side, node.live);
          } else if (action === 'pull') node.pull(nodes[other]!);
          else if (action === 'compact') node.compact();
          if (isOfPouch) node.pull(writer);
          node.resolveConflicts();
        }
        const mergesAfterRound = () =>
          nodes.map((node, at) => node.pull(nodes[(at + 1) % nodes.length]!).resolveConflicts().merges.size);
        for (let round = 0; round < 8; round++) mergesAfterRound();
        expect(mergesAfterRound()).toEqual(mergesAfterRound());
        for (const node of nodes) expect(node.live).toEqual(nodes[0]!.live);
        expect(nodes[0]!.sides.map(shown)).toEqual(expect.arrayContaining([...current]));
      }),
      { numRuns: sizeOfRun(100, 2_500) },
    );
  },
);

function mergedSidesOf(rules: readonly string[], first: JsonObject, edits: readonly JsonObject[]) {
  const options = { rules: Object.fromEntries(rules.map((rule) => [rule, 'conflict' as const])) };
  const node = new MergingTestReplica(options);
  node.put(first);
  const writers = edits.map(() => new MergingTestReplica(options).pull(node));
  for (const [at, writer] of writers.entries()) {
    writer.put(edits[at]!);
    node.pull(writer);
  }
  node.resolveConflicts();
  return node.sides;
}

it('a new value stays in some side if each side holds another old field', () => {
  // Other values give other revisions, and so another order of the sides.
  for (let value = 1; value <= 20; value++) {
    const edits = [{ a: value }, { b: value }, { a: value, b: value, title: 'soy' }];
    const sides = mergedSidesOf(['a -> title', 'b -> title'], { a: 0, b: 0 }, edits);
    expect(sides.map(({ title }) => title)).toContain('soy');
  }
});

it('the side with the old value takes the fields beside the new one', () => {
  const edits = [{ name: 'oat' }, { label: { owner: 'anna', title: 'soy' } }];
  const sides = mergedSidesOf(['name -> label.title'], { name: 'milk' }, edits);
  expect(new Set(sides)).toEqual(new Set([{ label: { owner: 'anna' }, name: 'oat' }, edits[1]]));
});

it('the side with a contested old field keeps the other one that the new field is made of', () => {
  const edits = [{ first: 'Ann', last: 'Lee' }, { full: 'Anna Li' }];
  const sides = mergedSidesOf(['first -> full', 'last -> full'], { first: 'Anna', last: 'Lee' }, edits);
  expect(new Set(sides)).toEqual(new Set(edits));
});

it('an old name does not spread to a side whose title is contested inside the new object', () => {
  const rules = { 'name -> label': 'conflict' } as const;
  const node = new MergingTestReplica({ rules });
  node.put(nested('milk'));
  const other = new MergingTestReplica({ rules }).pull(node);
  node.put({ label: { color: 'red', title: 'soy' } });
  other.put(nested('rice'));
  node.pull(other).resolveConflicts();
  const [first, second] = node.sides;
  node.put({ ...first, name: 'oat' }, [node.live[0]!]);
  node.resolveConflicts();
  expect(new Set(node.sides.map(shown))).toEqual(new Set(['oat', shown(second!)]));
});

it.for(moves)('under %s, an old name does not spread to a value that a person has chosen', ([rule, titled]) => {
  const rules = { '*': 'conflict', [rule]: 'conflict' } as const;
  const node = new MergingTestReplica({ rules });
  node.put(titled('milk'));
  const [old, late] = [new MergingTestReplica({ rules }).pull(node), new MergingTestReplica({ rules }).pull(node)];
  const sideWith = (value: string) => node.sides.findIndex((side) => shown(side) === value);
  node.put(titled('soy'));
  node.pull(old.change({ name: 'oat' })).resolveConflicts();
  node.put(node.sides[sideWith('soy')], node.live);
  node.pull(late.change(titled('rice'))).resolveConflicts();
  node.put({ ...node.sides[sideWith('rice')], name: 'tea' }, [node.live[sideWith('rice')]!]);
  expect(new Set(node.resolveConflicts().sides.map(shown))).toEqual(new Set(['soy', 'tea']));
});

it('after many choices, the later write of an old app still replaces the value', () => {
  const rules = { '*': 'conflict', 'name -> title': 'conflict' } as const;
  const node = new MergingTestReplica({ rules }).change({ title: 'milk' });
  const copy = () => new MergingTestReplica({ rules }).pull(node);
  for (let round = 0; round < 20; round++) {
    const old = copy().change({ name: `old ${round}` });
    node
      .change({ title: `new ${round}` })
      .pull(old)
      .resolveConflicts();
    node.put({ title: `new ${round}` }, node.live);
  }
  const old = copy().change({ name: 'oat' });
  expect(
    old
      .pull(node.change({ note: 1 }))
      .resolveConflicts()
      .sides.map(shown),
  ).toEqual(['oat']);
});

it('replicas come to rest if one has got a moved counter without its field versions', () => {
  const rules = { count: 'counter', 'likes -> count': 'conflict' } as const;
  const [one, other] = [new MergingTestReplica({ rules }), new MergingTestReplica({ rules })];
  const byPouch = (fields: JsonObject, at: number) => {
    const pouch = new MergingTestReplica({ keepsFieldVersions: false }).pull(one);
    pouch.put({ ...pouch.sides[at], ...fields }, [pouch.live[at]!]);
    one.pull(pouch).resolveConflicts();
  };
  one.put({ count: 1 });
  other.pull(one);
  one.put({ count: 1, a: 1 });
  byPouch({}, 0);
  other.pull(one, false).put({ count: 1, a: 1, likes: 3 });
  one.put({ count: 1, a: 1, likes: 5 });
  one.pull(other).resolveConflicts().compact();
  other.put({ count: 1, a: 1, b: 1, likes: 3 });
  other.put({ count: 3, a: 1, b: 1 });
  byPouch(
    { c: 1 },
    one.sides.findIndex(({ likes }) => likes === 5),
  );
  const mergesAfterRound = () => [one.pull(other), other.pull(one)].map((node) => node.resolveConflicts().merges.size);
  for (let round = 0; round < 8; round++) mergesAfterRound();
  expect(mergesAfterRound()).toEqual(mergesAfterRound());
});
