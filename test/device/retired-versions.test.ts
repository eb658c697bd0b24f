/** An app retires its old versions by `app_version_min`. Their devices keep all edits, and their clients fail with `app_outdated`. */

import { expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../src/sdk/client/client.ts';
import { basicAuthorization } from '../../src/sdk/client/requests/wire.ts';
import { openDevice } from '../../src/sdk/device/device.ts';
import { followTemplate } from '../../src/sdk/worker/worker.ts';
import { admin, collect } from '../client/scene.ts';
import { SocketScene } from '../client/socket-scene.ts';
import { idsIn, LoneNode } from './lone-node.ts';
import { DeviceWorld, password } from './world.ts';

const shop = (version: number) => ({ app: { name: 'shop', version } });
const settingPath = '/_node/_local/_config/app_version_min/shop';
const outdated = { status: 410, error: 'app_outdated' };
const until = (check: () => unknown) => vi.waitFor(check, { timeout: 10_000, interval: 10 });

async function retireBefore({ fetch }: LoneNode, version?: number) {
  const answer = await fetch(settingPath, version ? { method: 'PUT', body: `"${version}"` } : { method: 'DELETE' });
  expect(answer.status).toBe(200);
}

it('an open device learns of it, gets no newer document, and sends its edits after the reload', async () => {
  const world = await LoneNode.withNotes({ strategy: 'multi-leader' });
  const old = world.phone('notes', shop(1));
  await old.notes.put({ _id: 'a', text: 'sent' });
  await old.notes.synced();
  await retireBefore(world, 2);
  await world.client.database('notes').put({ _id: 'newer', title: 'of version 2' });
  await until(() => expect(old.notes.sync.state).toBe('outdated'));
  const written = await old.notes.put({ _id: 'b', text: 'kept' });
  await old.notes.attach(written, 'file', new Blob(['content']));
  await expect(old.notes.sent({ deadlineMs: 50 })).rejects.toMatchObject(outdated);
  expect(old.notes.sync).toMatchObject({ state: 'outdated', unsent: 1, refused: [], delayed: [] });
  expect(old.notes.sync.reason).toBe('Version 1 of shop is retired: update it to version 2 or later.');
  expect(await old.notes.mayWrite({})).toEqual({ allowed: true });
  expect(await idsIn(old.notes)).toEqual(['a', 'b']);
  await old.device.close();

  const reloaded = world.phone('notes', { ...shop(2), storage: old.storage });
  await reloaded.notes.synced();
  expect(await idsIn(reloaded.notes)).toEqual(['a', 'b', 'newer']);
  expect(await (await world.client.database('notes').attachment('b', 'file'))?.text()).toBe('content');
});

it('an edit whose push meets the retirement stays unsent, and goes when the setting is taken back', async () => {
  const world = await LoneNode.withNotes({});
  const { line, notes } = world.phone('notes', shop(1));
  await notes.synced();
  line.fetch = async (url, init) => {
    if (url.includes('_bulk_docs')) await retireBefore(world, 2);
    return world.fetch(url, init);
  };
  await notes.put({ _id: 'a' });
  await until(() => expect(notes.sync).toMatchObject({ state: 'outdated', unsent: 1, refused: [] }));
  expect(await idsIn(world.client.database('notes'))).toEqual([]);
  line.fetch = world.fetch;
  await retireBefore(world);
  await notes.synced();
  expect(await idsIn(world.client.database('notes'))).toEqual(['a']);
});

it('the calls, feeds and workers of a retired client fail, and other apps and versions go on', async () => {
  const world = await LoneNode.withNotes({});
  await world.client.createDatabase('_templates');
  await world.client.database('_templates').put({ _id: '_design/list' });
  const old = connect(world.node, shop(1));
  const notes = old.database('notes');
  await notes.put({ _id: 'a' });
  const seen = new Set<unknown>();
  const feeds = [notes.changes({ live: true }), notes.live({}), followTemplate(old, 'list', { checkpoint: 'w' })];
  const ends = feeds.map(async (feed) => {
    for await (const item of feed) seen.add(item);
  });
  const failures = Promise.allSettled(ends);
  await until(() => expect(seen.size).toBe(2));
  await retireBefore(world, 2);
  for (const options of [{}, shop(2), { app: { name: 'other', version: 1 } }])
    await connect(world.node, options).database('notes').add({});
  expect(await failures).toMatchObject(feeds.map(() => ({ reason: outdated })));
  expect(seen.size).toBe(2);
  await expect(notes.put({ _id: 'b' })).rejects.toMatchObject({ ...outdated, writeOutcome: 'did_not_happen' });
  for (const call of [() => notes.get('a'), () => collect(notes.all()), () => old.createDatabase('more')])
    await expect(call()).rejects.toMatchObject(outdated);
});

it.each([connect, openDevice])('refuses an app that no node could retire, but not a field of the program', (open) => {
  const withApp = (app: unknown) => () => open({ fetch }, { app } as never);
  for (const app of [{ name: 'Shop', version: 1 }, { name: 'shop', version: 0 }, { version: 1 }])
    expect(withApp(app)).toThrow(TypeError);
  const config = { ...shop(1).app, self: {} };
  config.self = config;
  for (const app of [config, 'shop', null, { name: 'My shop', version: '1.0.0' }]) expect(withApp(app)).not.toThrow();
});

const cluster = new DeviceWorld();

/** Resolves when all nodes have the setting. */
async function retireInClusterBefore(version: number) {
  const headers = { authorization: basicAuthorization(admin.name, admin.password) };
  await cluster.cluster.nodes[0]!.fetch(settingPath, { method: 'PUT', headers, body: `"${version}"` });
  for (const node of cluster.cluster.nodes)
    await until(async () => expect(await (await node.fetch(settingPath, { headers })).json()).toBe(`${version}`));
}

it('all nodes refuse a retired version, whose people still sign in, and whose new list waits', async () => {
  const { scene } = cluster;
  const { name } = await cluster.database({});
  await scene.tercet.createDatabase('_templates');
  await scene.tercet.database('_templates').put({ _id: '_design/list' });
  await retireInClusterBefore(2);
  for (const url of cluster.cluster.urls)
    await expect(scene.connect(shop(1), url).database(name).add({})).rejects.toMatchObject(outdated);

  const { device } = cluster.phone(undefined, name, shop(1));
  await device.signIn('ann', password);
  await device.changePassword('ann', password, password);
  const [opened, unopened] = [device.newDatabase('list'), device.newDatabase('list')];
  const list = device.database(opened);
  await list.put({ _id: 'a' });
  await until(() => expect(list.sync).toMatchObject({ state: 'outdated', unsent: 1, refused: [] }));
  expect(await scene.tercet.databaseNames()).not.toContain(opened);
  await retireInClusterBefore(1);
  await list.synced();
  await until(async () => expect(await scene.tercet.databaseNames()).toContain(unopened));
});

it('calls over a WebSocket name the app, too', async () => {
  onTestFinished(() => void vi.restoreAllMocks());
  await retireInClusterBefore(1);
  const scene = await SocketScene.open(cluster.cluster.urls);
  const { name } = await scene.database();
  const notes = scene.connect(shop(1)).database(name);
  await notes.put({ _id: 'a' });
  await retireInClusterBefore(2);
  scene.answeredCalls = 0;
  await expect(notes.put({ _id: 'b' })).rejects.toMatchObject(outdated);
  await expect(notes.get('a')).rejects.toMatchObject(outdated);
  expect(scene.answeredCalls).toBe(2);
});
