import * as fc from 'fast-check';
import { simpleDiffString } from 'lib0/diff';
import { assert, describe, expect, it } from 'vitest';
import { sha256Digest128 } from '../../runtime/digest.ts';
import type { RevisionId } from '../graph/revision.ts';
import { addRevision, emptyRevisionGraph } from '../graph/revision-graph.ts';
import { looksLikeDerivedTombstone } from '../graph/tree-projection.ts';
import type { JsonObject } from '../json/json-values.ts';
import { listConcurrentLineEdits } from './concurrent-line-edits.ts';
import {
  attachCrdtState,
  decodeStoredYjsState,
  textFieldOfDocumentBody,
  yjsDocOfDocumentBody,
  yjsDocToBodyFields,
} from './shared-text.ts';
import { findTextMergeAncestry } from './text-ancestry.ts';
import { recordTextAuthorship } from './text-authorship.ts';
import { mergeTextFields } from './text-merge.ts';

const unversioned = { digest: sha256Digest128, fieldVersionsOf: () => undefined };

/** The ancestry of sides that all come from this body. */
const from = (base: JsonObject) => ({ bodies: [base], text: textFieldOfDocumentBody(base) });

function merged(base: JsonObject, ...sides: JsonObject[]): JsonObject {
  const merge = mergeTextFields(sides, from(base), sha256Digest128);
  assert(merge !== 'conflict');
  return merge;
}

/** A write of a whole text, as a node stores it. */
function put(before: JsonObject, text: string, writer: string): JsonObject {
  const bytes = (body: JsonObject) => new TextEncoder().encode(JSON.stringify(body));
  const body = attachCrdtState(bytes({ text }), bytes(before), { always: true, digest: sha256Digest128, writer });
  return JSON.parse(new TextDecoder().decode(body));
}

it.each([
  ['in two places', 'tea\neggs\nmilk\n', 'tea\neggs\nmilk\nham\n'],
  ['one after the other', 'tea\nmilk\neggs\n', 'tea\nmilk\neggs\nham\n'],
])('lines that a device added %s are there once, when two nodes merged one revision each', (_, early, late) => {
  const base = { text: 'List\ntea\nmilk\n' };
  const other = { text: 'My List\ntea\nmilk\n' };
  const first = { text: `List\n${early}` };
  const merges = [first, { text: `List\n${late}` }].map((side) => merged(base, other, side));
  // The merges have two nearest common ancestors, and either may count as their base.
  for (const ancestor of [first, other])
    for (const sides of [merges, merges.toReversed()]) expect(merged(ancestor, ...sides).text).toBe(`My List\n${late}`);
});

it('a line stays although a line of the other side begins with its words', () => {
  const { text } = merged({ text: 'tea' }, { text: 'tea\nmilk' }, { text: 'tea\nmilk chocolate' });
  expect(String(text).split('\n').sort()).toEqual(['milk', 'milk chocolate', 'tea']);
});

it('merges of different revisions of a device come to its last text', async () => {
  const change = fc.record({ at: fc.integer({ min: 1, max: 4 }), kind: fc.constantFrom('line', 'word', 'delete') });
  const story = fc.property(fc.tuple(change, change), fc.boolean(), (changes, hasState) => {
    let graph = emptyRevisionGraph;
    const bodies = new Map<RevisionId, JsonObject>();
    const add = (generation: number, body: JsonObject, ...parents: RevisionId[]) => {
      const revision = `${generation}-${bodies.size}` as RevisionId;
      bodies.set(revision, body);
      ({ graph } = addRevision(graph, { revision, parents, deleted: false, stored: true }));
      return revision;
    };
    const lines = ['List', 'tea', 'toast', 'meat'];
    const text = lines.join('\n');
    const base = hasState ? yjsDocToBodyFields(yjsDocOfDocumentBody({ text }, sha256Digest128)) : { text };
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
    const ancestry = findTextMergeAncestry(
      { ...unversioned, graph, bodyOf: (revision) => bodies.get(revision) },
      merges,
    );
    const sides = merges.map((revision) => bodies.get(revision)!);
    expect(ancestry.bodies).toHaveLength(2);
    expect(mergeTextFields(sides, ancestry, sha256Digest128)).toMatchObject({ text: `My ${lines.join('\n')}` });
  });
  await fc.assert(story, { seed: 1, numRuns: 150 });
});

