/** Two tabs of one device have given a field different values. Only the person's choice may end one of them. */

import { expect, it } from 'vitest';
import { noNetwork, RuledWorld } from './ruled-world.ts';
import { type Item, ShoppingList, sidesIn } from './shopping-list.ts';

const world = new RuledWorld();

it.each([
  ['milk', 'rice'],
  ['rice', 'milk'],
])("an edit of the side with %s keeps %s, after somebody else's edit has reached both", async (edited, other) => {
  const list = await ShoppingList.create(world, { '*': 'conflict' }, { title: 'tea' });
  const anna = await list.person(false);
  const seen = await anna.tab(noNetwork, async (items) => (await items.get('a'))!);
  for (const title of ['milk', 'rice']) await anna.tab(noNetwork, (items) => items.save({ ...seen }, { title }));
  await list.sidesAfter(anna);
  await world.client.database<Item>(list.name).patch('a', { set: { note: 'cold' } });
  await list.sidesAfter(anna);
  await anna.tab(noNetwork, async (items) => {
    const side = (await sidesIn(items)).find(({ title }) => title === edited)!;
    await items.put({ ...side, title: `more ${edited}` });
  });
  const titles = (await list.sidesAfter(anna)).map(({ title }) => title);
  expect(titles.sort()).toEqual([`more ${edited}`, other].sort());
});
