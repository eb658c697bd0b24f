/** Buyers and workers while real processes die. A long run kills the leader in ten sales. */

import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect } from '../../src/sdk/client/client.ts';
import { collect, upTo } from '../client/scene.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { openHarness, type TestNode } from './harness.ts';
import { agreedLeader } from './single-leader-cluster.ts';

const harness = openHarness();
let nodes: readonly TestNode[];
beforeAll(async () => {
  nodes = await harness.startCluster(3);
}, 120_000);
afterAll(() => harness.close());

const clientAt = (first: number, deadlineMs = 60_000) =>
  connect(
    upTo(3).map((n) => nodes[(first + n) % 3]!.url),
    { strict: true, deadlineMs },
  );

it.each(upTo(sizeOfRun(1, 10)))(
  'transacts 20 pieces to 50 buyers while the leader is killed, round %d',
  async (round) => {
    const name = `shop${round}`;
    await clientAt(0).createDatabase(name);
    const shopAt = (first: number) => clientAt(first).database<{ left?: number }>(name);
    await shopAt(0).bulk([
      { _id: 'lamp', left: 20 },
      { _id: 'visits', left: 50 },
    ]);
    const { leader } = await agreedLeader(nodes);
    const orders: string[] = [];
    async function buy(buyer: number) {
      const order = await shopAt(buyer).transact(async (tx) => {
        const lamp = await tx.get('lamp');
        if (!lamp?.left) return undefined;
        tx.put({ ...lamp, left: lamp.left - 1 });
        return tx.add({});
      });
      if (order !== undefined && orders.push(order) === 5 + (round % 10)) await leader.kill();
    }
    const visit = (buyer: number) => shopAt(buyer).update('visits', (now) => ({ left: now!.left! - 1 }));
    await Promise.all(upTo(50).flatMap((buyer) => [buy(buyer), visit(buyer)]));
    await leader.start();
    expect(orders).toHaveLength(20);
    expect(await collect(shopAt(0).all())).toMatchObject([
      ...orders.sort().map((_id) => ({ _id })),
      { left: 0 },
      { left: 0 },
    ]);
  },
  120_000,
);

it('a worker skips nothing through restarts, a frozen node, the death of all nodes, and its own restart', async () => {
  const strategies = ['single-leader', 'multi-leader', 'leaderless'] as const;
  for (const strategy of strategies) await clientAt(0).createDatabase(strategy, { strategy });
  const written: string[] = [];
  const seen = new Set<string>();
  const ends: unknown[] = [];
  function startWorkers() {
    const tercet = clientAt(0, 2_000);
    const stop = new AbortController();
    const following = { live: true, checkpoint: 'worker', signal: stop.signal };
    const work = async (name: string) => {
      for await (const { id } of tercet.database(name).changes(following)) seen.add(id);
    };
    const workers = strategies.map((name) =>
      work(name).then(
        () => ends.push('ended'),
        (error) => ends.push(error),
      ),
    );
    return async () => {
      expect(ends).toEqual([]);
      stop.abort();
      await Promise.all(workers);
      expect(ends.splice(0)).toEqual(['ended', 'ended', 'ended']);
    };
  }
  async function write(at: number) {
    for (const name of strategies)
      for (const { id } of await clientAt(at).database(name).bulk([{}, {}, {}])) written.push(id);
  }
  const allSeen = () =>
    expect.poll(() => [...ends, ...written.filter((id) => !seen.has(id))], { timeout: 60_000 }).toEqual([]);

  let stopWorkers = startWorkers();
  await write(0);
  await allSeen();
  process.kill(nodes[0]!.pid, 'SIGSTOP');
  await agreedLeader(nodes.slice(1));
  await write(1);
  await allSeen();
  process.kill(nodes[0]!.pid, 'SIGCONT');
  for (const [at, node] of nodes.entries()) {
    await Promise.all([node.stop(), write(at)]);
    await node.start();
  }
  await Promise.all(nodes.map((node) => node.kill()));
  await Promise.all(nodes.map((node) => node.start()));
  await write(2);
  await allSeen();
  await stopWorkers();
  await write(1);
  stopWorkers = startWorkers();
  await allSeen();
  await stopWorkers();
}, 180_000);
