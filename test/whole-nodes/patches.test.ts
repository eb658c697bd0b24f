/** The law: an acknowledged patch counts once, a refused one never, and any other at most once, wherever and whenever its attempts arrive. */

import { expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { orError, outcomeOf } from './edits.ts';
import { expectToHoldOn } from './expect-to-hold.ts';
import { admin } from './machines/cluster.ts';
import { Operator } from './operator.ts';
import type { World } from './world.ts';

const three = [undefined, undefined, undefined];
const names = Array.from({ length: 32 }, (_, at) => `n${at}`);
const fields = Object.fromEntries(names.map((name) => [name, 'counter']));

function countsOf(world: World, urls = world.cluster.urls, fetch = world.fetchOf('admin')) {
  return connect(urls, { credentials: admin, fetch, strict: true, deadlineMs: 10_000 }).database<
    Record<string, number>
  >('counts');
}

it.each([
  ['single-leader', { strategy: 'single-leader' }, 1_000],
  ['single-leader with a short history', { strategy: 'single-leader' }, 12],
  ['async counters', { strategy: 'single-leader', ack: 'async', fields }, 1_000],
  ['multi-leader', { strategy: 'multi-leader' }, 1_000],
  ['multi-leader with a short history', { strategy: 'multi-leader' }, 12],
  ['multi-leader counters', { strategy: 'multi-leader', fields }, 1_000],
  ['leaderless', { strategy: 'leaderless' }, 1_000],
  ['leaderless counters', { strategy: 'leaderless', fields }, 1_000],
])(
  'counts each patch once through lost answers, late attempts, cuts and restarts: %s',
  (title, replication, revisionsLimit) =>
    expectToHoldOn(three, async (world) => {
      const { cluster, network, time } = world;
      const random = new SeededRandom(1).fork(title);
      const hasOneLeader = replication.strategy === 'single-leader';
      await world.insist('admin', 'PUT /counts', { replication });
      await world.insist('admin', 'PUT /counts/_revs_limit', revisionsLimit);
      await countsOf(world).put({ _id: 'a' } as never);
      await time.wait(1_000);
      const late: (() => Promise<unknown>)[] = [];
      const outcomes = new Map<string, string>();
      const patch = async (name: string) => {
        const send = world.fetchOf('admin');
        let fault = random.pick(['none', 'lost answer', 'late']);
        const counts = countsOf(world, random.sample(cluster.urls, 3), async (url, init) => {
          if (fault === 'none' || init?.method !== 'PATCH') return send(url, init);
          if (fault === 'late') late.push(async () => (await send(url, { ...init, signal: null })).text());
          else await (await send(url, init)).text();
          fault = 'none';
          await time.wait(random.pick([1, 200]));
          throw new TypeError('lost');
        });
        const options = hasOneLeader && random.chance(0.3) ? { idempotencyKey: name } : {};
        const call = () => orError(counts.patch('a', { increment: { [name]: 1 } }, options));
        await time.wait(random.pick([1, 1, 100]));
        outcomes.set(name, outcomeOf(await call()));
        if (options.idempotencyKey && outcomes.get(name) !== 'refused') late.push(call);
      };
      for (let at = 0; at < names.length; at += 8) {
        const host = cluster.members[(at / 8) % 3]!;
        const heal = at >= 8 ? network.cut((...ends) => ends.includes(new URL(host.url).hostname)) : undefined;
        await Promise.all([...names.slice(at, at + 8).map(patch), time.wait(5_000).then(heal)]);
        await world.insist('admin', 'POST /counts/_compact', {});
        await host.stop();
        await cluster.start(host);
        await Operator.of(world).untilCalm();
      }
      await Promise.all(late.map((arrive) => arrive()));
      await time.wait(30_000);
      const counts = countsOf(world);
      const winner = (await counts.get('a', { conflicts: true }))!;
      const sides = [winner, ...(await Promise.all((winner._conflicts ?? []).map((rev) => counts.get('a', { rev }))))];
      if (hasOneLeader || 'fields' in replication) expect(sides).toHaveLength(1);
      for (const [name, outcome] of outcomes) {
        const allowed = { acknowledged: [1], refused: [0], open: [0, 1] }[outcome];
        expect(allowed, `${name} is ${outcome}`).toContain(Math.max(...sides.map((side) => side![name] ?? 0)));
      }
      const acknowledged = [...outcomes.values()].filter((outcome) => outcome === 'acknowledged');
      expect(acknowledged.length).toBeGreaterThanOrEqual(
        hasOneLeader && revisionsLimit > names.length ? names.length : 10,
      );
    }),
);
