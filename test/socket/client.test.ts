/** The client in Node: when it takes the WebSocket, where it connects, and what it does when a socket dies. */

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, createServer, connect as dial, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { failure } from '../../src/core/errors/errors.ts';
import { type ClientOptions, connect, type Database } from '../../src/sdk/node/node-client.ts';
import { SocketCall } from '../../src/server/http/exchange/socket-call.ts';
import type { TestCluster } from '../../src/testing.ts';
import { collect, upTo } from '../client/scene.ts';
import { asRoot, loginOf, metricAt, openCluster, root } from './raw-socket.ts';

type Notes = Database<{ n: number; text?: string }>;

const realFetch = fetch;
let cluster: TestCluster;

beforeAll(async () => {
  cluster = await openCluster();
  await asRoot(cluster.urls[0]!, 'PUT /notes?strategy=single-leader');
  await asRoot(cluster.urls[0]!, 'PUT /notes/a', { n: 0 });
});
afterEach(() => vi.restoreAllMocks());
afterAll(() => cluster.close());

function notesAt(urls: string | readonly string[], options: ClientOptions = {}): Notes {
  return connect(urls, { credentials: root, ...options }).database('notes');
}

/** The calls that each node gets over sockets during the work. */
async function socketCallsOf(work: () => Promise<unknown>): Promise<number[]> {
  const count = () => Promise.all(cluster.urls.map((url) => metricAt(url)));
  const before = await count();
  await work();
  return (await count()).map((calls, at) => calls - before[at]!);
}

async function untilOnSocket(notes: Notes, node: number): Promise<void> {
  while ((await socketCallsOf(() => notes.get('a')))[node] !== 1);
}

async function readOften(notes: Notes): Promise<void> {
  for (const _ of upTo(30)) expect(await notes.get('a')).toMatchObject({ n: 0 });
}

