/** Whatever stays open ends with its right, and stays open as long as the right lasts. */

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { Doc, encodeStateAsUpdate } from 'yjs';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { openNode, type TercetNode } from '../../src/node.ts';
import { AccessRevocationMonitor } from '../../src/server/http/exchange/access-revocation.ts';
import { freePorts } from '../network/ports.ts';
import { ask } from './node-requests.ts';
import { eventually, openWorld } from './replication-world.ts';

const world = openWorld();
const waitOptions = { timeout: 10_000 };
let nodes: TercetNode[];
const closers: (() => void)[] = [];

/** Users have a cookie, which saves two nodes the check of a password. Admins send their password. */
const cookies = new Map<string, string>();
function as(name: string): Record<string, string> {
  const cookie = cookies.get(name);
  return cookie ? { cookie } : { authorization: `Basic ${Buffer.from(`${name}:word`).toString('base64')}` };
}

async function signIn(name: string): Promise<void> {
  const { headers } = await ask(nodes[0]!, 'POST /_session', { name, password: 'word' });
  cookies.set(name, headers.get('set-cookie')!.split(';')[0]!);
}

const admin = (line: string, body?: unknown) => ask(nodes[0]!, line, body, as('root'));
/** Hashes that cost no time to make. */
const hashOf = (password: string, salt = 'salt') => createHash('sha1').update(`${password}${salt}`).digest('hex');
const accountOf = (name: string) => `/_users/org.couchdb.user:${name}`;

async function changeUser(name: string, fields: object): Promise<void> {
  const { json } = await admin(`GET ${accountOf(name)}`);
  expect((await admin(`PUT ${accountOf(name)}`, { ...json, ...fields })).status).toBeLessThan(300);
}

async function addUser(name: string): Promise<void> {
  const user = { name, type: 'user', roles: ['staff', 'other'], password_sha: hashOf('word'), salt: 'salt' };
  await admin(`PUT ${accountOf(name)}`, user);
  await signIn(name);
}

let made = 0;
/** A user, and a database of the same name that he may use by a role. */
async function member(query = ''): Promise<string> {
  const name = `u${++made}`;
  await addUser(name);
  await admin(`PUT /${name}${query}`);
  await admin(`PUT /${name}/_security`, { members: { roles: ['staff'] } });
  const statusAt = async (node: TercetNode) => (await ask(node, `GET /${name}`, undefined, as(name))).status;
  await expect.poll(() => Promise.all(nodes.map(statusAt)), waitOptions).toEqual([200, 200, 200]);
  return name;
}

function begin(node: TercetNode, line: string, headers: Record<string, string>) {
  const [method, path] = line.split(' ');
  const all = { 'content-type': 'application/json', ...headers };
  const outgoing = request(`${node.url}${path}`, { method, headers: all, agent: false });
  closers.push(() => outgoing.destroy());
  const answer = new Promise<IncomingMessage | undefined>((resolve) => {
    outgoing.on('response', resolve).on('error', () => resolve(undefined));
  });
  return { outgoing, answer };
}

async function follow(node: TercetNode, line: string, headers: Record<string, string>, body?: unknown) {
  const { answer, outgoing } = begin(node, line, headers);
  outgoing.end(JSON.stringify(body));
  const incoming = (await answer)!;
  expect(incoming.statusCode).toBe(200);
  const feed = { line, text: '', isOpen: true };
  incoming.on('data', (chunk) => {
    feed.text += chunk;
  });
  incoming.on('close', () => {
    feed.isOpen = false;
  });
  return feed;
}

async function edit(node: TercetNode, name: string) {
  const { json } = await ask(node, `POST /${name}/_collaborate/page`, {}, as(name));
  const socket = new WebSocket(`${node.url!.replace('http', 'ws')}/${name}/_collaborate/page?token=${json.token}`);
  closers.push(() => socket.terminate());
  const editor = { line: 'editor', socket, code: 0, isOpen: true };
  socket.on('close', (code) => Object.assign(editor, { code, isOpen: false }));
  await once(socket, 'open');
  return editor;
}

function type(socket: WebSocket, text: string): void {
  const doc = new Doc();
  doc.getText('text').insert(0, text);
  const update = encodeStateAsUpdate(doc);
  socket.send(Uint8Array.of(0, 2, update.length, ...update));
}

/** Feeds of all kinds and an editor, at every node. */
async function openAll(name: string) {
  const opened = nodes.flatMap((node) => [
    ...['continuous', 'longpoll', 'eventsource'].map((feed) =>
      follow(node, `GET /${name}/_changes?feed=${feed}&since=now&heartbeat=true`, as(name)),
    ),
    follow(node, 'POST /_news?heartbeat=true', as(name), { databases: [name] }),
    edit(node, name),
  ]);
  return Promise.all(opened);
}

