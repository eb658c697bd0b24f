/** Nodes are restarted one after the other under clients that stay connected: these notice a delay, and no failure. */

import { afterAll, expect, test } from 'vitest';
import { sizeOfRun } from '../runner/cases.ts';
import { waitUntil } from '../support/waiting.ts';
import { openHarness, type TestNode } from './harness.ts';
import { startRollingClients, strategies } from './rolling-clients.ts';
import { createDatabase } from './single-leader-cluster.ts';

const rounds = sizeOfRun(1, 10);

const harness = openHarness();
afterAll(() => harness.close());

const isReady = (node: TestNode) =>
  waitUntil(`${node.name} is ready`, async () => (await fetch(`${node.url}/readyz`)).ok);

test(
  'a rolling restart fails no request of clients that stay connected',
  async () => {
    const nodes = await harness.startCluster(3);
    for (const strategy of strategies) await createDatabase(nodes, strategy, `strategy=${strategy}`);
    const clients = startRollingClients(nodes);
    const answered = (count: number) => waitUntil(`${count} requests are answered`, () => clients.answered() >= count);
    await answered(100);
    for (let round = 0; round < rounds; round += 1) {
      for (const node of nodes) {
        expect(await node.stop()).toBe(0);
        await answered(clients.answered() + 50);
        await node.start();
        await isReady(node);
        await answered(clients.answered() + 50);
      }
    }
    await clients.stop();
    console.info(`restarted one after the other: the slowest request took ${clients.longestMs()} ms`);
    expect(clients.failed).toEqual([]);
    expect(clients.broken).toEqual([]);
  },
  60_000 * rounds,
);
