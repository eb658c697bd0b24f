import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { parseFieldPath, valueAtFieldPath } from '../../src/core/document/json/field-paths.ts';
import { columnsOf, fieldsAskedBy, fieldsOf } from './columns.ts';

test('each field that is offered leads to a value of the document', async () => {
  const name = fc.string({ unit: fc.constantFrom('a', '.', '\\', '$', '_', ',', '가'), maxLength: 3 });
  const object = (value: fc.Arbitrary<unknown>) => fc.dictionary(name, value, { maxKeys: 4 });
  await fc.assert(
    fc.property(object(fc.oneof(fc.integer(), object(fc.oneof(fc.integer(), object(fc.integer()))))), (document) => {
      for (const field of fieldsOf([document]))
        expect(valueAtFieldPath(document, parseFieldPath(field)), field).toBeDefined();
    }),
    { numRuns: 1_000 },
  );
});

test('a list shows the heading, the frequent fields, and those that the query asks about', () => {
  const usual = { _id: 'x', a: { x: 1, y: 2 }, b: 1, c: 1, d: 1, e: 1, title: 'T' };
  const present = fieldsOf([{ ...usual, also: 1, rare: 1 }, usual]);
  expect(columnsOf(present, [])).toEqual(['title', 'b', 'c', 'd', 'e', 'a.x']);
  const asked = fieldsAskedBy({ $or: [{ rare: { $in: [1] } }, { a: { y: 2 } }], _id: 'x' });
  expect(asked).toEqual(['rare', 'a.y', '_id']);
  expect(columnsOf(present, asked)).toEqual(['title', 'b', 'c', 'd', 'a.y', 'rare']);
});
