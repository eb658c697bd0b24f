/** What pages in a browser may do with a node: sent as browsers send it, with `Origin`, `Host` and odd types. */

import { type IncomingMessage, request as send } from 'node:http';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { corsSettingsForOrigins } from '../../src/server/http/exchange/cors.ts';
import { startTestApp, type TestApp } from '../conformance/http-app.ts';

const foreign = 'https://evil.example';
const allowed = 'https://app.example';
const cors = corsSettingsForOrigins([allowed]);

let party: TestApp;
let guarded: TestApp;

beforeAll(async () => {
  party = await startTestApp();
  guarded = await startTestApp({ cors, admins: { root: 'secret' } });
  for (const app of [party, guarded]) await request(app, 'PUT', '/db', {});
});

afterAll(async () => {
  for (const app of [party, guarded]) {
    expect(app.defects).toEqual([]);
    await app.close();
  }
});

async function request(...arguments_: Parameters<typeof ask>): Promise<number> {
  return (await ask(...arguments_)).statusCode ?? 0;
}

/** `fetch` would not let a test choose its Host and Origin. */
function ask(
  { port }: TestApp,
  method: string,
  path: string,
  headers: Record<string, string>,
  body = '',
): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const authorization = `Basic ${Buffer.from('root:secret').toString('base64')}`;
    const credentials = port === guarded?.port ? { authorization } : {};
    const all = { ...credentials, 'content-length': Buffer.byteLength(body), ...headers };
    send({ host: '127.0.0.1', port, method, path, headers: all }, (response) => {
      response.resume().on('end', () => resolve(response));
    })
      .on('error', reject)
      .end(body);
  });
}

const json = { 'content-type': 'application/json' };

test.each([
  ['POST', '/db/_bulk_docs', { ...json, origin: foreign }, '{"docs":[]}'],
  ['POST', '/_replicate', { ...json, origin: foreign }, '{}'],
  ['POST', '/_session', { origin: foreign, 'content-type': 'application/x-www-form-urlencoded' }, 'name=a'],
  ['PUT', '/db/x', { origin: foreign, 'sec-fetch-site': 'cross-site' }, '{}'],
  ['DELETE', '/db', { origin: 'null' }, ''],
])('a page of another origin may not %s %s', async (method, path, headers, body) => {
  expect(await request(party, method, path, headers, body)).toBe(403);
  expect(await request(guarded, method, path, headers, body)).toBe(403);
});

test('pages of the node itself and of allowed origins write, and pages of others read what all may read', async () => {
  const write = (app: TestApp, headers: Record<string, string>) =>
    request(app, 'POST', '/db/_bulk_docs', { ...json, ...headers }, '{"docs":[]}');
  expect(await write(party, {})).toBe(201);
  expect(await write(party, { origin: 'http://127.0.0.1:5984', host: '127.0.0.1:5984' })).toBe(201);
  expect(await write(guarded, { origin: 'https://db.example', host: 'db.example' })).toBe(201);
  expect(await write(guarded, { origin: 'https://db.example', 'sec-fetch-site': 'same-origin' })).toBe(201);
  expect(await write(guarded, { origin: allowed })).toBe(201);
  expect(await write(party, { origin: allowed })).toBe(403);
  expect(await request(party, 'GET', '/db', { origin: foreign })).toBe(200);
});

const page = 'http://db.example:8080';

test.each([
  ['nginx as the manual of CouchDB has it', { host: 'db.example', 'x-forwarded-for': '10.0.0.9' }],
  ['nginx with $http_host', { host: 'db.example:8080' }],
  ['Apache', { host: '127.0.0.1:5984', 'x-forwarded-host': 'db.example:8080' }],
  ['two proxies', { host: '127.0.0.1:5984', 'x-forwarded-host': 'db.example:8080, inner:80' }],
  ['a proxy of today', { host: '127.0.0.1:5984', forwarded: 'for=10.0.0.9;host="db.example:8080";proto=http' }],
])('a page of the same origin writes behind %s', async (_, headers) => {
  expect(await request(guarded, 'POST', '/db', { ...json, ...headers, origin: page }, '{}')).toBe(201);
  for (const origin of ['http://other.example:8080', 'http://example:8080', 'null', 'app://db.example']) {
    expect(await request(guarded, 'POST', '/db', { ...json, ...headers, origin }, '{}')).toBe(403);
  }
});

