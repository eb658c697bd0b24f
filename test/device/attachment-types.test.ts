/** People give one file other content types, on devices and through the client. */

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type Conflict, ConflictError, type DeviceDatabase, type Doc } from '../../src/sdk/device/device.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { noNetwork, RuledWorld, soon } from './ruled-world.ts';
import { type Item, ShoppingList, sidesIn } from './shopping-list.ts';

const world = new RuledWorld();

const keepsFiles = `function (edited, before) {
  var former = before && before._attachments && before._attachments.photo;
  if (former && !edited._deleted && edited._attachments.photo.length !== former.length) throw { forbidden: 'Files stay.' };
}`;

const attach =
  (rank: number, type: string, content = 'milk') =>
  async (items: DeviceDatabase<Item>) =>
    items.attach((await sidesIn(items))[rank]!, 'photo', new Blob([content], { type }));
const photoOf = (type: string) => ({ _attachments: { photo: { content_type: type } } });

const typeOf = (side: Doc<Item>) => side._attachments?.photo?.content_type ?? 'none';
const typesIn = async (items: DeviceDatabase<Item>) => (await sidesIn(items)).map(typeOf);
const conflictIn = async (items: DeviceDatabase<Item>): Promise<Conflict<Item> | undefined> =>
  (await items.conflicts()[Symbol.asyncIterator]().next()).value;

/** An item with a photo, which both people have. */
async function listWithPhoto(validation: string | undefined, merges = true) {
  const list = await ShoppingList.create(world, merges ? { '*': 'conflict' } : undefined, {});
  const remote = world.client.database(list.name);
  if (validation) await remote.put({ _id: '_design/rules', validate_doc_update: validation });
  const [anna, ben] = [await list.person(false), await list.person(false)];
  await anna.tab(noNetwork, attach(0, 'text/plain'));
  await list.sidesAfter(anna, ben);
  return { anna, ben, list, remote };
}

it.each([
  ['keep', undefined],
  ['keep', keepsFiles],
  ['merged', undefined],
])('concurrent types conflict, and the node stores the choice by `%s`, case %#', async (how, validation) => {
  const { anna, ben, list, remote } = await listWithPhoto(validation);
  await anna.tab(noNetwork, attach(0, 'image/png'));
  await ben.tab(noNetwork, attach(0, 'image/jpeg'));
  expect(await list.sidesAfter(anna, ben)).toHaveLength(2);
  const ofClient = await conflictIn(remote as never);
  const chosen = await ben.tab(noNetwork, async (items) => {
    const conflict = (await conflictIn(items))!;
    const types = conflict.sides.map(({ document }) => typeOf(document));
    expect(types.toSorted()).toEqual(['image/jpeg', 'image/png']);
    const difference = {
      field: '_attachments.photo',
      sides: types.map((type) => ({ value: expect.stringContaining(type) })),
    };
    expect(conflict.differences).toMatchObject([difference]);
    expect(conflict.differences).toEqual(ofClient?.differences);
    const { document, rev } = conflict.sides[1]!;
    await items.settle(conflict, how === 'keep' ? { keep: rev } : { merged: document });
    return photoOf(types[1]!);
  });
  expect(await list.sidesAfter(ben, anna)).toMatchObject([chosen]);
  expect(await remote.get('a')).toMatchObject(chosen);
});

it.each([undefined, keepsFiles])(
  "the node stores the type that a device's merge has taken, case %#",
  async (validation) => {
    const { anna, ben, list, remote } = await listWithPhoto(validation);
    await anna.tab(noNetwork, attach(0, 'image/png'));
    await anna.sync();
    // With more edits, Ben's side is the tree parent of the merge.
    for (const note of ['one', 'two', 'cold']) await ben.patch({ set: { note } });
    const merged = { note: 'cold', ...photoOf('image/png') };
    expect(await list.sidesAfter(ben, anna)).toMatchObject([merged]);
    expect(await remote.get('a')).toMatchObject(merged);
  },
);

