/** A person corrects the type of a file on the losing side of a conflict, whose generations are lower than that in which the file came. */

import { expect, it } from 'vitest';
import type { DeviceDatabase } from '../../src/sdk/device/device.ts';
import { noNetwork, RuledWorld } from './ruled-world.ts';
import { type Item, ShoppingList, sidesIn } from './shopping-list.ts';

const world = new RuledWorld();

const keepsFiles = `function (edited, before) {
  var former = before && before._attachments && before._attachments.photo;
  if (former && !edited._deleted && edited._attachments.photo.length !== former.length) throw { forbidden: 'Files stay.' };
}`;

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
  const attach = (rank: number, type: string) => async (items: DeviceDatabase<Item>) =>
    items.attach((await sidesIn(items))[rank]!, 'photo', new Blob(['milk'], { type }));
  await anna.tab(noNetwork, attach(0, 'text/plain'));
  await list.sidesAfter(anna, ben);
  const correct = attach(1, 'image/png');
  await (writer === 'a client' ? correct(remote as never) : ben.tab(noNetwork, correct));
  const corrected = { _attachments: { photo: { content_type: 'image/png' } } };
  expect(await list.sidesAfter(ben, anna)).toMatchObject([corrected, corrected]);
});
