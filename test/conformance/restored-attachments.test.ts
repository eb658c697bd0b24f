/** A restore from points refers to the objects that the cluster's bucket has, and a lost object costs only its attachment. */

import { randomBytes } from 'node:crypto';
import { cp, mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { runOn } from './backup-commands.ts';
import { openWorld } from './replication-world.ts';
import { openSharingWorld } from './sharing-world.ts';

const files = openWorld();
afterAll(() => files.close());

const file = (bytes: Buffer) => ({ content_type: 'image/jpeg', data: bytes.toString('base64') });
const [photo, note, scan] = [randomBytes(1_300_000), Buffer.from('thanks'), randomBytes(300_000)];

async function openCluster(bucket: string, nodes = 1, state = 'active') {
  const world = await openSharingWorld(Array(nodes).fill(undefined), { attachments: bucket });
  onTestFinished(world.close);
  const states = async () =>
    (await world.must('root', 'GET /_cluster/overview')).nodes.map(
      ({ health }: { health?: { bucket: { state: string } } }) => health?.bucket.state,
    );
  await expect.poll(states).toEqual(Array(nodes).fill(state));
  const bytesOf = async (path: string, node = world.nodes[0]!) => {
    const answer = await node.fetch(path, { headers: world.loginOf('root') });
    return answer.ok ? Buffer.from(await answer.arrayBuffer()) : undefined;
  };
  const has = async (...[path, bytes, node]: [string, Buffer, (typeof world.nodes)[0]?]) =>
    (await bytesOf(path, node))?.equals(bytes);
  return { ...world, has };
}

/** The order `lamp` has a photo of two objects, a small note and a scan. The order `desk` has only fields. */
async function shopWithPoint(strategy = 'single-leader', nodes = 1) {
  const [bucket, points] = [await files.directory(), await files.directory()];
  const world = await openCluster(bucket, nodes);
  const contents = async () => (await readdir(join(bucket, 'contents'))).sort();
  await world.must('root', 'PUT /shop', { replication: { strategy } });
  const at = world.nodes[0]!;
  const first = await world.must('root', 'PUT /shop/lamp', { _attachments: { photo: file(photo) } }, at);
  const [photoName] = await contents();
  const _attachments = { photo: { stub: true }, note: file(note), scan: file(scan) };
  const { rev } = await world.must('root', 'PUT /shop/lamp', { _rev: first.rev, price: 5, _attachments }, at);
  await world.must('root', 'PUT /shop/desk', { price: 5 }, at);
  expect((await runOn(points, runBackupCommand, at)).code).toBe(0);
  const read = (path: string) => world.must('root', `GET /${path}?conflicts=true`, undefined, at);
  return {
    ...{ bucket, contents, photoName: photoName!, points, read, rev, world },
    restore: (words: string, node = at) => runOn(points, runRestoreCommand, node, ...words.split(' ')),
    change: async (path: string, fields: object) =>
      world.must('root', `PUT /${path}`, { ...(await read(path)), ...fields }, at),
    /** The first object stays, so the loss shows in the middle of the photo. @returns a copy of the whole bucket */
    async losePhoto() {
      const copy = await files.directory();
      await cp(bucket, copy, { recursive: true });
      await rm(join(bucket, 'contents', photoName!, '000001'));
      return copy;
    },
  };
}

test.each(replicationStrategyNames)('all replicas of a restored %s database use the old objects', async (strategy) => {
  const { bucket, change, contents, read, restore, rev, world } = await shopWithPoint(strategy, 3);
  const before = await contents();
  await change('shop/lamp', { _attachments: {} });
  expect(await restore('--database shop --as copy')).toMatchObject({ code: 0 });
  expect(await restore('--database shop --overwrite')).toMatchObject({ code: 0 });
  expect([(await read('copy/lamp'))._rev, await contents()]).toEqual([rev, before]);
  const places = world.nodes.flatMap((node) => ['copy', 'shop'].map((name) => ({ name, node })));
  for (const { name, node } of places)
    for (const [attachment, bytes] of Object.entries({ note, photo, scan }))
      await expect.poll(() => world.has(`/${name}/lamp/${attachment}`, bytes, node)).toBe(true);
  // No disk has the bytes.
  await rm(join(bucket, 'contents'), { recursive: true });
  for (const { name, node } of places) expect(await world.has(`/${name}/lamp/photo`, photo, node)).toBeUndefined();
});

test('a restore copies the objects that a sweep or another cluster may delete', async () => {
  const { bucket, photoName, restore, world } = await shopWithPoint();
  await mkdir(join(bucket, 'unnamed'));
  await writeFile(join(bucket, 'unnamed', `${photoName}.1`), '');
  expect(await restore('--database shop --as copy')).toMatchObject({ code: 0 });
  await rm(join(bucket, 'unnamed'), { recursive: true });
  const stranger = await openCluster(bucket, 1, 'foreign');
  expect(await restore('--database shop', stranger.nodes[0])).toEqual({
    code: 0,
    text: expect.stringMatching(/copied to the disks.*tercet rebuild/),
  });
  await rm(join(bucket, 'contents', photoName), { recursive: true });
  expect([await world.has('/copy/lamp/photo', photo), await stranger.has('/shop/lamp/photo', photo)]).toEqual([
    true,
    true,
  ]);
});

test('a restore repairs a content whose later upload is lost', async () => {
  const { bucket, change, contents, restore, world } = await shopWithPoint();
  const before = await contents();
  await change('shop/desk', { _attachments: { photo: file(photo) } });
  const later = (await contents()).find((name) => !before.includes(name))!;
  await rm(join(bucket, 'contents', later), { recursive: true });
  expect(await world.has('/shop/lamp/photo', photo)).toBeUndefined();
  expect(await restore('--database shop')).toMatchObject({ code: 0 });
  expect(await world.has('/shop/lamp/photo', photo)).toBe(true);
});

const namesPhoto = { code: 3, text: expect.stringContaining('"photo" of the document "lamp" of shop is lost') };

test.each(replicationStrategyNames)(
  'a %s order comes back without its lost photo, and gets the photo from a later restore',
  async (strategy) => {
    const { losePhoto, read, restore, world } = await shopWithPoint(strategy);
    const copy = await losePhoto();
    expect(await restore('--database shop --as copy --dry-run')).toEqual(namesPhoto);
    expect(await restore('--database shop --as copy')).toEqual(namesPhoto);
    const lamp = await read('copy/lamp');
    expect([lamp.price, Object.keys(lamp._attachments), (await read('copy/desk')).price]).toEqual([
      5,
      ['note', 'scan'],
      5,
    ]);
    expect([await world.has('/copy/lamp/note', note), await world.has('/copy/lamp/scan', scan)]).toEqual([true, true]);
    expect(await restore('--database shop --as copy')).toEqual(namesPhoto);
    expect(await read('copy/lamp')).toEqual(lamp);

    expect(await restore(`--database shop --as copy --attachments ${copy}`)).toMatchObject({ code: 0 });
    const whole = await read('copy/lamp');
    expect([whole.price, whole._conflicts, await world.has('/copy/lamp/photo', photo)]).toEqual([5, undefined, true]);
    expect(await restore(`--database shop --as copy --attachments ${copy}`)).toMatchObject({ code: 0 });
    expect(await read('copy/lamp')).toEqual(whole);
  },
);

test.each(['--overwrite', '--overwrite --document lamp --document desk'])(
  '%s sets all fields back, and leaves a lost photo where the order still has it',
  async (words) => {
    const { bucket, change, losePhoto, read, restore, rev, world } = await shopWithPoint();
    const copy = await losePhoto();
    expect([await restore('--database shop'), await read('shop/lamp')]).toEqual([
      namesPhoto,
      { ...(await read('shop/lamp')), _rev: rev, _conflicts: undefined },
    ]);
    for (const id of ['lamp', 'desk']) await change(`shop/${id}`, { price: 0 });
    expect(await restore(`--database shop ${words}`)).toEqual(namesPhoto);
    expect([(await read('shop/lamp')).price, (await read('shop/desk')).price]).toEqual([5, 5]);
    await cp(copy, bucket, { recursive: true });
    expect(await world.has('/shop/lamp/photo', photo)).toBe(true);

    await losePhoto();
    await change('shop/lamp', { price: 0, _attachments: { photo: file(note) } });
    expect(await restore(`--database shop ${words}`)).toEqual(namesPhoto);
    const lamp = await read('shop/lamp');
    expect([lamp.price, Object.keys(lamp._attachments)]).toEqual([5, ['note', 'scan']]);
  },
);

test.each(['', ' --overwrite --other-cluster'])(
  'an older state keeps its own copy of a lost photo: restore%s',
  async (flag) => {
    const { change, losePhoto, points, read, restore, world } = await shopWithPoint();
    const other = await openCluster(await files.directory());
    await restore('--database shop', other.nodes[0]);
    await change('shop/lamp', { price: 6 });
    await runOn(points, runBackupCommand, world.nodes[0]!);
    await losePhoto();
    expect(await restore(`--database shop${flag}`, other.nodes[0])).toEqual(namesPhoto);
    expect(await other.must('root', 'GET /shop/lamp?conflicts=true')).toEqual(await read('shop/lamp'));
    expect(await other.has('/shop/lamp/photo', photo)).toBe(true);
  },
);

test('a second overwrite writes nothing for a lost photo', async () => {
  const { change, losePhoto, read, restore } = await shopWithPoint();
  await losePhoto();
  await change('shop/lamp', { _attachments: {} });
  await restore('--database shop --overwrite');
  const lamp = await read('shop/lamp');
  expect([await restore('--database shop --overwrite'), await read('shop/lamp')]).toEqual([namesPhoto, lamp]);
});

test('--replace asks before it gives a photo up, and the device that has made the photo brings it back', async () => {
  const { contents, bucket, points, read, restore, world } = await shopWithPoint();
  const credentials = { name: 'root', password: 'word' };
  const device = openDevice(world.nodes[0]!.url, { credentials, storage: memoryStorage() });
  onTestFinished(() => device.close());
  const [before, selfie] = [await contents(), randomBytes(300_000)];
  await device.database('shop').put({ _id: 'vase', _attachments: { selfie: file(selfie) } });
  await device.database('shop').sent();
  const { _rev } = await read('shop/vase');
  await runOn(points, runBackupCommand, world.nodes[0]!);
  await rm(join(bucket, 'contents', (await contents()).find((name) => !before.includes(name))!), { recursive: true });

  await expect(restore('--database shop --replace')).rejects.toThrow(/"selfie".*last copy.*--skip-damaged/);
  expect(await restore('--database shop --replace --skip-damaged')).toMatchObject({ code: 3 });
  await expect.poll(() => world.has('/shop/vase/selfie', selfie), { timeout: 20_000 }).toBe(true);
  expect((await read('shop/vase'))._rev).toBe(_rev);
});

test('--replace warns that devices bring damage back, also in a dry run, and only if it replaces something', async () => {
  const { restore } = await shopWithPoint();
  const warning = /Warning: devices that sync shop will send their own edits.*--overwrite/;
  for (const words of ['--replace --dry-run', '--replace'])
    expect(await restore(`--database shop ${words}`)).toEqual({ code: 0, text: expect.stringMatching(warning) });
  expect((await restore('--database shop --as new --replace')).text).not.toContain('devices');
});

test.each(['retry', 'attach', 'restore'])(
  'a device stops listing a version as lost once %s has brought its photo back',
  async (way) => {
    const { losePhoto, restore, world } = await shopWithPoint();
    const credentials = { name: 'root', password: 'word' };
    const device = openDevice(world.nodes[0]!.url, { credentials, storage: memoryStorage() });
    onTestFinished(() => device.close());
    const shop = device.database('shop');
    await shop.attachment('lamp', 'photo');
    const copy = await losePhoto();
    expect(await restore('--database shop --replace --skip-damaged')).toMatchObject({ code: 3 });
    await expect.poll(() => shop.sync.refused, { timeout: 20_000 }).toMatchObject([{ id: 'lamp', error: 'lost' }]);
    const lost = shop.sync.refused[0]!;
    if (way === 'retry') await shop.retry(lost);
    else if (way === 'restore') await restore(`--database shop --attachments ${copy}`);
    else await shop.attach((await shop.get('lamp'))!, 'photo', (await shop.refusedAttachment(lost, 'photo'))!);
    await expect.poll(() => world.has('/shop/lamp/photo', photo)).toBe(true);
    await expect.poll(() => shop.sync.refused).toEqual([]);
  },
);
