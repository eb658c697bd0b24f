import fc from 'fast-check';
import { assert, expect, it } from 'vitest';
import { digest128 } from '../../runtime/digest.ts';
import type { Revision } from '../graph/revision.ts';
import { addRevision, emptyGraph } from '../graph/revision-graph.ts';
import type { JsonObject } from '../json/json-values.ts';
import { openBody, storedText } from './live-text.ts';
import { mergedText } from './merged-text.ts';
import { MergeStory } from './test-merges.ts';
import { ancestryOf } from './text-ancestry.ts';

function merged(base: JsonObject, ...sides: JsonObject[]): JsonObject {
  const merge = mergedText(sides, base, digest128);
  assert(merge !== 'conflict');
  return merge;
}

it.each([
  ['in two places', 'tea\neggs\nmilk\n', 'tea\neggs\nmilk\nham\n'],
  ['one after the other', 'tea\nmilk\neggs\n', 'tea\nmilk\neggs\nham\n'],
])(
  'lines that a device added %s are there once, when two nodes merged one revision each',
  (_, early, late) => {
    const base = { text: 'List\ntea\nmilk\n' };
    const other = { text: 'My List\ntea\nmilk\n' };
    const first = { text: `List\n${early}` };
    const merges = [first, { text: `List\n${late}` }].map((side) => merged(base, other, side));
    // The merges have two nearest common ancestors, and either may count as their base.
    for (const ancestor of [first, other])
      for (const sides of [merges, merges.toReversed()])
        expect(merged(ancestor, ...sides).text).toBe(`My List\n${late}`);
  },
);

it('a line stays although a line of the other side begins with its words', () => {
  const { text } = merged({ text: 'tea' }, { text: 'tea\nmilk' }, { text: 'tea\nmilk chocolate' });
  expect(String(text).split('\n').sort()).toEqual(['milk', 'milk chocolate', 'tea']);
});

it('merges of different revisions of a device come to its last text', () => {
  const change = fc.record({
    at: fc.integer({ min: 1, max: 4 }),
    kind: fc.constantFrom('line', 'word', 'delete'),
  });
  const story = fc.property(fc.tuple(change, change), fc.boolean(), (changes, hasState) => {
    let graph = emptyGraph;
    const bodies = new Map<Revision, JsonObject>();
    const add = (generation: number, body: JsonObject, ...parents: Revision[]) => {
      const revision = `${generation}-${bodies.size}` as Revision;
      bodies.set(revision, body);
      ({ graph } = addRevision(graph, { revision, parents, deleted: false, stored: true }));
      return revision;
    };
    const lines = ['List', 'tea', 'toast', 'meat'];
    const text = lines.join('\n');
    const base = hasState ? storedText(openBody({ text }, digest128)) : { text };
    const other = { ...base, text: `My ${text}` };
    let device = add(1, base);
    const side = add(2, other, device);
    const merges = changes.map(({ at, kind }, step) => {
      if (kind === 'delete') lines.splice(at, 1);
      else if (kind === 'line') lines.splice(at, 0, `t${step}t`);
      else lines[Math.min(at, lines.length - 1)] += ` t${step}t`;
      const body = { ...base, text: lines.join('\n') };
      device = add(2 + step, body, device);
      return add(3 + step, merged(base, other, body), device, side);
    });
    const ancestry = ancestryOf(graph, merges, (revision) => bodies.get(revision));
    const sides = merges.map((revision) => bodies.get(revision)!);
    expect(ancestry.bodies).toHaveLength(2);
    for (const ancestor of ancestry.bodies)
      expect(mergedText(sides, ancestor, digest128, ancestry)).toMatchObject({
        text: `My ${lines.join('\n')}`,
      });
  });
  fc.assert(story, { seed: 1, numRuns: 150 });
});

it.each([
  ['double a word', 'List\ntea\n', 'List\ntea\nham\n', 'List\ntea\nham roll\n'],
  ['lose a letter', 'List\ntea\nham', 'List\ntea', 'List\ntea rum'],
])('the conflict stays when the ancestors are gone and the merge would %s', (_, text, early, late) => {
  const merges = [early, late].map((side) => merged({ text }, { text: `My ${text}` }, { text: side }));
  expect(mergedText(merges, {}, digest128, { bodies: [], isComplete: false })).toBe('conflict');
});

it.each(['\n', '\r', '\r\n'])('two people may add the same word to different lines that end in %j', (end) => {
  const list = (...lines: string[]) => ({ text: lines.join(end) });
  const merge = merged(list('tea', 'milk'), list('hot tea', 'milk'), list('tea', 'hot milk'));
  expect(merge).toMatchObject(list('hot tea', 'hot milk'));
});

it('the conflict stays when the sides have the same new word in different places of a line', () => {
  const sides = [{ text: 'ham tea' }, { text: 'tea ham' }];
  expect(mergedText(sides, { text: 'tea' }, digest128)).toBe('conflict');
});

/** `TERCET_MERGE_SEEDS=1000` tries more stories. */
const seeds = Number(process.env.TERCET_MERGE_SEEDS ?? 15);
/**
 * A limit that docs/live-editing.md states. The guess for one side deletes a line and types it again, and the other side deletes that
 * line. Without their ancestor, the states look as if both had it deleted already, and the line comes back.
 */
const seedOfLimit = 681;
const busy = { changesMax: 3, devices: 3 };

it('every merge of merges is right or leaves the conflict, and the nodes come to an end', {
  timeout: 30_000 + seeds * 1_000,
}, () => {
  const ends = Array.from({ length: seeds }, (_, seed) => {
    const story = new MergeStory(seed, seed % 3 === 0 ? busy : {});
    const end = story.play();
    expect(story.wrong, `seed ${seed}`).toHaveLength(seed === seedOfLimit ? 1 : 0);
    return end;
  });
  expect(ends).not.toContain('endless');
  expect(ends.filter((end) => end === 'merged').length).toBeGreaterThan(seeds / 2);
});

it.each([
  ['at noon', 'at one', 'at two', /^at (onetwo|twoone)$/],
  ['abc', 'aXbc', 'abYc', /^aXbYc$/],
  ['room 14', 'room 24', 'room 15', /^conflict$/],
  ['room 10', 'room 11', 'room 12', /^conflict$/],
])(
  'changes of one word are merged only if each keeps its letters: %j became %j and %j',
  (text, one, other, wanted) => {
    const merge = mergedText([{ text: one }, { text: other }], { text }, digest128);
    expect(merge === 'conflict' ? merge : merge.text).toMatch(wanted);
  },
);

it('nodes that prefer different orders of the same lines stop merging', () => {
  expect(new MergeStory(603).play()).not.toBe('endless');
});

it.each([
  ['doubles no line that clashes, when the ancestors are gone', 800_170, busy],
  ['joins no new word to one that only the other side has replaced', 800_543, busy],
  [
    'joins no words because both sides deleted one elsewhere',
    950_192,
    { changesMax: 2, devices: 3, steps: 36 },
  ],
  ['joins no two words of one side', 1_950_191, { ...busy, steps: 36 }],
  ['moves no word of a clashing line into a line of its own', 900_372, { changesMax: 6 }],
])('a merge %s', (_, seed, kind) => {
  const story = new MergeStory(seed, kind);
  story.play();
  expect(story.wrong).toEqual([]);
});