test('a proxy that names another host does not open a node without an admin', async () => {
  const proxied = { host: '127.0.0.1:5984', 'x-forwarded-host': 'db.example' };
  expect(await request(party, 'GET', '/db', proxied)).toBe(403);
  expect(await request(party, 'GET', '/db', { ...proxied, 'x-forwarded-host': 'localhost:5173' })).toBe(200);
});

test('a session that began over TLS is not sent without it', async () => {
  const form = { 'content-type': 'application/x-www-form-urlencoded' };
  const signIn = async (headers: Record<string, string>) => {
    const reply = await ask(guarded, 'POST', '/_session', { ...form, ...headers }, 'name=root&password=secret');
    return reply.headers['set-cookie']?.[0];
  };
  expect(await signIn({})).not.toContain('Secure');
  expect(await signIn({ 'x-forwarded-proto': 'https' })).toMatch(/; Secure$/);
  expect(await signIn({ forwarded: 'proto=https;host=db.example' })).toMatch(/; Secure$/);
});

test('each origin that is refused is logged once, with what lets it in', async () => {
  const app = await startTestApp({ cors });
  const origin = 'http://localhost:3000';
  for (const method of ['GET', 'OPTIONS', 'POST']) await request(app, method, '/', { origin });
  await request(app, 'GET', '/', { origin: allowed });
  expect(app.toldOfPages).toEqual([`a page of ${origin} is refused: add ${origin} to --cors-origins`]);
  for (let port = 1; port < 200; port += 1) await request(app, 'GET', '/', { origin: `http://a:${port}` });
  expect(app.toldOfPages).toHaveLength(100);
  await app.close();
});

test('an allowed page may send tracing headers, but none that a node or its proxy may trust', async () => {
  const tracing = 'traceparent tracestate baggage sentry-trace b3 x-b3-traceid x-datadog-trace-id'.split(' ');
  const trusted = 'forwarded x-forwarded-host tercet-peer x-real-ip x-remote-user x-auth-couchdb-roles'.split(' ');
  const asked = [...tracing, ...trusted];
  const { headers } = await ask(guarded, 'OPTIONS', '/db/a', {
    origin: allowed,
    'access-control-request-method': 'PUT',
    'access-control-request-headers': asked.join(),
  });
  expect(asked.filter((name) => headers['access-control-allow-headers']?.split(', ').includes(name))).toEqual(tracing);
});

test('a WebSocket that has lost its Upgrade gets 426, also with a token, and the log says so once', async () => {
  const handshake = { 'sec-websocket-key': btoa('sixteen letters.'), 'sec-websocket-version': '13' };
  for (const app of [party, guarded]) {
    for (const query of ['', '?token=any'])
      expect(await request(app, 'GET', `/db/_collaborate/a${query}`, handshake)).toBe(426);
    expect(app.toldOfPages.filter((text) => /proxy.*Upgrade/.test(text))).toHaveLength(1);
  }
});

