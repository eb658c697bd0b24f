/** A person writes a document that is in conflict, and resolves the conflict before the device is online again. */

import { describe, expect, it } from 'vitest';
import { type DeviceDatabase, StorageFullError } from '../../src/sdk/device/device.ts';
import { collect } from '../client/scene.ts';
import { noNetwork, RuledWorld } from './ruled-world.ts';
import { type Item, ShoppingList, sidesIn } from './shopping-list.ts';

const world = new RuledWorld();

/** Anna and Ben have written different notes, and Anna's device has both. */
async function annaInConflict() {
  const list = await ShoppingList.create(world, { count: 'counter', '*': 'conflict' }, { count: 100 });
  const [anna, ben] = [await list.person(false), await list.person(false)];
  await anna.patch({ set: { note: 'cold' } });
  await ben.patch({ set: { note: 'warm' } });
  for (const person of [ben, anna]) await person.sync();
  return {
    anna,
    offline: <Result>(work: (items: DeviceDatabase<Item>) => Promise<Result>) => anna.tab(noNetwork, work),
    sidesInTheEnd: () => list.sidesAfter(anna, ben),
  };
}

describe.each([0, 1])('the choice of side %i', (rank) => {
  it('keeps the count and the field that the person has just written', async () => {
    const { anna, offline, sidesInTheEnd } = await annaInConflict();
    await anna.patch({ increment: { count: -5 }, set: { aisle: 'dairy' } });
    const note = await offline(async (items) => {
      const [conflict] = await collect(items.conflicts());
      expect(conflict!.differences.map(({ field }) => field)).toEqual(['note']);
      await items.settle(conflict!, { keep: conflict!.sides[rank]!.rev });
      return conflict!.sides[rank]!.document.note;
    });
    expect(await sidesInTheEnd()).toEqual([{ aisle: 'dairy', count: 95, note }]);
  });
});

describe.each(['remove', 'put'] as const)('%s of a side that was read before the writes', (call) => {
  it.each([0, 1, 5])('ends that side, although the conflicts were listed after each of %i writes', async (writes) => {
    const { offline, sidesInTheEnd } = await annaInConflict();
    await offline(async (items) => {
      const [, loser] = await sidesIn(items);
      for (let write = 0; write < writes; write++) {
        await items.patch('a', { increment: { count: -1 } });
        await collect(items.conflicts());
      }
      await items.patch('a', { set: { note: 'mild' } });
      await (call === 'remove' ? items.remove(loser!) : items.put({ ...loser!, _deleted: true }));
      expect(await sidesIn(items)).toMatchObject([{ count: 100 - writes, note: 'mild' }]);
    });
    expect(await sidesInTheEnd()).toEqual([{ count: 100 - writes, note: 'mild' }]);
  });
});

it('the deletion of a side fails if the person has edited that side since', async () => {
  const { offline } = await annaInConflict();
  await offline(async (items) => {
    const [winner, loser] = await sidesIn(items);
    await items.put({ ...loser!, title: 'milk' });
    await items.put({ ...winner!, aisle: 'dairy' });
    await collect(items.conflicts());
    await expect(items.remove(loser!)).rejects.toMatchObject({ status: 409 });
  });
});

it('a write that makes the sides agree leaves no conflict to list, and its revision can be edited', async () => {
  const { offline, sidesInTheEnd } = await annaInConflict();
  const note = await offline(async (items) => {
    const [winner, loser] = await sidesIn(items);
    const agreed = { ...winner!, count: 95, note: loser!.note! };
    const { rev } = await items.put(agreed);
    expect(await collect(items.conflicts())).toEqual([]);
    await items.put({ ...agreed, _rev: rev, aisle: 'dairy' });
    return agreed.note;
  });
  expect(await sidesInTheEnd()).toEqual([{ aisle: 'dairy', count: 95, note }]);
});

it('a device without room for the merge lists the sides as they are', async () => {
  const { anna, offline } = await annaInConflict();
  await anna.patch({ increment: { count: -5 } });
  const pages = anna.storage.pages.bind(anna.storage);
  anna.storage.pages = (options, decide) =>
    pages(options, (found) => {
      if (decide(found)) throw new StorageFullError();
      return undefined;
    });
  const [conflict] = await offline((items) => collect(items.conflicts()));
  expect(conflict!.differences.map(({ field }) => field)).toEqual(['count', 'note']);
});
