/** A person writes a document that is in conflict, and resolves the conflict before the device is online again. */

import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { applyUpdate, Doc, encodeStateAsUpdate } from 'yjs';
import { ConflictError, type DeviceDatabase } from '../../src/sdk/device/device.ts';
import { mergeTexts } from '../../src/sdk/device/text/text.ts';
import { collect } from '../client/scene.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { noNetwork, RuledWorld } from './ruled-world.ts';
import { type Item, ShoppingList, sidesIn } from './shopping-list.ts';

const world = new RuledWorld();

/** Ben and Cora have written different notes, and Anna's device has both. */
async function annaInConflict(first: object = { count: 100 }, more: { readonly resolver?: 'text' } = {}) {
  const fields = more.resolver ? undefined : ({ count: 'counter', tags: 'set', '*': 'conflict' } as const);
  const list = await ShoppingList.create(world, fields, first, 'multi-leader', more);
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

const keepSide = (rank: number) => async (items: DeviceDatabase<Item>) => {
  const conflict = await conflictIn(items);
  await items.settle(conflict, { keep: conflict.sides[rank]!.rev });
};

const writeFields = (fields: object) => (items: DeviceDatabase<Item>) =>
  items.update('a', (item) => ({ ...item, ...fields }));

it('keeps whatever value the person has written, and refuses exactly the choice of a side that lacks it', async () => {
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 2 },
      fc.constantFrom(null, 0, true, 'soon'),
      fc.array(tie('value'), { maxLength: 2 }),
      fc.dictionary(fc.constantFrom('day', ''), tie('value'), { noNullPrototype: true }),
    ),
  }));
  const due = fc.option(value, { nil: undefined });
  const property = fc.asyncProperty(due, due, fc.nat(1), async (former, written, rank) => {
    fc.pre(JSON.stringify(former) !== JSON.stringify(written));
    const { offline, sidesInTheEnd } = await annaInConflict({ due: former });
    await offline(writeFields({ due: written }));
    if (rank > 0) await expect(offline(keepSide(rank))).rejects.toThrow(ConflictError);
    await offline(keepSide(rank));
    expect(await sidesInTheEnd()).toEqual([{ due: written, note: expect.any(String) }]);
  });
  const examples: [unknown, unknown, number][] = [
    [{ day: 1 }, null, 1],
    [undefined, {}, 1],
    [{}, { '': true }, 1],
    [[1, 2], [2, 1], 1],
  ];
  await fc.assert(property, { examples, numRuns: sizeOfRun(20, 300) });
}, 120_000);

it.each(['tags', 'steps'])(
  'a merged document may go on with the written list `%s`, but not with the former one',
  async (name) => {
    const settleWith = async (list: readonly string[]) => {
      const { offline, sidesInTheEnd } = await annaInConflict({ [name]: ['a', 'b'] });
      await offline(writeFields({ [name]: ['b', 'c'] }));
      await offline(async (items) => items.settle(await conflictIn(items), { merged: { [name]: list } }));
      return sidesInTheEnd();
    };
    expect(await settleWith(['b', 'c', 'd'])).toEqual([{ [name]: ['b', 'c', 'd'] }]);
    await expect(settleWith(['a', 'b', 'c', 'd'])).rejects.toThrow(ConflictError);
    await expect(settleWith(['b', 'd'])).rejects.toThrow(ConflictError);
  },
);

describe.each([{ resolver: 'text' }, {}] as const)('a shared text in a database with %o', (more) => {
  /** The fields of the text after an edit in an editor. */
  function edited({ yjs }: { readonly yjs?: string }, edit: (doc: Doc) => void) {
    const doc = new Doc();
    if (yjs) applyUpdate(doc, Buffer.from(yjs, 'base64'));
    edit(doc);
    return { text: doc.getText('text').toString(), yjs: Buffer.from(encodeStateAsUpdate(doc)).toString('base64') };
  }
  const first = edited({}, (doc) => doc.getText('text').insert(0, 'milk'));

  it.each(['keep', 'fields', 'mergeTexts'])(
    'is settled at once by a choice with the written words: %s',
    async (way) => {
      const { offline, sidesInTheEnd } = await annaInConflict(first, more);
      await offline(writeFields({ text: 'milk, tea' }));
      await offline(async (items) => {
        if (way === 'keep') return keepSide(0)(items);
        const conflict = await conflictIn(items);
        const text = way === 'fields' ? { text: 'milk, tea' } : mergeTexts(conflict);
        await items.settle(conflict, { merged: { ...text, note: 'mild' } });
      });
      expect(await sidesInTheEnd()).toMatchObject([{ text: 'milk, tea' }]);
    },
  );

  it('keeps an edit that changes no word', async () => {
    const { offline, sidesInTheEnd } = await annaInConflict(first, more);
    const addShape = (doc: Doc) => doc.getMap('shapes').set('circle', 1);
    await offline((items) => items.update('a', (item) => ({ ...item, ...edited(item as object, addShape) })));
    await expect(offline(keepSide(1))).rejects.toThrow(ConflictError);
    await offline(keepSide(1));
    const shapes: unknown[] = [];
    for (const side of await sidesInTheEnd())
      edited(side as object, (doc) => shapes.push(doc.getMap('shapes').toJSON()));
    expect(shapes).toEqual([{ circle: 1 }]);
  });
});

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

it.each([0, 1])('side %i is kept with the type that the person has given a file on the losing side', async (rank) => {
  const { offline, sidesInTheEnd } = await annaInConflict();
  const attach = (side: number, type: string) => async (items: DeviceDatabase<Item>) =>
    items.attach((await sidesIn(items))[side]!, 'photo', new Blob(['milk'], { type }));
  for (const aisle of ['one', 'two', 'three', 'four']) await offline(writeFields({ aisle }));
  await offline(attach(0, 'text/plain'));
  await sidesInTheEnd();
  await offline(attach(1, 'image/png'));
  if (rank === 0) await expect(offline(keepSide(rank))).rejects.toThrow(ConflictError);
  await offline(keepSide(rank));
  expect(await sidesInTheEnd()).toMatchObject([{ _attachments: { photo: { content_type: 'image/png' } } }]);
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
  const keepLoser = keepSide(1);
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