const stillOpen = (all: readonly { line: string; isOpen: boolean }[]) =>
  all.filter(({ isOpen }) => isOpen).map(({ line }) => line);

let probe: string | undefined;
/** Returns when every node has compared its open requests with all earlier changes. */
async function compared(): Promise<void> {
  probe ??= await member('?strategy=multi-leader');
  const [line, login] = [`GET /${probe}/_changes?feed=continuous&heartbeat=true`, as(probe)];
  const feeds = await Promise.all(nodes.map((node) => follow(node, line, login)));
  // Another hash of the same password counts as a new password.
  const salt = `salt${++made}`;
  await changeUser(probe, { salt, password_sha: hashOf('word', salt) });
  await expect.poll(() => stillOpen(feeds), waitOptions).toEqual([]);
  await signIn(probe);
}

beforeAll(async () => {
  const ports = await freePorts(3);
  const peers = Object.fromEntries(ports.map((port, at) => [`n${at}`, `http://127.0.0.1:${port}`]));
  const shared = {
    peers,
    passwordIterations: 10,
    admins: { root: 'word' },
    secret: 'the secret of the cluster',
  };
  nodes = await Promise.all(
    ports.map(async (port, at) => {
      const dataDirectory = await world.directory();
      return openNode({ ...shared, name: `n${at}`, listen: `${port}`, logLevel: 'silent', dataDirectory });
    }),
  );
  for (const node of nodes)
    await eventually(
      async () => (await ask(node, 'GET /_users', undefined, as('root'))).status === 200,
      '_users exists',
    );
});

afterEach(() => {
  vi.restoreAllMocks();
  for (const close of closers.splice(0)) close();
});

afterAll(async () => {
  await Promise.all(nodes.map((node) => node.close()));
  await world.close();
});

const removeFromSecurity = (name: string) => admin(`PUT /${name}/_security`, { members: { names: ['x'] } });

describe.each<[string, (name: string) => Promise<unknown>]>([
  ['a removal from _security', removeFromSecurity],
  ['a lost role', (name) => changeUser(name, { roles: ['other'] })],
  ['a new password', (name) => changeUser(name, { password_sha: hashOf('new') })],
  ['the deletion of the user', (name) => changeUser(name, { _deleted: true })],
])('%s', (_, takeAway) => {
  test('ends feeds, editors and uploads at every node, also those that another node answers', async () => {
    // Two of the nodes have no replica, and forward the feeds.
    const [name, elsewhere] = await Promise.all([member(), member('?strategy=leaderless&n=1&r=1&w=1')]);
    const all = await openAll(name);
    const uploads = nodes.map((node, at) => begin(node, `PUT /${name}/slow${at}/file`, as(name)));
    for (const { outgoing } of uploads) outgoing.write('the beginning');
    const line = `GET /${elsewhere}/_changes?feed=continuous&heartbeat=true`;
    const forwarded = await Promise.all(nodes.map((node) => follow(node, line, as(elsewhere))));
    await Promise.all([takeAway(name), takeAway(elsewhere)]);
    await expect.poll(() => stillOpen([...all, ...forwarded]), waitOptions).toEqual([]);
    expect(all.flatMap((open) => ('code' in open ? [open.code] : []))).toEqual([4403, 4403, 4403]);
    for (const { answer } of uploads) expect([401, 403, undefined]).toContain((await answer)?.statusCode);
    expect((await admin(`GET /${name}`)).json.doc_count).toBe(0);
  });
});

test('a long answer is cut, and does not look complete', async () => {
  const name = await member('?strategy=leaderless&n=1&r=1&w=1');
  const file = { method: 'PUT', headers: as('root'), body: Buffer.alloc(20_000_000) };
  await nodes[0]!.fetch(`/${name}/large/file`, file);
  const { answer, outgoing } = begin(nodes[0]!, `GET /${name}/large/file`, as(name));
  outgoing.end();
  const incoming = (await answer)!;
  await removeFromSecurity(name);
  await compared();
  await expect(incoming.toArray()).rejects.toThrow('aborted');
});

test.each([
  ['removal', (place: string) => admin(`DELETE ${place}`)],
  ['new password', (place: string) => admin(`PUT ${place}`, `-hashed-${hashOf('new')},salt`)],
])('the feeds of a server admin end with his %s', async (_, takeAway) => {
  const name = `boss${++made}`;
  const place = `/_node/_local/_config/admins/${name}`;
  await admin(`PUT ${place}`, `-hashed-${hashOf('word')},salt`);
  const lines = ['GET /_db_updates?feed=continuous&heartbeat=true', 'GET /_cluster/events'];
  const feeds = await Promise.all(nodes.flatMap((node) => lines.map((line) => follow(node, line, as(name)))));
  await takeAway(place);
  await expect.poll(() => stillOpen(feeds), waitOptions).toEqual([]);
});

