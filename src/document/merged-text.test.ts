import { expect, it } from 'vitest';
import { digest128 } from '../runtime/digest.ts';
import type { JsonObject } from './json-values.ts';
import { mergedText } from './merged-text.ts';

const merged = (base: JsonObject, ...sides: JsonObject[]) => mergedText(sides, base, digest128);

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