it.each([
  ['double a word', 'List\ntea\n', 'List\ntea\nham\n', 'List\ntea\nham roll\n'],
  ['lose a letter', 'List\ntea\nham', 'List\ntea', 'List\ntea rum'],
])('the conflict stays when the ancestors are gone and the merge would %s', (_, text, early, late) => {
  const merges = [early, late].map((side) => merged({ text }, { text: `My ${text}` }, { text: side }));
  expect(mergeTextFields(merges, { bodies: [] }, sha256Digest128)).toBe('conflict');
});

it.each(['\n', '\r', '\r\n'])('two people may add the same word to different lines that end in %j', (end) => {
  const list = (...lines: string[]) => ({ text: lines.join(end) });
  const merge = merged(list('tea', 'milk'), list('hot tea', 'milk'), list('tea', 'hot milk'));
  expect(merge).toMatchObject(list('hot tea', 'hot milk'));
});

it('the conflict stays when the sides have the same new word in different places of a line', () => {
  const sides = [{ text: 'ham tea' }, { text: 'tea ham' }];
  expect(mergeTextFields(sides, from({ text: 'tea' }), sha256Digest128)).toBe('conflict');
});

it.each([
  ['at noon', 'at one', 'at two'],
  ['abc', 'aXbc', 'abYc'],
  ['room 14', 'room 24', 'room 15'],
  ['room 10', 'room 11', 'room 12'],
  ['six', 'seven', 'eight'],
  ['tea\nrum', 'tea\negg\nham', 'tea\nham\nrum'],
  ['tea\nmilk\nham', 'milk\nham\ntea', 'milk\nham'],
])('the conflict stays when %j became %j and %j without their edits', (text, one, other) => {
  expect(mergeTextFields([{ text: one }, { text: other }], from({ text }), sha256Digest128)).toBe('conflict');
});

it('records a line in which two plain texts have changed different words', () => {
  const merge = merged({ text: 'tea at six' }, { text: 'milk at six' }, { text: 'tea at ten' });
  expect(merge.text).toBe('milk at ten');
  expect([...listConcurrentLineEdits(decodeStoredYjsState(merge)!).values()]).toEqual([
    { sides: ['milk at six', 'tea at ten'] },
  ]);
});

describe('whole texts that nodes have taken', () => {
  const gone = { bodies: [] };

  it.each([
    ['room 14', ['room 24'], ['room 15'], /^room (24 15|15 24)$/],
    ['at six.', ['at seven.'], ['at eight.'], /^at (seven eight|eight seven)\.$/],
    ['tea', ['tea\n'], ['tea\n'], /^tea\n\n$/],
    ['a tea', ['a teapot'], ['a hot tea today'], /^a hot teapot today$/],
    ['buy tea now', ['buy tea'], ['buy now'], /^buy $/],
    ['tea', ['tea, ham'], ['tea, ham', 'tea, ham, eggs'], /^tea, ham, eggs$/],
    ['one\ntea\ntwo', ['one\ntwo'], ['first\ntea\nsecond'], /^first\nsecond$/],
    ['a\nok\nb\nok\nc', ['a\nb\nok\nc'], ['x\nok\ny\nok\nz'], /^x\ny\nok\nz$/],
  ])('merge without their ancestor: %j became %j and %j', (text, one, other, wanted) => {
    const base = put({}, text, '');
    for (const names of ['ab', 'cd', 'ef', 'gh']) {
      const sides = [one, other].map((texts, at) => texts.reduce((body, next) => put(body, next, names[at]!), base));
      expect(mergeTextFields(sides, gone, sha256Digest128)).toMatchObject({ text: expect.stringMatching(wanted) });
    }
  });

  it('keep a word whole that a node of release 0.3.0 has cut', () => {
    const base = put({}, 'buy tea toast now', '');
    const cut = decodeStoredYjsState(base)!;
    cut.getText('text').delete('buy t'.length, 'ea t'.length);
    const other = put(base, 'buy toast now please', 'a');
    expect(merged(base, yjsDocToBodyFields(cut), other).text).toBe('buy toast now please');
  });

  it('lose no word that a node of release 0.3.0 has made of the letters of a word that the other side replaces', async () => {
    const word = fc.stringMatching(/^[act]{1,4}$/);
    const letterwise = (before: JsonObject, text: string) => {
      const doc = decodeStoredYjsState(before)!;
      const { index, insert, remove } = simpleDiffString(String(before.text), text);
      doc.getText('text').delete(index, remove);
      doc.getText('text').insert(index, insert);
      return yjsDocToBodyFields(doc);
    };
    const whole = (before: JsonObject, text: string) => put(before, text, 'a');
    const past = fc.array(fc.tuple(fc.constantFrom(letterwise, whole), word), { maxLength: 3 });
    const story = fc.property(word, past, word, (first, earlier, last) => {
      const base = earlier.reduce(
        (body, [write, each]) => write(body, `buy ${each} now`),
        whole({}, `buy ${first} now`),
      );
      fc.pre(base.text !== `buy ${last} now`);
      const sides = [letterwise(base, `buy ${last} now`), whole(base, 'buy dog now')];
      const merge = mergeTextFields(sides, from(base), sha256Digest128);
      if (merge !== 'conflict') expect([`buy ${last} dog now`, `buy dog ${last} now`]).toContain(merge.text);
    });
    await fc.assert(story, { numRuns: 300 });
  });

  it('keep a new word in its line, or stay in conflict without their ancestor', () => {
    const base = put({}, 'tea', '');
    const merges = [...'abcdef'].map((name) => {
      const sides = [put(base, 'tea hot', name), put(base, 'tea\nham', name)];
      expect(merged(base, ...sides).text).toBe('tea hot\nham');
      const merge = mergeTextFields(sides, gone, sha256Digest128);
      return merge === 'conflict' ? merge : merge.text;
    });
    expect(new Set(merges)).toEqual(new Set(['conflict', 'tea hot\nham']));
  });

  it('get no word back that a replicating client has taken back', () => {
    const base = put({}, 'tea\nham', '');
    const added = { ...base, text: 'hot tea\nham' };
    const sides = [put(base, 'tea\nham roll', 'a'), { ...base, text: 'hot tea\negg\nham' }];
    expect(mergeTextFields(sides, gone, sha256Digest128)).toBe('conflict');
    expect(merged(added, ...sides).text).toBe('tea\negg\nham roll');
  });
});