test.each([
  ['user', accountOf, (stored: object, password: string) => ({ ...stored, password })],
  ['server admin', (name: string) => `/_node/_local/_config/admins/${name}`, (_: object, password: string) => password],
])(
  'the node that has acknowledged the password of a %s takes that one, and no earlier one',
  async (_, placeOf, bodyOf) => {
    for (const node of nodes) {
      const name = `u${++made}`;
      const login = (password: string) => ({ authorization: `Basic ${btoa(`${name}:${password}`)}` });
      const statusWith = async (password: string) =>
        (await ask(node, 'GET /_session', undefined, login(password))).status;
      const setPassword = async (password: string) => {
        const { json, status } = await admin(`GET ${placeOf(name)}`);
        const stored = status === 200 ? json : { name, type: 'user', roles: [] };
        expect((await ask(node, `PUT ${placeOf(name)}`, bodyOf(stored, password), as('root'))).status).toBeLessThan(
          300,
        );
      };
      // A follower is behind after most writes, but not after each.
      for (let round = 1; round <= 5; round++) {
        await setPassword(`word ${round}`);
        expect([await statusWith(`word ${round - 1}`), await statusWith(`word ${round}`)]).toEqual([401, 200]);
      }
    }
  },
);

test('an admin of a database cannot undo his removal with a request that he kept ready', async () => {
  const name = await member();
  const own = { admins: { names: [name] }, members: { names: [name] } };
  await admin(`PUT /${name}/_security`, own);
  await compared();
  const ready = nodes.map((node) => begin(node, `PUT /${name}/_security`, as(name)));
  for (const { outgoing } of ready) outgoing.write(JSON.stringify(own));
  await compared();
  await admin(`PUT /${name}/_security`, { members: own.members });
  for (const { outgoing } of ready) outgoing.end();
  for (const { answer } of ready) expect([403, undefined]).toContain((await answer)?.statusCode);
  expect((await admin(`GET /${name}/_security`)).json.admins.names).toEqual([]);
});

test('an editor that does not confirm the close writes nothing more', async () => {
  const name = await member();
  const [deaf, honest] = [await edit(nodes[0]!, name), await edit(nodes[0]!, name)];
  const stored = async () => (await admin(`GET /${name}/page`)).json.text;
  deaf.socket.pause();
  await changeUser(name, { password_sha: hashOf('new') });
  await expect.poll(() => honest.isOpen, waitOptions).toBe(false);
  type(deaf.socket, 'late');
  await changeUser(name, { password_sha: hashOf('word') });
  type((await edit(nodes[0]!, name)).socket, 'allowed');
  await expect.poll(stored, waitOptions).toBe('allowed');
});

describe('the honest crowd', () => {
  test('stays through changes of other members, of a profile, of other roles, and when its token has expired', async () => {
    const name = await member();
    const all = await openAll(name);
    const now = systemClock.now.bind(systemClock);
    vi.spyOn(systemClock, 'now').mockImplementation(() => now() + 121_000);
    await admin(`PUT /${name}/_security`, { members: { names: ['x'], roles: ['staff'] } });
    await changeUser(name, { colour: 'blue', roles: ['staff', 'new'] });
    await compared();
    expect(stillOpen(all)).toHaveLength(all.length);
  });

  test('a user gets the answer to the request that changes his password, at every node', async () => {
    for (const node of nodes) {
      const name = `u${++made}`;
      await addUser(name);
      const { json } = await ask(node, `GET ${accountOf(name)}`, undefined, as(name));
      // The comparison comes between the commit and the answer.
      const keep = vi.spyOn(AccessRevocationMonitor.prototype, 'keep');
      const stop = node.databases.onCommit(() => {
        for (const [at, [grant]] of keep.mock.calls.entries())
          (keep.mock.contexts[at] as AccessRevocationMonitor).compare(grant);
      });
      const { status } = await ask(node, `PUT ${accountOf(name)}`, { ...json, password: 'new' }, as(name));
      stop();
      keep.mockRestore();
      expect(status).toBe(201);
    }
  });

  test('is not compared after writes of documents, or after changes of another _security', async () => {
    const [name, other] = [await member(), await member()];
    await compared();
    const line = `GET /${other}/_changes?feed=continuous&heartbeat=true`;
    const removed = await follow(nodes[0]!, line, as(other));
    const feed = await follow(nodes[0]!, `GET /${name}/_changes?feed=continuous&heartbeat=true`, as(name));
    const compare = vi.spyOn(AccessRevocationMonitor.prototype, 'compare');
    await admin(`PUT /${name}/news`, {});
    await expect.poll(() => feed.text).toContain('news');
    await removeFromSecurity(other);
    await expect.poll(() => removed.isOpen, waitOptions).toBe(false);
    expect(compare.mock.calls.filter(([grant]) => grant.database === name)).toEqual([]);
  });
});
