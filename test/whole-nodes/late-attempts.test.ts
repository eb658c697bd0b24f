/** The law: once a retry is refused with `did_not_happen`, its first attempt changes nothing, whenever and wherever it arrives. */

import { expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { ConflictError, connect, type Database } from '../../src/sdk/client/client.ts';
import { expectToHoldOn } from './expect-to-hold.ts';
import { losingFirstWrite } from './lost-write.ts';
import { admin } from './machines/cluster.ts';
import { Operator } from './operator.ts';
import type { World } from './world.ts';

type Items = Database<{ n: number }>;

const three = [undefined, undefined, undefined];
const increment = (now: { n: number } | undefined) => ({ n: (now?.n ?? 0) + 1 });

function itemsOf(world: World, name: string, fetch = world.fetchOf('admin'), urls = world.cluster.urls): Items {
  return connect(urls, { credentials: admin, fetch, strict: true, together: true, deadlineMs: 120_000 }).database(name);
}

const expectRefusal = (call: Promise<unknown>) => expect(call).rejects.toBeInstanceOf(ConflictError);

/** Each call needs "a" to be absent, and meets the document `{ n: 10 }` of somebody else. */
const calls: Record<string, (items: Items) => Promise<unknown>> = {
  put: (items) => expectRefusal(items.put({ _id: 'a', n: 1 })),
  'put that shares its request': (items) =>
    Promise.all([items.put({ _id: 'b', n: 1 }), expectRefusal(items.put({ _id: 'a', n: 1 }))]),
  bulk: (items) =>
    expect(items.bulk([{ n: 1 }, { _id: 'a', n: 1 }])).resolves.toMatchObject([{ ok: true }, { error: 'conflict' }]),
  update: (items) => expect(items.update('a', increment)).resolves.toMatchObject({ n: 11 }),
  'transact that creates': (items) =>
    items.transact(async (tx) => tx.put({ ...increment(await tx.get('a')), _id: 'a' })),
  'transact that only reads the document': (items) =>
    items.transact(async (tx) => tx.add(increment(await tx.get('a')))),
};

it.each([[[undefined]], [three]])('stops a late attempt that finds its document absent again, on %j', (regions) =>
  expectToHoldOn(regions, async (world) => {
    const random = new SeededRandom(regions.length);
    const { cluster } = world;
    const cases: { call: string; name: string; arrive: () => Promise<Response> }[] = [];
    for (const call of [...Object.keys(calls), ...Object.keys(calls)]) {
      const name = `late-${cases.length}`;
      await world.insist('admin', `PUT /${name}?strategy=single-leader&ack=${random.pick(['async', 'semi-sync'])}`);
      const others = itemsOf(world, name);
      if (random.chance(0.5)) await others.remove(await others.put({ _id: 'a', n: 0 }));
      const fetch = losingFirstWrite(world, (arrive) => {
        cases.push({ call, name, arrive });
        return others.put({ _id: 'a', n: 10 });
      });
      const items = itemsOf(world, name, fetch, [random.pick(cluster.urls)]);
      // Calls share a request only once the client has had an answer.
      await items.get('b');
      await calls[call]!(items);
      await world.time.wait(100);
      const { rev } = await others.remove((await others.get('a'))!);
      if (random.chance(0.3)) await world.insist('admin', `POST /${name}/_purge`, { a: [rev] });
    }
    for (const host of cluster.members) {
      await host.stop();
      await cluster.start(host);
      await Operator.of(world).untilCalm();
    }
    for (const { arrive, call, name } of cases) {
      const rows = async () => (await world.insist('admin', `GET /${name}/_all_docs`)).json.rows;
      const before = await rows();
      const answer = await (await arrive()).text();
      expect(answer, `${call}: ${answer}`).toContain('refused for good');
      await world.time.wait(100);
      expect(await rows(), call).toEqual(before);
      await itemsOf(world, name).put({ _id: 'a', n: 1 });
    }
  }),
);

it('does not count twice when a deposed leader brings the first attempt back into a counter', () =>
  expectToHoldOn(three, async (world) => {
    const { cluster, network } = world;
    const replication = { strategy: 'single-leader', ack: 'async', fields: { n: 'counter' } };
    await world.insist('admin', 'PUT /votes', { replication });
    await itemsOf(world, 'votes').put({ _id: 'a', n: 0 });
    await Operator.of(world).untilCalm();
    const { json } = await world.insist('admin', 'GET /_cluster');
    const leader = cluster.members.find(({ name }) => name === json.leader)!;
    const followers = cluster.urls.filter((url) => url !== leader.url);
    const others = itemsOf(world, 'votes', undefined, followers);
    const fetch = losingFirstWrite(world, async (arrive) => {
      const heal = network.cut((from) => from === new URL(leader.url).hostname);
      expect((await arrive()).status).toBe(201);
      await leader.kill();
      await others.update('a', increment);
      heal();
    });
    const voting = itemsOf(world, 'votes', fetch, [leader.url, ...followers]).update('a', increment);
    const error = await voting.catch((thrown) => thrown);
    await cluster.start(leader);
    await Operator.of(world).untilCalm();
    await world.time.wait(10_000);
    expect(await others.get('a')).toMatchObject({ n: 2 });
    expect(error).toMatchObject({ status: 409, writeOutcome: 'unknown' });
  }));
