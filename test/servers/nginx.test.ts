/** A real nginx with nothing but `proxy_pass`. It then speaks HTTP/1.0 to the nodes, buffers answers, and takes them in turns. */

import { once } from 'node:events';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../src/sdk/client/client.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { createRunningNodeClient } from '../../src/tools/admin/running-node-client.ts';
import { collect } from '../client/scene.ts';
import { hasUsedBatches, openEditingGroup } from '../end-to-end/editing-group.ts';
import { openHarness, type TestNode } from '../end-to-end/harness.ts';
import { strategies } from '../end-to-end/rolling-clients.ts';
import { ask } from '../end-to-end/single-leader-cluster.ts';
import { freePorts } from '../network/ports.ts';
import { casesOfRun } from '../runner/cases.ts';
import { waitUntil } from '../support/waiting.ts';
import { hasNginx, noNginx, spawnNginx } from './nginx.ts';

/** Three nodes start, which takes a busy machine its time. */
vi.setConfig({ testTimeout: 60_000, hookTimeout: 60_000 });

const credentials = { name: 'root', password: 'a long secret' };
const authorization = `Basic ${btoa(`${credentials.name}:${credentials.password}`)}`;
const harness = openHarness();
let nodes: readonly TestNode[];

beforeAll(async () => {
  const flags = ['--admin', `${credentials.name}:${credentials.password}`];
  if (hasNginx) nodes = await harness.startCluster(3, { flags, environment: { TERCET_SECRET: 'x'.repeat(32) } });
});
afterAll(() => harness.close());

async function startNginx(upstream: readonly Pick<TestNode, 'port'>[], settings = ''): Promise<string> {
  const [directory, [port]] = await Promise.all([harness.temporaryDirectory(), freePorts(1)]);
  const http = `${settings}
    upstream tercet { ${upstream.map((node) => `server 127.0.0.1:${node.port};`).join(' ')} }
    server { listen 127.0.0.1:${port}; location / { proxy_pass http://tercet; } }`;
  onTestFinished(spawnNginx(directory, http));
  const url = `http://127.0.0.1:${port}`;
  await waitUntil('nginx answers', () => fetch(`${url}/_up`, { method: 'HEAD' }).catch(() => undefined));
  return url;
}

describe.each([
  ['one node', 1, casesOfRun(strategies.slice(0, 1), strategies.slice(1))],
  ['three nodes in turns', 3, strategies],
])('through nginx to %s', (_, count, chosen) => {
  test.for(chosen)('edits in a %s database arrive on the waiting connection', async (strategy, context) => {
    if (!hasNginx) return context.skip(noNginx);
    const name = `${strategy}-${count}`;
    for (const { url } of nodes)
      await waitUntil(`${name} exists`, async () => {
        await ask('PUT', `${url}/${name}?strategy=${strategy}`, {}, { authorization });
        return (await ask('GET', `${url}/${name}`, undefined, { authorization }))?.status === 200;
      });
    const member = { url: await startNginx(nodes.slice(0, count)), credentials };
    const { takeTurns, traffic } = await openEditingGroup(name, [member, member]);
    await waitUntil('all have used batches', async () => {
      await takeTurns();
      return traffic.every(hasUsedBatches);
    });
  });
});

test('edits reach a device and a live feed through two nginx, of which the outer one compresses', async (context) => {
  if (!hasNginx) return context.skip(noNginx);
  // The inner one consumes `X-Accel-Buffering`.
  const inner = new URL(await startNginx(nodes.slice(0, 1)));
  const url = await startNginx([{ port: Number(inner.port) }], 'gzip on; gzip_types application/json;');
  const direct = connect(nodes[0]!.url, { credentials });
  await direct.createDatabase('compressed');
  const waiting = new Set<string>();
  const optionsOf = (program: string) => ({
    credentials,
    fetch(target: Parameters<typeof fetch>[0], init?: RequestInit) {
      if (/longpoll=[1-9]/.test(String(target))) waiting.add(program);
      return fetch(target, init);
    },
  });
  const device = openDevice(url, { ...optionsOf('device'), storage: memoryStorage() });
  onTestFinished(() => device.close());
  const replica = device.database('compressed');
  const changes = collect(connect(url, optionsOf('client')).database('compressed').changes({ live: true, limit: 1 }));
  await waitUntil('both wait by long polls', () => waiting.size === 2);
  await direct.database('compressed').put({ _id: 'tea' });
  await waitUntil('the device has the edit', () => replica.get('tea'));
  expect(await changes).toMatchObject([{ id: 'tea' }]);
});

describe('an error that the defaults of nginx cause names the proxy', () => {
  const file = new Blob([new Uint8Array(1_100_000)]);
  const limit = /^A proxy \(nginx[^<]* 413 [^<]*limit on request bodies\.$/;
  const direct = () => connect(nodes[0]!.url, { credentials });

  test('for a file, which a device keeps and sends once the limit is raised', async (context) => {
    if (!hasNginx) return context.skip(noNginx);
    await direct().createDatabase('files', { strategy: 'multi-leader' });
    const one = nodes.slice(0, 1);
    const [url, raised] = await Promise.all([startNginx(one), startNginx(one, 'client_max_body_size 0;')]);
    const remote = connect(url, { credentials }).database('files');
    const refusal = {
      status: 413,
      subcode: 'proxy',
      writeOutcome: 'did_not_happen',
      reason: expect.stringMatching(limit),
    };
    await expect(remote.attach(await remote.put({ _id: 'other' }), 'file', file)).rejects.toMatchObject(refusal);

    let present = url;
    const send: typeof fetch = (address, init) => fetch(String(address).replace(url, present), init);
    const device = openDevice(url, { credentials, storage: memoryStorage(), fetch: send });
    onTestFinished(() => device.close());
    const files = device.database('files');
    // As base64, this is above the limit.
    await files.attach(await files.put({ _id: 'photo' }), 'file', file.slice(0, 900_000));
    await expect.poll(() => files.sync.delayed).toEqual([{ id: 'photo', error: 'proxy', reason: refusal.reason }]);
    await files.put({ _id: 'later' });
    await expect.poll(() => remote.get('later')).toBeDefined();
    present = raised;
    await files.sent();
    expect([(await remote.attachment('photo', 'file'))?.size, files.sync.refused]).toEqual([900_000, []]);
  });

  test("for an editor, in the answer and in the node's log", async (context) => {
    if (!hasNginx) return context.skip(noNginx);
    const url = await startNginx(nodes.slice(0, 1));
    const [error] = await once(
      new WebSocket(`${url}/pages/_collaborate/home`, { headers: { authorization } }),
      'error',
    );
    expect(error.message).toContain('426');
    await expect.poll(() => nodes[0]!.output()).toMatch(/A proxy has dropped the Upgrade header/);
  });

  test('for a command while no node is behind it', async (context) => {
    if (!hasNginx) return context.skip(noNginx);
    const node = createRunningNodeClient(await startNginx((await freePorts(1)).map((port) => ({ port }))));
    await expect(node.send('GET', '/')).rejects.toThrow(/A proxy \(nginx[^<]* 502 [^<]*reaches a node\.$/);
  });
});
