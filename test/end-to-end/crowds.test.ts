/** Many feeds that have work at the same moment do not hold a node's main thread. */

import { once } from 'node:events';
import type { Socket } from 'node:net';
import { afterAll, describe, expect, test } from 'vitest';
import { openHarness } from './harness.ts';
import { holdMsMax, openMainThreadProbe, probeMissing } from './main-thread.ts';
import { connectTo, jsonRequest, rawRequest, sendRaw } from './raw-http.ts';

const harness = openHarness();
afterAll(() => harness.close());

// skip: where the system does not tell the processor time of a thread
describe.skipIf(probeMissing)('the main thread stays free', () => {
  test('while 200 feeds read a database from its start', async () => {
    const probe = await openMainThreadProbe(harness);
    const node = await harness.startNode({ environment: probe.environment });
    const ask = async (method: string, path: string, body = {}) =>
      (await sendRaw(node.port, jsonRequest(method, path, JSON.stringify(body))))?.status;
    expect(await ask('PUT', '/db')).toBe(201);
    const docs = Array.from({ length: 200 }, (_, n) => ({ n }));
    for (let batch = 0; batch < 5; batch += 1) await ask('POST', '/db/_bulk_docs', { docs });
    const readAll = async (socket: Socket) => {
      socket.write(rawRequest('GET', '/db/_changes?feed=continuous&limit=1000', ['Connection: close'], ''));
      let tail = '';
      socket.on('data', (chunk) => {
        tail = `${tail}${chunk}`.slice(-200);
      });
      await once(socket, 'end');
      socket.destroy();
      expect(tail).toContain('"last_seq":"1000-');
    };
    const sockets = await Promise.all(Array.from({ length: 200 }, () => connectTo(node.port)));
    expect(await probe.longestHoldMs([node], () => Promise.all(sockets.map(readAll)))).toBeLessThan(
      holdMsMax,
    );
  }, 60_000);
});
