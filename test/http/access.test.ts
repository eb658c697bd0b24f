/** Who may do what over HTTP and the socket, with admins set: server admins, database admins, members, users, strangers. */

import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { startTestApp, type TestApp } from '../conformance/http-app.ts';
import { callOverSocket } from '../socket/raw-socket.ts';

let app: TestApp;

const basic = (name: string, password: string) => ({
  authorization: `Basic ${Buffer.from(`${name}:${password}`).toString('base64')}`,
});
const who: Readonly<Record<string, Record<string, string>>> = {
  admin: basic('root', 'secret'),
  chief: basic('chief', 'c'),
  member: basic('anna', 'a'),
  other: basic('zoe', 'z'),
  nobody: {},
};

async function addUser(name: string, password: string): Promise<void> {
  const user = { name, password, roles: [], type: 'user' };
  const reply = await app.request('PUT', `/_users/org.couchdb.user:${name}`, user, who.admin);
  expect(reply.status).toBe(201);
}

beforeAll(async () => {
  app = await startTestApp({ admins: { root: 'secret' } });
  await app.request('PUT', '/db', undefined, who.admin);
  await addUser('chief', 'c');
  await addUser('anna', 'a');
  await addUser('zoe', 'z');
  const security = { admins: { names: ['chief'] }, members: { names: ['anna'] } };
  expect((await app.request('PUT', '/db/_security', security, who.admin)).status).toBe(200);
  await app.request('PUT', '/db/doc', { x: 1 }, who.admin);
});

afterAll(async () => {
  expect(app.defects).toEqual([]);
  await app.close();
});

test('an account with the role _metrics reads the metrics, and nothing else that is for admins', async () => {
  const watcher = { name: 'prometheus', password: 'p', roles: ['_metrics'], type: 'user' };
  const path = '/_users/org.couchdb.user:prometheus';
  expect((await app.request('PUT', path, watcher, who.admin)).status).toBe(201);
  const as = basic('prometheus', 'p');
  expect((await app.request('GET', '/metrics', undefined, as)).status).toBe(200);
  expect((await app.request('GET', '/_all_dbs', undefined, as)).status).toBe(401);
  expect((await app.request('GET', '/metrics', undefined, who.member)).status).toBe(401);
});

