/** A cluster is written into a file and put back: into a new one, and into the one that it came from. */

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFile, truncate, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { builtMain } from './build.ts';
import { openHarness, type TestNode } from './harness.ts';

const harness = openHarness();
afterAll(() => harness.close());

const admin = 'root:secret';
const documents = 2_500;
const authorization = (user: string) => ({ authorization: `Basic ${Buffer.from(user).toString('base64')}` });
/** Larger than what is sent inline, and not the same everywhere. */
const large = Buffer.alloc(4_000_001, 'tercet, three lines ');

interface Reply {
  readonly status: number;
  readonly text: string;
  readonly json: Record<string, unknown>;
}

async function ask(node: TestNode, method: string, path: string, body?: unknown, user = admin): Promise<Reply> {
  const answer = await fetch(`${node.url}${path}`, {
    method,
    headers: { 'content-type': 'application/json', ...authorization(user) },
    ...(body === undefined ? {} : { body: typeof body === 'string' ? body : JSON.stringify(body) }),
  });
  const text = await answer.text();
  return { status: answer.status, text, json: text.startsWith('{') ? JSON.parse(text) : {} };
}

async function tercet(node: Pick<TestNode, 'url'>, ...words: readonly string[]) {
  const command = harness.run([...words, '--url', node.url], { environment: { TERCET_ADMIN: admin } });
  return { code: await command.exited, text: command.output() };
}

const flags = ['--admin', admin];
let source: TestNode;
let file: string;

beforeAll(async () => {
  source = await harness.startNode({ flags });
  file = join(await harness.temporaryDirectory(), 'tercet.backup');
  const made = [
    await ask(source, 'PUT', '/ledger?ack=async'),
    await ask(source, 'PUT', '/calendar?strategy=multi-leader'),
    await ask(source, 'PUT', '/carts?strategy=leaderless&preset=cassandra'),
  ];
  expect(made.map(({ status }) => status)).toEqual([201, 201, 201]);
  await ask(source, 'PUT', '/_users/org.couchdb.user:kim', {
    name: 'kim',
    type: 'user',
    roles: [],
    password: 'sesame',
  });
  await ask(source, 'PUT', '/calendar/_security', {
    admins: { names: [], roles: [] },
    members: { names: ['kim'], roles: [] },
  });
  await ask(source, 'PUT', '/calendar/_revs_limit', 50);
  const docs = Array.from({ length: documents }, (_, at) => ({
    _id: at === 0 ? 'constructor' : `d${at}`,
    at,
  }));
  for (const name of ['ledger', 'calendar', 'carts']) await ask(source, 'POST', `/${name}/_bulk_docs`, { docs });
  // A conflict, a deletion, a number that JavaScript would change, a local document, and contents small, large and empty.
  const branch = (digest: string, from: string) => ({
    _id: 'torn',
    _rev: `2-${digest}`,
    _revisions: { start: 2, ids: [digest, from] },
  });
  await ask(source, 'POST', '/calendar/_bulk_docs', {
    new_edits: false,
    docs: [branch('a'.repeat(32), 'c'.repeat(32)), branch('b'.repeat(32), 'c'.repeat(32))],
  });
  const { json } = await ask(source, 'PUT', '/ledger/gone', {});
  await ask(source, 'DELETE', `/ledger/gone?rev=${json.rev}`);
  await ask(source, 'PUT', '/ledger/exact', '{"value":12345678901234567890}');
  await ask(source, 'PUT', '/ledger/_local/place', { at: 7 });
  const data = Buffer.from('hello').toString('base64');
  const attachments = {
    10: { content_type: 'text/plain', data },
    2: { content_type: 'text/plain', data: '' },
  };
  await ask(source, 'PUT', '/ledger/small', { _attachments: attachments });
  const stored = await fetch(`${source.url}/ledger/large/photo`, {
    method: 'PUT',
    headers: { 'content-type': 'image/jpeg', ...authorization(admin) },
    body: large,
  });
  expect(stored.status).toBe(201);
  const { code, text } = await tercet(source, 'backup', file);
  expect([code, text]).toEqual([0, expect.stringContaining('documents of')]);
}, 120_000);

