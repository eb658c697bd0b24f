/**
 * Two clusters replicate a database that merges in both directions, through slow proxies. Each cluster writes a field of its own, and
 * faster than the replications go, so their merges cross all the time. No field is contested, so no conflict may stay.
 */

import { expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import type { ProxyRules } from '../network/faulty-proxy.ts';
import { expectToHoldOn } from './expect-to-hold.ts';
import { admin, Cluster } from './machines/cluster.ts';
import { startProxy } from './machines/proxy.ts';
import type { World } from './world.ts';

const writes = 20;
const [slow, limited] = [{ delayMs: 50 }, { delayMs: 50, requestsPerSecond: 10 }];
const multiLeader = { strategy: 'multi-leader', resolver: 'merge' };
const leaderless = { strategy: 'leaderless', resolver: 'merge' };
const text = { strategy: 'multi-leader', resolver: 'text' };

type Ways = 'a push and a pull' | 'two pulls' | 'two pushes';

/** A single-leader database merges only with `fields`, which conformance/replicated-field-rules.test.ts covers. */
const cases: readonly (readonly [Ways, ProxyRules, near: object, far: object])[] = [
  ['a push and a pull', slow, multiLeader, multiLeader],
  ['two pulls', limited, multiLeader, leaderless],
  ['two pushes', slow, text, text],
];

async function openEnd(world: World, cluster: Cluster, replication: object, rules: ProxyRules) {
  const headers = {
    'content-type': 'application/json',
    authorization: `Basic ${btoa(`${admin.name}:${admin.password}`)}`,
  };
  async function ask(method: string, path: string, body?: object) {
    const answer = await cluster.fetch(cluster.urls[0] + path, { method, headers, body: JSON.stringify(body) });
    return answer.json() as Promise<Record<string, unknown>>;
  }
  const put = async (path: string, body?: object) => expect(await ask('PUT', path, body)).toMatchObject({ ok: true });
  await put('/cards', { replication });
  await ask('PUT', '/_replicator');
  const proxy = Object.assign(await startProxy(world.surroundings, cluster), { rules });
  world.endings.close.push(() => proxy.close());
  return {
    put,
    url: proxy.urlOf('cards'),
    read: () => ask('GET', '/cards/card?conflicts=true'),
    write: async (card: object) => (await ask('PUT', '/cards/card', card)).ok === true,
  };
}

it.each(cases)('merges all edits over %s with %j, between %j and %j', (ways, rules, ofNear, ofFar) =>
  expectToHoldOn([undefined], async (world) => {
    const other = new Cluster([undefined], world.surroundings, 'far');
    world.endings.close.push(() => other.close());
    await other.start(other.members[0]!);
    await world.time.wait(3_000);
    const [near, far] = [await openEnd(world, world.cluster, ofNear, rules), await openEnd(world, other, ofFar, rules)];
    const pull = (from: typeof near, to: typeof near) =>
      to.put('/_replicator/pull', { source: from.url, target: 'cards', continuous: true });
    const push = (from: typeof near, to: typeof near) =>
      from.put('/_replicator/push', { source: 'cards', target: to.url, continuous: true });
    await (ways === 'two pulls' ? pull : push)(near, far);
    await (ways === 'two pushes' ? push : pull)(far, near);
    await near.write({ a: 0, b: 0 });
    await world.time.wait(3_000);

    const lacked: string[] = [];
    async function count(end: typeof near, field: string): Promise<void> {
      const random = new SeededRandom(1).fork(field);
      for (let last = 0; last < writes;) {
        const card = await end.read();
        if (card[field] !== last) lacked.push(`${field} = ${last} in ${JSON.stringify(card)}`);
        if (!(await end.write({ ...card, [field]: last + 1 }))) continue;
        last += 1;
        await world.time.wait(random.between(50, 400));
      }
    }
    await Promise.all([count(near, 'a'), count(far, 'b')]);
    await world.time.wait(30_000);

    const [card, ofOther] = [await near.read(), await far.read()];
    expect(card).toEqual({ _id: 'card', _rev: ofOther._rev, a: writes, b: writes });
    expect(ofOther).toEqual(card);
    expect(lacked).toEqual([]);
  }),
);