test.each([
  ['GET', '/', [200, 200, 200, 200, 200]],
  ['GET', '/_up', [200, 200, 200, 200, 200]],
  ['GET', '/_all_dbs', [200, 401, 401, 401, 401]],
  ['GET', '/_db_updates', [200, 401, 401, 401, 401]],
  ['GET', '/_active_tasks', [200, 401, 401, 401, 401]],
  ['GET', '/_scheduler/jobs', [200, 401, 401, 401, 401]],
  ['GET', '/_node/_local/_stats', [200, 401, 401, 401, 401]],
  ['POST', '/_replicate', [200, 401, 401, 401, 401]],
  ['PUT', '/db', [412, 401, 401, 401, 401]],
  ['DELETE', '/none', [404, 401, 401, 401, 401]],
  ['GET', '/db', [200, 200, 200, 403, 401]],
  ['GET', '/db/doc', [200, 200, 200, 403, 401]],
  ['PUT', '/db/doc', [409, 409, 409, 403, 401]],
  ['DELETE', '/db/doc', [409, 409, 409, 403, 401]],
  ['POST', '/db', [201, 201, 201, 403, 401]],
  ['GET', '/db/_all_docs', [200, 200, 200, 403, 401]],
  ['GET', '/db/_changes', [200, 200, 200, 403, 401]],
  ['GET', '/db/_local_docs', [200, 200, 200, 403, 401]],
  ['GET', '/db/_purged_infos', [200, 200, 200, 403, 401]],
  ['GET', '/db/_security', [200, 200, 200, 403, 401]],
  ['POST', '/db/_revs_diff', [200, 200, 200, 403, 401]],
  ['POST', '/db/_bulk_get', [400, 400, 400, 403, 401]],
  ['POST', '/db/_ensure_full_commit', [201, 201, 201, 403, 401]],
  ['POST', '/db/_compact', [202, 202, 403, 403, 401]],
  ['GET', '/db/_quarantine', [400, 400, 403, 403, 401]],
  ['POST', '/db/_purge', [201, 401, 401, 401, 401]],
  ['PUT', '/db/_revs_limit', [400, 400, 403, 403, 401]],
  ['PUT', '/db/_security', [200, 200, 403, 403, 401]],
  ['GET', '/_users/_all_docs', [200, 401, 401, 401, 401]],
  ['GET', '/_users/_changes?include_docs=true', [200, 401, 401, 401, 401]],
  ['GET', '/_users/org.couchdb.user:anna', [200, 404, 200, 404, 401]],
  ['DELETE', '/_users/org.couchdb.user:anna', [409, 404, 409, 404, 401]],
  ['DELETE', '/_users/org.couchdb.user:anna/x', [409, 404, 409, 404, 401]],
  ['PUT', '/_users/org.couchdb.user:anna/x', [409, 404, 409, 404, 401]],
  ['PUT', '/_users/_local/x', [201, 401, 401, 401, 401]],
  ['GET', '/_users/_local/x', [200, 401, 401, 401, 401]],
  ['DELETE', '/_users/_local/x?rev=0-1', [200, 401, 401, 401, 401]],
  ['GET', '/_users/_local_docs', [200, 401, 401, 401, 401]],
  ['GET', '/_users/_local%2Ftercet-backups', [404, 401, 401, 401, 401]],
  ['POST', '/_users/_sync', [200, 401, 401, 401, 401]],
  ['POST', '/_backup/changes', [200, 401, 401, 401, 401]],
  ['GET', '/_backup/targets', [200, 401, 401, 401, 401]],
  ['POST', '/_backup/targets', [400, 401, 401, 401, 401]],
  ['DELETE', '/_backup/targets?target=x', [404, 401, 401, 401, 401]],
  ['PUT', '/db/_local/y', [201, 201, 201, 403, 401]],
  ['GET', '/db/_local/y', [200, 200, 200, 403, 401]],
  ['GET', '/_replicator/_all_docs', [200, 403, 403, 403, 401]],
])('%s %s', async (method, path, expected) => {
  const security = { admins: { names: ['chief'] }, members: { names: ['anna'] } };
  const body = method === 'GET' ? undefined : path === '/db/_security' ? security : {};
  const statuses: number[] = [];
  for (const headers of Object.values(who)) {
    statuses.push((await app.request(method, path, body, headers)).status);
  }
  expect(statuses).toEqual(expected);
  const line = `${method} ${path}`;
  const isTaken = path === '/db/doc' || line === 'POST /db';
  for (const [at, headers] of Object.values(who).entries())
    expect((await callOverSocket(app, line, body, headers))?.status).toBe(isTaken ? expected[at] : undefined);
});

test('only database admins write design documents, one by one and in bulk', async () => {
  const refused = await app.request('PUT', '/db/_design/x', {}, who.member);
  expect([refused.status, refused.json.error]).toEqual([403, 'forbidden']);
  const rows = await app.request('POST', '/db/_bulk_docs', { docs: [{ _id: '_design/x' }, { _id: 'y' }] }, who.member);
  expect(rows.json).toMatchObject([
    { id: '_design/x', error: 'forbidden' },
    { ok: true, id: 'y' },
  ]);
  expect((await app.request('PUT', '/db/_design/x', {}, who.chief)).status).toBe(201);
  expect((await app.request('PUT', '/db/_design/x/a.txt', 'x', who.member)).status).toBe(403);
});