/** What clients can read of a database, but for sequences. */
async function contentOf(node: TestNode, name: string): Promise<unknown> {
  const { json } = await ask(node, 'GET', `/${name}/_changes?style=all_docs&include_docs=true`);
  const rows = json.results as { id: string; changes: { rev: string }[]; doc: unknown }[];
  return rows.map(({ changes, doc, id }) => [id, changes.map(({ rev }) => rev).toSorted(), doc]).toSorted();
}

describe('into a new cluster', () => {
  let target: TestNode;
  beforeAll(async () => {
    target = await harness.startNode({ flags });
    const { code, text } = await tercet(target, 'restore', file);
    expect([code, text]).toEqual([
      0,
      expect.stringContaining(`ledger: ${(documents + 4).toLocaleString('en')} restored`),
    ]);
  }, 120_000);

  test('every document, leaf, deletion and number is there', async () => {
    for (const name of ['ledger', 'calendar', 'carts'])
      expect(await contentOf(target, name)).toEqual(await contentOf(source, name));
    expect((await ask(target, 'GET', '/ledger/exact')).text).toContain('12345678901234567890');
    expect((await ask(target, 'GET', '/ledger/_local/place')).json.at).toBe(7);
    const history = async (node: TestNode) =>
      (await ask(node, 'GET', '/ledger/gone?open_revs=all&revs=true')).text.match(/"_revisions.*?\}/)?.[0];
    expect(await history(target)).toBe(await history(source));
  });

  test('attachments have their contents', async () => {
    const read = async (path: string) =>
      Buffer.from(await (await fetch(`${target.url}/ledger/${path}`, { headers: authorization(admin) })).arrayBuffer());
    expect([String(await read('small/10')), String(await read('small/2'))]).toEqual(['hello', '']);
    expect((await read('large/photo')).equals(large)).toBe(true);
  });

  test('users sign in with their passwords, and databases have their settings', async () => {
    expect((await ask(target, 'GET', '/calendar/d1', undefined, 'kim:sesame')).status).toBe(200);
    expect((await ask(target, 'GET', '/calendar/_revs_limit')).text.trim()).toBe('50');
    expect((await ask(target, 'GET', '/calendar/_replication')).json.strategy).toBe('multi-leader');
    expect((await ask(target, 'GET', '/carts/_replication')).json).toMatchObject({
      strategy: 'leaderless',
      preset: 'cassandra',
    });
    expect((await ask(target, 'GET', '/ledger/_replication')).json).toMatchObject({ ack: 'async' });
  });

  test('once more changes nothing', async () => {
    const before = await contentOf(target, 'ledger');
    const { code, text } = await tercet(target, 'restore', file);
    expect([code, text]).toEqual([
      0,
      expect.stringContaining(`ledger: ${(documents + 4).toLocaleString('en')} there already`),
    ]);
    expect(await contentOf(target, 'ledger')).toEqual(before);
  });
});

test('into the old cluster: a deleted database is back, deleted documents when that is asked for, and newer ones stay', async () => {
  await ask(source, 'DELETE', '/calendar');
  const revisionOf = async (id: string) => (await ask(source, 'GET', `/ledger/${id}`)).json._rev;
  await ask(source, 'DELETE', `/ledger/d1?rev=${await revisionOf('d1')}`);
  await ask(source, 'DELETE', `/ledger/small?rev=${await revisionOf('small')}`);
  await ask(source, 'DELETE', `/ledger/large?rev=${await revisionOf('large')}`);
  await ask(source, 'PUT', '/ledger/d2', { _rev: await revisionOf('d2'), at: 'newer' });
  await ask(source, 'PUT', '/ledger/_local/place', { at: 'newer' });

  const first = await tercet(source, 'restore', file);
  expect(first.text).toContain(`calendar: ${(documents + 2).toLocaleString('en')} restored`);
  expect(first.text).toMatch(/ledger: .* 1 newer there, and left so; 3 deleted since, and left so/);
  expect((await ask(source, 'GET', '/ledger/d1')).status).toBe(404);
  expect((await ask(source, 'GET', '/ledger/_local/place')).json.at).toBe('newer');

  const second = await tercet(source, 'restore', file, '--database', 'ledger', '--revive');
  expect(second.text).toContain('3 brought back');
  expect((await ask(source, 'GET', '/ledger/d1')).json.at).toBe(1);
  expect((await ask(source, 'GET', '/ledger/d2')).json.at).toBe('newer');
  expect((await ask(source, 'GET', '/ledger/small/10')).text).toBe('hello');
  const photo = await fetch(`${source.url}/ledger/large/photo`, { headers: authorization(admin) });
  expect((await photo.arrayBuffer()).byteLength).toBe(large.length);
}, 120_000);

test('a database is restored under another name, and its members get no part of it meanwhile', async () => {
  const counts = new Set<unknown>();
  let isRestored = false;
  const restoring = tercet(source, 'restore', file, '--database', 'calendar', '--as', 'watched').finally(() => {
    isRestored = true;
  });
  for (let isLast = false; !isLast;) {
    isLast = isRestored;
    const answer = await fetch(`${source.url}/watched`, { headers: authorization('kim:sesame') });
    const { doc_count } = (await answer.json()) as { doc_count?: number };
    if (answer.ok) counts.add(doc_count);
  }
  const text = expect.stringContaining(`watched: ${(documents + 2).toLocaleString('en')} restored`);
  expect(await restoring).toEqual({ code: 0, text });
  expect(await contentOf(source, 'watched')).toEqual(await contentOf(source, 'calendar'));
  expect([...counts]).toEqual([(await ask(source, 'GET', '/watched')).json.doc_count]);
}, 60_000);

test('what was interrupted, changed or made by something else is refused before anything is written', async () => {
  const whole = await readFile(file);
  const plain = gunzipSync(whole);
  const broken = join(await harness.temporaryDirectory(), 'broken');
  const refused = async (content: Uint8Array, reason: string) => {
    await writeFile(broken, content);
    const { code, text } = await tercet(source, 'restore', broken, '--database', 'carts', '--as', 'never');
    expect([code, text]).toEqual([2, expect.stringContaining(reason)]);
  };
  await refused(whole.subarray(0, whole.length - 100), 'interrupted');
  await refused(plain.subarray(0, plain.lastIndexOf('{"end"')), 'interrupted');
  const changed = Buffer.from(plain);
  changed[changed.indexOf('"at":7')! + 5] = 0x38;
  await refused(changed, 'damaged');
  await refused(Buffer.from('{"docs":[]}\n'), 'no backup');
  await truncate(broken);
  await refused(Buffer.alloc(0), 'no backup');
  expect((await ask(source, 'GET', '/never')).status).toBe(404);
}, 60_000);

test('one document comes back, and a changed one only when that is asked for', async () => {
  const read = async (id: string) => (await ask(source, 'GET', `/ledger/${id}`)).json;
  for (const id of ['small', 'd5']) await ask(source, 'DELETE', `/ledger/${id}?rev=${(await read(id))._rev}`);
  await ask(source, 'PUT', '/ledger/d6', { ...(await read('d6')), at: 'mistake' });
  const restore = (...words: string[]) => tercet(source, 'restore', file, '--database', 'ledger', ...words);

  expect((await restore('--document', 'small', '--document', 'd6')).text).toMatch(
    /1 brought back.*1 newer there.*\n--overwrite/,
  );
  expect((await ask(source, 'GET', '/ledger/small/10')).text).toBe('hello');
  expect([(await read('d5')).error, (await read('d6')).at]).toEqual(['not_found', 'mistake']);

  expect((await restore('--document', 'd6', '--overwrite')).code).toBe(0);
  expect(await read('d6')).toMatchObject({ at: 6, _rev: expect.stringMatching(/^3-/) });
  expect(await restore('--document', 'gone')).toEqual({
    code: 2,
    text: expect.stringContaining('no document "gone"'),
  });
});

test('many databases go through a pipe with their settings, and are reported in one line', async () => {
  const [from, to] = await Promise.all([harness.startNode(), harness.startNode()]);
  const names = Array.from({ length: 40 }, (_, at) => `userdb-${at}`);
  const put = (node: TestNode, path: string, body?: object) =>
    fetch(`${node.url}/${path}`, { method: 'PUT', ...(body && { body: JSON.stringify(body) }) });
  const fill = async (name: string) => {
    await put(from, `${name}?strategy=multi-leader&resolver=text`);
    await put(from, `${name}/_security`, { members: { names: [name] } });
    await put(from, `${name}/note`, { name });
  };
  await Promise.all(names.map(fill));
  // An interrupted restore leaves such a database behind.
  await put(to, `${names[0]}?strategy=multi-leader&resolver=text`);
  const pipe = '"$0" "$1" backup - --url "$2" | "$0" "$1" restore - --url "$3"';
  const { stderr } = await promisify(execFile)('sh', ['-c', pipe, process.execPath, builtMain(), from.url, to.url]);
  expect(stderr).toContain('41 databases: 40 restored\n');
  expect(stderr).not.toContain('userdb-');
  for (const name of names) {
    const read = async (path: string) => (await fetch(`${to.url}/${name}/${path}`)).json();
    expect(await Promise.all(['note', '_security', '_replication'].map(read))).toMatchObject([
      { name },
      { members: { names: [name] } },
      { resolver: 'text' },
    ]);
  }
});

test('sign-up is open again in a new cluster, and a _users in use keeps its _security with a note', async () => {
  const start = () => harness.startNode({ flags });
  const [from, to] = await Promise.all([start(), start()]);
  await ask(from, 'PUT', '/_node/_local/_config/couchdb/users_db_security_editable', '"true"');
  await ask(from, 'PUT', '/_users/_security', {});
  const backup = join(await harness.temporaryDirectory(), 'open.backup');
  await tercet(from, 'backup', backup);
  const signUp = async (name: string) => {
    const body = JSON.stringify({ name, password: 'word', type: 'user', roles: [] });
    return (await fetch(`${to.url}/_users/org.couchdb.user:${name}`, { method: 'PUT', body })).status;
  };
  expect((await tercet(to, 'restore', backup)).code).toBe(0);
  expect(await signUp('ida')).toBe(201);
  await ask(to, 'PUT', '/_users/_security', { tercet_restoring: true });
  expect(await signUp('early')).toBe(503);
  await ask(to, 'PUT', '/_users/_security', { members: { roles: ['_admin'] } });
  expect((await tercet(to, 'restore', backup)).text).toContain('keeps its _security');
  expect(await signUp('late')).toBe(401);
});

test('a wrong file, a server that is no node and a release without backups get one sentence each', async () => {
  const other = createServer((request, response) => {
    if (request.url?.startsWith('/_backup')) response.writeHead(404).end('{"error":"not_found","reason":"missing"}');
    else response.end('<html>');
  });
  await once(other.listen(0, '127.0.0.1'), 'listening');
  const url = `http://anna:100%@127.0.0.1:${(other.address() as AddressInfo).port}`;
  const directory = await harness.temporaryDirectory();
  const told = await Promise.all([
    tercet({ url }, 'backup', join(directory, 'old')),
    tercet({ url }, 'status'),
    tercet(source, 'backup', '/dev/null'),
  ]);
  other.close();
  expect(told.map(({ text }) => text)).toEqual(
    ['copy its data directory', 'it is no node', 'is a directory or a device'].map((cause) =>
      expect.stringMatching(`^tercet: .*${cause}.*\n$`),
    ),
  );
});
