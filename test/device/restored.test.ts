/** A node comes back with older data, from a backup or a copy of its directory. A device may then have the last copy of a document. */

import { cp, mkdtemp, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { openNode } from '../../src/node.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { testProvider } from '../../src/testing.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { admin, collect, upTo } from '../client/scene.ts';
import { idsIn } from './lone-node.ts';
import { newcomer, PeopleWorld } from './people-world.ts';
import { type Note, patch } from './world.ts';

it('gives a restored node the edits and deletions that it has lost, also after the tab was closed', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'tercet-restored-'));
  const [dataDirectory, copy] = [join(directory, 'data'), join(directory, 'copy')];
  const start = () => openNode({ dataDirectory, listen: false, logLevel: 'error' });
  let node = await start();
  const storage = memoryStorage();
  const openTab = () => openDevice('http://localhost', { fetch: node.fetch, storage });
  const names = ['single-leader', 'multi-leader', 'leaderless'] as const;
  for (const strategy of names) {
    await connect(node).createDatabase(strategy, { strategy });
    await connect(node)
      .database(strategy)
      .bulk([{ _id: 'changed' }, { _id: 'deleted' }]);
  }
  await node.close();
  await cp(dataDirectory, copy, { recursive: true });

  node = await start();
  let tab = openTab();
  onTestFinished(async () => {
    await tab.close();
    await node.close();
    await rm(directory, { recursive: true });
  });
  for (const name of names) {
    const notes = tab.database<Note>(name);
    await notes.synced();
    await notes.update('changed', patch({ n: 1 }));
    await notes.remove((await notes.get('deleted'))!);
    await notes.put({ _id: 'new' });
    await notes.sent();
    await connect(node).database(name).put({ _id: 'seen' });
    await expect.poll(() => notes.get('seen')).toBeDefined();
  }
  await tab.close();
  await node.close();
  await rm(dataDirectory, { recursive: true });
  await rename(copy, dataDirectory);

  node = await start();
  tab = openTab();
  for (const name of names) {
    await tab.database(name).synced();
    expect(await collect(connect(node).database(name).all()), name).toMatchObject([
      { _id: 'changed', n: 1 },
      { _id: 'new' },
    ]);
  }
});

describe('shared databases that a person got after the copy was made', () => {
  const { providers, tokenFor } = testProvider();

  it.each(['backup', 'stopped directory', 'running directory'])(
    'stay on the device after a %s is back',
    async (kind) => {
      const directory = await mkdtemp(join(tmpdir(), 'tercet-restored-'));
      const [data, copy] = [join(directory, 'data'), join(directory, 'copy')];
      const admins = { [admin.name]: admin.password };
      const start = (dataDirectory: string) =>
        openNode({
          dataDirectory,
          passwordIterations: 10,
          admins,
          providers,
          listen: '127.0.0.1:0',
          logLevel: 'error',
        });
      let node = await start(data);
      const printed = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
      const fetch: typeof node.fetch = (url, init) => node.fetch(url, init);
      const as = (name: string) => ({ fetch, token: () => tokenFor(name) });
      const root = connect('http://localhost', { fetch, credentials: admin });
      const ann = connect('http://localhost', as('ann'));
      const storage = memoryStorage();
      let tab = openDevice('http://localhost', { ...as('ben'), storage });
      onTestFinished(async () => {
        printed.mockRestore();
        await tab.close();
        await node.close();
        await rm(directory, { recursive: true });
      });
      const fileAndNode = () => [copy, '--url', node.url.replace('//', `//${admin.name}:${admin.password}@`)];
      const rights = async () => {
        for await (const list of tab.shared()) return Object.fromEntries(list.map(({ name, right }) => [name, right]));
        return undefined;
      };
      const refusedIn = (name: string) =>
        tab
          .database(name)
          .sync.refused.map(({ error, id }) => `${id} ${error}`)
          .sort();

      await root.createDatabase('_templates');
      await root.database('_templates').put({ _id: '_design/list' });
      const hers = ann.database<Note>(await ann.newDatabase('list'));
      await hers.put({ _id: 'old' });
      if (kind === 'stopped directory') await node.close();
      if (kind === 'backup') expect(await runBackupCommand(fileAndNode())).toBe(0);
      else await cp(data, copy, { recursive: true });
      if (kind === 'stopped directory') node = await start(data);

      await tab.signIn();
      const [joined, made] = [await tab.join((await hers.invite()).code), tab.newDatabase('list', 'main')];
      await hers.put({ _id: 'later' });
      const photo = { content_type: 'text/plain', data: btoa('white') };
      const { rev } = await tab.database(made).put({ _id: 'milk', _attachments: { photo } });
      for (const name of [joined, made]) await tab.database(name).synced();
      // This call waits for a list.
      await tab.database(made).setRight('test:ben', 'manage');
      await tab.close();
      await tab.database(made).put({ _id: 'unsent' });
      await node.close();

      node = await start(kind === 'backup' ? join(directory, 'new') : copy);
      if (kind === 'backup') {
        // The device also meets the moment in which `_templates` lacks the template.
        await root.createDatabase('_templates');
        await root.database('_templates').put({ _id: '_design/other' });
        tab = openDevice('http://localhost', { ...as('ben'), storage });
        const other = tab.newDatabase('other');
        await tab.database(other).setRight('test:ben', 'manage');
        await tab.deleteDatabase(other);
        await tab.close();
        expect(await runRestoreCommand(fileAndNode())).toBe(0);
      }
      // The log grows beyond the place at which the device saw it.
      for (const at of upTo(30)) await root.createDatabase(`other${at}`);
      tab = openDevice('http://localhost', { ...as('ben'), storage });
      await expect.poll(rights).toEqual({ [joined]: 'none', [made]: 'none' });
      await expect.poll(() => refusedIn(joined)).toEqual(['later lost', 'old lost']);
      await expect.poll(() => refusedIn(made)).toEqual(['milk lost', 'unsent lost']);

      const [his, ours] = [tab.database(tab.newDatabase('list', 'main')), tab.database(joined)];
      await tab.join((await hers.invite()).code);
      await expect.poll(() => refusedIn(joined)).toEqual(['later lost']);
      for (const notes of [his, ours]) for (const refused of notes.sync.refused) await notes.retry(refused);
      await expect.poll(() => idsIn(hers)).toEqual(['later', 'old']);
      await expect.poll(() => idsIn(root.database(made)).catch(() => [])).toEqual(['milk', 'unsent']);
      expect(await root.database(made).get('milk')).toMatchObject({ _rev: rev });
      expect(await (await root.database(made).attachment('milk', 'photo'))?.text()).toBe('white');

      // A removal and a deletion still clear the device, also across a restart of the node.
      await Promise.all([his.synced(), ours.synced()]);
      await tab.close();
      await hers.setRight('test:ben', 'none');
      await connect('http://localhost', as('ben')).deleteDatabase(made);
      await node.close();
      node = await start(kind === 'backup' ? join(directory, 'new') : copy);
      tab = openDevice('http://localhost', { ...as('ben'), storage });
      await expect.poll(rights).toEqual({});
      for (const name of [joined, made]) expect([await idsIn(tab.database(name)), refusedIn(name)]).toEqual([[], []]);
    },
  );
});

