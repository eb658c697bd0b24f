import fc from 'fast-check';
import { expect, it } from 'vitest';
import type { Conflict } from '../../client/shapes.ts';
import { addVersion } from '../../document/text/live-history.ts';
import { copyOf, emptyText, storedText } from '../../document/text/live-text.ts';
import { mergeTexts, SharedText, type TextMembers } from './text.ts';

function open(name: string, value?: TextMembers) {
  const listeners = new Set<() => void>();
  const draft = {
    value,
    change(members: TextMembers) {
      draft.value = members;
      for (const listener of listeners) listener();
    },
    subscribe(listener: () => void) {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };
  return Object.assign(new SharedText(draft, { author: () => name }), { draft });
}

function meet(ancestor: TextMembers | undefined, ...people: ReturnType<typeof open>[]): TextMembers {
  const sides = people.map(({ draft }) => ({ document: draft.value }));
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

it('follows a writer of plain text without doubling a word', () => {
  const ann = open('Ann', { text: 'milk' });
  for (const text of ['milk, eggs', 'milk, eggs, ham', 'ham']) {
    ann.draft.change({ text });
    expect(ann.shared.toString()).toBe(text);
  }
});

it('goes on with a history that a node has written', () => {
  const editor = emptyText();
  editor.getText('text').insert(0, 'tea');
  const node = copyOf(editor);
  addVersion(node, { by: [], timeMs: 5, nameOf: () => 'Eve' });
  const ann = open('Ann', storedText(node));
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
  expect(versions).toMatchObject([
    { by: ['Ann'] },
    { by: ['Ann'] },
    { by: ['Ben'], restoresMs: versions[0]!.timeMs },
  ]);
});

it('ignores signatures that name no characters of the text', () => {
  const ann = open('Ann');
  ann.replace('tea');
  const whole = { by: 'Eve', client: 1, clock: 0, timeMs: 0 };
  const spans = [null, [1], [9, 0, 5], [ann.doc.clientID, -1, 2], [ann.doc.clientID, 0.5, 1]];
  ann.doc.getArray('history').push(spans.map((span) => ({ ...whole, deleted: [span] })));
  expect(ann.changes({ since: 0, version: 1 })).toEqual([{ text: 'tea', change: 'added', by: 'Ann' }]);
});

it('has every letter of two people once, wherever they type and whenever they meet', () => {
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
      expect([...shared.toString()].sort()).toEqual([' ', 'a', 'b', ...letters]);
  });
  fc.assert(property, { numRuns: 40 });
});
