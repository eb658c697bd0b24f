/** `PUT /_node/…/_config/…` as Fauxton and set-up scripts send it. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { corsSettingsForOrigins } from '../../src/server/http/exchange/cors.ts';
import { startTestApp, type TestApp } from '../conformance/http-app.ts';
import { closedUrl } from '../network/ports.ts';

let app: TestApp;
const basic = (name: string, password: string) => ({ authorization: `Basic ${btoa(`${name}:${password}`)}` });
const root = basic('root', 'first');

beforeAll(async () => {
  app = await startTestApp({
    admins: { root: 'first' },
    peers: [{ name: 'n2', url: await closedUrl() }],
  });
});

afterAll(async () => {
  expect(app.defects).toEqual([]);
  await app.close();
});

const write = (path: string, value: unknown, headers = root, node = '_local') =>
  app.request('PUT', `/_node/${node}/_config/${path}`, JSON.stringify(value), headers);
const signIn = async (name: string, password: string) =>
  (await app.request('GET', '/_all_dbs', undefined, basic(name, password))).status;

test('an admin who changes a password has changed it, whichever node is named', async () => {
  expect((await write('admins/root', 'second', root, 'n2')).status).toBe(200);
  expect([await signIn('root', 'second'), await signIn('root', 'first')]).toEqual([200, 401]);
  expect((await write('admins/root', 'first', basic('root', 'second'))).status).toBe(200);
  expect(await signIn('root', 'first')).toBe(200);
  expect((await write('admins/root', 'x', root, 'n9')).status).toBe(404);
});

test('admins come and go, and a hash of CouchDB is one here', async () => {
  expect((await write('admins/new%20one', 'word')).json).toBe('');
  expect(await signIn('new one', 'word')).toBe(200);
  const shown = (await app.request('GET', '/_node/_local/_config/admins', undefined, root)).json;
  expect(Object.keys(shown)).toEqual(['new one', 'root']);
  expect(shown.root).toMatch(/^-pbkdf2:sha256-[0-9a-f]{64},[0-9a-f]{32},10$/);
  await write('admins/moved', shown['new one']);
  expect(await signIn('moved', 'word')).toBe(200);
  for (const name of ['new%20one', 'moved']) {
    const gone = await app.request('DELETE', `/_node/_local/_config/admins/${name}`, undefined, root);
    expect(gone.status).toBe(200);
  }
  expect(await signIn('moved', 'word')).toBe(401);
  const named = await app.request('DELETE', '/_node/_local/_config/admins/root', undefined, root);
  expect([named.status, named.json.reason]).toEqual([403, expect.stringContaining('--admin')]);
});

test.each([
  ['', 400],
  [{}, 400],
  ['x'.repeat(5000), 400],
])('the password %j is refused', async (value, status) => {
  expect((await write('admins/other', value)).status).toBe(status);
});

test('Fauxton switches CORS on, with five requests at a time', async () => {
  const origin = 'app://obsidian.md';
  const allowed = async () =>
    (await app.request('GET', '/', undefined, { origin })).headers.get('access-control-allow-origin');
  expect(await allowed()).toBeNull();
  const replies = await Promise.all([
    write('chttpd/enable_cors', 'true'),
    write('cors/origins', `https://a.example,${origin}`),
    write('cors/credentials', 'true'),
    write('cors/headers', 'accept, authorization, X-Own'),
    write('cors/methods', 'GET, PUT, POST, HEAD, DELETE'),
  ]);
  expect(replies.map(({ status }) => status)).toEqual([200, 200, 200, 200, 200]);
  expect(await allowed()).toBe(origin);
  const { cors, chttpd } = (await app.request('GET', '/_node/_local/_config', undefined, root)).json;
  expect([chttpd.enable_cors, cors.origins]).toEqual(['true', `https://a.example,${origin}`]);
  expect(cors.headers).toMatch(/if-match.*x-own/);
  expect((await write('httpd/enable_cors', 'false')).json).toBe('true');
  expect(await allowed()).toBeNull();
});

test('settings that an admin wrote past this way do no harm', async () => {
  const path = '/_users/_local/tercet-settings';
  const kept = (await app.request('GET', path, undefined, root)).json;
  const odd = {
    ...kept,
    chttpd: { enable_cors: 'true' },
    cors: { origins: 'no origin,*', headers: 'x-one\r\nx-two: 1,x-three', methods: 'G\nT', max_age: 'long' },
    admins: 'x',
  };
  expect((await app.request('PUT', path, odd, root)).status).toBe(201);
  // Nodes look again after a moment.
  await expect
    .poll(async () => {
      const { headers, status } = await app.request('GET', '/', undefined, { origin: 'https://b.example' });
      return [status, headers.get('access-control-allow-origin')];
    })
    .toEqual([200, 'https://b.example']);
  const asked = { origin: 'https://b.example', 'access-control-request-method': 'PUT' };
  const preflight = await app.request('OPTIONS', '/', undefined, asked);
  expect([preflight.status, preflight.headers.get('access-control-max-age')]).toEqual([204, '600']);
  expect(preflight.headers.get('access-control-allow-headers')).toMatch(/, x-three$/);
  expect((await app.request('GET', '/_node/_local/_config', undefined, root)).status).toBe(200);
});

test.each([
  ['cors/origins', 'example.com', 400, '--cors-origins'],
  ['cors/origins', 'https://*.example.com', 400, 'https://*.example.com'],
  ['admins/kim', '-pbkdf2:sha256-00,salt,10', 400, 'hash'],
  ['chttpd/enable_cors', 'yes', 400, 'enable_cors'],
  ['couchdb/max_document_size', '9', 403, 'documentBytesMax'],
  ['chttpd_auth/timeout', '9', 403, '--session-minutes'],
  ['couch_httpd_auth/secret', '9', 403, '--secret-file'],
  ['log/level', 'debug', 403, '--log-level'],
  ['couch_peruser/enable', 'true', 403, '--help'],
  ['toString/constructor', 'x', 403, '--help'],
])('%s = %j is refused with %d and %s', async (path, value, status, hint) => {
  const reply = await write(path, value);
  expect([reply.status, reply.json.reason]).toEqual([status, expect.stringContaining(hint)]);
});

test.each(['headers', 'methods'])(
  '%s that no answer could name are refused, and do no harm where they stand',
  async (name) => {
    const refused = await write(`cors/${name}`, 'x-one\r\nx-two: 1, 헤더');
    expect([refused.status, refused.json.reason]).toEqual([400, expect.stringContaining(`cors/${name}`)]);
  },
);
test('what options say is not overruled', async () => {
  const strict = await startTestApp({ cors: corsSettingsForOrigins(['https://a.example']), admins: { root: 'first' } });
  const reply = await strict.request('PUT', '/_node/_local/_config/cors/origins', '"*"', root);
  expect([reply.status, reply.json.reason]).toEqual([403, expect.stringContaining('--cors-origins')]);
  await strict.close();
  const party = await startTestApp();
  const admin = await party.request('PUT', '/_node/_local/_config/admins/root', '"first"');
  expect([admin.status, admin.json.reason]).toEqual([403, expect.stringContaining('--admin')]);
  await party.close();
});

test('a set-up that names an admin makes one', async () => {
  const setUp = { action: 'enable_single_node', username: 'setter', password: 'up', singlenode: true };
  expect((await app.request('POST', '/_cluster_setup', setUp, root)).status).toBe(201);
  expect(await signIn('setter', 'up')).toBe(200);
});

test('the oldest version of an app is written, read and deleted', async () => {
  const ask = async (method: string, path: string) =>
    (await app.request(method, `/_node/_local/_config/app_version_min${path}`, undefined, root)).json;
  expect(await ask('GET', '')).toEqual({});
  expect((await write('app_version_min/shop', '2')).json).toBe('');
  expect([await ask('GET', '/shop'), await ask('GET', '')]).toEqual(['2', { shop: '2' }]);
  expect([await ask('DELETE', '/shop'), await ask('GET', '')]).toEqual(['2', {}]);
});

test.each([
  ['shop', '0'],
  ['shop', '1.5'],
  ['shop', ''],
  ['Shop', '2'],
  ['a%2Fb', '2'],
  ['a'.repeat(33), '2'],
])('the app %s cannot have the oldest version %j', async (name, value) => {
  expect((await write(`app_version_min/${name}`, value)).status).toBe(400);
});
