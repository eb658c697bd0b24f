import { expect, it } from 'vitest';
import { snapshot, type Text } from 'yjs';
import { sha256Digest128 } from '../../runtime/digest.ts';
import { listConcurrentLineEdits } from './concurrent-line-edits.ts';
import { repairTextMergeSeams } from './merge-seams.ts';
import { cloneYjsDoc, createEmptyYjsDoc, mergeYjsDocInto, plainTextOfYjsDoc } from './shared-text.ts';

/** Two people change the text apart, and then meet. */
function meet(before: string, ...changes: readonly ((text: Text) => void)[]) {
  const begun = createEmptyYjsDoc();
  begun.getText('text').insert(0, before);
  const sides = changes.map((change) => {
    const doc = cloneYjsDoc(begun);
    change(doc.getText('text'));
    return doc;
  });
  const merged = createEmptyYjsDoc();
  for (const side of sides) mergeYjsDocInto(merged, side);
  const states = [snapshot(sides[0]!), snapshot(sides[1]!)] as const;
  repairTextMergeSeams(merged, states, sha256Digest128);
  repairTextMergeSeams(merged, states, sha256Digest128);
  return { clashes: [...listConcurrentLineEdits(merged).values()], text: plainTextOfYjsDoc(merged) };
}

it('records the lines that both have changed, once, and keeps the words of both', () => {
  const { clashes, text } = meet(
    'Monday\nLunch at noon\nHome',
    (one) => {
      one.delete(16, 4);
      one.insert(16, 'one');
    },
    (other) => {
      other.delete(16, 4);
      other.insert(16, 'two');
    },
  );
  expect(text).toMatch(/Lunch at (one two|two one)\nHome$/);
  expect(clashes).toEqual([{ sides: ['Lunch at one', 'Lunch at two'] }]);
});

it.each([
  ['different lines', (one: string) => one.length, () => 0],
  ['one side only', () => 0, undefined],
])('has nothing to say when they changed %s', (_what, first, second) => {
  const before = 'a\nb\nc';
  const { clashes } = meet(
    before,
    (text) => text.insert(first(before), 'x'),
    (text) => second && text.insert(second(), 'y'),
  );
  expect(clashes).toEqual([]);
});

it('keeps only the changes of a long line and what surrounds them, in whole characters', () => {
  const tea = (count: number) => '🍵'.repeat(count);
  const { clashes } = meet(
    `${tea(1_500)} at noon ${tea(1_500)}`,
    (text) => text.insert(3_004, 'high '),
    (text) => {
      text.insert(text.length, ' end');
      text.insert(0, 'begin ');
    },
  );
  expect(clashes).toEqual([{ sides: [`…${tea(26)} at high noon ${tea(25)}…`, `begin ${tea(30)}…${tea(30)} end`] }]);
});

it('records a clash in a text of very many lines', () => {
  const before = Array.from({ length: 25_000 }, (_, line) => `line ${line}`).join('\n');
  const { clashes } = meet(
    before,
    (text) => text.insert(0, 'a '),
    (text) => text.insert(4, 's'),
  );
  expect(clashes).toEqual([{ sides: ['a line 0', 'lines 0'] }]);
});
