/** Holds docs/reference/couchdb-divergence.md: every row has a test of its name here, against a running node. */

import { readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type NodeOptions, openNode, type TercetNode } from '../../src/node.ts';
import { httpChecks } from './divergence-http.ts';
import { mangoChecks } from './divergence-mango.ts';
import { singleLeaderChecks } from './divergence-single-leader.ts';
import { viewChecks } from './divergence-views.ts';

interface Answer {
  readonly status: number;
  readonly text: string;
  // biome-ignore lint/suspicious/noExplicitAny: answers are read member by member, and a wrong one fails the test.
  readonly json: any;
}

type Headers = Readonly<Record<string, string>>;

let directory: string;
let node: TercetNode;
let databases = 0;

async function request(method: string, path: string, body?: unknown, headers: Headers = {}): Promise<Answer> {
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  const type: Headers = body === undefined ? {} : { 'Content-Type': 'application/json' };
  const response = await fetch(`${node.url}${path}`, {
    method,
    headers: { ...type, ...headers },
    ...(body === undefined ? {} : { body: text }),
  });
  const answer = await response.text();
  const isJson = response.headers.get('content-type')?.startsWith('application/json') === true;
  return {
    status: response.status,
    text: answer,
    json: isJson ? (JSON.parse(answer) as unknown) : undefined,
  };
}

function open(options: Partial<NodeOptions> = {}): Promise<TercetNode> {
  return openNode({
    passwordIterations: 10,
    dataDirectory: join(directory, 'data'),
    listen: '127.0.0.1:0',
    logLevel: 'silent',
    ...options,
  });
}

/** An empty database; gives its path. */
async function newDatabase(query = ''): Promise<string> {
  const path = `/db${databases++}`;
  expect((await request('PUT', `${path}${query}`)).status).toBe(201);
  return path;
}

const design = {
  views: { v: { map: 'function (doc) { emit(doc._id); }' } },
  shows: { s: 'function () { return "shown"; }' },
};

async function withDesign(): Promise<string> {
  const path = await newDatabase();
  // As it comes by replication: a client may not write it.
  const replicated = { ...design, _rev: '1-a' };
  expect((await request('PUT', `${path}/_design/d?new_edits=false`, replicated)).status).toBe(201);
  return path;
}

async function statuses(requests: readonly (readonly [method: string, path: string, body?: unknown])[]) {
  const answers = [];
  for (const [method, path, body] of requests) answers.push((await request(method, path, body)).status);
  return answers;
}

type Checks = Readonly<Record<string, () => Promise<void>>>;

const notThereYet: Checks = {
  search: async () => {
    const path = await withDesign();
    const found = await statuses([
      ['GET', `${path}/_design/d/_search/s?q=x`],
      ['GET', `${path}/_design/d/_nouveau/s?q=x`],
      ['POST', `${path}/_index`, { type: 'text', index: { fields: ['a'] } }],
    ]);
    expect(found).toEqual([501, 501, 501]);
  },
  'function-errors': async () => {
    const path = await newDatabase();
    const broken = { filters: { f: 'function (doc {' } };
    const refused = await request('PUT', `${path}/_design/d`, broken);
    expect([refused.status, refused.json.error]).toEqual([400, 'compilation_error']);
    await request('PUT', `${path}/_design/d`, { validate_doc_update: 'function (doc) { doc.a.b; }' });
    const failed = await request('PUT', `${path}/a`, {});
    expect(failed).toMatchObject({ status: 500, json: { error: 'unknown_error' } });
    expect(failed.json.reason).toContain('TypeError');
  },
  strategies: async () => {
    const found = await statuses([
      ['PUT', '/strategic?strategy=no-such-strategy'],
      ['GET', '/strategic'],
      ['PUT', '/strategic?strategy=single-leader'],
      ['PUT', '/strategic-cart?strategy=leaderless'],
    ]);
    expect(found).toEqual([400, 404, 201, 201]);
    expect((await request('GET', '/strategic')).json.replication.strategy).toBe('single-leader');
    expect((await request('GET', '/strategic-cart')).json.replication).toMatchObject({
      n: 1,
      preset: 'dynamo',
    });
    const path = await newDatabase();
    expect((await request('GET', path)).json.replication.strategy).toBe('single-leader');
  },
};