// The losing side of the conflict has lower generations than that in which the file came.
it.each([
  ['a client', undefined],
  ['a device', undefined],
  ['a device', keepsFiles],
])('both sides get the type that %s has written, case %#', async (writer, validation) => {
  const list = await ShoppingList.create(world, { '*': 'conflict' }, {});
  const remote = world.client.database(list.name);
  if (validation) await remote.put({ _id: '_design/rules', validate_doc_update: validation });
  const [anna, ben] = [await list.person(false), await list.person(false)];
  await ben.patch({ set: { note: 'cold' } });
  for (const note of ['one', 'two', 'three', 'four', 'five', 'warm']) await anna.patch({ set: { note } });
  await list.sidesAfter(anna, ben);
  await anna.tab(noNetwork, attach(0, 'text/plain'));
  await list.sidesAfter(anna, ben);
  const correct = attach(1, 'image/png');
  await (writer === 'a client' ? correct(remote as never) : ben.tab(noNetwork, correct));
  const corrected = photoOf('image/png');
  expect(await list.sidesAfter(ben, anna)).toMatchObject([corrected, corrected]);
});

/** The model. Each write has a type of its own, and replaces the types that its author has edited or rejected. */
class WrittenTypes {
  readonly unreplaced = new Set(['text/plain']);
  /** A choice writes a type anew, which somebody else may have replaced meanwhile. */
  readonly chosen = new Set<string>();

  async attach(items: DeviceDatabase<Item>, wanted: number, type: string, content: string): Promise<void> {
    const types = await typesIn(items);
    const rank = wanted % types.length;
    await attach(rank, type, content)(items);
    this.unreplaced.add(type).delete(types[rank]!);
  }

  async settle(items: DeviceDatabase<Item>, rank: number): Promise<void> {
    const [types, conflict] = [await typesIn(items), await conflictIn(items)];
    const side = conflict?.sides[rank];
    if (!side) return;
    try {
      await items.settle(conflict, { keep: side.rev });
    } catch (error) {
      // A choice fails if it would drop a write that the person has just made.
      if (error instanceof ConflictError) return;
      throw error;
    }
    const kept = typeOf(side.document);
    for (const type of types) if (type !== kept) this.unreplaced.delete(type);
    this.chosen.add(kept);
  }
}

const kind = fc.constantFrom('milk', 'milk', 'rice', 'note', 'count', 'settle', 'sync', 'sync', 'sync', 'compact');
const steps = fc.array(fc.tuple(kind, fc.nat(2), fc.nat(1)), { maxLength: 14, size: 'max' });

describe.each([
  ['merge', undefined],
  ['merge', keepsFiles],
  ['keep', undefined],
])('under %s, case %#', (resolver, validation) => {
  it('the node and all devices keep each type that nobody has replaced', async () => {
    const property = fc.asyncProperty(steps, async (story) => {
      const { anna, ben, list, remote } = await listWithPhoto(validation, resolver === 'merge');
      const [database, model] = [world.node.databases.get(list.name), new WrittenTypes()];
      for (const [step, [kind, who, rank]] of story.entries()) {
        // The third person writes through the client.
        const person = [anna, ben][who];
        const act = (work: (items: DeviceDatabase<Item>) => Promise<unknown>) =>
          person?.tab(noNetwork, work) ?? work(remote as never);
        // After a compaction the function sees a replaced file as an empty one, and refuses that edit.
        const content = validation ? 'milk' : kind;
        if (kind === 'compact') database.compact();
        else if (kind === 'sync') await person?.sync();
        else if (kind === 'settle') await act((items) => model.settle(items, rank));
        else if (kind === 'milk' || kind === 'rice')
          await act((items) => model.attach(items, rank, `image/t${step}`, content));
        else await act((items) => items.patch('a', { set: { [kind]: step } as Item }));
        await database.conflictsSettled();
        await expect.poll(async () => (await database.info()).compactRunning, soon).toBe(false);
      }
      await list.sidesAfter(anna, ben);
      const shown = await typesIn(remote as never);
      expect(await anna.tab(noNetwork, typesIn)).toEqual(shown);
      expect(shown).toEqual(expect.arrayContaining([...model.unreplaced]));
      // A device may choose a file that it has never fetched. If the node has swept that meanwhile, the choice goes on without it.
      const has = (wanted: string) => story.some(([kind]) => kind === wanted);
      if (!validation && ['rice', 'settle', 'compact'].every(has)) model.chosen.add('none');
      // Without merges, a side keeps a type that somebody has replaced on another side.
      if (resolver === 'merge') expect([...model.unreplaced, ...model.chosen]).toEqual(expect.arrayContaining(shown));
    });
    await fc.assert(property, { numRuns: sizeOfRun(15, 300) });
  }, 600_000);
});
