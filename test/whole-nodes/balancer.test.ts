/** A device ends up with all that the node at which it waits has announced, whichever replicas answer its pulls. */

import { expect, it } from 'vitest';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { expectToHoldOn } from './expect-to-hold.ts';
import { Operator } from './operator.ts';
import { credentialsOf, type World } from './world.ts';

const [ahead, behind, third] = [0, 1, 2];

/** The balancer gives each kind of request to its nodes in turns. */
interface Route {
  news: readonly number[];
  pulls: readonly number[];
  connectionMs?: number;
}

async function openScene(world: World, strategy: string, route: Route) {
  const { members } = world.cluster;
  await world.insist('admin', `PUT /notes?strategy=${strategy}`);
  await Operator.of(world).untilCalm();
  const counts = { news: 0, pulls: 0 };
  const balanced: typeof fetch = (url, init) => {
    const { pathname, search } = new URL(String(url));
    const kind = pathname === '/_news' ? 'news' : pathname.endsWith('/_sync') ? 'pulls' : undefined;
    const at = kind ? route[kind][counts[kind]++ % route[kind].length]! : ahead;
    return world.fetchOf('admin')(
      members[at]!.url + pathname + search.replace('timeout=300000', `timeout=${route.connectionMs ?? 300_000}`),
      init,
    );
  };
  const credentials = credentialsOf('admin');
  const device = openDevice('http://balancer.test', { credentials, fetch: balanced, storage: memoryStorage() });
  world.endings.close.push(() => device.close());
  const notes = device.database('notes');
  await world.time.wait(2_000);
  /** Asks the node that is ahead, and lets the device hear of it. */
  async function change(line: string, body: object = {}) {
    const answer = await world.ask('admin', members[ahead]!, line, body);
    expect(answer.status, line).toBeLessThan(300);
    await world.time.wait(2_000);
  }
  const holdBack = () => world.network.cut((from, to) => [from, to].includes(new URL(members[behind]!.url).hostname));
  const has = async (id: string) => (await notes.get(id)) !== undefined;
  return { change, counts, has, holdBack, notes };
}

const onThreeNodes = (story: (world: World) => Promise<void>) =>
  expectToHoldOn([undefined, undefined, undefined], story);
const revision = (_id: string, digest = 'a') => ({ _id, _rev: `1-${digest}` });
const written = (...docs: object[]) => ({ new_edits: false, docs });

it.each(['multi-leader', 'leaderless'])(
  'brings names and batches of a %s database past a replica that lags',
  (strategy) =>
    onThreeNodes(async (world) => {
      const route = { news: [ahead], pulls: [behind] };
      const { change, counts, has, holdBack, notes } = await openScene(world, strategy, route);
      const changes = [
        ['a first write', 'POST /notes/_bulk_docs', written(revision('a')), () => has('a')],
        ['a batch', 'POST /notes/_bulk_docs', written(revision('b')), () => has('b')],
        ['a large write', 'PUT /notes/c', { text: 'tea '.repeat(70_000) }, () => has('c')],
        ['a purge', 'POST /notes/_purge', { a: ['1-a'] }, async () => !(await has('a'))],
      ] as const;
      // A leaderless purge needs all owners.
      for (const [what, line, body, hasArrived] of changes.slice(0, strategy === 'leaderless' ? -1 : undefined)) {
        const heal = holdBack();
        await change(line, body);
        expect(await hasArrived(), what).toBe(false);
        heal();
        await world.time.wait(20_000);
        expect(await hasArrived(), what).toBe(true);
      }
      route.pulls = [ahead];
      await world.time.wait(35_000);
      const { pulls } = counts;
      await world.time.wait(60_000);
      expect([counts.pulls, notes.sync.state]).toEqual([pulls, 'synced']);
    }),
);

it.each(['a purge', 'a new database'])('does not let a replica that lags undo %s', (event) =>
  onThreeNodes(async (world) => {
    const route = { news: [ahead], pulls: [ahead] };
    const { change, has, holdBack, notes } = await openScene(world, 'multi-leader', route);
    await change('POST /notes/_bulk_docs', written(revision('secret')));
    const heal = holdBack();
    await world.time.wait(5_000);
    if (event === 'a purge') await change('POST /notes/_purge', { secret: ['1-a'] });
    else {
      const { members } = world.cluster;
      // The device is not to see the gap between the two.
      route.pulls = [behind];
      await world.ask('admin', members[ahead]!, 'DELETE /notes');
      await world.ask('admin', members[ahead]!, 'PUT /notes?strategy=multi-leader');
      route.pulls = [ahead];
      await world.time.wait(25_000);
    }
    expect(await has('secret')).toBe(false);
    route.pulls = [behind];
    await change('PUT /notes/large', { text: 'tea '.repeat(70_000) });
    expect([await has('secret'), notes.sync.state]).toEqual([false, 'syncing']);
    // When no other replica answers for long, the device takes that one's word. It still comes back to the announced cursor.
    await world.time.wait(20_000);
    route.pulls = [ahead];
    await world.time.wait(60_000);
    expect([await has('secret'), await has('large'), notes.sync.state]).toEqual([false, true, 'synced']);
    heal();
  }),
);

it('costs one pull for a name at one node, and at most one for the new connection of an idle device behind a balancer', () =>
  onThreeNodes(async (world) => {
    const route = { news: [ahead], pulls: [ahead], connectionMs: 15_000 };
    const { change, counts } = await openScene(world, 'multi-leader', route);
    const before = counts.pulls;
    await change('PUT /notes/large', { text: 'tea '.repeat(70_000) });
    await world.time.wait(10_000);
    expect(counts.pulls - before).toBe(1);
    Object.assign(route, { news: [ahead, behind, third], pulls: [third, behind, ahead] });
    await world.time.wait(60_000);
    const idle = { ...counts };
    await world.time.wait(30_000);
    expect(counts.news - idle.news).toBe(2);
    expect(counts.pulls - idle.pulls).toBeLessThanOrEqual(2);
  }));
