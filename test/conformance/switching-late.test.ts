/** Nodes that took no part in a switch: a node, a whole region and a deposed leader return, and a node joins with an empty disk. */

import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import { failure } from '../../src/core/errors/errors.ts';
import { sha256Digest128 } from '../../src/core/runtime/digest.ts';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { systemRandom } from '../../src/core/runtime/system-random.ts';
import { packageVersion } from '../../src/core/runtime/version.ts';
import { messageBuffersOf } from '../../src/replication/peers/peer-frames.ts';
import { PeerLink } from '../../src/replication/peers/peer-link.ts';
import { RecoveredWriteReceiver } from '../../src/replication/single-leader/recovery/recovered-write-receiver.ts';
import { Databases } from '../../src/storage/database/databases.ts';
import { openLevelDbStore } from '../../src/storage/store/leveldb-store.ts';
import { freePorts } from '../network/ports.ts';
import { skipUnlessLong } from '../runner/cases.ts';
import { writeDocument } from '../support/memory-database.ts';
import { call, contentOf, eventually, ok, openWorld, untilInRegions } from './replication-world.ts';
import { openCluster, switchTo } from './switching-world.ts';

const waitOptions = { timeout: 40_000, interval: 50 };
const design = { views: { all: { map: 'function (doc) { emit(doc._id); }' } } };
const switches = {
  ledger: ['strategy=multi-leader', { strategy: 'single-leader' }],
  carts: ['strategy=multi-leader', { strategy: 'leaderless', n: 2, fields: { votes: 'counter' } }],
  notes: ['strategy=leaderless&n=2', { strategy: 'multi-leader', fields: { labels: 'set' } }],
} as const;
const names = Object.keys(switches) as (keyof typeof switches)[];

const world = openWorld();
let urls: readonly string[];
let directory: string;
let ports: readonly number[];
const firstRevisions = new Map<string, string>();

async function addNode(name: string, port: number, dataDirectory: string) {
  const node = await takeIn(name, { dataDirectory, listen: `127.0.0.1:${port}` });
  await untilReady(node.url);
  return node;
}

async function takeIn(name: string, options: Parameters<typeof world.openNode>[1]) {
  const node = await world.openNode(name, { ...options, join: urls[0]! });
  await ok(urls[0]!, 'POST', '/_cluster/nodes', { name, url: node.url, kind: 'learner' });
  return node;
}

const untilReady = (url: string) =>
  expect.poll(async () => (await call(url, 'GET', '/readyz')).status, waitOptions).toBe(200);

const idsAt = async (url: string, name: string) =>
  (await call(url, 'GET', `/${name}/_all_docs`)).body.rows?.map(({ id }: { id: string }) => id);

/** Writes into the directory of a stopped node, as if that had been cut off. */
async function writeAlone(): Promise<void> {
  const store = await openLevelDbStore(directory, { createdBy: packageVersion });
  const ports = { store, node: 'n3', digest: sha256Digest128, clock: systemClock, random: systemRandom };
  const databases = await new Databases({
    ...ports,
    onBackgroundFailure: (_, cause) => expect.fail(String(cause)),
  }).open();
  for (const name of names) await writeDocument(databases.get(name), 'alone', {});
  // This branch is longer than that of the others, so it would win.
  const ledger = databases.get('ledger');
  await writeDocument(
    ledger,
    'both',
    { by: 'n3' },
    await writeDocument(ledger, 'both', {}, firstRevisions.get('ledger')),
  );
  await databases.close();
  await store.close();
}

async function expectEverythingAt(url: string): Promise<void> {
  for (const name of names) {
    for (const at of [...urls, url])
      await expect.poll(() => idsAt(at, name), waitOptions).toEqual(['_design/ids', 'after', 'alone', 'both']);
    expect((await ok(url, 'GET', `/${name}`)).replication).toMatchObject(switches[name][1]);
  }
  const ledgerAt = async (at: string) => [await contentOf(`${at}/ledger`), (await ok(at, 'GET', '/ledger')).update_seq];
  await expect
    .poll(async () => (await ok(url, 'GET', '/_all_dbs')).filter((name: string) => name[0] !== '_'), waitOptions)
    .toEqual(names.toSorted());
  await expect.poll(() => ledgerAt(url), waitOptions).toEqual(await ledgerAt(urls[0]!));
}

afterAll(() => world.close());

test('three databases switch while a node with writes of its own is away', async () => {
  urls = (await openCluster(world, [undefined, undefined])).map(({ url }) => url);
  [directory, ports] = [await world.directory(), await freePorts(2)];
  const away = await addNode('n3', ports[0]!, directory);
  for (const name of names) {
    await ok(urls[0]!, 'PUT', `/${name}?${switches[name][0]}`);
    await ok(urls[0]!, 'PUT', `/${name}/_design/ids`, design);
    firstRevisions.set(name, (await ok(urls[0]!, 'PUT', `/${name}/both`, {})).rev);
    for (const url of [...urls, away.url])
      await expect
        .poll(async () => (await call(url, 'GET', `/${name}/_design/ids/_view/all`)).body.total_rows, waitOptions)
        .toBe(1);
  }
  await away.close();
  await ok(urls[0]!, 'DELETE', '/_cluster/nodes/n3?force=true');
  await writeAlone();
  await Promise.all(names.map((name) => switchTo(urls, name, switches[name][1])));
}, 120_000);

