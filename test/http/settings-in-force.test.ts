/** The law of `_config`: all nodes honour a setting, or it is refused. The set-up of Obsidian's Self-hosted LiveSync is the example. */

import { once } from 'node:events';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { httpRoutes } from '../../src/server/http/routes.ts';
import type { TestCluster } from '../../src/testing.ts';
import { asRoot, byHttp, callOverSocket, loginOf, openCluster } from '../socket/raw-socket.ts';

const origins = ['app://obsidian.md', 'capacitor://localhost', 'http://localhost'];
const ofLiveSync = {
  'chttpd/require_valid_user': 'true',
  'chttpd_auth/require_valid_user': 'true',
  'httpd/WWW-Authenticate': 'Basic realm="couchdb"',
  'httpd/enable_cors': 'true',
  'chttpd/enable_cors': 'true',
  'chttpd/max_http_request_size': '4294967296',
  'couchdb/max_document_size': '50000000',
  'cors/credentials': 'true',
  'cors/origins': origins.join(),
};
let cluster: TestCluster;

beforeAll(async () => {
  const limits = { documentBytesMax: 10_000 };
  cluster = await openCluster({ limits, signUp: true });
  await asRoot(cluster.urls[0]!, 'PUT /open');
  await asRoot(cluster.urls[0]!, 'PUT /open/_security', {});
});
afterAll(() => cluster.close());

function ask(node: string, line: string, body?: unknown, headers: Record<string, string> = {}) {
  const [method = '', url = ''] = line.split(' ');
  return byHttp(node, { method, url, headers, body: JSON.stringify(body) });
}
const statusOf = async (...request: Parameters<typeof ask>) => (await ask(...request)).status;
const read = (node: string, key: string) => asRoot(node, `GET /_node/_local/_config/${key}`).catch(() => undefined);

/** Writes at one node, reads back at all of them, and deletes the settings after the test. LiveSync's buttons send an empty origin. */
async function configure(settings: Record<string, string>, { urls } = cluster) {
  for (const [key, value] of Object.entries(settings)) {
    const path = `/_node/_local/_config/${key}`;
    expect(await statusOf(urls.at(-1)!, `PUT ${path}`, value, { ...loginOf('root'), origin: '' }), key).toBe(200);
    for (const node of urls) await expect.poll(() => read(node, key), { interval: 10 }).toContain(value);
    onTestFinished(async () => void (await asRoot(urls[0]!, `DELETE ${path}`)));
  }
}

test('the set-up of LiveSync takes effect on all nodes', async () => {
  const large = { text: 'x'.repeat(20_000) };
  expect(await statusOf(cluster.urls[0]!, 'POST /open', large)).toBe(413);
  const setUp = { action: 'enable_single_node', username: 'root', password: 'word', port: 5984, singlenode: true };
  await asRoot(cluster.urls[1]!, 'POST /_cluster_setup', setUp);
  await configure(ofLiveSync);
  for (const node of cluster.urls) {
    await asRoot(node, 'POST /open', large);
    for (const origin of origins) {
      const { headers } = await ask(node, 'GET /_node/_local/_config', undefined, { ...loginOf('root'), origin });
      expect(Object.fromEntries(headers)).toMatchObject({
        'access-control-allow-credentials': 'true',
        'access-control-allow-origin': origin,
      });
      const preflight = { origin, 'access-control-request-method': 'PUT' };
      expect(await statusOf(node, 'OPTIONS /open/a', undefined, preflight)).toBe(204);
    }
    const refusal = await ask(node, 'GET /open');
    expect([refusal.status, refusal.headers.get('www-authenticate')]).toEqual([401, 'Basic realm="couchdb"']);
  }
});

