/**
 * The law: ten seconds after a program has begun to wait behind a proxy that holds answers back, each change reaches it within a
 * second, without a fault. While nothing changes, it makes few requests. Time is that of the held clock.
 */

import { expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { newSharedDatabaseName } from '../../src/sdk/client/people/shared-database-names.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { collect } from '../client/scene.ts';
import { bufferingProxy } from '../network/buffering-proxy.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { expectToHoldOn } from './expect-to-hold.ts';
import { Operator } from './operator.ts';
import { Worker } from './worker.ts';
import { credentialsOf, type World } from './world.ts';

const [one, three] = [[undefined], [undefined, undefined, undefined]];
const boardOf = (id: string) => newSharedDatabaseName('board', 'anna', id);
const [busy, quiet] = [boardOf('busy'), boardOf('quiet')];
const isWaiting = (request: string) => /^\/_(news|template_updates)/.test(request);

/** Opens a device, a live feed, a live query, a list of shared databases and a worker. `line` stands between them and the nodes. */
async function openScene(world: World, replication: object, line: (send: typeof fetch) => typeof fetch) {
  await world.insist('admin', 'PUT /_templates', undefined, 412);
  await world.insist('admin', 'PUT /_templates/_design/board', { replication });
  for (const name of [busy, quiet]) await world.insist('anna', `PUT /${name}`);
  await Operator.of(world).untilCalm();
  const { urls } = world.cluster;
  const requests: string[] = [];
  const fetchOf = (person: 'admin' | 'anna'): typeof fetch => {
    const send = line(world.fetchOf(person));
    return (url, init) => {
      const { pathname, search } = new URL(String(url));
      requests.push(pathname + search);
      return send(url, init);
    };
  };
  const worker = new Worker(world, 'board');
  worker.start(urls, fetchOf('admin'));
  const { faults } = worker;
  const onFault = (fault: unknown) => void faults.push(fault);
  const options = { credentials: credentialsOf('anna'), fetch: fetchOf('anna'), onFault };
  const device = openDevice(urls, { ...options, storage: memoryStorage() });
  const [replica] = [device.database(busy), device.database(quiet)];
  const stop = new AbortController();
  const { signal } = stop;
  world.endings.close.push(
    () => stop.abort(),
    () => device.close(),
  );
  const follow = <Item>(items: AsyncIterable<Item>) => {
    const all: Item[] = [];
    (async () => {
      for await (const item of items) all.push(item);
    })().catch(world.fail);
    return all;
  };
  const client = connect(urls, options);
  const changes = follow(client.database(busy).changes({ live: true, signal }));
  const results = follow(client.database(busy).live({}, { signal }));
  const lists = follow(client.shared('board', { signal }));
  let written = 0;

  async function write(): Promise<void> {
    await world.insist('anna', `PUT /${busy}/card-${++written}`, { text: 'tea '.repeat(300) });
  }

  async function expectAllInASecond(): Promise<void> {
    await world.time.wait(1_000);
    // A feed and a worker get each change at least once: another replica may give it again.
    const followed = new Set(changes.map(({ id }) => id));
    const counts = [(await collect(replica.all())).length, followed.size, results.at(-1)?.length];
    expect([...counts, new Set(worker.done).size]).toEqual([written, written, written, written]);
    expect([replica.sync.state, faults]).toEqual(['synced', []]);
  }

  async function requestsDuring(ms: number): Promise<string[]> {
    requests.length = 0;
    await world.time.wait(ms);
    return [...requests];
  }

  return { expectAllInASecond, faults, lists, requests, requestsDuring, write };
}

it.each([
  ['all', { strategy: 'single-leader' }, three],
  ['body', { strategy: 'multi-leader' }, three],
  ['4 KB', { strategy: 'leaderless' }, one],
] as const)(
  'brings each change past a proxy that buffers %s, and a load balancer, in %o',
  (buffering, replication, nodes) =>
    expectToHoldOn(nodes, async (world) => {
      const random = new SeededRandom(1);
      const { expectAllInASecond, lists, requests, requestsDuring, write } = await openScene(
        world,
        replication,
        (send) =>
          bufferingProxy(
            (url, init) => send(String(url).replace(/^http:\/\/[^/]+/, random.pick(world.cluster.urls)), init),
            buffering,
          ),
      );
      // These writes fill a buffer while the programs look for their probes.
      for (let count = 0; count < 8; count++) await write().then(() => world.time.wait(100));
      await world.time.wait(9_000);
      await expectAllInASecond();
      requests.length = 0;
      for (let round = 0; round < sizeOfRun(12, 100); round++) {
        // Most of these pauses end between two polls.
        for (let left = random.between(1, 3); left > 0; left--)
          await world.time.wait(random.between(0, 250)).then(write);
        await expectAllInASecond();
      }
      // A device's first poll at a node may name the quiet database.
      expect(requests.filter((request) => request.includes(quiet)).length).toBeLessThanOrEqual(2 * nodes.length);
      await world.insist('anna', `PUT /${boardOf('new')}`);
      await world.time.wait(1_000);
      expect(lists.at(-1)).toHaveLength(3);

      await world.time.wait(60_000);
      const idle = await requestsDuring(60_000);
      expect(idle.filter(isWaiting).length).toBeLessThanOrEqual(12 + 2 * nodes.length);
      expect(idle.filter((request) => request.includes('/_sync'))).toEqual([]);
      await write().then(expectAllInASecond);
    }),
);

it('leaves a stream whose steady changes keep filling the buffer', () =>
  expectToHoldOn(one, async (world) => {
    const { expectAllInASecond, write } = await openScene(world, {}, (send) => bufferingProxy(send, '4 KB'));
    for (let seconds = 0; seconds < 10; seconds++) await write().then(() => world.time.wait(1_000));
    for (let seconds = 0; seconds < 5; seconds++) await write().then(expectAllInASecond);
  }));

it('keeps streams that flow, leaves them on a network with a proxy, and comes back to them on the next one', () =>
  expectToHoldOn(one, async (world) => {
    let network = { hasProxy: false, connections: new AbortController() };
    const move = () => {
      network.connections.abort(new TypeError('The network has changed.'));
      network = { hasProxy: !network.hasProxy, connections: new AbortController() };
    };
    const scene = await openScene(world, {}, (send) => (url, init) => {
      const signal = AbortSignal.any([init!.signal!, network.connections.signal]);
      return (network.hasProxy ? bufferingProxy(send, 'body') : send)(url, { ...init, signal });
    });
    const polls = () => scene.requests.filter((request) => request.includes('longpoll'));
    // A busy stream has its probe later.
    for (let count = 0; count < 30; count++) await scene.write().then(() => world.time.wait(200));
    await world.time.wait(30_000);
    expect(polls()).toEqual([]);
    for (const staysMs of [10_000, 25_000]) {
      move();
      await world.time.wait(staysMs);
      scene.faults.length = scene.requests.length = 0;
      await scene.write().then(scene.expectAllInASecond);
      expect(polls().length > 0).toBe(network.hasProxy);
    }
  }));

it('waits on streams at a node that knows neither polls nor probes', () =>
  expectToHoldOn(one, async (world) => {
    const { expectAllInASecond, requestsDuring, write } = await openScene(
      world,
      {},
      (send) => (url, init) => send(String(url).replace(/&(longpoll|probe)=\w+/g, ''), init),
    );
    await world.time.wait(10_000);
    expect((await requestsDuring(45_000)).filter(isWaiting)).toEqual([]);
    await write().then(expectAllInASecond);
  }));

it('lets a feed poll without a fault at a server that lacks `_news`', () =>
  expectToHoldOn(one, async (world) => {
    await world.insist('admin', 'PUT /notes');
    const likeCouchDb: typeof fetch = async (url, init) => {
      if (String(url).includes('/_news')) return Response.json({ error: 'illegal_database_name' }, { status: 400 });
      return world.fetchOf('admin')(url, init);
    };
    const faults: unknown[] = [];
    const notes = connect(world.cluster.urls, {
      credentials: credentialsOf('admin'),
      fetch: bufferingProxy(likeCouchDb, 'all'),
      onFault: (fault) => faults.push(fault),
    }).database('notes');
    const changes = collect(notes.changes({ live: true, limit: 1 }));
    await world.time.wait(2_000);
    faults.length = 0;
    await world.time.wait(40_000);
    await notes.put({ _id: 'tea' });
    expect([await Promise.race([changes, world.time.wait(1_000)]), faults]).toMatchObject([[{ id: 'tea' }], []]);
  }));
