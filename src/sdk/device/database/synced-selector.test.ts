import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { listDeclaredMoves } from '../../../core/document/merge/field-rules.ts';
import { compileDeviceSelector } from './compiled-query.ts';
import { selectorTextWithMissingFields } from './synced-selector.ts';

const value = fc.integer({ min: 0, max: 2 });
const test = fc.oneof(
  value,
  fc.record({ $gt: value }),
  fc.record({ $exists: fc.boolean() }),
  fc.record({ $not: fc.record({ $eq: value }) }),
);
const { selector } = fc.letrec<{ selector: object; list: object[] }>((tie) => ({
  selector: fc.oneof(
    { maxDepth: 3 },
    fc.record({ a: test, b: test, 'c.d': test, c: fc.record({ e: test }) }, { requiredKeys: [] }),
    fc.record({ $not: tie('selector') }),
    fc.tuple(fc.constantFrom('$and', '$or', '$nor'), tie('list')).map(([name, list]) => ({ [name]: list })),
  ),
  list: fc.oneof(
    { weight: 4, arbitrary: fc.array(tie('selector'), { maxLength: 3 }) },
    fc.array(fc.record({ a: test, b: test }), { minLength: 150, maxLength: 150 }),
    fc.constant(Array.from({ length: 250 }, (_, at) => ({ [at ? `f${at}` : 'a']: 1 }))),
  ),
}));
const inner = fc.record({ d: value, e: value }, { requiredKeys: [] });
const document = fc.record({ a: value, b: value, c: inner, old: inner }, { requiredKeys: [] });
const moves = [
  { from: ['old', 'd'], to: ['a'] },
  { from: ['old', '*'], to: ['c', '*'] },
];

it('syncs each document that matches once it has got further fields or moved values, with a bounded number of further tests', async () => {
  const property = fc.property(selector, fc.array(fc.tuple(document, document), { minLength: 20 }), (given, pairs) => {
    const text = JSON.stringify(given);
    const widened = selectorTextWithMissingFields(text, moves);
    expect(widened.split('$exists').length - text.split('$exists').length).toBeLessThanOrEqual(200);
    const [isShown, isSynced] = [compileDeviceSelector(given), compileDeviceSelector(JSON.parse(widened))];
    for (const [stored, more] of pairs) {
      const { old } = stored;
      const moved = old && { ...('d' in old && { a: old.d }), c: { ...stored.c, ...old } };
      const upgraded = { ...more, ...stored, ...(stored.c && { c: { ...more.c, ...stored.c } }), ...moved };
      if (isShown(upgraded)) expect(isSynced(stored), JSON.stringify(stored)).toBe(true);
    }
  });
  await fc.assert(property, { numRuns: 300 });
});

it.each<[string, string, object, boolean]>([
  ['p.*.name -> p.*.title', 'p.anna.title', { p: { anna: { name: 1, title: 0 } } }, true],
  ['p.*.name -> p.*.title', 'p.anna.title', { p: { anna: { title: 0 }, ben: { name: 1 } } }, false],
  ['p.*.name -> p.*.title', 'p.anna.role', { p: { anna: { name: 1, role: 0 } } }, false],
  ['*.name -> *.title', 'anna.title', { anna: { name: 1, title: 0 } }, true],
  ['$old -> title', 'title', { $old: 1, title: 0 }, true],
])('under %s, a selector for %s syncs %j: %s', (rule, path, stored, isSynced) => {
  const widened = selectorTextWithMissingFields(JSON.stringify({ [path]: 1 }), listDeclaredMoves({ [rule]: 1 }));
  expect(compileDeviceSelector(JSON.parse(widened))(stored as never)).toBe(isSynced);
});