/** A TCP proxy that can take WebSockets to another node than requests, and can stop their answers. */
async function openRelay(node: string, socketsTo: string | null = node) {
  const sockets: { near: Socket; far: Socket }[] = [];
  const all: Socket[] = [];
  const server = createServer((near) => {
    all.push(near.on('error', () => near.destroy()));
    near.once('data', (first) => {
      const isSocket = first.includes('/_calls');
      const target = isSocket ? socketsTo : node;
      if (target === null) return void near.end('HTTP/1.1 400 Bad Request\r\n\r\n');
      const far = dial(Number(new URL(target).port), '127.0.0.1').on('error', () => near.destroy());
      all.push(far);
      if (isSocket) sockets.push({ near, far });
      far.write(first);
      near.pipe(far).pipe(near);
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    server.close();
    for (const socket of all) socket.destroy();
  });
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, sockets };
}

test('follows the leader, and keeps weaker reads at the first address', async () => {
  const [n1, n2, n3] = cluster.urls as [string, string, string];
  const notes = notesAt([n2, n3, n1]);
  await untilOnSocket(notes, 0);
  expect(await socketCallsOf(() => notes.get('a', { consistency: 'session' }))).toEqual([0, 1, 0]);
  await asRoot(n1, 'POST /_cluster/transfer', { node: 'n3' });
  await untilOnSocket(notes, 2);
  expect(await socketCallsOf(() => notes.add({ n: 1 }))).toEqual([0, 0, 1]);
});

test('clients of one process share one socket, and a follower forwards their calls', async () => {
  const relay = await openRelay(cluster.urls[1]!);
  await untilOnSocket(notesAt(relay.url), 1);
  const work = async (notes: Notes) => {
    const { id } = await notes.add({ n: 1 });
    await notes.patch(id, { increment: { n: 1 } });
    await notes.remove((await notes.get(id))!);
  };
  expect(await socketCallsOf(() => Promise.all(upTo(5).map(() => work(notesAt(relay.url)))))).toEqual([0, 15, 0]);
  expect(relay.sockets).toHaveLength(1);
});

test.each<ClientOptions>([{ socket: false }, { fetch }, { headers: { 'x-tenant': 'a' } }])(
  'stays on HTTP with %o',
  async (options) => {
    await untilOnSocket(notesAt(cluster.urls[0]!), 0);
    expect(await socketCallsOf(() => readOften(notesAt(cluster.urls[0]!, options)))).toEqual([0, 0, 0]);
  },
);

test('stays on HTTP where something on the way signs it in', async () => {
  await untilOnSocket(notesAt(cluster.urls[0]!), 0);
  vi.spyOn(globalThis, 'fetch').mockImplementation((url, init) =>
    realFetch(url, { ...init, headers: { ...init?.headers, ...loginOf('root') } }),
  );
  expect(await socketCallsOf(() => readOften(connect(cluster.urls[0]!).database('notes')))).toEqual([0, 0, 0]);
});

test('stays on HTTP behind a proxy without WebSockets, or one that takes them to another cluster', async () => {
  const other = await openCluster({ nodes: 1 });
  onTestFinished(() => other.close());
  const onFault = vi.fn();
  for (const socketsTo of [null, other.urls[0]!])
    await readOften(notesAt((await openRelay(cluster.urls[0]!, socketsTo)).url, { onFault }));
  expect([await metricAt(other.urls[0]!), onFault.mock.calls]).toEqual([0, []]);
});

test('goes on by HTTP where a bundler has broken `ws`', async () => {
  const onFault = vi.fn();
  const notes = notesAt((await openRelay(cluster.urls[0]!)).url, { onFault });
  await untilOnSocket(notes, 0);
  vi.spyOn(WebSocket.prototype, 'send').mockImplementation(() => {
    throw new TypeError('bufferUtil.mask is not a function');
  });
  await Promise.all(upTo(5).map(() => notes.add({ n: 1, text: 'x'.repeat(30_000) })));
  expect(onFault).not.toHaveBeenCalled();
});

test('leaves a socket whose node is unavailable, so that a balancer can choose another node', async () => {
  const relay = await openRelay(cluster.urls[0]!, cluster.urls[1]!);
  const notes = notesAt(relay.url, { deadlineMs: 5_000 });
  await untilOnSocket(notes, 1);
  vi.spyOn(SocketCall.prototype, 'mustHaveLogin').mockImplementation(() => {
    throw failure('no_leader');
  });
  expect(await notes.get('a')).toMatchObject({ n: 0 });
  await expect.poll(() => relay.sockets[0]!.near.readable).toBe(false);
});

test('a write whose socket dies silently counts once, or has an unknown outcome at its deadline', async () => {
  const relay = await openRelay(cluster.urls[0]!);
  const notes = notesAt(relay.url, { deadlineMs: 12_000 });
  const { id } = await notes.add({ n: 0 });
  await untilOnSocket(notes, 0);
  relay.sockets[0]!.far.unpipe();
  const patching = notes.patch(id, { increment: { n: 1 } });
  await expect(notes.add({ n: 1 }, { deadlineMs: 200 })).rejects.toMatchObject({ writeOutcome: 'unknown' });
  await patching;
  expect(await notes.get(id)).toMatchObject({ n: 1 });
  await untilOnSocket(notes, 0);
  expect(relay.sockets).toHaveLength(2);
});

test('an open call waits for a paused node, while further calls go by HTTP', async () => {
  const relay = await openRelay(cluster.urls[0]!);
  const onFault = vi.fn();
  const notes = notesAt(relay.url, { onFault, deadlineMs: 3_600_000 });
  await untilOnSocket(notes, 0);
  const { far, near } = relay.sockets[0]!;
  far.unpipe();
  const adding = notes.add({ n: 1 });
  // The pause is longer than the life of a silent socket on which nobody waits.
  await sleep(3_000);
  await readOften(notes);
  far.pipe(near);
  await adding;
  expect(onFault).not.toHaveBeenCalled();
});

test('a short write does not overtake a long one of the same document', async () => {
  const notes = notesAt(cluster.urls[0]!);
  await untilOnSocket(notes, 0);
  await Promise.allSettled([
    notes.put({ _id: 'order', n: 1, text: 'x'.repeat(3_000) }),
    notes.put({ _id: 'order', n: 2 }),
  ]);
  expect(await notes.get('order')).toMatchObject({ n: 1 });
});

test.each([0, 1])('leaves a silent leader at address %i before its socket counts as dead', async (place) => {
  const leader = Number(String((await asRoot(cluster.urls[1]!, 'GET /_cluster')).leader).slice(1)) - 1;
  const relay = await openRelay(cluster.urls[leader]!);
  const notes = notesAt([cluster.urls[(leader + 1) % 3]!].toSpliced(place, 0, relay.url), { deadlineMs: 3_600_000 });
  await untilOnSocket(notes, leader);
  const { far, near } = relay.sockets[0]!;
  far.unpipe();
  await notes.add({ n: 1 });
  far.pipe(near);
  await untilOnSocket(notes, leader);
  expect(relay.sockets).toHaveLength(1);
});

test('long documents, long results and a crowd of calls overflow to a few requests', async () => {
  const notes = notesAt(cluster.urls[0]!);
  await untilOnSocket(notes, 0);
  const send = vi.spyOn(globalThis, 'fetch');
  await Promise.all(upTo(1_000).map(() => notes.add({ n: 7 })));
  expect(send.mock.calls.length).toBeLessThanOrEqual(1_000 / 32);
  const text = '한'.repeat(100_000);
  const { id } = await notes.add({ n: 7, text });
  expect((await notes.get(id))?.text).toBe(text);
  expect(await collect(notes.find({ selector: { n: 7 } }))).toHaveLength(1_001);
});

test('a script ends with its socket open', async () => {
  const script = `
    import { connect } from './src/sdk/node/node-client.ts';
    const notes = connect('${cluster.urls[0]}', { credentials: ${JSON.stringify(root)} }).database('notes');
    const send = fetch;
    let requests = 0;
    globalThis.fetch = (...request) => (requests++, send(...request));
    for (let calls = 0; calls === requests; calls++) await notes.get('a');
    setTimeout(() => process.exit(1), 5000).unref();
    console.log('done');`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script]);
  expect(stdout).toBe('done\n');
});
