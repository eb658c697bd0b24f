/** A node's guards on `/_calls`: who may connect, bad messages, rights that end, and clients that ask much and read nothing. */

import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { TestCluster } from '../../src/testing.ts';
import { upTo } from '../client/scene.ts';
import { asRoot, byHttp, loginOf, metricAt, openCluster, openRawSocket, recordOf } from './raw-socket.ts';

const read = { method: 'GET', url: '/notes/a' };
let cluster: TestCluster;
let node: string;

beforeAll(async () => {
  cluster = await openCluster({ nodes: 1, limits: { answerTimeMsMax: 2_000 } });
  node = cluster.urls[0]!;
  await asRoot(node, 'PUT /notes');
  const lengths = { a: 1, long: 200_000, huge: 2_000_000 };
  for (const [id, length] of Object.entries(lengths))
    await asRoot(node, `PUT /notes/${id}`, { text: 'x'.repeat(length) });
});
afterAll(() => cluster.close());

test('the upgrade takes no page, cookie or login', async () => {
  for (const headers of [{ origin: node }, { cookie: 'a=b' }, loginOf('root')])
    await expect(openRawSocket(node, { headers })).rejects.toThrow('403');
  expect((await byHttp(node, { method: 'GET', url: '/_calls' })).status).toBe(426);
});

test.each([
  ['no record', '', 1008],
  ['no JSON', 'GET /\x1e', 1008],
  ['a head of another form', '[1,"GET","/notes/a",null]\x1e', 1008],
  ['one id twice', `${recordOf(1, read)}\x1e${recordOf(1, read)}`, 1008],
  [
    'too many records',
    upTo(257)
      .map((id) => recordOf(id, read))
      .join('\x1e'),
    1008,
  ],
  ['too many bytes', recordOf(1, { ...read, body: 'x'.repeat(65_536) }), 1009],
])('a message with %s ends only its own connection', async (_, message, code) => {
  const [bad, good] = [await openRawSocket(node), await openRawSocket(node)];
  bad.socket.send(message);
  expect(await bad.closed).toBe(code);
  expect((await good.call(read))?.status).toBe(200);
});

test('declines other endpoints, other headers, bad URLs and long results', async () => {
  const { call } = await openRawSocket(node);
  const urls = [
    '/_all_dbs',
    '/%5Fusers/a',
    '/notes/_changes',
    '/notes/a/file',
    'notes',
    '/notes/%ff',
    '/notes/a b',
    '/notes/huge',
  ];
  for (const url of urls) expect(await call({ ...read, url }), url).toBeUndefined();
  for (const headers of [
    { cookie: 'a=b' },
    { 'tercet-forwarded': 'n2' },
    { 'tercet-after': '1\r\nx: y' },
    { authorization: 1 },
  ])
    expect(await call({ ...read, headers: headers as never })).toBeUndefined();
  expect((await call({ ...read, url: '/notes/long' }))?.status).toBe(200);
});

test('many declined results cost a connection nothing', async () => {
  const { call, closed } = await openRawSocket(node);
  const answers = Promise.all(upTo(200).map((at) => call(at % 20 === 0 ? read : { ...read, url: '/notes/huge' })));
  expect(await Promise.race([closed, answers.then((all) => all.filter(Boolean).length)])).toBe(10);
});

test('each call has its own login, and a right that ends, ends for the next call', async () => {
  const user = { name: 'ben', password: 'word', roles: [], type: 'user' };
  const { rev } = await asRoot(node, 'PUT /_users/org.couchdb.user:ben', user);
  await asRoot(node, 'PUT /notes/_security', { members: { names: ['ben'] } });
  const { call } = await openRawSocket(node);
  const statuses = () =>
    Promise.all(
      [loginOf('root'), loginOf('ben'), {}].map(async (headers) => (await call({ ...read, headers }))?.status),
    );
  expect(await statuses()).toEqual([200, 200, 401]);
  await asRoot(node, 'PUT /notes/_security', { members: { names: ['anna'] } });
  expect(await statuses()).toEqual([200, 403, 401]);
  await asRoot(node, `DELETE /_users/org.couchdb.user:ben?rev=${rev}`);
  expect(await statuses()).toEqual([200, 401, 401]);
});

test('metrics and traces count a call as a request', async () => {
  const { call } = await openRawSocket(node);
  const puts = () => metricAt(node, 'http_requests_total{method="PUT"}');
  const before = await puts();
  const answer = await call({
    method: 'PUT',
    url: '/notes/traced',
    body: '{}',
    headers: { ...loginOf('root'), 'tercet-trace': 'on' },
  });
  expect(await puts()).toBe(before + 1);
  const trace = await asRoot(node, `GET /_cluster/traces/${answer?.headers.get('tercet-trace')}`);
  expect(JSON.stringify(trace)).toContain('"answered"');
});

test('a connection has 256 open calls at most, and others do not wait for them', async () => {
  const [greedy, other] = [await openRawSocket(node), await openRawSocket(node)];
  const waiting = { ...read, headers: { ...loginOf('root'), 'tercet-after': '999-999999' } };
  for (const _ of upTo(256)) void greedy.call(waiting);
  expect(await greedy.call(read)).toBeUndefined();
  const answers = await Promise.all(upTo(256).map(() => other.call(read)));
  expect(new Set(answers.map((answer) => answer?.status))).toEqual(new Set([200]));
});

test('cuts off a client that does not read its answers, and keeps one that does', async () => {
  const [deaf, honest] = [await openRawSocket(node), await openRawSocket(node)];
  const long = { ...read, url: '/notes/long' };
  deaf.socket.pause();
  deaf.socket.on('error', () => deaf.socket.terminate());
  while ((await metricAt(node, 'limit_refusals_total{limit="answerTimeMsMax"}')) === 0) {
    for (const _ of upTo(10)) void deaf.call(long);
    expect((await honest.call(long))?.status).toBe(200);
  }
  deaf.socket.resume();
  expect(await deaf.closed).toBe(1006);
});

test('a node that stops answers each write that it has begun, and begins no other', async () => {
  const three = await openCluster();
  onTestFinished(() => three.close());
  await asRoot(three.urls[0]!, 'PUT /notes?strategy=single-leader');
  const { call, closed } = await openRawSocket(three.urls[0]!);
  const written: string[] = [];
  const writers = upTo(16).map(async (writer) => {
    for (let n = 0; ; n++) {
      const answer = await Promise.race([call({ method: 'PUT', url: `/notes/${writer}-${n}`, body: '{}' }), closed]);
      if (typeof answer === 'number') return;
      if (answer?.ok) written.push(`${writer}-${n}`);
    }
  });
  await expect.poll(() => written.length).toBeGreaterThan(50);
  await Promise.all([three.nodes[0]!.close(), ...writers]);
  expect(await closed).toBe(4000);
  const { rows } = await asRoot(three.urls[1]!, 'GET /notes/_all_docs');
  expect((rows as { id: string }[]).map(({ id }) => id).sort()).toEqual(written.sort());
});