test('the indexes of each node are ready after the switch, also where it took a copy', async () => {
  for (const name of names)
    for (const url of urls)
      expect((await ok(url, 'GET', `/${name}/_design/ids/_view/all?update=false`)).rows).toHaveLength(1);
});

test('a removed node that returns brings its writes, which displace nothing under a single leader', async () => {
  for (const name of names) await ok(urls[0]!, 'PUT', `/${name}/after`, {});
  const { rev } = await ok(urls[0]!, 'PUT', '/ledger/both', { _rev: firstRevisions.get('ledger'), by: 'n1' });
  await expectEverythingAt((await addNode('n3', ports[0]!, directory)).url);
  expect(await ok(urls[0]!, 'GET', '/ledger/both?conflicts=true')).toEqual({
    _id: 'both',
    _rev: rev,
    by: 'n1',
  });
  expect((await contentOf(`${urls[0]}/ledger`)).both).toContainEqual(
    expect.objectContaining({ by: 'n3', _deleted: true }),
  );
}, 120_000);

test('a node that joins afterwards gets everything, although the log does not have it', async () => {
  await expectEverythingAt((await addNode('n4', ports[1]!, await world.directory())).url);
}, 120_000);

test('a region that was away as a whole gets the databases that became multi-leader', async (context) => {
  skipUnlessLong(context);
  const west = await Promise.all(
    (await freePorts(2)).map(async (port) => ({
      region: 'west',
      listen: `127.0.0.1:${port}`,
      dataDirectory: await world.directory(),
    })),
  );
  const takeInWest = async () => {
    const nodes = [await takeIn('w1', west[0]), await takeIn('w2', west[1])];
    await untilInRegions(['west', 'west'], (at) => ok(nodes[at]!.url, 'GET', '/_cluster'));
    for (const { url } of nodes) await untilReady(url);
    return nodes;
  };
  await Promise.all((await takeInWest()).map((node) => node.close()));
  for (const name of ['w1', 'w2']) await ok(urls[0]!, 'DELETE', `/_cluster/nodes/${name}?force=true`);
  const switched = ['ledger', 'carts'];
  await Promise.all(switched.map((name) => switchTo(urls, name, { strategy: 'multi-leader' })));

  const returned = (await takeInWest()).map(({ url }) => url);
  for (const name of switched) {
    await expect.poll(() => idsAt(returned[0]!, name), waitOptions).toContain('both');
    await ok(returned[0]!, 'PUT', `/${name}/west`, {});
    for (const url of [...urls, ...returned])
      await expect.poll(() => idsAt(url, name), waitOptions).toEqual(['_design/ids', 'after', 'alone', 'both', 'west']);
  }
}, 120_000);

test('a deposed leader brings a write that it alone had into a database that has become multi-leader', async (context) => {
  skipUnlessLong(context);
  onTestFinished(() => void vi.restoreAllMocks());
  const all = (await openCluster(world, [undefined, 'east', 'east'])).map(({ url }) => url);
  const [deposed, east] = all as [string, string];
  const promote = (node: string) =>
    eventually(async () => {
      await call(east, 'POST', '/_cluster/promote', { node });
      return (await ok(east, 'GET', '/_cluster')).leader === node;
    }, `${node} leads`);
  await promote('n1');
  await ok(deposed, 'PUT', '/log?ack=async');
  const file = { content_type: 'text/plain', data: btoa('content') };
  const { rev } = await ok(deposed, 'PUT', '/log/entry?ack=sync', { _attachments: { file } });

  // The lines of the leader break at this write, and no leader takes it until the switch is over.
  const text = 'only on n1';
  const { send } = PeerLink.prototype;
  const broken = new Set<PeerLink>();
  const breaking = vi.spyOn(PeerLink.prototype, 'send').mockImplementation(function (this: PeerLink, ...sent) {
    if (Buffer.concat(messageBuffersOf(sent[1])).includes(text)) broken.add(this);
    return broken.has(this) ? 'sent' : send.apply(this, sent);
  });
  const refusing = vi.spyOn(RecoveredWriteReceiver.prototype, 'take').mockRejectedValue(failure('no_leader'));
  await ok(deposed, 'PUT', '/log/entry', { _rev: rev, text, _attachments: { file: { stub: true } } });
  await expect.poll(async () => (await ok(east, 'GET', '/_cluster')).leader, waitOptions).toMatch(/n2|n3/);
  breaking.mockRestore();
  await vi.waitFor(() => expect(refusing).toHaveBeenCalled(), waitOptions);
  // The leader of the cluster is then a node that cannot write for its region.
  await promote((await ok(east, 'GET', '/_cluster')).region.leader === 'n2' ? 'n3' : 'n2');
  await switchTo(all, 'log', { strategy: 'multi-leader' });
  refusing.mockRestore();

  for (const url of all)
    await expect
      .poll(async () => (await call(url, 'GET', '/log/entry?attachments=true')).body, waitOptions)
      .toMatchObject({ text, _attachments: { file } });
  await expect.poll(async () => String(await ok(deposed, 'GET', '/_all_dbs')), waitOptions).not.toContain('-local-');
}, 120_000);