describe('a shared database that a server admin deletes', () => {
  const world = new PeopleWorld([undefined, undefined, undefined]);

  /** Ben's device has the one document of the database, and is offline. */
  async function shared() {
    const ben = await world.phone();
    const { host, name, notes } = await world.hosted('single-leader', ben.subject);
    await notes.put({ _id: 'milk' });
    const [lists, his] = [ben.follow(), ben.device.database(name)];
    await lists.shows({ [name]: 'write' });
    await expect.poll(() => idsIn(his)).toEqual(['milk']);
    ben.goOffline();
    const comesBackTo = async (rights: object, refused: readonly string[]) => {
      ben.goOnline();
      await lists.shows(rights);
      await expect.poll(() => his.sync.refused.map(({ error, id }) => `${id} ${error}`)).toEqual(refused);
      expect(await idsIn(his)).toEqual([]);
    };
    const createAgain = () => host.newDatabase('single-leader', name.split('-').at(-1));
    return { ben, comesBackTo, createAgain, his, host, name, notes };
  }

  it.each(['is missing', 'is back without him'])("stays on its people's devices while it %s", async (state) => {
    const { ben, comesBackTo, createAgain, his, name, notes } = await shared();
    await world.root.deleteDatabase(name);
    if (state !== 'is missing') await createAgain();
    await comesBackTo({ [name]: 'none' }, ['milk lost']);
    await createAgain();
    await ben.device.join((await notes.invite()).code);
    await his.retry(his.sync.refused[0]!);
    await expect.poll(() => idsIn(notes)).toEqual(['milk']);

    await notes.setRight(ben.name, 'none');
    await comesBackTo({}, []);
  });

  it('leaves the device of a person who was removed before', async () => {
    const { ben, comesBackTo, name, notes } = await shared();
    await notes.setRight(ben.name, 'none');
    await world.root.deleteDatabase(name);
    await comesBackTo({}, []);
  });

  it('leaves the devices when it comes back, and a manager deletes it', async () => {
    const { comesBackTo, createAgain, host, name } = await shared();
    await world.root.deleteDatabase(name);
    await createAgain();
    await host.deleteDatabase(name);
    await comesBackTo({}, []);
  });

  it('tells a stranger nothing', async () => {
    const { name } = await shared();
    await world.root.deleteDatabase(name);
    const { device } = await world.phone(newcomer());
    expect(await (await device.request(`/_shared?missing=${name}`)).json()).toMatchObject({ deleted_by_admin: false });
  });
});
