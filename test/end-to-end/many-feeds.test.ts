/** Thousands of feeds end at the same moment, as when their proxy restarts. */

import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import type { Socket } from 'node:net';
import { afterAll, describe, expect, it } from 'vitest';
import { waitUntil } from '../support/waiting.ts';
import { openHarness } from './harness.ts';
import { openMainThreadProbe, probeMissing, usedMs } from './main-thread.ts';
import { connectTo, rawRequest } from './raw-http.ts';
import { ask } from './single-leader-cluster.ts';

const harness = openHarness();
afterAll(() => harness.close());

const feeds = 2_000;

async function openFeeds(port: number): Promise<Socket[]> {
  const open = async () => {
    const socket = await connectTo(port);
    socket.write(rawRequest('GET', '/db/_changes?feed=continuous&since=now&heartbeat=true', [], ''));
    await once(socket, 'data');
    return socket;
  };
  const sockets: Socket[] = [];
  while (sockets.length < feeds) sockets.push(...(await Promise.all(Array.from({ length: 200 }, open))));
  return sockets;
}

// skip: the probe reads the processor time of a thread from /proc.
describe.skipIf(probeMissing)('Feeds whose clients all vanish at once', { timeout: 60_000 }, () => {
  // Node closes a socket that was reset by itself, so the slices serve only clients that close in order.
  it('are closed in slices', async () => {
    const probe = await openMainThreadProbe(harness);
    const node = await harness.startNode({ environment: probe.environment });
    await ask('PUT', `${node.url}/db`);
    const openFiles = () => readdirSync(`/proc/${node.pid}/fd`).length;
    const before = openFiles();
    const sockets = await openFeeds(node.port);
    const usedBefore = usedMs(node);
    const held = await probe.longestHoldMs([node], async () => {
      // A node that sleeps meanwhile hears of all clients in one look.
      process.kill(node.pid, 'SIGSTOP');
      await Promise.all(sockets.map((socket) => once(socket.destroy(), 'close')));
      process.kill(node.pid, 'SIGCONT');
      await waitUntil('the node has closed the connections', () => openFiles() < before + 10);
    });
    // Hearing of the clients cannot be interrupted, and is about a quarter of the work. Its time depends on the machine.
    expect(held / (usedMs(node) - usedBefore)).toBeLessThan(2 / 3);
  });
});
