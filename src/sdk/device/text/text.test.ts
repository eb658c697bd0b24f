import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { UndoManager } from 'yjs';
import {
  cloneYjsDoc,
  createEmptyYjsDoc,
  yjsDocOfDocumentBody,
  yjsDocToBodyFields,
} from '../../../core/document/text/shared-text.ts';
import { addTextHistoryVersion } from '../../../core/document/text/text-versions.ts';
import { portableDigest128 as digest } from '../../client/ids/sha256.ts';
import type { Conflict } from '../../client/types/client-types.ts';
import { mergeTexts, SharedText, type TextMembers } from './text.ts';

function open(name: string, value?: TextMembers) {
  const listeners = new Set<() => void>();
  const draft = {
    value,
    change(fields: TextMembers) {
      draft.value = fields;
      for (const listener of listeners) listener();
    },
    subscribe(listener: () => void) {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };
  return Object.assign(new SharedText(draft, { author: () => name }), { draft });
}

function meet(before: TextMembers | undefined, ...people: ReturnType<typeof open>[]): TextMembers {
  const ancestor = before && { ...before, _rev: '1-a' };
  const sides = people.map(({ draft }, at) => ({ document: { ...draft.value, _rev: `2-${at}` } }));
  const merged = mergeTexts({ ancestor, sides } as unknown as Conflict<unknown>)!;
  for (const { draft } of people) draft.change(merged);
  return merged;
}

it('writes nothing while a person reads, and shows line ends as editors count them', () => {
  const stored = { text: 'one\r\ntwo' };
  const ann = open('Ann', stored);
  ann.changes({ since: 0, version: ann.versions().length });
  expect([ann.shared.toString(), ann.isGuessed]).toEqual(['one\ntwo', true]);
  expect(ann.draft.value).toBe(stored);
  ann.shared.insert(7, '!');
  expect([ann.draft.value?.text, ann.isGuessed]).toEqual(['one\ntwo!', false]);
});

it('takes the edits of a person without a name', () => {
  const { draft } = open('Ann');
  new SharedText(draft, {}).shared.insert(0, 'tea');
  const text = new SharedText(draft);
  text.shared.insert(3, '!');
  expect([draft.value?.text, text.versions().length]).toEqual(['tea!', 2]);
});

it('takes a name in place of a function that gives it', () => {
  const text = new SharedText(open('Ben').draft, { author: 'Anna' as never });
  text.shared.insert(0, 'tea');
  expect(text.changes({ since: 0, version: 1 })).toMatchObject([{ by: 'Anna', text: 'tea' }]);
});

it('follows a writer of plain text without doubling a word', () => {
  const ann = open('Ann', { text: 'milk' });
  for (const text of ['milk, eggs', 'milk, eggs, ham', 'ham']) {
    ann.draft.change({ text });
    expect(ann.shared.toString()).toBe(text);
  }
});

it('goes on with a history that a node has written', () => {
  const editor = createEmptyYjsDoc();
  editor.getText('text').insert(0, 'tea');
  const node = cloneYjsDoc(editor);
  addTextHistoryVersion(node, { by: [], timeMs: 5, nameOf: () => 'Eve' });
  const ann = open('Ann', yjsDocToBodyFields(node));
  ann.replace('green tea');
  expect(ann.versions()).toEqual([{ by: ['Eve'], timeMs: 5 }, { by: ['Ann'] }]);
});

it('names each of two people who deleted neighbouring words', () => {
  const ann = open('Ann');
  ann.replace('one two three');
  const before = ann.draft.value;
  const [ben, eve] = [open('Ben', before), open('Eve', before)];
  ben.shared.delete(0, 4);
  eve.shared.delete(4, 4);
  meet(before, ben, eve);
  expect(ben.versions().map(({ by }) => by)).toEqual([['Ann'], ['Ben', 'Eve']]);
  expect(ben.changes({ since: 1, version: 2 })).toEqual([
    { text: 'one ', change: 'removed', by: 'Ben' },
    { text: 'two ', change: 'removed', by: 'Eve' },
    { text: 'three' },
  ]);
});

it('keeps a sentence that was deleted right after it was typed, and says who restored it', () => {
  const ann = open('Ann');
  ann.replace('The key is under the third stone.');
  ann.replace('');
  const ben = open('Ben', ann.draft.value);
  ben.restore(1);
  expect(ben.draft.value?.text).toBe('The key is under the third stone.');
  const versions = ben.versions();
  expect(versions).toMatchObject([{ by: ['Ann'] }, { by: ['Ann'] }, { by: ['Ben'], restoresMs: versions[0]!.timeMs }]);
});

it('ignores signatures that name no characters of the text', () => {
  const ann = open('Ann');
  ann.replace('tea');
  const whole = { by: 'Eve', client: 1, clock: 0, timeMs: 0 };
  const spans = [null, [1], [9, 0, 5], [ann.doc.clientID, -1, 2], [ann.doc.clientID, 0.5, 1]];
  ann.doc.getArray('history').push(spans.map((span) => ({ ...whole, deleted: [span] })));
  expect(ann.changes({ since: 0, version: 1 })).toEqual([{ text: 'tea', change: 'added', by: 'Ann' }]);
});

it('has every letter of two people once, wherever they type and whenever they meet', async () => {
  const step = fc.record({ person: fc.nat(1), place: fc.nat(), meets: fc.boolean() });
  const property = fc.property(fc.array(step, { maxLength: 20 }), (steps) => {
    let before: TextMembers = { text: 'a b' };
    const people = [open('Ann', before), open('Ben', before)];
    const letters = steps.map(({ person, place, meets }, at) => {
      const { shared } = people[person]!;
      const letter = String.fromCodePoint(0xac00 + at);
      shared.insert(place % (shared.length + 1), letter);
      if (meets) before = meet(before, ...people);
      return letter;
    });
    meet(before, ...people);
    for (const { shared } of people)
      expect([...shared.toString().replace(/\s/g, '')].sort()).toEqual(['a', 'b', ...letters]);
  });
  await fc.assert(property, { numRuns: 40 });
});

it.each([500, 5_000])('stores no copies of a paragraph of %i words in which two people type at once', (words) => {
  const ann = open('Ann');
  ann.replace(Array.from({ length: words }, (_, at) => `w${at}`).join(' '));
  const ben = open('Ben', ann.draft.value);
  const bytes = () => atob(ann.draft.value!.yjs!).length;
  const [atFirst, keys] = [bytes(), 'and so we type on '];
  for (const [at, key] of [...keys].entries()) {
    ann.shared.insert(at, key);
    ben.shared.insert(ben.shared.length, key);
    meet(undefined, ann, ben);
  }
  expect(ann.clashes.size).toBeGreaterThan(0);
  expect((bytes() - atFirst) / keys.length).toBeLessThan(250);
});

/** Both people have the text, and have seen a word come and go at its end. */
function apart(text: string) {
  const ann = open('Ann');
  ann.replace(`${text}gone`);
  ann.shared.delete(text.length, 4);
  const before = ann.draft.value;
  return { before, people: [ann, open('Ben', before)] as const };
}

type Keys = readonly [place: number, deleted: number, typed: string];

function type({ shared }: SharedText, ...edits: readonly Keys[]): void {
  for (const [place, deleted, typed] of edits) {
    shared.delete(place, deleted);
    for (const [at, key] of [...typed].entries()) shared.insert(place + at, key);
  }
}

it.each<[string, Keys[], Keys[], RegExp, number]>([
  ['list', [[4, 0, '\n']], [[4, 0, '\n']], /^list\n\n$/, 0],
  ['a b', [[1, 0, ' ']], [[1, 0, ' ']], /^a {3}b$/, 0],
  ['buy ', [[4, 0, 'a']], [[4, 0, 'a']], /^buy a a$/, 0],
  ['a helo b', [[4, 0, 'l']], [[5, 0, 'l']], /^a hello b$/, 0],
  ['xx', [[0, 0, 'x']], [[0, 0, 'x']], /^xxx$/, 0],
  ['xx', [[1, 0, 'x']], [[1, 0, 'y']], /^x(xy|yx)x$/, 1],
  ['an appl', [[7, 0, 'e']], [[7, 0, 'e']], /^an apple$/, 0],
  ['in teh box', [[3, 3, 'the']], [[3, 3, 'the']], /^in the box$/, 0],
  ['- [x] tea', [[3, 1, ' ']], [[3, 1, ' ']], /^- \[ \] tea$/, 0],
  [
    '- [ ] a\n- [ ] b',
    [[3, 1, 'x']],
    [
      [3, 1, 'x'],
      [11, 1, 'x'],
    ],
    /^- \[x\] a\n- \[x\] b$/,
    0,
  ],
  ['abc', [[1, 0, 'X']], [[2, 0, 'Y']], /^aXbYc$/, 1],
  ['at six', [[3, 3, 'seven']], [[3, 3, 'eight']], /^at (seven eight|eight seven)$/, 1],
  ['a b', [[1, 2, '']], [[2, 0, 'x ']], /^a x $/, 1],
  ['牛', [[1, 0, '乳']], [[1, 0, '肉']], /^牛(乳肉|肉乳)$/, 1],
])('merges what two people type into %j: %j and %j', (text, anns, bens, wanted, notes) => {
  const { people } = apart(text);
  type(people[0], ...anns);
  type(people[1], ...bens);
  expect(meet(undefined, ...people).text).toMatch(wanted);
  expect(people[0].clashes.size).toBe(notes);
});

it('leaves a side without a state to a person if it may follow a merge', () => {
  const merge = (_rev: string) => {
    const sides = [
      { _rev: '2-a', text: 'tea\nham' },
      { _rev, text: 'hot tea' },
    ].map((document) => ({ document }));
    return mergeTexts({ ancestor: { _rev: '1-a', text: 'tea' }, sides } as unknown as Conflict<unknown>)?.text;
  };
  expect([merge('2-b'), merge('4-b')]).toEqual(['hot tea\nham', undefined]);
});

it('puts a line break between two beginnings of a page', () => {
  const people = [open('Ann'), open('Ben')] as const;
  type(people[0], [0, 0, '# Plan\nTea.']);
  type(people[1], [0, 0, '# Plan\nHam']);
  expect(meet(undefined, ...people).text).toMatch(/^# Plan\n(Tea\.\n# Plan\nHam|Ham\n# Plan\nTea\.)$/);
});

it('has the words of people who begin at one place with the same key, whenever their letters are merged', async () => {
  const words = ['apples', 'avocado', 'almond'];
  const counts = fc.tuple(...words.map(({ length }) => fc.integer({ min: 1, max: length })));
  const property = fc.property(fc.array(counts, { maxLength: 3 }), (mergePoints) => {
    const { before } = apart('buy\n');
    const saves = words.map((word) => {
      const person = open(word, before);
      return [...word].map((key, at) => {
        person.shared.insert(4 + at, key);
        return person.draft.value;
      });
    });
    const merge = (sides: readonly unknown[]) =>
      mergeTexts({ sides: sides.map((document) => ({ document })) } as unknown as Conflict<unknown>);
    const early = mergePoints.map((typed) => merge(typed.map((count, at) => saves[at]![count - 1])));
    const last = saves.map((each) => each.at(-1));
    const { text } = merge([...early, ...last])!;
    expect(text).toBe(merge(last)!.text);
    expect(text!.split('\n').sort()).toEqual(['buy', ...words].sort());
  });
  await fc.assert(property, { numRuns: 25 });
});

it.each([
  ['null', { text: 'keep', yjs: null as never }],
  ['a state that was begun after it', yjsDocToBodyFields(yjsDocOfDocumentBody({ text: 'keep', yjs: null }, digest))],
])('stores no erased word again when `yjs` becomes %s', (_, erased) => {
  const ann = open('Ann', { text: 'keep' });
  const undo = new UndoManager(ann.shared);
  ann.replace('keep SECRET, and SECRET words that are deleted at once');
  ann.doc.getMap('notes').set('about', 'SECRET');
  ann.replace('keep SECRET');
  ann.draft.change(erased);
  expect([ann.shared.toString(), ann.draft.value]).toEqual(['keep', erased]);
  undo.undo();
  ann.shared.insert(4, ' more');
  expect(ann.draft.value?.text).toBe('keep more');
  expect(atob(ann.draft.value!.yjs!)).not.toContain('SECRET');
  expect(open('Ben', ann.draft.value).versions()).toHaveLength(1);
});
