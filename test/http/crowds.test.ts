/** One person cannot take all connections, or all memory for answers. A crowd within the limits notices nothing. */

import { once } from 'node:events';
import type { Socket } from 'node:net';
import { afterEach, expect, test, vi } from 'vitest';
import { signPeerRequest } from '../../src/server/access/peer-proof.ts';
import { startTestApp, type TestApp, type TestAppOptions } from '../conformance/http-app.ts';
import { connectTo, jsonRequest, rawRequest, type readReply, sendRaw } from '../end-to-end/raw-http.ts';

const connectionsMax = 40;
const secret = 'the secret of the cluster';
const feedPath = '/db/_changes?feed=continuous&since=now&heartbeat=10000';

let app: TestApp;
let clients: Socket[] = [];

const as = (name: string) => `Authorization: Basic ${Buffer.from(`${name}:secret`).toString('base64')}`;
const get = (name: string, path: string) => rawRequest('GET', path, [as(name)], '');
const put = (name: string, path: string, body = {}) => jsonRequest('PUT', path, JSON.stringify(body), [as(name)]);
const isOpen = (client: Socket) => !client.readableEnded && !client.destroyed;

async function start(limits: NonNullable<TestAppOptions['limits']>): Promise<void> {
  app = await startTestApp({ limits, secret, admins: { anna: 'secret', mallory: 'secret' } });
  expect((await sendRaw(app.port, put('anna', '/db')))?.status).toBe(201);
}

afterEach(async () => {
  for (const client of clients) client.destroy();
  clients = [];
  expect(app.defects).toEqual([]);
  await app.close();
});

/** Connects one after the other. Each has heard the beginning of its answer, if one is due. */
async function crowd(count: number, request: Uint8Array | string, isAnswered = true): Promise<Socket[]> {
  const all: Socket[] = [];
  while (all.length < count) {
    const seen = once(app.server, request.length === 0 ? 'connection' : 'request');
    const client = await connectTo(app.port);
    const heard = new Promise((resolve) => client.once('data', resolve).once('close', resolve));
    client.write(request);
    await (isAnswered ? heard : seen);
    all.push(client);
    clients.push(client);
  }
  return all;
}

async function refusals(limit: string): Promise<number> {
  const [client] = await crowd(1, '', false);
  client!.write(rawRequest('GET', '/metrics', [as('anna'), 'Connection: close'], ''));
  let text = '';
  client!.on('data', (chunk) => (text += chunk));
  await once(client!, 'end');
  return Number(new RegExp(`tercet_limit_refusals_total\\{.*limit="${limit}".*\\} (\\d+)`).exec(text)?.[1] ?? 0);
}

test.each([
  ['feeds', get('mallory', feedPath), true],
  ['idle connections', get('mallory', '/db'), true],
  ['silent connections', '', false],
  ['bodies that never end', put('mallory', '/db/slow', { a: 1 }).subarray(0, -1), false],
  ['sign-ins that never end', jsonRequest('POST', '/_session', '{}').subarray(0, -1), false],
])('probes, peers and other users get through beside too many %s', async (_kind, request, isAnswered) => {
  await start({ connectionsMax });
  const established = [...(await crowd(3, get('anna', feedPath))), ...(await crowd(3, get('anna', '/db')))];
  await crowd(2 * connectionsMax, request, isAnswered);
  expect((await sendRaw(app.port, rawRequest('GET', '/livez', [], '')))?.status).toBe(200);
  const proof = signPeerRequest([secret], 'n2', { method: 'GET', target: '/db' }, Date.now());
  expect((await sendRaw(app.port, rawRequest('GET', '/db', [`Tercet-Peer: ${proof}`], '')))?.status).toBe(200);
  expect((await sendRaw(app.port, put('anna', '/db/note')))?.status).toBe(201);
  expect(await refusals('connectionsMax')).toBeGreaterThanOrEqual(connectionsMax);
  expect(established.filter(isOpen)).toHaveLength(established.length);
  await expect.poll(() => clients.filter(isOpen).length).toBeLessThanOrEqual(connectionsMax);
});

test('one account may have all connections, and learns the limit beyond that', async () => {
  await start({ connectionsMax });
  const devices = await crowd(connectionsMax - 2, get('mallory', feedPath));
  expect(await refusals('connectionsMax')).toBe(0);
  await crowd(5, get('mallory', feedPath));
  expect(await sendRaw(app.port, get('mallory', feedPath))).toMatchObject({
    status: 503,
    json: { reason: expect.stringContaining('connectionsMax') },
  });
  expect(devices.filter(isOpen)).toHaveLength(devices.length);
  for (const device of devices) device.destroy();
  await expect.poll(async () => (await sendRaw(app.port, get('mallory', '/db')))?.status).toBe(200);
});

test('writes under way keep their connections, and leave room for others', async () => {
  await start({ connectionsMax });
  const database = app.databases.get('db');
  const edit = database.edit.bind(database);
  let goOn = () => {};
  const held = new Promise<void>((resolve) => {
    goOn = resolve;
  });
  const edits = vi.spyOn(database, 'edit').mockImplementation((...given) => held.then(() => edit(...given)));
  const replies: ReturnType<typeof readReply>[] = [];
  while (replies.length < connectionsMax) {
    replies.push(sendRaw(app.port, put('mallory', `/db/${replies.length}`)));
    await expect.poll(() => edits.mock.calls.length, { interval: 1 }).toBe(replies.length);
  }
  expect((await sendRaw(app.port, put('mallory', '/db/more')))?.status).toBe(503);
  expect((await sendRaw(app.port, get('anna', '/db')))?.status).toBe(200);
  goOn();
  expect((await Promise.all(replies)).filter((reply) => reply?.status !== 201)).toEqual([]);
});

test("one user's unread answers do not get another user's cut off", async () => {
  await start({ documentBytesMax: 8_000_000, answerMemoryBytesMax: 40_000_000 });
  const text = 'x'.repeat(7_900_000);
  expect((await sendRaw(app.port, put('anna', '/db/large', { text })))?.status).toBe(201);
  const ask = async (name: string) => {
    const client = await connectTo(app.port);
    clients.push(client);
    client.write(rawRequest('GET', '/db/large', [as(name), 'Connection: close'], ''));
    await once(client, 'readable');
    return client;
  };
  const slow = await ask('anna');
  for (let count = 0; count < 8; count += 1) await ask('mallory');
  expect(await refusals('answerMemoryBytesMax')).toBeGreaterThan(0);
  let bytes = 0;
  for await (const chunk of slow) bytes += (chunk as Buffer).length;
  expect(bytes).toBeGreaterThan(text.length);
});

test('invented names that a client watches count as memory', async () => {
  await start({ documentBytesMax: 100_000, answerMemoryBytesMax: 2_000_000 });
  const news = (databases: string[]) =>
    jsonRequest('POST', '/_news?heartbeat=10000', JSON.stringify({ databases }), [as('mallory')]);
  const honest = await crowd(5, news(['db', 'not-yet']));
  const greedy = await crowd(10, news(['db', ...Array.from({ length: 999 }, (_, n) => `n${n}`)]));
  await expect.poll(() => greedy.filter(isOpen).length).toBe(2);
  expect(honest.filter(isOpen)).toHaveLength(honest.length);
});