test('local documents of users are for admins by POST, in bulk and as copies too', async () => {
  const local = { _id: '_local/z' };
  for (const headers of [who.member, who.nobody]) {
    expect((await app.request('POST', '/_users', local, headers)).status).toBe(401);
    const rows = await app.request('POST', '/_users/_bulk_docs', { docs: [local] }, headers);
    expect(rows.json).toMatchObject([{ id: '_local/z', error: 'unauthorized' }]);
    const copy = { ...headers, destination: '_local/z' };
    const path = '/_users/org.couchdb.user:anna';
    expect((await app.request('COPY', path, undefined, copy)).status).toBe(401);
  }
  expect((await app.request('GET', '/_users/_local/z', undefined, who.admin)).status).toBe(404);
});

test('`_bulk_get` shows no user the targets of backups', async () => {
  const point = { target: '/hidden', made_at: '2020-01-01T00:00:00.000Z', complete: true };
  expect((await app.request('POST', '/_backup/targets', point, who.admin)).status).toBe(200);
  const docs = [{ id: '_local/tercet-backups' }];
  for (const headers of [who.member, who.nobody])
    expect((await app.request('POST', '/_users/_bulk_get', { docs }, headers)).text).not.toContain('/hidden');
});

test.each(['org.couchdb.user:new', 'org.couchdb.user:anna', '_design/x'])(
  'no content is stored for a multipart PUT of %s by a stranger',
  async (id) => {
    const users = app.databases.get('_users');
    const stored = vi.spyOn(users, 'storeBlob');
    const document = { _attachments: { a: { follows: true, length: 1, content_type: 'a/b' } } };
    const body = `--x\r\n\r\n${JSON.stringify(document)}\r\n--x\r\n\r\na\r\n--x--`;
    const headers = { 'content-type': 'multipart/related; boundary=x' };
    expect((await app.request('PUT', `/_users/${id}`, body, headers)).status).toBe(401);
    expect(stored).not.toHaveBeenCalled();
    stored.mockRestore();
  },
);

test('a security object comes back with all that was put in', async () => {
  await app.request('PUT', '/kept', undefined, who.admin);
  const admins = { names: ['chief'], roles: [], note: 'n' };
  const security = { admins, members: { names: [], roles: ['staff'] }, custom: { a: [1] }, cloudant: 1 };
  await app.request('PUT', '/kept/_security', security, who.admin);
  expect((await app.request('GET', '/kept/_security', undefined, who.admin)).json).toEqual(security);
});

test.each([
  ['readers stand for members', { readers: { names: ['anna'] } }, [200, 403]],
  ['members count before readers', { members: { roles: ['staff'] }, readers: { names: ['anna'] } }, [403, 403]],
  ['an empty list is an empty group', { admins: [], members: [] }, [200, 200]],
])('in a security object %s', async (_, security, expected) => {
  await app.request('PUT', '/old-names', undefined, who.admin);
  expect((await app.request('PUT', '/old-names/_security', security, who.admin)).status).toBe(200);
  const asked = [who.member, who.other].map((headers) => app.request('GET', '/old-names', undefined, headers));
  expect((await Promise.all(asked)).map(({ status }) => status)).toEqual(expected);
});

test('users see their own document only, and not what its password is kept as', async () => {
  const path = '/_users/org.couchdb.user:anna';
  const id = 'org.couchdb.user:anna';
  const secrets = /password|derived_key|"salt"|secret/;
  expect((await app.request('GET', path, undefined, who.member)).text).not.toMatch(secrets);
  expect((await app.request('GET', `${path}?open_revs=all`, undefined, who.member)).text).not.toMatch(secrets);
  const bulk = await app.request('POST', '/_users/_bulk_get', { docs: [{ id }] }, who.member);
  expect(bulk.json.results[0].docs[0].ok._id).toBe(id);
  expect(bulk.text).not.toMatch(secrets);
  const foreign = await app.request('POST', '/_users/_bulk_get', { docs: [{ id }] }, who.other);
  expect(foreign.json.results[0].docs[0].error.error).toBe('not_found');
  expect(foreign.text).not.toMatch(secrets);
});

