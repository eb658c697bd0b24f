import fc from 'fast-check';
import { expect, test } from 'vitest';
import { marksOf } from './marks.ts';

test('the marks of short texts give both texts back', () => {
  const text = fc.string({ unit: 'grapheme' });
  fc.assert(
    fc.property(text, text, (before, after) => {
      const without = (kind: string) =>
        marksOf(before, after)
          .flatMap((mark) => (mark.kind === kind ? [] : mark.text))
          .join('');
      expect([without('added'), without('removed')]).toEqual([before, after]);
    }),
  );
});

test('shows one changed word among megabytes, with little around it', () => {
  const filler = 'some words '.repeat(100_000);
  const marks = marksOf(`${filler}서울역 ${filler}`, `${filler}부산역 ${filler}`);
  expect(marks.filter(({ kind }) => kind !== 'same')).toEqual([
    { kind: 'removed', text: '서울역' },
    { kind: 'added', text: '부산역' },
  ]);
  expect(marks.map(({ text }) => text).join('').length).toBeLessThan(1_000);
});