const data: Checks = {
  'gone-functions': async () => {
    const path = await withDesign();
    const names = ['_show/s', '_list/l/v', '_update/u', '_rewrite/r'];
    const found = await statuses(names.map((name) => ['GET', `${path}/_design/d/${name}`] as const));
    expect(found).toEqual([404, 404, 404, 404]);
  },
  'revision-ids': async () => {
    const [first, second] = [await newDatabase(), await newDatabase()];
    const { rev } = (await request('PUT', `${first}/empty`, {})).json;
    expect((await request('PUT', `${second}/empty`, {})).json.rev).toBe(rev);
    expect(rev).toMatch(/^1-[0-9a-f]{32}$/);
    // What CouchDB gives every empty document.
    expect(rev).not.toBe('1-967a00dff5e02add41819138abb3284d');
  },
  'attachment-types': async () => {
    const path = await newDatabase();
    const attach = (type: string) =>
      request('PUT', `${path}/d`, { _attachments: { a: { content_type: type, data: 'YQ==' } } });
    expect((await attach('x/\u4e2d')).status).toBe(400);
    expect((await attach('text/caf\u00e9')).status).toBe(201);
    const { headers } = await fetch(`${node.url}${path}/d/a`);
    expect(headers.get('content-type')).toBe('text/caf\u00e9');
  },
  'member-order': async () => {
    const path = await newDatabase();
    await request('PUT', `${path}/d`, '{"b":1,"a":{"d":1,"c":2}}');
    expect((await request('GET', `${path}/d`)).text).toContain('"a":{"c":2,"d":1},"b":1');
  },
  numbers: async () => {
    const path = await newDatabase();
    await request('PUT', `${path}/d`, '{"big":12345678901234567890,"fine":0.12345678901234567890,"one":1.0}');
    const kept = '"big":12345678901234567890,"fine":0.12345678901234567890,"one":1}';
    expect((await request('GET', `${path}/d`)).text).toContain(kept);
  },
  'json-encodings': async () => {
    const path = await newDatabase();
    await request('PUT', `${path}/d`, '\ufeff{\u00a0"a":"é"}');
    expect((await request('GET', `${path}/d`)).json.a).toBe('é');
    const { json, status } = await request('PUT', `${path}/e`, '{"a":1,}');
    expect([status, json.reason]).toEqual([400, expect.stringMatching(/^invalid UTF-8 JSON: line 1, column 7:/)]);
  },
  'local-revisions': async () => {
    const path = await newDatabase();
    await request('PUT', `${path}/_local/x`, {});
    expect(
      await statuses([
        ['GET', `${path}/_local/x?rev=0-1`],
        ['GET', `${path}/_local/x?rev=0-2`],
      ]),
    ).toEqual([200, 404]);
  },
  'half-characters': async () => {
    const path = await newDatabase();
    expect((await request('PUT', `${path}/d`, '{"a":"\\ud83d"}')).status).toBe(400);
    await request('PUT', `${path}/d?new_edits=false`, '{"_rev":"1-a","a":"\\ud83d"}');
    expect((await request('GET', `${path}/d`)).text).toContain('"a":"\\ud83d"');
  },
  sequences: async () => {
    const [path, other] = [await newDatabase(), await newDatabase()];
    for (const id of ['a', 'b']) await request('PUT', `${path}/${id}`, {});
    await request('PUT', `${other}/c`, {});
    const rowsSince = async (since: string) =>
      (await request('GET', `${path}/_changes?since=${since}`)).json.results.length;
    const foreign = (await request('GET', other)).json.update_seq;
    expect(await rowsSince((await request('GET', path)).json.update_seq)).toBe(0);
    expect(await rowsSince(foreign)).toBe(2);
    expect(await rowsSince('1')).toBe(2);
  },
  'attachment-encoding': async () => {
    const path = await newDatabase();
    const content = 'hello '.repeat(1_000);
    await request('PUT', `${path}/d/a.txt`, content, { 'Content-Type': 'text/plain' });
    const stub = (await request('GET', `${path}/d?att_encoding_info=true`)).json._attachments['a.txt'];
    expect(stub).toMatchObject({ length: content.length, stub: true });
    expect(Object.keys(stub)).not.toContain('encoding');
  },
  'replicated-refusals': async () => {
    const path = await newDatabase();
    const document = { _rev: '1-a', _unknown: 1 };
    expect((await request('PUT', `${path}/d`, document)).status).toBe(400);
    const replicated = await request('PUT', `${path}/d?new_edits=false`, document);
    expect([replicated.status, replicated.json.error]).toEqual([403, 'forbidden']);
    expect(replicated.json.reason).toContain('_unknown');
  },
  'outdated-copies': async () => {
    const path = await newDatabase();
    const tombstone = { _rev: '300-c', _deleted: true, _revisions: { start: 300, ids: ['c', 'b'] } };
    expect((await request('PUT', `${path}/d?new_edits=false`, tombstone)).status).toBe(200);
    expect((await request('GET', `${path}/d`)).json.reason).toBe('deleted');
    expect((await request('PUT', `${path}/d?new_edits=false`, { _rev: '44-a' })).status).toBe(403);
    expect((await request('PUT', `${path}/d?new_edits=false`, { _rev: '45-a' })).status).toBe(201);
    // A server admin may write a purged revision back. old-copies.test.ts has the refusal for users.
    await request('POST', `${path}/_purge`, { d: ['45-a'] });
    expect((await request('PUT', `${path}/d?new_edits=false`, { _rev: '45-a' })).status).toBe(201);
  },
  'lone-tombstones': async () => {
    const path = await newDatabase();
    await request('PUT', `${path}/d?new_edits=false`, { _rev: '1-a' });
    const docs = [
      { _id: 'd', _deleted: true, _revisions: { start: 2, ids: ['b', 'a'] } },
      { _id: 'd', _rev: '1-c', _unknown: 1 },
    ];
    await request('POST', `${path}/_bulk_docs`, { docs, new_edits: false });
    expect((await request('GET', `${path}/d`)).json._rev).toBe('1-a');
  },
  'instance-start-time': async () => {
    const [one, other] = [await newDatabase(), await newDatabase()];
    const started = async (path: string) => (await request('GET', path)).json.instance_start_time;
    expect(await started(one)).toMatch(/^\d+$/);
    expect(await started(one)).not.toBe(await started(other));
  },
  'bulk-limit': async () => {
    const path = await newDatabase();
    const docs = (count: number) => ({ docs: Array.from({ length: count }, (_, n) => ({ _id: `d${n}` })) });
    const written = await request('POST', `${path}/_bulk_docs`, docs(10_001));
    expect(written.status).toBe(201);
    expect((await request('GET', path)).json.doc_count).toBe(10_001);
    expect((await request('POST', `${path}/_bulk_docs`, docs(100_001))).status).toBe(413);
  },
  'id-length': async () => {
    const path = await newDatabase();
    expect((await request('PUT', `${path}/${'i'.repeat(7_168)}`, {})).status).toBe(201);
    expect((await request('PUT', `${path}/${'i'.repeat(7_169)}`, {})).json.error).toBe('illegal_docid');
  },
  nesting: async () => {
    const path = await newDatabase();
    const nested = (depth: number) => `${'{"a":'.repeat(depth - 1)}{}${'}'.repeat(depth - 1)}`;
    expect((await request('PUT', `${path}/d`, nested(256))).status).toBe(201);
    expect((await request('PUT', `${path}/e`, nested(257))).status).toBe(400);
  },
};