test('with * every page may ask as PouchDB does, but a session counts on the own host only', async () => {
  const app = await startTestApp({
    cors: corsSettingsForOrigins(['*', 'https://named.example']),
    admins: { root: 'x' },
  });
  const signedIn = await app.request('POST', '/_session', { name: 'root', password: 'x' });
  const cookie = signedIn.headers.get('set-cookie')?.split(';')[0] ?? '';
  const host = `localhost:${app.port}`;
  const preflight = {
    'access-control-request-method': 'PUT',
    'access-control-request-headers': 'authorization',
  };
  for (const [origin, status] of [
    ['http://localhost:3000', 200],
    ['https://named.example', 200],
    ['https://elsewhere.example', 401],
    ['http://127.0.0.1:3000', 401],
    ['null', 401],
  ] as const) {
    for (const reply of [
      await ask(app, 'OPTIONS', '/_all_dbs', { origin, host, ...preflight }),
      await ask(app, 'GET', '/_all_dbs', { origin, host, cookie }),
    ]) {
      expect(reply.headers).toMatchObject({
        'access-control-allow-origin': origin,
        'access-control-allow-credentials': 'true',
      });
      expect(reply.statusCode).toBe(reply.headers['access-control-allow-methods'] ? 204 : status);
    }
  }
  const authorization = `Basic ${btoa('root:x')}`;
  const basic = { origin: 'https://elsewhere.example', authorization, host };
  expect(await request(app, 'GET', '/_all_dbs', basic)).toBe(200);
  expect(app.toldOfPages).toHaveLength(3);
  await app.close();
});

test('a page that signs in from another site is told of in the log, since its browser drops the cookie', async () => {
  const app = await startTestApp({ cors: corsSettingsForOrigins(['loopback']), admins: { root: 'x' } });
  const origin = 'http://localhost:3000';
  const headers = { ...json, origin, host: '127.0.0.1:5984', 'sec-fetch-site': 'cross-site' };
  expect(await request(app, 'POST', '/_session', headers, '{"name":"root","password":"x"}')).toBe(200);
  expect(app.toldOfPages).toEqual([expect.stringContaining('use one host name for both')]);
  await app.close();
});

test.each([
  ['http://localhost:5173', 201],
  ['https://127.0.0.1', 201],
  ['http://[::1]:3000', 201],
  ['http://localhost.evil.example', 403],
  ['app://localhost', 403],
])('where pages of this machine are let in, one of %s gets %d', async (origin, status) => {
  const app = await startTestApp({ cors: corsSettingsForOrigins(['loopback']) });
  expect(await request(app, 'PUT', '/db', { origin })).toBe(status);
  await app.close();
});

test.each([
  ['localhost', 200],
  ['LOCALHOST:5984', 200],
  ['127.0.0.1:5984', 200],
  ['[::1]:5984', 200],
  ['evil.example', 403],
  ['localhost.evil.example', 403],
  ['127.0.0.1.evil.example:5984', 403],
])('a node without an admin, asked as %j, answers %d', async (host, status) => {
  expect(await request(party, 'GET', '/db', { host })).toBe(status);
  expect(await request(guarded, 'GET', '/db', { host })).toBe(200);
});

test('a POST says that its body is JSON; a PUT need not, as curl does not', async () => {
  const form = { 'content-type': 'application/x-www-form-urlencoded' };
  expect(await request(party, 'POST', '/db', {}, '{}')).toBe(415);
  expect(await request(party, 'POST', '/db', form, '{}')).toBe(415);
  expect(await request(party, 'POST', '/db', json, '{}')).toBe(201);
  expect(await request(party, 'POST', '/db/_compact', {})).toBe(202);
  expect(await request(party, 'PUT', '/db/curl', form, '{}')).toBe(201);
  expect(await request(party, 'PUT', '/db/none', {}, '{}')).toBe(201);
  expect(await request(party, 'PUT', '/db/_security', form, '{}')).toBe(200);
});

test('a page that the node itself serves at port 80, which browsers leave out, writes', async () => {
  const app = await startTestApp({ admins: { root: 'secret' } });
  app.server.on('connection', (socket) => Object.defineProperty(socket, 'localPort', { value: 80 }));
  const { authorization } = { authorization: `Basic ${btoa('root:secret')}` };
  const write = (name: string, headers: Record<string, string>) =>
    request(app, 'PUT', `/${name}`, { authorization, ...headers });
  expect(await write('a', { host: 'db.example', origin: 'http://db.example' })).toBe(201);
  expect(await write('b', { host: 'db.example', origin: 'https://db.example' })).toBe(201);
  expect(await write('c', { host: 'db.example', origin: 'http://db.example:8080' })).toBe(403);
  await app.close();
});