test.each([
  // As couchbackup, the replicators of CouchDB and PouchDB, and couchexport read.
  [
    '_bulk_get?revs=true',
    async (id: string) => {
      const reply = await app.request('POST', '/_users/_bulk_get?revs=true', { docs: [{ id }] }, who.admin);
      return reply.json.results[0].docs[0].ok;
    },
  ],
  [
    'a document with its revisions',
    async (id: string) => (await app.request('GET', `/_users/${id}?revs=true`, undefined, who.admin)).json,
  ],
  [
    '_all_docs?include_docs=true',
    async (id: string) => {
      const path = `/_users/_all_docs?include_docs=true&key=${encodeURIComponent(JSON.stringify(id))}`;
      return (await app.request('GET', path, undefined, who.admin)).json.rows[0].doc;
    },
  ],
  [
    '_changes?include_docs=true',
    async (id: string) => {
      const reply = await app.request('GET', '/_users/_changes?include_docs=true', undefined, who.admin);
      return reply.json.results.find((row: { id: string }) => row.id === id).doc;
    },
  ],
])('a user that an admin copies out by %s and back can still sign in', async (way, read) => {
  const name = `copied-${way.length}`;
  const id = `org.couchdb.user:${name}`;
  await addUser(name, 'first');
  const signIn = async () => (await app.request('POST', '/_session', { name, password: 'first' })).status;
  const copy = await read(id);
  await app.request('POST', '/_users/_purge', { [id]: [copy._rev] }, who.admin);
  expect(await signIn()).toBe(401);
  const restored = { new_edits: false, docs: [copy] };
  expect((await app.request('POST', '/_users/_bulk_docs', restored, who.admin)).json).toEqual([]);
  expect(await signIn()).toBe(200);
  expect(await read(id)).toEqual(copy);
});

test('strangers do not learn which users exist, existed or never did', async () => {
  await addUser('gone', 'g');
  const gone = '/_users/org.couchdb.user:gone';
  const { _rev } = (await app.request('GET', gone, undefined, who.admin)).json;
  expect((await app.request('DELETE', `${gone}?rev=${_rev}`, undefined, who.admin)).status).toBe(200);
  const tried = ['anna', 'gone', 'never'].map((name) => `org.couchdb.user:${name}`);
  for (const headers of [who.nobody, who.other]) {
    const requests = tried.map(async (id) => {
      const path = `/_users/${id}`;
      const copy = { ...headers, destination: 'org.couchdb.user:copy' };
      const replies = [
        await app.request('GET', path, undefined, headers),
        await app.request('HEAD', path, undefined, headers),
        await app.request('GET', `${path}?open_revs=all`, undefined, headers),
        await app.request('GET', `${path}?rev=1-a`, undefined, headers),
        await app.request('GET', `${path}/photo`, undefined, headers),
        await app.request('PUT', `${path}/photo?rev=1-a`, 'x', headers),
        await app.request('DELETE', path, undefined, headers),
        await app.request('DELETE', `${path}?rev=1-a`, undefined, headers),
        await app.request('PUT', path, { _id: id }, headers),
        await app.request('COPY', path, undefined, copy),
        await app.request('POST', '/_users/_bulk_get', { docs: [{ id }] }, headers),
        await app.request('POST', '/_users/_bulk_get', { docs: [{ id, rev: '1-a' }] }, headers),
        await app.request('POST', '/_users/_bulk_docs', { docs: [{ _id: id }] }, headers),
      ];
      return replies.map(({ status, text }) => `${status} ${text.replaceAll(id, 'ID')}`);
    });
    const [existing, deleted, unknown] = await Promise.all(requests);
    expect(deleted).toEqual(existing);
    expect(unknown).toEqual(existing);
  }
});

