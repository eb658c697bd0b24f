/** A device keeps a shared database that a server admin deletes, also when the nodes are in trouble or in the middle of an upgrade. */

import { afterAll, expect, onTestFinished, test } from 'vitest';
import { failure } from '../../src/core/errors/errors.ts';
import { openNode } from '../../src/node.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { nodePlatformOf, withNodePlatform } from '../../src/server/wiring/host-machine.ts';
import type { Database } from '../../src/storage/database/database.ts';
import { databaseKeyKinds } from '../../src/storage/store/keys.ts';
import { createMemoryStore } from '../../src/storage/store/memory-store.ts';
import { freePorts } from '../network/ports.ts';
import { waitUntil } from '../support/waiting.ts';
import { builtMain, releasedMain } from './build.ts';
import { openHarness } from './harness.ts';

const harness = openHarness();
afterAll(() => harness.close());

const admin = { name: 'root', password: 'word' };
const [ann, ben] = ['ann', 'ben'].map((name) => ({ name, password: 'a long password' }));
const headers = { authorization: `Basic ${btoa('root:word')}`, 'content-type': 'application/json' };

async function addPeopleAndTemplate(url: string): Promise<void> {
  const root = connect(url, { credentials: admin });
  for (const { name, password } of [ann!, ben!]) await root.signUp(name, password);
  await root.createDatabase('_templates');
  await root.database('_templates').put({ _id: '_design/list', replication: { strategy: 'single-leader' } });
}

/** Ben's device has the one document of Ann's database, and is closed. */
async function share(url: string) {
  const host = connect(url, { credentials: ann! });
  const notes = host.database(await host.newDatabase('list'));
  await notes.put({ _id: 'milk' });
  const { name } = notes;
  const options = { credentials: ben!, storage: memoryStorage() };
  const first = openDevice(url, options);
  await first.join((await notes.invite()).code);
  await first.database(name).synced();
  await first.close();
  /** Opens the device until it has lost the database. */
  const keptAt = async (node: string) => {
    const device = openDevice(node, options);
    onTestFinished(() => device.close());
    for await (const list of device.shared())
      if (list.every((each) => each.name !== name || each.right === 'none')) break;
    await device.database(name).unsentEdits();
    return device.database(name).sync.refused.map(({ error, id }) => `${id} ${error}`);
  };
  return { host, keptAt, name, notes };
}

async function openOnFaultyDisk() {
  const disk = { isFull: false };
  let store = createMemoryStore({
    sync: async () => {
      if (disk.isFull) throw failure('insufficient_storage');
    },
  });
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`;
  const options = {
    admins: { root: 'word' },
    listen,
    logLevel: 'silent',
    memory: true,
    passwordIterations: 10,
  } as const;
  const identity = crypto.randomUUID();
  const openStore = async () => Object.assign(store, { identity });
  const open = () => openNode(withNodePlatform({ ...nodePlatformOf(options), openStore }, options));
  let node = await open();
  onTestFinished(() => node.close());
  await addPeopleAndTemplate(node.url);
  const restart = async (damaged?: string) => {
    const key =
      damaged &&
      (node.databases.get(damaged) as unknown as Database).batchContext.keys.single(databaseKeyKinds.settings);
    await node.close();
    store = store.crash();
    if (key) store.corrupt(key);
    node = await open();
  };
  return { disk, restart, url: node.url };
}

test('a full disk deletes nothing, and devices keep the database that is deleted once there is room', async () => {
  const { disk, restart, url } = await openOnFaultyDisk();
  const { keptAt, name, notes } = await share(url);
  disk.isFull = true;
  expect((await fetch(`${url}/${name}`, { method: 'DELETE', headers })).status).toBe(503);
  disk.isFull = false;
  await restart();
  expect(await notes.get('milk')).toBeDefined();
  await connect(url, { credentials: admin }).deleteDatabase(name);
  expect(await keptAt(url)).toEqual(['milk lost']);
});

test('a database whose rights the disk has damaged stays on the devices', async () => {
  const { restart, url } = await openOnFaultyDisk();
  const { keptAt, name, notes } = await share(url);
  await restart(name);
  await expect(notes.get('milk')).rejects.toMatchObject({ error: 'damaged_data' });
  await connect(url, { credentials: admin }).deleteDatabase(name);
  expect(await keptAt(url)).toEqual(['milk lost']);
});

test('a database that is deleted beside a node of 0.5.0 stays on the devices, also after its upgrade, and a removal clears them', async ({
  skip,
}) => {
  const released = releasedMain('0.5.0');
  if (released === undefined) return skip('git has no history back to that release here');
  const ports = await freePorts(2);
  const peers = Object.fromEntries(ports.map((port, at) => [`n${at}`, `http://127.0.0.1:${port}`]));
  const common = { peers, flags: ['--admin', 'root:word'], environment: { TERCET_SECRET: crypto.randomUUID() } };
  const nodes = await Promise.all(
    [builtMain, () => released].map((main, at) =>
      harness.startNode({ ...common, name: `n${at}`, port: ports[at]!, main }),
    ),
  );
  const { url } = nodes[0]!;
  await addPeopleAndTemplate(url);
  for (const leader of nodes) {
    const promotion = { method: 'POST', headers, body: JSON.stringify({ node: leader.name }) };
    await waitUntil(`${leader.name} leads`, async () => (await fetch(`${url}/_cluster/promote`, promotion)).ok);
    for (const asked of nodes) {
      const [deleted, left] = [await share(url), await share(url)];
      await connect(asked.url, { credentials: admin }).deleteDatabase(deleted.name);
      await left.notes.setRight('ben', 'none');
      const kept = [await deleted.keptAt(asked.url), await left.keptAt(asked.url)];
      expect(kept, `${leader.name} leads, ${asked.name} is asked`).toEqual([['milk lost'], []]);
    }
  }
  const [byAdmin, byManager] = [await share(url), await share(url)];
  await connect(url, { credentials: admin }).deleteDatabase(byAdmin.name);
  await nodes[1]!.stop();
  await harness.startNode({ ...common, name: 'n1', port: ports[1]!, dataDirectory: nodes[1]!.dataDirectory });
  await waitUntil('the cluster knows of the upgrade', async () => {
    const answer = await fetch(`${url}/_cluster/overview`, { headers });
    return answer.ok && !(await answer.text()).includes('"0.5.0"');
  });
  await byManager.host.deleteDatabase(byManager.name);
  expect([await byAdmin.keptAt(url), await byManager.keptAt(url)]).toEqual([['milk lost'], []]);
}, 120_000);
