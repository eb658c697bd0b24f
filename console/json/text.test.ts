import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { fieldTextsOf, indented, objectText } from './text.ts';

const objects = fc.dictionary(fc.string(), fc.jsonValue({ maxDepth: 5 }));

test('indents as JSON.stringify does', async () => {
  await fc.assert(
    fc.property(objects, (value) => {
      expect(indented(JSON.stringify(value))).toBe(JSON.stringify(value, null, 2));
    }),
  );
});

test('takes an object apart and puts it together, with any white space', async () => {
  await fc.assert(
    fc.property(objects, fc.nat(2), (value, spaces) => {
      const text = objectText(fieldTextsOf(` ${JSON.stringify(value, null, spaces)}\n`));
      expect(JSON.stringify(JSON.parse(text))).toBe(JSON.stringify(value));
    }),
  );
});

test('keeps numbers that JavaScript would change', () => {
  const text = '{"id":9007199254740993,"part":0.10000000000000000001}';
  expect(objectText(fieldTextsOf(indented(text)))).toBe(text);
});
