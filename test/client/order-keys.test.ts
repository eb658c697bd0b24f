/** Keys for lists that people reorder, against the orders of nodes, devices, languages and `<`. */

import * as fc from 'fast-check';
import { expect, it, onTestFinished } from 'vitest';
import { compareCodeUnits } from '../../src/core/query/code-units.ts';
import { compareCollated } from '../../src/core/query/collation.ts';
import { SortKeyEncoder } from '../../src/core/query/sort-key.ts';
import { TextCollationEncoder } from '../../src/core/query/text-collation.ts';
import { openNode } from '../../src/node.ts';
import { orderBetween } from '../../src/sdk/client/client.ts';
import { orderBetween as ofDevice } from '../../src/sdk/device/device.ts';
import { loadCollationTable } from '../../src/server/indexes/thread/collation.ts';
import { LoneNode } from '../device/lone-node.ts';
import { pageBundle } from './page-bundle.ts';

type Compare = (a: string, b: string) => number;

const indexKeys = new SortKeyEncoder(new TextCollationEncoder(loadCollationTable()));
const inIndexes: Compare = (a, b) => Buffer.compare(indexKeys.encode(a), indexKeys.encode(b));
const misplaced = (keys: string[], compare: Compare) =>
  keys.filter((key, at) => at && compare(keys[at - 1]!, key) >= 0);
const insert = (keys: string[], at: number) => keys.splice(at, 0, orderBetween(keys[at - 1], keys[at]));
const anyBelow = (end: number) => Math.floor(Math.random() * end);

function listOf(count: number, placeIn: (keys: string[]) => number): string[] {
  const keys: string[] = [];
  for (let made = 0; made < count; made++) insert(keys, placeIn(keys));
  return keys;
}

it('keeps any list in order, with runs, removals and people who choose the same place', async () => {
  const kind = fc.constantFrom('down', 'up', 'together', 'remove');
  const step = fc.record({ kind, place: fc.nat(), count: fc.integer({ min: 1, max: 20 }) });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 20 }), (steps) => {
      const keys: string[] = [];
      for (const { count, kind, place } of steps) {
        const at = place % (keys.length + 1);
        if (kind === 'remove') keys.splice(at, count);
        else if (kind === 'together')
          keys.splice(at, 0, ...Array.from({ length: count }, () => orderBetween(keys[at - 1], keys[at])).sort());
        else for (let made = 0; made < count; made++) insert(keys, kind === 'down' ? at + made : at);
      }
      for (const compare of [compareCodeUnits, compareCollated, inIndexes])
        expect(misplaced(keys, compare)).toEqual([]);
    }),
  );
});

it('finds a key between the closest keys, and beyond the outermost', async () => {
  const key = fc.stringMatching(/^(b{0,30}|w{0,30})[bcw]{0,3}[cw]$/);
  await fc.assert(
    fc.property(key, key, (one, other) => {
      fc.pre(one !== other);
      const [low, high] = [one, other].sort() as [string, string];
      const keys = [orderBetween(null, low), low, orderBetween(low, high), high, orderBetween(high, null)];
      expect(misplaced(keys, compareCodeUnits)).toEqual([]);
    }),
  );
});

it('sorts alike in every language, also where digits count as numbers', () => {
  const keys = listOf(600, (made) => anyBelow(made.length + 1));
  const alphabet = [...'abcdefghijklmnopqrstuvwxyz'];
  const tags = alphabet.flatMap((first) => alphabet.map((second) => first + second));
  const languages = Intl.Collator.supportedLocalesOf([...tags, 'haw', 'fil', 'hsb', 'sr-Latn']);
  const disagrees = (tag: string) => misplaced(keys, new Intl.Collator(tag, { numeric: true }).compare).length > 0;
  expect(languages).toEqual(expect.arrayContaining(['cs', 'da', 'et']));
  expect(languages.filter(disagrees)).toEqual([]);
});

it.each<[string, number, number, (keys: string[]) => number]>([
  ['appends', 10_000, 20, (keys) => keys.length],
  ['prepends', 10_000, 20, () => 0],
  ['insertions after the first item', 10_000, 22, (keys) => Math.min(1, keys.length)],
  ['insertions before the last item', 10_000, 22, (keys) => Math.max(0, keys.length - 1)],
  ['insertions between the two newest items', 300, 130, (keys) => keys.length >> 1],
])('after %s, %d of them, a key has at most %d letters', (_, count, lettersMax, placeIn) => {
  const keys = listOf(count, placeIn);
  expect(misplaced(keys, compareCodeUnits)).toEqual([]);
  expect(Math.max(...keys.map(({ length }) => length))).toBeLessThanOrEqual(lettersMax);
});

it('has short keys after 10,000 random moves among 100 items', () => {
  const keys = listOf(10_000, (made) => {
    if (made.length === 100) made.splice(anyBelow(100), 1);
    return anyBelow(made.length + 1);
  });
  expect(misplaced(keys, compareCodeUnits)).toEqual([]);
  // The median is about 15. Calls draw their own random digits, so the bound is generous.
  expect(keys.map(({ length }) => length).sort((a, b) => a - b)[50]).toBeLessThan(40);
});

it('gives a key right after equal neighbours, and one between swapped neighbours', () => {
  const [first, second] = listOf(2, (keys) => keys.length) as [string, string];
  for (const key of [orderBetween(first, first), orderBetween(second, first)])
    expect(misplaced([first, key, second], compareCollated)).toEqual([]);
});

it.each(['a0', 'Zz', '', 'cb', 5, {}])('refuses the neighbour %j, and says how to get keys', (foreign) => {
  expect(() => orderBetween(foreign as string, null)).toThrow(/takes its own keys.*key = orderBetween\(key\)/);
  expect(() => orderBetween(null, foreign as string)).toThrow(TypeError);
});

it('is not in the download of a page that does not use it', () => {
  const has = (name: string) => pageBundle(`export { ${name} } from './src/sdk/client/client.ts'`, { format: 'esm' });
  expect([has('orderBetween'), has('connect')].map((code) => code.includes('bcjmptvw'))).toEqual([true, false]);
});

it('sorts in the queries of a node and of a device', async () => {
  const world = new LoneNode();
  world.node = await openNode({ memory: true, listen: false, logLevel: 'silent' });
  onTestFinished(() => world.node.close());
  await world.client.createDatabase('cards');
  const keys = listOf(60, (made) => anyBelow(made.length + 1));
  keys.unshift(ofDevice(undefined, keys[0]));
  const onNode = world.client.database<{ text: string }>('cards');
  await onNode.createIndex(['text']);
  await onNode.bulk(keys.map((text) => ({ _id: String(Math.random()), text })));
  const { notes: onDevice } = world.phone('cards');
  await onDevice.synced();
  for (const cards of [onNode, onDevice]) {
    const { documents } = await cards
      .find({ selector: { text: { $gt: keys[9]! } }, sort: ['text'], limit: 100 })
      .page();
    expect(documents.map(({ text }) => text)).toEqual(keys.slice(10));
  }
});