/** The text of the merge at a node that has these bodies. Each row has a revision and its parents. */
function mergeAt(rows: readonly string[], bodies: Readonly<Record<string, JsonObject>>): unknown {
  let graph = emptyRevisionGraph;
  for (const row of rows) {
    const [revision, ...parents] = row.split(' ') as [RevisionId, ...RevisionId[]];
    const deleted = looksLikeDerivedTombstone(revision);
    ({ graph } = addRevision(graph, { revision, parents, deleted, stored: revision in bodies }));
  }
  const leaves = graph.leaves.flatMap(({ deleted, revision }) => (deleted ? [] : [revision]));
  const ancestry = findTextMergeAncestry({ ...unversioned, graph, bodyOf: (revision) => bodies[revision] }, leaves);
  const sides = leaves.map((revision) => bodies[revision]!);
  const merge = mergeTextFields(sides, ancestry, sha256Digest128);
  return merge === 'conflict' ? merge : merge.text;
}

describe('a side with revisions that this node never had', () => {
  // 3-c may have merged the line of 2-a, which 4-d has then deleted.
  const rows = ['1-a', '2-a 1-a', '2-b 1-a', '3-c 2-b', '4-d 3-c'];
  const around = (base: JsonObject) => ({ '1-a': base, '2-a': put(base, 'tea\nham', 'a') });
  const dropped = { text: 'hot tea' };

  it('is merged if the text has never had a state, unless the end of a merged side has come with it', () => {
    const bodies = { ...around({ text: 'tea' }), '4-d': dropped };
    expect(mergeAt(rows, bodies)).toBe('hot tea\nham');
    const ended = [...rows, '3-a 2-a', `3-${'0'.repeat(32)} 2-a`];
    expect(mergeAt(ended, { ...bodies, '3-a': { text: 'tea\nham\neggs' } })).toBe('conflict');
  });

  it('stays in conflict if it has dropped the state', () => {
    const base = put({}, 'tea', '');
    expect(mergeAt(rows, { ...around(base), '4-d': dropped })).toBe('conflict');
    expect(mergeAt(rows, { ...around(base), '4-d': put(dropped, 'hot tea!', 'b') })).toBe('conflict');
  });

  it.each([put({}, 'tea', ''), { text: 'tea', yjs: 'AAA=' }])('is merged if it passes on %j', (base) => {
    expect(mergeAt(rows, { ...around(base), '4-d': { ...base, ...dropped } })).toBe('hot tea\nham');
  });

  it('is merged without a state once the node has these revisions', () => {
    const between = { '2-b': { text: 'my tea' }, '3-c': { text: 'our tea' } };
    expect(mergeAt(rows, { ...around({ text: 'tea' }), ...between, '4-d': dropped })).toBe('hot tea\nham');
  });
});

