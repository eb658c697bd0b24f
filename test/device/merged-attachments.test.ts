/** The law: a `merged` with only the program's own fields loses no change of a file, unless two sides have replaced the same one. */

import { describe, expect, it } from 'vitest';
import type { Conflict, DeviceDatabase } from '../../src/sdk/device/device.ts';
import { noNetwork, RuledWorld, strategies } from './ruled-world.ts';
import { type Item, ShoppingList, sidesIn } from './shopping-list.ts';

type Items = DeviceDatabase<Item>;

const world = new RuledWorld();

/** What a person does to a file. Each pair of them has a file of its own. */
const actions = ['leaves', 'replaces', 'retypes', 'removes', 'adds'] as const;
type Action = (typeof actions)[number];
const isNew = (...pair: Action[]) => pair.includes('adds');
const files = actions
  .flatMap((anna) => actions.map((ben) => ({ anna, ben, name: `${anna}-${ben}` })))
  .filter(({ anna, ben }) => !isNew(anna, ben) || [anna, ben].every((each) => each === 'adds' || each === 'leaves'));

const first = { text: 'first', type: 'text/plain' };
const resultOf = (action: Action, who: string) =>
  ({
    adds: { ...first, text: who },
    leaves: undefined,
    removes: undefined,
    replaces: { ...first, text: who },
    retypes: { ...first, type: `text/${who}` },
  })[action];

const attach = async (items: Items, name: string, { text, type }: typeof first) =>
  items.attach((await items.get('a'))!, name, new Blob([text], { type }));

const editAs = (who: 'anna' | 'ben') => async (items: Items) => {
  const { _attachments, ...item } = (await items.get('a'))!;
  const kept = Object.entries(_attachments!).filter(
    ([name]) => files.find((file) => file.name === name)![who] !== 'removes',
  );
  await items.put({ ...item, note: who, _attachments: Object.fromEntries(kept) });
  for (const file of files) {
    const result = resultOf(file[who], who);
    if (result) await attach(items, file.name, result);
  }
};

describe.each(strategies)('%s', (strategy) => {
  describe.each(['client', 'device'])('on a %s', (caller) => {
    async function settleBy(mergedOf: (conflict: Conflict<Item>) => object) {
      const list = await ShoppingList.create(world, undefined, {}, strategy);
      const remote = world.client.database<Item>(list.name) as unknown as Items;
      for (const { anna, ben, name } of files) if (!isNew(anna, ben)) await attach(remote, name, first);
      const [anna, ben] = [await list.person(false), await list.person(false)];
      await anna.tab(noNetwork, editAs('anna'));
      await ben.tab(noNetwork, editAs('ben'));
      const sides = await list.sidesAfter(anna, ben);
      expect(sides).toHaveLength(2);
      const settle = async (items: Items) => {
        for await (const conflict of items.conflicts()) await items.settle(conflict, { merged: mergedOf(conflict) });
      };
      await (caller === 'client' ? settle(remote) : ben.tab(noNetwork, settle));
      expect(await list.sidesAfter(ben, anna)).toHaveLength(1);
      const { _attachments = {} } = (await sidesIn(remote))[0]!;
      const stored = Object.entries(_attachments).map(async ([name, { content_type: type }]) => {
        return [name, { text: await (await remote.attachment('a', name))!.text(), type }];
      });
      return {
        order: sides.map(({ note }) => note as 'anna' | 'ben'),
        stored: Object.fromEntries(await Promise.all(stored)),
      };
    }

    it.each([{}, { _rev: undefined }])('keeps the changes of all sides, case %#', async (more) => {
      const { order, stored } = await settleBy(() => ({ note: 'both', ...more }));
      const expected = files.map((file) => {
        const [changed] = order.flatMap((who) => resultOf(file[who], who) ?? []);
        return [file.name, changed ?? (file.name.includes('removes') ? undefined : first)];
      });
      expect(stored).toEqual(Object.fromEntries(expected));
    });

    it.each([
      ['undefined `_attachments`', () => ({ note: 'both', _attachments: undefined })],
      ['empty `_attachments`', () => ({ note: 'both', _attachments: {} })],
      [
        'a copy of a side without them',
        ({ sides }: Conflict<Item>) => {
          const { _attachments, ...copy } = sides[1]!.document;
          return copy;
        },
      ],
    ])('removes the files for %s', async (_, mergedOf) => {
      expect((await settleBy(mergedOf)).stored).toEqual({});
    });

    it('refuses a promise, which has no fields', () =>
      expect(settleBy(async () => ({ note: 'both' }))).rejects.toThrow('this Promise'));

    if (caller === 'client')
      it('leaves the files to `toJSON`', async () => {
        const toJSON = () => ({ _attachments: { own: { content_type: first.type, data: btoa(first.text) } } });
        expect((await settleBy(() => Object.create({ toJSON }))).stored).toEqual({ own: first });
      });
  });
});