test('`require_valid_user` refuses every anonymous request but those for signing in and probing, and ends open ones', async () => {
  const node = cluster.urls[2]!;
  await expect.poll(() => statusOf(node, 'PUT /open/text', {})).toBe(201);
  const feed = expect((await ask(node, 'GET /open/_changes?feed=continuous&heartbeat=100')).text()).rejects.toThrow();
  const editor = new WebSocket(`${node}/open/_collaborate/text`);
  await once(editor, 'open');
  const ended = Promise.all([feed, once(editor, 'close')]);
  await configure({ 'chttpd_auth/require_valid_user': 'true' });
  await ended;

  const paths = [
    ...['', 'open', 'none', 'open/text', 'open/text/file', '_users', 'livez/a'],
    ...[...httpRoutes.server.keys(), ...httpRoutes.unlessDatabase.keys()],
    ...[...httpRoutes.inDatabase.keys()].map((name) => `open/${name}`),
  ];
  const passed: string[] = [];
  for (const path of paths)
    for (const method of ['GET', 'PUT', 'POST', 'DELETE']) {
      const answer = await fetch(`${node}/${path}`, { method, redirect: 'manual' });
      if (!(await answer.text()).includes('Authentication required.') && answer.status !== 405)
        passed.push(`${method} /${path}`);
    }
  expect(passed.join()).toBe(
    'GET /,POST /_users,GET /_up,GET /_console,GET /_utils,GET /_session,POST /_session,DELETE /_session,POST /_reset_password,GET /_calls,GET /livez,GET /readyz',
  );
  expect((await callOverSocket({ url: node }, 'GET /open/text'))?.status).toBe(401);
  expect((await callOverSocket({ url: node }, 'GET /open/text', undefined, loginOf('root')))?.status).toBe(200);

  const user = { name: 'kim', password: 'a long password' };
  expect(await statusOf(node, 'PUT /_users/org.couchdb.user:kim', { ...user, roles: [], type: 'user' })).toBe(201);
  const cookie = (await ask(node, 'POST /_session', user)).headers.get('set-cookie')!.split(';')[0]!;
  for (const each of cluster.urls) expect(await statusOf(each, 'POST /open', {}, { cookie })).toBe(201);
});

test('a written size of requests lets larger attachments in, and the size without them is reported', async () => {
  const small = await openCluster({
    nodes: 1,
    limits: { requestBodyBytesMax: 100_000, attachedBodyBytesMax: 200_000 },
  });
  onTestFinished(() => small.close());
  const [node = ''] = small.urls;
  await asRoot(node, 'PUT /files');
  const send = (document: object) => statusOf(node, 'POST /files/_bulk_docs', { docs: [document] }, loginOf('root'));
  const withFile = (length: number) => send({ _attachments: { file: { data: 'a'.repeat(length) } } });
  expect(await withFile(300_000)).toBe(413);
  await configure({ 'chttpd/max_http_request_size': '400000' }, small);
  expect([await withFile(300_000), await withFile(400_000), await send({ text: 'a'.repeat(100_000) })]).toEqual([
    201, 413, 413,
  ]);
  expect(await read(node, 'chttpd/max_http_request_size_without_attachments')).toBe('100000');
});

test('the settings of CORS read back while it is off, and a list of methods keeps the others out', async () => {
  await configure({ 'cors/credentials': 'false', 'cors/max_age': '7', 'cors/methods': 'GET', 'cors/headers': 'x-own' });
  await configure({ 'chttpd/enable_cors': 'true', 'cors/origins': 'https://a.example' });
  const preflight = (method: string, path = '/') =>
    ask(cluster.urls[0]!, `OPTIONS ${path}`, undefined, {
      origin: 'https://a.example',
      'access-control-request-method': method,
    });
  const { headers } = await preflight('HEAD');
  expect(
    ['allow-credentials', 'max-age', 'allow-methods', 'allow-headers'].map((name) =>
      headers.get(`access-control-${name}`),
    ),
  ).toEqual([null, '7', 'GET, HEAD', expect.stringContaining('x-own')]);
  expect([(await preflight('DELETE')).status, (await preflight('DELETE', '/_session')).status]).toEqual([405, 204]);
});

test.each([
  ['couchdb/max_document_size', '9999', 403, 'from 10000 to 51200000'],
  ['couchdb/max_document_size', '51200001', 403, 'documentBytesMax'],
  ['chttpd/max_http_request_size', '4294967297', 403, 'attachedBodyBytesMax'],
  ['chttpd/max_http_request_size', '4 GB', 400, 'cannot be'],
  ['httpd/WWW-Authenticate', 'Basic\r\nx-other: 1', 400, 'cannot be'],
  ['chttpd/require_valid_user', 'yes', 400, 'cannot be'],
  ['chttpd/require_valid_user_except_for_up', 'true', 403, 'no setting'],
])('%s = %j is refused with %d', async (key, value, status, hint) => {
  const answer = await ask(cluster.urls[1]!, `PUT /_node/_local/_config/${key}`, value, loginOf('root'));
  expect([answer.status, await answer.text()]).toEqual([status, expect.stringContaining(hint)]);
});