it('gets no word back that an editor has brought to both sides, and that a client has deleted', () => {
  const base = put({}, 'tea', '');
  const doc = decodeStoredYjsState(base)!;
  doc.getText('text').insert(3, '\nham');
  recordTextAuthorship(doc, { by: 'Ann', timeMs: 1, deleted: [] });
  const typed = yjsDocToBodyFields(doc);
  const merge = (text: string) =>
    mergeAt(['1-a', '2-a 1-a', '2-b 1-a', '3-b 2-b'], { '1-a': base, '2-a': typed, '3-b': { ...typed, text } });
  expect([merge('hot tea'), merge('hot tea\nham')]).toEqual(['conflict', 'hot tea\nham']);
});

describe('states that name no inferred edits, as before release 0.3.0', () => {
  const gone = { bodies: [] };
  const base = yjsDocToBodyFields(yjsDocOfDocumentBody({ text: 'tea\ntoast' }, sha256Digest128));
  const inferred = (...edits: readonly (readonly [place: number, deleted: number, written: string])[]) => {
    const doc = decodeStoredYjsState(base)!;
    for (const [place, deleted, written] of edits) {
      doc.getText('text').delete(place, deleted);
      doc.getText('text').insert(place, written);
    }
    return yjsDocToBodyFields(doc);
  };

  it.each([
    ['double a word', inferred([9, 0, '\nham']), inferred([9, 0, '\nham\neggs'])],
    ['bring back a word', inferred([9, 0, '\nham']), inferred([9, 0, '\nham\neggs'], [9, 4, ''])],
    [
      'double the text',
      inferred([9, 0, ' ham']),
      yjsDocToBodyFields(yjsDocOfDocumentBody({ text: 'hot tea' }, sha256Digest128)),
    ],
    ['break a word', inferred([0, 4, '']), inferred([1, 4, ''], [5, 0, '!'])],
  ])('stay in conflict after a compaction if their join could %s', (_, ...sides) => {
    expect(mergeTextFields(sides, gone, sha256Digest128)).toBe('conflict');
  });

  it('are merged from their ancestor', () => {
    const sides = [inferred([9, 0, '\nham']), inferred([9, 0, '\nham\neggs'])];
    expect(merged(base, ...sides).text).toBe('tea\ntoast\nham\neggs');
  });

  it('are joined if they have no change in common, or if this release has made the changes', () => {
    const joined = (...sides: JsonObject[]) => mergeTextFields(sides, gone, sha256Digest128);
    expect(joined(inferred([0, 0, 'hot ']), inferred([9, 0, ' ham']))).toMatchObject({ text: 'hot tea\ntoast ham' });
    expect(joined(put(base, 'hot tea\ntoast', 'a'), inferred([4, 0, 'hot ']))).toMatchObject({
      text: 'hot tea\nhot toast',
    });
  });

  it('are told from a text that this release has begun, in which two editors type the same word', () => {
    const sides = [0, 4].map((place) => {
      const doc = decodeStoredYjsState(put({}, 'tea\ntoast', ''))!;
      doc.getText('text').insert(place, 'hot ');
      return yjsDocToBodyFields(doc);
    });
    expect(mergeTextFields(sides, gone, sha256Digest128)).toMatchObject({ text: 'hot tea\nhot toast' });
  });
});

it('a merge stays as it is beside a side that it has taken in', () => {
  const base = yjsDocToBodyFields(yjsDocOfDocumentBody({ text: 'tea\nham' }, sha256Digest128));
  const [one, other] = ['hot tea\nham', 'tea\nham roll'].map((text) =>
    yjsDocToBodyFields(yjsDocOfDocumentBody({ ...base, text }, sha256Digest128)),
  );
  const merge = (sides: JsonObject[], ...names: string[]) =>
    mergeTextFields(sides, { bodies: [] }, sha256Digest128, names as RevisionId[]) as JsonObject;
  const first = merge([one!, other!], '2-a', '2-b');
  expect(merge([first, other!], '3-c', '2-b')).toEqual(first);
});
