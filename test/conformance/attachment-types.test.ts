/** Two sides have the same file with different content types. Whatever touches the conflict must keep them apart. */

import { afterEach, expect, it } from 'vitest';
import { closeAll, open, type World } from './live-world.ts';

afterEach(closeAll);

const photoOf = (type: string) => ({ _attachments: { photo: { content_type: type, data: btoa('cat') } } });
const withType = (type: string) => ({ _attachments: { photo: { content_type: type } } });

/** @param path the digests of the revision and its ancestors, one letter each */
async function bring({ app }: World, path: string, fields: object, database = 'pages') {
  const docs = [{ _id: 'cat', _revisions: { start: path.length, ids: [...path] }, ...fields }];
  expect((await app.request('POST', `/${database}/_bulk_docs`, { docs, new_edits: false })).json).toEqual([]);
}

const read = async ({ app }: World, query = '', database = 'pages') =>
  (await app.request('GET', `/${database}/cat?${query}`)).json;

async function openConflict(): Promise<World> {
  const world = await open();
  await bring(world, 'b', { text: 'one', ...photoOf('image/jpeg') });
  await bring(world, 'a', { text: 'one', ...photoOf('image/png') });
  return world;
}

it('stays a conflict when somebody types live', async () => {
  const world = await openConflict();
  const editor = world.edit('cat');
  await expect.poll(() => editor.read()).toContain('one');
  editor.text.insert(0, '!');
  await expect.poll(async () => (await world.stored('cat')).text).toContain('!');
  const { _conflicts = [], _rev } = await read(world, 'conflicts=true');
  const sides = await Promise.all([_rev, ..._conflicts].map((rev) => read(world, `rev=${rev}`)));
  expect(sides).toMatchObject([withType('image/jpeg'), withType('image/png')]);
});

it('shows the types beside a third side without the file', async () => {
  const world = await openConflict();
  await bring(world, '0', { text: 'one' });
  const sides = [
    { value: expect.stringMatching(/ image\/jpeg$/) },
    { value: expect.stringMatching(/ image\/png$/) },
    {},
  ];
  expect((await read(world, 'explain_conflicts=true')).attachments).toMatchObject([{ name: 'photo', sides }]);
});

it.each([
  ['1-a', 'image/png'],
  ['1-b', 'image/jpeg'],
])('brings the deleted side %s back with its own type', async (side, type) => {
  const world = await openConflict();
  const { _attachments } = await read(world, `rev=${side}`);
  for (const rev of ['1-a', '1-b']) await world.app.request('DELETE', `/pages/cat?rev=${rev}`);
  expect((await world.app.request('PUT', '/pages/cat', { _attachments })).status).toBe(201);
  expect(await read(world)).toMatchObject(withType(type));
});

it("gives a merge and a person's choice of another type different ids", async () => {
  const world = await open();
  for (const resolver of ['keep', 'merge']) {
    await world.app.request('PUT', `/${resolver}?strategy=multi-leader&resolver=${resolver}`);
    await bring(world, '0', photoOf('text/plain'), resolver);
    await bring(world, 'b0', { note: 1, ...photoOf('text/plain') }, resolver);
    await bring(world, 'a0', photoOf('image/png'), resolver);
  }
  await world.app.request('POST', '/keep/_conflicts/cat', { keep: '2-b' });
  await expect.poll(() => read(world, '', 'merge')).toMatchObject({ note: 1, ...withType('image/png') });
  const chosen = await read(world, '', 'keep');
  expect(chosen).toMatchObject({ note: 1, ...withType('text/plain') });
  expect(chosen._rev).not.toBe((await read(world, '', 'merge'))._rev);
});

it("finds CouchDB's compressed text by its generation, also after a stub with another type", async () => {
  const world = await open();
  const photo = { stub: true, content_type: 'text/csv', digest: 'md5-of-the-compressed-bytes', revpos: 1 };
  await bring(world, 'a', photoOf('text/plain'));
  await bring(world, 'ba', { _attachments: { photo } });
  expect(await read(world)).toMatchObject({ _attachments: { photo: { content_type: 'text/csv', revpos: 1 } } });
});
