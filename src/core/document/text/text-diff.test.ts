import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { diffTextByWords } from './text-diff.ts';

it('leads from any text to any other one, and splits no character', async () => {
  const piece = fc.constantFrom('a', 'b', 'milk', ' ', '\n', '\n', '\r', '😀', '😁', '𐘀', '牛', '우');
  const text = fc.array(piece, { maxLength: 30, size: 'max' }).map((all) => all.join(''));
  const property = fc.property(text, text, (before, after) => {
    let now = before;
    for (const { index, insert, remove } of diffTextByWords(before, after).toReversed()) {
      const parts = [now.slice(0, index), insert, now.slice(index + remove.length)];
      now = parts.map((part) => part.toWellFormed()).join('');
    }
    expect(now).toBe(after);
  });
  await fc.assert(property, { numRuns: 3_000 });
});
