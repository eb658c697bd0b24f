/** Devices and clients of two releases edit one document, each at a node of its own release and at one of the other. */

import { pathToFileURL } from 'node:url';
import { afterAll, expect, test } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { memoryStorage, openDevice, type Settings } from '../../src/sdk/device/device.ts';
import { type Card, type Cards, strategies, vote } from '../device/ruled-world.ts';
import { freePorts } from '../network/ports.ts';
import { waitUntil } from '../support/waiting.ts';
import { builtMain, releasedLibrary, releasedMain } from './build.ts';
import { hasUsedBatches, openEditingGroup } from './editing-group.ts';
import { type NodeOptions, openHarness, type TestNode } from './harness.ts';
import { agreedLeader, ask, createDatabase } from './single-leader-cluster.ts';

/** The last release without batches and deltas. */
const release = '0.4.0';
const noHistory = 'git has no history back to that release here: "git fetch --unshallow" brings it';
const harness = openHarness();
afterAll(() => harness.close());

async function startMixedCluster(released: string, options: NodeOptions = {}) {
  const ports = await freePorts(2);
  const peers = { n1: `http://127.0.0.1:${ports[0]}`, n2: `http://127.0.0.1:${ports[1]}` };
  const [present, earlier] = await Promise.all([
    harness.startNode({ name: 'n1', port: ports[0]!, peers, ...options, main: builtMain }),
    harness.startNode({ name: 'n2', port: ports[1]!, peers, ...options, main: () => released }),
  ]);
  return { present, earlier };
}

let starting: ReturnType<typeof startMixedCluster> | undefined;

// A follower passes a push on to its leader, which may not know deltas.
test.for([
  ['single-leader', 'present'],
  ['single-leader', 'earlier'],
  ['multi-leader', 'earlier'],
  ['leaderless', 'earlier'],
] as const)(
  'edits in a %s database reach everybody, with a leader of the %s release',
  { timeout: 120_000 },
  async ([strategy, leading], context) => {
    const released = releasedMain(release);
    if (released === undefined) return context.skip(noHistory);
    starting ??= startMixedCluster(released);
    const cluster = await starting;
    const { earlier, present } = cluster;
    const load = (name: 'client' | 'device') => import(pathToFileURL(releasedLibrary(release, name)!).href);
    const libraries = { ...(await load('client')), ...(await load('device')) };
    const nodes: TestNode[] = [present, earlier];
    await waitUntil(`the ${leading} release leads`, async () => {
      const { leader } = await agreedLeader(nodes);
      if (leader !== cluster[leading]) await ask('POST', `${leader.url}/_cluster/transfer`, {});
      return leader === cluster[leading];
    });
    const name = `${strategy}-${leading}`;
    await createDatabase(nodes, name, `strategy=${strategy}`);
    const { takeTurns, traffic } = await openEditingGroup(
      name,
      nodes.flatMap(({ url }) => [{ url }, { url, libraries }]),
    );
    const [bothPresent, ...others] = traffic;
    const forwardsToEarlier = strategy === 'single-leader' && leading === 'earlier';
    await takeTurns();
    await waitUntil('the present device takes batches at the present node', async () => {
      await takeTurns();
      return forwardsToEarlier ? bothPresent!.device.applied.size > 0 : hasUsedBatches(bothPresent!);
    });
    for (const { device } of others) expect([device.applied.size, device.pushedDeltas]).toEqual([0, 0]);
  },
);

