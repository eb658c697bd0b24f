/** An app seeds at each start, also after the device has dropped the document. */

import { expect, it } from 'vitest';
import { type Cards, noNetwork, RuledWorld } from './ruled-world.ts';

const world = new RuledWorld();
const seed = (cards: Cards) => cards.seed([{ _id: 'a', col: 'todo' }]);

it('shows no default for a document that has left the selector', async () => {
  const { name, remote } = await world.emptyBoard({});
  const anna = await world.person(name, { selector: { col: 'todo' } });
  await anna.tab(undefined, seed);
  await anna.sync();
  await remote.patch('a', { set: { col: 'done' } });
  await anna.sync();
  await anna.tab(noNetwork, seed);
  expect(await anna.shown()).toEqual({});
});

it("lists no other device's default as lost, and seeds it again", async () => {
  const { name, shows } = await world.emptyBoard({});
  const [anna, ben] = [await world.person(name), await world.person(name)];
  await anna.tab(noNetwork, seed);
  for (const person of [anna, ben]) await person.sync();
  await world.client.deleteDatabase(name);
  await world.client.createDatabase(name);
  expect(await ben.sync()).toEqual([]);
  await ben.tab(noNetwork, seed);
  await ben.sync();
  await shows({ col: 'todo' });
});