const cluster: Checks = {
  batch: async () => {
    const path = await newDatabase();
    expect((await request('PUT', `${path}/d?batch=ok`, {})).status).toBe(201);
    expect((await request('GET', `${path}/d`)).status).toBe(200);
  },
  'feed-times': async () => {
    const path = await newDatabase();
    const feed = await request('GET', `${path}/_changes?feed=continuous&heartbeat=10&timeout=100`);
    expect(feed.text).toMatch(/^\n+\{"last_seq":/);
  },
  'list-keys': async () => {
    const path = await newDatabase();
    await request('PUT', `${path}/a`, {});
    expect((await request('GET', `${path}/_all_docs?endkey={}`)).json.rows).toHaveLength(1);
    expect((await request('GET', `${path}/_all_docs?startkey={}`)).json.rows).toHaveLength(0);
  },
  'list-offset': async () => {
    const path = await newDatabase();
    await request('POST', `${path}/_bulk_docs`, { docs: [{ _id: 'a' }, { _id: 'b' }] });
    expect((await request('GET', `${path}/_all_docs?startkey=%22b%22`)).json.offset).toBe(null);
    expect((await request('GET', `${path}/_all_docs?skip=1`)).json.offset).toBe(1);
  },
  'damaged-rows': async () => {
    const path = await newDatabase();
    await request('POST', `${path}/_bulk_docs`, { docs: [{ _id: 'a' }, { _id: 'b' }] });
    // The disk damages the first of them.
    const { store } = node.databases.get(path.slice(1)).inTurn;
    const scan = store.scan.bind(store);
    store.scan = async function* (range, options) {
      for await (const entries of scan(range, options)) {
        const [first, ...others] = entries;
        options?.onLost?.(first!);
        yield others;
      }
    };
    const { rows } = (await request('GET', `${path}/_all_docs`)).json;
    store.scan = scan;
    expect(rows).toMatchObject([{ id: 'a', key: 'a', error: 'damaged_data' }, { id: 'b' }]);
    expect(rows[0]).not.toHaveProperty('value');
  },
  'quorum-parameters': async () => {
    const path = await newDatabase();
    expect((await request('PUT', `${path}/d?w=3`, {})).status).toBe(201);
    expect((await request('GET', `${path}/d?r=3`)).status).toBe(200);
  },
  partitioned: async () => {
    const path = await newDatabase('?partitioned=true');
    expect((await request('GET', path)).json.props).toEqual({});
    expect((await request('PUT', `${path}/without-a-partition`, {})).status).toBe(201);
    expect((await request('GET', `${path}/_partition/p/_all_docs`)).status).toBe(404);
  },
  shards: async () => {
    const path = await newDatabase();
    expect((await request('GET', path)).json.cluster).toEqual({ q: 1, n: 1, w: 1, r: 1 });
    const found = await statuses([
      ['GET', `${path}/_shards`],
      ['POST', `${path}/_sync_shards`, {}],
      ['GET', '/_reshard'],
    ]);
    expect(found).toEqual([404, 404, 404]);
  },
  'system-databases': async () => {
    expect(await statuses(['_users', '_replicator'].map((name) => ['GET', `/${name}`]))).toEqual([200, 200]);
    expect((await request('GET', '/_global_changes')).status).toBe(404);
  },
  'database-updates': async () => {
    const path = await newDatabase();
    const known = (await request('GET', '/_db_updates')).json;
    await node.close();
    node = await open();
    const again = (await request('GET', `/_db_updates?since=${known.last_seq}`)).json;
    expect(again.results.map((row: { db_name: string }) => `/${row.db_name}`)).toContain(path);
  },
  configuration: async () => {
    expect((await request('GET', '/_node/_local/_config/couchdb/max_document_size')).json).toBe('8000000');
    const change = (path: string, value: string) => request('PUT', `/_node/_local/_config/${path}`, `"${value}"`);
    expect((await change('couchdb/max_document_size', '9')).status).toBe(403);
    expect((await change('cors/max_age', '60')).status).toBe(200);
  },
  'written-sizes': async () => {
    const change = (size: string) => request('PUT', '/_node/_local/_config/chttpd/max_http_request_size', `"${size}"`);
    expect([(await change('1000')).status, (await change('640000000')).status]).toEqual([403, 200]);
  },
  'require-valid-user': async () => {
    const path = '/_node/_local/_config/chttpd_auth/require_valid_user';
    expect((await request('PUT', path, '"true"')).json.reason).toContain('--admin');
    const strict = await open({ dataDirectory: join(directory, 'strict'), admins: { root: 'word' } });
    onTestFinished(() => strict.close());
    await fetch(strict.url + path, {
      method: 'PUT',
      body: '"true"',
      headers: { authorization: `Basic ${btoa('root:word')}` },
    });
    const answers = await Promise.all(['/', '/_up', '/_uuids'].map((each) => fetch(strict.url + each)));
    expect(answers.map(({ status }) => status)).toEqual([200, 200, 401]);
  },
  challenges: async () => {
    await request('PUT', '/_node/_local/_config/httpd/WWW-Authenticate', '"Basic"');
    const challengeFor = async (agent: string) => {
      const headers = { authorization: `Basic ${btoa('nobody:wrong')}`, 'user-agent': agent };
      return (await fetch(`${node.url}/_session`, { headers })).headers.get('www-authenticate');
    };
    expect([await challengeFor('curl/8'), await challengeFor('Mozilla/5.0')]).toEqual(['Basic', null]);
  },
  'cluster-setup': async () => {
    expect((await request('GET', '/_cluster_setup')).json.state).toBe('single_node_enabled');
    expect((await request('POST', '/_cluster_setup', { action: 'add_node', host: 'h' })).status).toBe(400);
  },
  'node-operations': async () => {
    const local = '/_node/_local';
    const found = await statuses([
      ['POST', `${local}/_restart`, {}],
      ['GET', `${local}/_versions`],
      ...['_stats', '_system', '_prometheus', '_config'].map((name) => ['GET', `${local}/${name}`] as const),
    ]);
    expect(found).toEqual([405, 404, 200, 200, 200, 200]);
  },
  probes: async () => {
    expect((await request('GET', '/metrics')).text).toMatch(/^tercet_databases \d+$/m);
    expect((await request('GET', '/livez')).json).toEqual({ status: 'ok' });
    const isReady = { status: 'ok', checks: { store: 'ok', membership: 'ok', leader: 'ok' } };
    // A node that has just started leads its single-leader databases a moment later.
    await expect.poll(async () => (await request('GET', '/readyz?verbose')).json).toEqual(isReady);
    expect((await request('PUT', '/metrics')).status).toBe(201);
    expect((await request('GET', '/metrics')).json.db_name).toBe('metrics');
  },
  fauxton: async () => {
    expect((await request('GET', '/_utils/')).status).toBe(404);
  },
  'replication-proxy': async () => {
    const replication = { source: `${node.url}/b`, target: await newDatabase(), source_proxy: node.url };
    expect((await request('POST', '/_replicate', replication)).status).toBe(400);
  },
};

const access: Checks = {
  ...httpChecks({ newDatabase, url: () => node.url }),
  'admin-party': async () => {
    expect((await request('GET', '/_session')).json.userCtx).toEqual({ name: null, roles: ['_admin'] });
    await expect(open({ dataDirectory: join(directory, 'wide'), listen: '0.0.0.0:0' })).rejects.toThrow('--admin');
  },
  'lock-out': async () => {
    const guarded = await open({ dataDirectory: join(directory, 'guarded'), admins: { anna: 'right' } });
    try {
      const authorization = `Basic ${Buffer.from('anna:wrong').toString('base64')}`;
      const seen: number[] = [];
      while (seen.length < 20 && seen.at(-1) !== 429) {
        seen.push((await fetch(`${guarded.url}/_all_dbs`, { headers: { authorization } })).status);
      }
      expect(seen.at(-1)).toBe(429);
      expect(new Set(seen.slice(0, 5))).toEqual(new Set([401]));
    } finally {
      await guarded.close();
    }
  },
  'foreign-pages': async () => {
    const path = await newDatabase();
    const write = (origin: string) => request('POST', path, {}, { Origin: origin });
    expect((await write('https://elsewhere.example')).status).toBe(403);
    expect((await write(node.url)).status).toBe(201);
  },
  'session-cookies': async () => {
    const user = { name: 'carla', password: 'a long password', roles: [], type: 'user' };
    expect((await request('PUT', '/_users/org.couchdb.user:carla', user)).status).toBe(201);
    const body = new URLSearchParams({ name: user.name, password: user.password });
    const { headers } = await fetch(`${node.url}/_session`, { method: 'POST', body });
    expect(headers.get('set-cookie')).toMatch(/^AuthSession=.*; HttpOnly; SameSite=Strict$/);
  },
  'session-time': async () => {
    const user = { name: 'dora', password: 'a long password', roles: [], type: 'user' };
    expect((await request('PUT', '/_users/org.couchdb.user:dora', user)).status).toBe(201);
    const body = new URLSearchParams({ name: user.name, password: user.password });
    const { headers } = await fetch(`${node.url}/_session`, { method: 'POST', body });
    expect(headers.get('set-cookie')).toContain('; Max-Age=86400;');
  },
  'admins-of-users': async () => {
    const user = (name: string) => ({ _id: `org.couchdb.user:${name}`, name, roles: [], type: 'user' });
    await request('POST', '/_users', { ...user('ida'), password: 'word', roles: ['staff'] });
    const before = (await request('GET', '/_users/_security')).json;
    const staff = { roles: ['staff'] };
    await request('PUT', '/_users/_security', { admins: staff, members: staff });
    const ida = { authorization: `Basic ${Buffer.from('ida:word').toString('base64')}` };
    const answers = [
      await request('PUT', '/_users/org.couchdb.user:new', user('new'), ida),
      await request('POST', '/_users', user('new'), ida),
      await request('GET', '/_users/org.couchdb.user:new', undefined, ida),
    ];
    await request('PUT', '/_users/_security', before);
    for (const answer of answers)
      expect(answer).toMatchObject({ status: 403, text: expect.stringContaining('Only server admins') });
  },
  'replicate-for-admins': async () => {
    const user = { name: 'emil', password: 'a long password', roles: [], type: 'user' };
    expect((await request('PUT', '/_users/org.couchdb.user:emil', user)).status).toBe(201);
    const authorization = `Basic ${Buffer.from('emil:a long password').toString('base64')}`;
    const replication = { source: 'a', target: 'b' };
    expect((await request('POST', '/_replicate', replication, { authorization })).status).toBe(401);
  },
  'replicated-stubs': async () => {
    const path = `${await newDatabase()}/d`;
    const typeAfter = async (query: string, type: unknown, fields: object) => {
      const _attachments = { a: { stub: true, content_type: type } };
      expect((await request('PUT', path + query, { ...fields, _attachments })).status).toBe(201);
      return (await request('GET', path)).json._attachments.a.content_type;
    };
    const replicated = (...ids: string[]) => ({ _revisions: { start: ids.length, ids } });
    await request('PUT', `${path}?new_edits=false`, { _rev: '1-a', _attachments: { a: { data: 'YQ==' } } });
    expect(await typeAfter('?new_edits=false', 'text/csv', replicated('b', 'a'))).toBe('text/csv');
    expect(await typeAfter('?new_edits=false', 'two\nlines', replicated('c', 'b', 'a'))).toBe('text/csv');
    expect(await typeAfter('', 'text/html', { _rev: '3-c' })).toBe('text/csv');
  },
  'data-on-stubs': async () => {
    const path = `${await newDatabase()}/d`;
    const contentAfter = async (data: unknown) => {
      const { _attachments, _rev } = (await request('GET', path)).json;
      expect((await request('PUT', path, { _rev, _attachments: { a: { ..._attachments.a, data } } })).status).toBe(201);
      return (await request('GET', `${path}/a`)).text;
    };
    await request('PUT', path, { _attachments: { a: { data: 'YQ==' } } });
    for (const data of ['', null, 'blob:preview']) expect(await contentAfter(data)).toBe('a');
    expect(await contentAfter('Yg==')).toBe('b');
  },
  'undone-deletions': async () => {
    const path = `${await newDatabase()}/d`;
    await request('PUT', path, { _attachments: { a: { data: 'YQ==' } } });
    const { _attachments, _rev } = (await request('GET', path)).json;
    await request('DELETE', `${path}?rev=${_rev}`);
    expect((await request('PUT', path, { _attachments: { a: { stub: true } } })).status).toBe(412);
    expect((await request('PUT', path, { _attachments })).status).toBe(201);
    expect((await request('GET', `${path}/a`)).text).toBe('a');
  },
  'form-uploads': async () => {
    const path = await newDatabase();
    const body = new FormData();
    body.append('_attachments', new Blob(['x']), 'a.txt');
    expect((await fetch(`${node.url}${path}/d`, { method: 'POST', body })).status).toBe(405);
  },
  'plus-in-database-names': async () => {
    expect((await request('PUT', '/one%2Btwo')).status).toBe(201);
    expect((await request('GET', '/one+two')).json.db_name).toBe('one+two');
    expect((await request('PUT', '/one+two/three+four', {})).json.id).toBe('three four');
  },
  'password-hashes': async () => {
    const path = '/_users/org.couchdb.user:berta';
    const user = { name: 'berta', password: 'a long password', roles: [], type: 'user' };
    expect((await request('PUT', path, user)).status).toBe(201);
    const authorization = `Basic ${Buffer.from('berta:a long password').toString('base64')}`;
    const own = (await request('GET', path, undefined, { authorization })).json;
    expect(Object.keys(own).toSorted()).toEqual(['_id', '_rev', 'name', 'roles', 'type']);
    expect((await request('GET', path)).json).toHaveProperty('derived_key');
  },
};

const singleLeader = singleLeaderChecks({
  ...{ request, newDatabase, node: () => node },
  openAlone: (options) => open({ dataDirectory: join(directory, options.name ?? 'alone'), ...options }),
});

const queries = { ...mangoChecks({ request, newDatabase }), ...viewChecks({ request, newDatabase }) };
const checks: Checks = { ...notThereYet, ...data, ...queries, ...cluster, ...singleLeader, ...access };

describe('docs/reference/couchdb-divergence.md', () => {
  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'tercet-divergence-'));
    node = await open();
  });

  afterAll(async () => {
    await node.close();
    await rm(directory, { recursive: true, force: true });
  });

  it('has a test for each of its rows, and a row for each test', () => {
    const page = readFileSync(new URL('../../docs/reference/couchdb-divergence.md', import.meta.url), 'utf8');
    const ids = [...page.matchAll(/^\| `([^`]+)` \|/gm)].map(([, id]) => id);
    expect(ids.toSorted()).toEqual(Object.keys(checks).toSorted());
  });

  it.each(Object.entries(checks))('is right about %s', async (_id, check) => {
    await check();
  });
});
