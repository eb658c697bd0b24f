import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { diffTexts } from './text-diff.ts';

test('the marks of short texts give both texts back', async () => {
  const text = fc.string({ unit: 'grapheme' });
  await fc.assert(
    fc.property(text, text, (before, after) => {
      const without = (kind: string) =>
        diffTexts(before, after)
          .flatMap((segment) => (segment.kind === kind ? [] : segment.text))
          .join('');
      expect([without('added'), without('removed')]).toEqual([before, after]);
    }),
  );
});

test('shows one changed word among megabytes, with little around it', () => {
  const filler = 'some words '.repeat(100_000);
  const segments = diffTexts(`${filler}서울역 ${filler}`, `${filler}부산역 ${filler}`);
  expect(segments.filter(({ kind }) => kind !== 'same')).toEqual([
    { kind: 'removed', text: '서울역' },
    { kind: 'added', text: '부산역' },
  ]);
  expect(segments.map(({ text }) => text).join('').length).toBeLessThan(1_000);
});