test('a node of 0.5.0 lets no unverified write replace a value under `latest`', async (context) => {
  const released = releasedMain('0.5.0');
  if (released === undefined) return context.skip(noHistory);
  const { earlier, present } = await startMixedCluster(released, {
    flags: ['--admin', 'anna:secret'],
    environment: { TERCET_SECRET: crypto.randomUUID() },
  });
  const adminAt = ({ url }: TestNode) => connect(url, { credentials: { name: 'anna', password: 'secret' } });
  await adminAt(present).createDatabase('board', { strategy: 'multi-leader', fields: { '*': 'latest' } });
  const [atPresent, atEarlier] = [present, earlier].map((node) =>
    adminAt(node).database<Record<string, string>>('board'),
  );
  const validate_doc_update =
    "function (doc) { if (!/^(todo|doing|done)$/.test(doc.col)) throw { forbidden: 'No column.' }; }";
  // Nodes believe an admin's version vectors, so the devices stay anonymous.
  await atPresent!.setAccess({ members: {} });
  await atPresent!.put({ _id: '_design/rules', validate_doc_update });
  await atPresent!.put({ _id: 'card', col: 'todo' });
  const moveOffline = async ({ url }: TestNode, columns: readonly string[]) => {
    const storage = memoryStorage();
    const open = (send = fetch) => {
      const device = openDevice(url, { storage, fetch: send });
      context.onTestFinished(() => device.close());
      return device.database<{ col: string }>('board');
    };
    const online = open();
    await waitUntil('the device has the card', () => online.get('card'));
    await online.close();
    const offline = open(() => Promise.reject(new TypeError('no network')));
    for (const col of columns) await offline.update('card', () => ({ col }));
    await offline.close();
    return () => open().sent();
  };
  await waitUntil('both nodes have the card', async () => (await fetch(`${earlier.url}/board/card`)).ok);
  const sendEarlierMove = await moveOffline(earlier, ['doing']);
  await (await moveOffline(present, ['done', 'todo']))();
  await waitUntil('both nodes have the later move', async () => (await atEarlier!.get('card'))?._rev.startsWith('3-'));
  await sendEarlierMove();
  // A node merges in the background, in the order of the conflicts.
  const docs = ['a', 'b'].map((side) => ({ _id: 'last', _rev: `1-${side.repeat(32)}`, col: 'todo' }));
  await ask('POST', `${earlier.url}/board/_bulk_docs`, { docs, new_edits: false });
  const columnsOf = async (id: string) => {
    const answer = await fetch(`${earlier.url}/board/${id}?open_revs=all`, { headers: { accept: 'application/json' } });
    return ((await answer.json()) as { ok: { col?: string } }[]).flatMap(({ ok }) => ok.col ?? []).sort();
  };
  await expect.poll(() => columnsOf('last')).toEqual(['todo']);
  expect(await columnsOf('card')).toEqual(['doing', 'todo']);
});

let startingWithLast: ReturnType<typeof startMixedCluster> | undefined;

test.for(
  strategies.flatMap((strategy) => [
    { strategy },
    { strategy, fields: { votes: 'counter', '*': 'latest' } },
  ]) as Settings[],
)(
  'devices and nodes of 0.5.0 converge with present ones after equal edits, deletions and defaults: %j',
  async (settings, context) => {
    const released = releasedMain('0.5.0');
    if (released === undefined) return context.skip(noHistory);
    startingWithLast ??= startMixedCluster(released);
    const urls = Object.values(await startingWithLast).map(({ url }) => url);
    const earlier = await import(pathToFileURL(releasedLibrary('0.5.0', 'device')!).href);
    const name = `story-${settings.strategy}-${'fields' in settings}`;
    await connect(urls[0]!).createDatabase(name, settings);
    const random = new SeededRandom(name.length);
    const ids = ['a', 'b', 'c'];
    const phones = urls.flatMap((url) =>
      [openDevice, earlier.openDevice as typeof openDevice].map((open) => {
        const storage = memoryStorage();
        return async <Result>(isOnline: boolean, work: (cards: Cards) => Promise<Result>) => {
          const device = open(isOnline ? url : [], { storage });
          return work(device.database<Card>(name)).finally(() => device.close());
        };
      }),
    );
    const act = async (cards: Cards) => {
      const _id = random.pick(ids);
      const card = await cards.get(_id);
      if (!card && cards.seed && random.chance(0.7)) await cards.seed([{ _id, title: 'x', votes: 10 }]);
      else if (card && random.chance(0.15)) await cards.remove(card);
      else
        await cards.put({
          _id,
          votes: 0,
          ...card,
          ...random.pick([vote(card ?? {}), { title: random.pick(['x', 'y']) }]),
        });
    };
    for (let step = 0; step < 60; step += 1)
      await (random.chance(0.6)
        ? random.pick(phones)(false, act)
        : random.pick(phones)(true, (cards) => cards.synced()));

    const read = (cards: Pick<Cards, 'get'>) => Promise.all(ids.map((id) => cards.get(id)));
    const distinctViews = async () => {
      const views = await Promise.all(urls.map((url) => read(connect(url).database<Card>(name))));
      for (const phone of phones)
        views.push(
          await phone(true, async (cards) => {
            await cards.synced();
            expect(cards.sync.refused).toEqual([]);
            return read(cards);
          }),
        );
      return new Set(views.map((view) => JSON.stringify(view.map((card) => [card?._rev, card?.title, card?.votes]))));
    };
    await waitUntil('all show the same', async () => (await distinctViews()).size === 1);
  },
);
