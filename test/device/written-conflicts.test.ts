/** A person writes a document that is in conflict, and resolves the conflict before the device is online again. */

import { expect, it, vi } from 'vitest';
import { ConflictError, type DeviceDatabase } from '../../src/sdk/device/device.ts';
import { collect } from '../client/scene.ts';
import { noNetwork, RuledWorld } from './ruled-world.ts';
import { type Item, ShoppingList, sidesIn } from './shopping-list.ts';

const world = new RuledWorld();

/** Ben and Cora have written different notes, and Anna's device has both. */
async function annaInConflict() {
  const list = await ShoppingList.create(world, { count: 'counter', '*': 'conflict' }, { count: 100 });
  const [anna, ben, cora] = [await list.person(false), await list.person(false), await list.person(false)];
  await cora.patch({ set: { note: 'cold' } });
  await ben.patch({ set: { note: 'warm' } });
  for (const person of [ben, cora, anna]) await person.sync();
  return {
    anna,
    offline: <Result>(work: (items: DeviceDatabase<Item>) => Promise<Result>) => anna.tab(noNetwork, work),
    sidesInTheEnd: () => list.sidesAfter(anna, ben),
  };
}

const conflictIn = async (items: DeviceDatabase<Item>) => (await collect(items.conflicts()))[0]!;

it.each([0, 1])('side %i is kept with the count, field and file that the person has written', async (rank) => {
  const { anna, offline, sidesInTheEnd } = await annaInConflict();
  await anna.patch({ increment: { count: -5 }, set: { aisle: 'dairy' } });
  const note = await offline(async (items) => {
    await items.attach((await items.get('a'))!, 'photo', new Blob(['milk']));
    const keep = async () => {
      const conflict = await conflictIn(items);
      await items.settle(conflict, { keep: conflict.sides[rank]!.rev });
      return conflict.sides[rank]!.document.note;
    };
    // The writes have gone to the winner.
    if (rank > 0) await expect(keep()).rejects.toThrow(ConflictError);
    return keep();
  });
  expect(await sidesInTheEnd()).toMatchObject([{ aisle: 'dairy', count: 95, note, _attachments: { photo: {} } }]);
});

it('a merged document that has one write and replaces another is stored at once', async () => {
  const { anna, offline, sidesInTheEnd } = await annaInConflict();
  await anna.patch({ increment: { count: -5 }, set: { aisle: 'dairy' } });
  const merged = { aisle: 'frozen', count: 95, note: 'mild' };
  await offline(async (items) => items.settle(await conflictIn(items), { merged }));
  expect(await sidesInTheEnd()).toEqual([merged]);
});

it.each([0, 1])(
  'a merged document that adds %i to the former count fails, and succeeds at the next try',
  async (more) => {
    const { anna, offline, sidesInTheEnd } = await annaInConflict();
    await anna.patch({ increment: { count: -5 } });
    await offline(async (items) => {
      const settle = async () => {
        const conflict = await conflictIn(items);
        return items.settle(conflict, { merged: { count: conflict.sides[1]!.document.count! + more, note: 'mild' } });
      };
      await expect(settle()).rejects.toThrow(ConflictError);
      await settle();
    });
    expect(await sidesInTheEnd()).toEqual([{ count: 95 + more, note: 'mild' }]);
  },
);

it('a device that waits for the full history refuses such a choice until it has synced, and stores no merge', async () => {
  const { anna, offline, sidesInTheEnd } = await annaInConflict();
  await anna.patch({ increment: { count: -5 } });
  const pages = anna.storage.pages.bind(anna.storage);
  const asStale = (text: string) =>
    JSON.stringify(JSON.parse(text).map((entry: object) => ({ ...entry, isStale: true })));
  const reading = vi
    .spyOn(anna.storage, 'pages')
    .mockImplementation((options, decide) =>
      pages(options, (found) => decide(found.map((page) => ({ ...page, text: asStale(page.text) })))),
    );
  const keepLoser = async (items: DeviceDatabase<Item>) => {
    const conflict = await conflictIn(items);
    await items.settle(conflict, { keep: conflict.sides[1]!.rev });
  };
  const sides = await offline(sidesIn);
  await expect(offline(keepLoser)).rejects.toThrow('Sync, and list the conflict again');
  expect(await offline(sidesIn)).toEqual(sides);
  reading.mockRestore();
  await sidesInTheEnd();
  await offline(keepLoser);
  expect(await sidesInTheEnd()).toMatchObject([{ count: 95 }]);
});

it('the choice of a side that the write has made redundant fails, and the conflict is over', async () => {
  const { offline, sidesInTheEnd } = await annaInConflict();
  const note = await offline(async (items) => {
    const [winner, loser] = await sidesIn(items);
    await items.put({ ...winner!, count: 95, note: loser!.note! });
    await expect(items.settle(await conflictIn(items), { keep: loser!._rev })).rejects.toThrow(ConflictError);
    expect(await collect(items.conflicts())).toEqual([]);
    return loser!.note;
  });
  expect(await sidesInTheEnd()).toEqual([{ count: 95, note }]);
});

it('a side that was read before a write and a list of the conflicts can still be deleted', async () => {
  const { offline, sidesInTheEnd } = await annaInConflict();
  await offline(async (items) => {
    const [winner, loser] = await sidesIn(items);
    await items.put({ ...winner!, count: 95, note: 'mild' });
    await conflictIn(items);
    await items.remove(loser!);
  });
  expect(await sidesInTheEnd()).toEqual([{ count: 95, note: 'mild' }]);
});
