/**
 * The law of a client's `upgrade`: the concurrent edits of a device and a client, both of version 2, end on a document of the old shape
 * as they do on an upgraded one. So the part of the upgrade that a client has to store is nobody's edit.
 */

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { buildDocumentFromFieldPaths } from '../../src/core/document/json/field-paths.ts';
import { noNetwork, RuledWorld, strategies } from '../device/ruled-world.ts';
import { ShoppingList } from '../device/shopping-list.ts';
import { sizeOfRun } from '../runner/cases.ts';

// biome-ignore lint/suspicious/noExplicitAny: the documents have a different shape in each case
type Fields = Record<string, any>;

interface Change {
  readonly old: Fields;
  readonly upgrade: (item: Fields) => Fields;
  /** Two fields of the new shape. */
  readonly paths: readonly [string, string];
}

const world = new RuledWorld();

const changes: Record<string, Change> = {
  'renames a field and adds a default': {
    old: { name: 'milk' },
    upgrade: ({ name, ...item }) => ({ aisle: 'none', ...item, title: name ?? item.title }),
    paths: ['title', 'aisle'],
  },
  'splits a field': {
    old: { name: 'Ann Kim' },
    upgrade: ({ name, ...item }) => (name ? { ...item, first: name.split(' ')[0], last: name.split(' ')[1] } : item),
    paths: ['first', 'last'],
  },
  'adds an object': {
    old: {},
    upgrade: (item) => ({ look: { theme: 'light', language: 'en' }, ...item }),
    paths: ['look.theme', 'look.language'],
  },
  'moves a field into an object': {
    old: { city: 'Oslo' },
    upgrade: ({ city, ...item }) => (city ? { ...item, address: { ...item.address, city } } : item),
    paths: ['address.city', 'address.zip'],
  },
  'moves a field out of an object': {
    old: { meta: { title: 'milk', color: 'red' } },
    upgrade: ({ meta: { title, ...meta } = {}, ...item }) => ({ ...item, meta, title: title ?? item.title }),
    paths: ['title', 'meta.color'],
  },
  'renames an object': {
    old: { addr: { city: 'Oslo', zip: '0150' } },
    upgrade: ({ addr, ...item }) => ({ ...item, address: addr ?? item.address }),
    paths: ['address.city', 'address.zip'],
  },
};

const stories = fc.record({
  strategy: fc.constantFrom(...strategies),
  rule: fc.constantFrom('latest', 'conflict'),
  isValidated: fc.boolean(),
  /** The index of a path. The third is a field that the upgrade leaves alone. */
  ofDevice: fc.nat(2),
  ofClient: fc.nat(2),
  clientRemoves: fc.boolean(),
  isClientLast: fc.boolean(),
  call: fc.constantFrom('put', 'bulk', 'transact'),
});
type Story = typeof stories extends fc.Arbitrary<infer Each> ? Each : never;

async function sidesAfter({ paths, upgrade }: Change, first: Fields, story: Story): Promise<string[]> {
  const { call, clientRemoves, isClientLast, isValidated, ofClient, ofDevice, rule, strategy } = story;
  const list = await ShoppingList.create(world, { '*': rule }, first, strategy);
  list.upgrade = upgrade as never;
  if (isValidated) await world.validateBy('', list.name);
  const anna = await list.person(true);
  const items = world.client.database<Fields>(list.name, { upgrade: upgrade as never });
  const set = (item: unknown, at: number, value: string | undefined) =>
    buildDocumentFromFieldPaths([[(paths[at] ?? 'note').split('.'), value]], item as Fields) as never;
  const byDevice = () => anna.tab(noNetwork, (own) => own.update('a', (item) => set(item, ofDevice, 'of Anna')));
  const byClient = async () => {
    // A node cannot show a validation function the removal of a value that only the upgrade gives.
    const edited = set(await items.get('a'), ofClient, clientRemoves && !isValidated ? undefined : 'of the client');
    if (call === 'bulk') await items.bulk([{ note: 'new' }, edited]);
    else if (call === 'transact' && strategy === 'single-leader') await items.transact((tx) => tx.put(edited));
    else await items.put(edited);
  };
  for (const write of isClientLast ? [byDevice, byClient] : [byClient, byDevice]) {
    world.letTimePass();
    await write();
  }
  const shown = (side: Fields) =>
    [...paths, 'note'].map((path) => path.split('.').reduce((at, name) => at?.[name], side));
  return (await list.sidesAfter(anna)).map((side) => JSON.stringify(shown(side))).sort();
}

describe.each(Object.keys(changes))('an upgrade that %s', (name) => {
  it('changes nothing in how two edits of version 2 end', { timeout: sizeOfRun(120_000, 1_200_000) }, () =>
    fc.assert(
      fc.property(stories, async (story) => {
        const change = changes[name]!;
        const upgraded = await sidesAfter(change, change.upgrade(change.old), story);
        expect(await sidesAfter(change, change.old, story)).toEqual(upgraded);
      }),
      { numRuns: sizeOfRun(20, 200) },
    ),
  );
});