test('a user changes the own password but not the own roles', async () => {
  await addUser('kim', 'k');
  const path = '/_users/org.couchdb.user:kim';
  const kim = basic('kim', 'k');
  const document = (await app.request('GET', path, undefined, kim)).json;
  const raised = await app.request('PUT', path, { ...document, roles: ['_admin'] }, kim);
  expect(raised.status).toBe(403);
  const rows = await app.request('POST', '/_users/_bulk_docs', { docs: [{ ...document, roles: ['chef'] }] }, kim);
  expect(rows.json).toMatchObject([{ error: 'forbidden' }]);
  expect((await app.request('PUT', path, { ...document, password: 'new' }, kim)).status).toBe(201);
  expect((await app.request('GET', '/_session', undefined, kim)).status).toBe(401);
  expect((await app.request('GET', '/_session', undefined, basic('kim', 'new'))).status).toBe(200);
});

test.each([
  ['JSON', JSON.stringify({ name: 'anna', password: 'a' }), 'application/json'],
  ['a form', 'name=anna&password=a', 'application/x-www-form-urlencoded'],
])('a session is opened by %s, used by its cookie, and closed', async (_what, body, type) => {
  const opened = await app.request('POST', '/_session', body, { 'content-type': type });
  expect([opened.status, opened.json]).toEqual([200, { ok: true, name: 'anna', roles: [] }]);
  const setCookie = opened.headers.get('set-cookie') ?? '';
  for (const part of [/^AuthSession=/, /Expires=/, /Path=\//, /HttpOnly/]) expect(setCookie).toMatch(part);
  const cookie = setCookie.split(';')[0] as string;
  const session = await app.request('GET', '/_session', undefined, { cookie });
  expect(session.json.userCtx).toEqual({ name: 'anna', roles: [] });
  expect(session.json.info.authenticated).toBe('cookie');
  expect((await app.request('GET', '/db/doc', undefined, { cookie })).status).toBe(200);
  const closed = await app.request('DELETE', '/_session', undefined, { cookie });
  expect(closed.headers.get('set-cookie')).toMatch(/^AuthSession=;/);
});

test('wrong credentials are 401, and a malformed header is nobody', async () => {
  const wrong = await app.request('POST', '/_session', { name: 'anna', password: 'x' });
  expect([wrong.status, wrong.json]).toEqual([
    401,
    { error: 'unauthorized', reason: 'Name or password is incorrect.' },
  ]);
  expect((await app.request('GET', '/', undefined, basic('anna', 'wrong'))).status).toBe(401);
  const odd = await app.request('GET', '/_session', undefined, { authorization: 'nonsense' });
  expect(odd.json.userCtx).toEqual({ name: null, roles: [] });
});

test('who guesses too often is told when to ask again', async () => {
  let reply = await app.request('GET', '/', undefined, basic('chief', 'guess'));
  for (let attempt = 0; attempt < 10 && reply.status === 401; attempt += 1) {
    expect(reply.headers.get('retry-after')).toBeNull();
    reply = await app.request('GET', '/', undefined, basic('chief', `guess ${attempt}`));
  }
  expect(reply.status).toBe(429);
  expect(reply.headers.get('retry-after')).toMatch(/^[1-9]\d*$/);
});

test('guesses over sockets count at both doors', async () => {
  await addUser('lee', 'l');
  const guess = (attempt: number) => callOverSocket(app, 'GET /db/doc', undefined, basic('lee', `guess ${attempt}`));
  let answer = await guess(0);
  expect(answer?.status).toBe(401);
  for (let attempt = 1; attempt <= 10 && answer?.status === 401; attempt += 1) answer = await guess(attempt);
  expect(answer).toEqual({ status: 429, shown: expect.stringMatching(/"retry-after","[1-9]/i) });
  expect((await app.request('GET', '/', undefined, basic('lee', 'guess'))).status).toBe(429);
});

test('hundreds of users come in one request, each with a password', async () => {
  const docs = Array.from({ length: 300 }, (_, at) => {
    const name = `guest${at}`;
    return { _id: `org.couchdb.user:${name}`, name, password: 'p', roles: [], type: 'user' };
  });
  const { json } = await app.request('POST', '/_users/_bulk_docs', { docs }, who.admin);
  expect(json.filter((row: { ok?: boolean }) => row.ok !== true)).toEqual([]);
});
