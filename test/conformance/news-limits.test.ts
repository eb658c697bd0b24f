/** What the batches of `_news` cost, and when a node sends the name of the database or nothing in their place. */

import { randomBytes } from 'node:crypto';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { TimeLimitedSelector } from '../../src/core/selectors/time-limited-selector.ts';
import type { ChangeSubscription } from '../../src/core/sync/change-batches.ts';
import { openNode, type TercetNode } from '../../src/node.ts';
import { SentDocumentCache } from '../../src/server/sync/broadcast/sent-documents.ts';
import { Database } from '../../src/storage/database/database.ts';
import { CommitNotifyingStore } from '../../src/storage/store/commit-notifying-store.ts';
import { testProvider } from '../../src/testing.ts';
import { TestClock } from '../support/test-clock.ts';
import { startTestApp } from './http-app.ts';
import { alone, create, inRegions, openNodes, until } from './linked-nodes.ts';
import { admin, type Login, loginOf, ModelDevice, subscribe } from './news-subscriber.ts';
import { ask } from './node-requests.ts';

const { providers, tokenFor } = testProvider();
let node: TercetNode;
let made = 0;
beforeAll(async () => {
  const logins = { admins: { admin: 'secret' }, passwordIterations: 10, providers };
  node = await openNode({ ...logins, memory: true, listen: false, logLevel: 'error' });
  await until(async () => (await ask(node, 'GET /_users', undefined, admin)).status === 200);
});
afterEach(() => void vi.restoreAllMocks());
afterAll(() => node.close());

async function send(line: string, body?: unknown) {
  const { json, status } = await ask(node, line, body, admin);
  expect(status, JSON.stringify(json)).toBeLessThan(300);
  return json;
}

const text = 'Some words that stay as they are. '.repeat(8);

async function edit(path: string, fields: object = { n: ++made }, at = node, login = admin): Promise<void> {
  const { json, status } = await ask(at, `GET /${path}`, undefined, login);
  expect((await ask(at, `PUT /${path}`, { ...(status === 200 ? json : { text }), ...fields }, login)).json.ok).toBe(
    true,
  );
}

/** A database for the role `staff`, with the document `a`. */
async function createDatabase(name = `d${++made}`, query = 'strategy=multi-leader'): Promise<string> {
  await send(`PUT /${name}?${query}`);
  await send(`PUT /${name}/_security`, { members: { roles: ['staff'] } });
  await edit(`${name}/a`);
  return name;
}

async function createUser(): Promise<string> {
  const name = `u${++made}`;
  await send(`PUT /_users/org.couchdb.user:${name}`, { name, type: 'user', roles: ['staff'], password: 'secret' });
  return name;
}

async function follow(subscriptions: readonly ChangeSubscription[], options = {}, at = node) {
  const news = await subscribe(at, subscriptions, options);
  onTestFinished(news.close);
  return {
    ...news,
    async batch() {
      const line = await news.next();
      if (typeof line === 'string') throw new Error(`expected a batch, got the ${line}`);
      return line;
    },
  };
}

const followSync = (database: string, options = {}) => follow([{ database, format: 'sync' }], options);

function moveClock(ms: number): void {
  const { now } = systemClock;
  vi.spyOn(systemClock, 'now').mockImplementation(() => now() + ms);
}

describe('the cost of a change', () => {
  test('the node reads it once for all selectors, and not at all without a subscriber who may read it', async () => {
    const database = await createDatabase();
    const reads = vi.spyOn(Database.prototype, 'readSynced');
    const matches = vi.spyOn(TimeLimitedSelector.prototype, 'matches');
    const open = await createDatabase();
    await send(`PUT /${open}/_security`, {});
    const stranger = await follow([{ database, format: 'sync', selector: { n: 0 } }, { database: open }], {
      login: {},
    });
    await edit(`${database}/a`);
    expect(reads).toHaveBeenCalledTimes(0);
    const selectors = [1, 2, 3, 3, 3].map((n) => ({ n: { $gt: -n } }));
    const all = await Promise.all(selectors.map((selector) => follow([{ database, format: 'sync', selector }])));
    await edit(`${database}/a`);
    for (const news of all) await news.batch();
    expect(reads).toHaveBeenCalledTimes(1);
    // Each of three streams looks at the document, and at its former state.
    expect(matches).toHaveBeenCalledTimes(6);
    await edit(`${open}/a`);
    expect(await stranger.next()).toBe('name');
  });

  test('a small edit of a large document is a delta, and a document that enters a selector is whole', async () => {
    const database = await createDatabase();
    await edit(`${database}/large`, { n: 1, text: randomBytes(500_000).toString('hex') });
    await edit(`${database}/a`, { n: 0 });
    const device = new ModelDevice(database, { n: { $gt: 0 } });
    await device.pull(node);
    const news = await follow([device.subscription]);
    for (const [id, n, isDelta] of [
      ['large', 2, true],
      ['large', 3, true],
      ['a', 1, false],
      ['a', 2, true],
    ] as const) {
      await edit(`${database}/${id}`, { n });
      const batch = await news.batch();
      expect([device.take(batch), batch.bytes < 400]).toEqual(['applied', isDelta]);
    }
  });

  test('a log applies it without a delay only while a quiet database has subscribers', async () => {
    const database = await createDatabase(undefined, 'strategy=single-leader');
    // This read waits until the first write is applied.
    await send(`GET /${database}`);
    const commits = vi.spyOn(CommitNotifyingStore.prototype, 'commit');
    const { monotonic } = systemClock;
    const news = await followSync(database);
    vi.spyOn(systemClock, 'monotonic').mockImplementation(() => monotonic() + 50);
    const delays = () => commits.mock.calls.flatMap(([, options]) => options?.delayMsMax || []);
    await send(`PUT /${database}/b`, {});
    await news.batch();
    expect(delays()).toEqual([]);
    news.close();
    await until(async () => {
      await send(`POST /${database}`, {});
      return delays().length > 0;
    });
  });

  test('the cache of sent documents is bounded, and ends up without entries and timers', () => {
    const clock = new TestClock();
    const cache = new SentDocumentCache(clock);
    const versions = [{ rev: '1-a' as never, body: 'x'.repeat(1_000_000) }];
    const document = { id: 'a', history: '1-a', sides: 1, versions };
    for (let key = 0; key < 20; key++) cache.replace(`${key}`, document);
    expect([cache.replace('19', document), cache.replace('0', document)]).toEqual([document, undefined]);
    clock.jump(60_000);
    const timers = vi.spyOn(clock, 'after');
    clock.jump(60_000);
    expect(timers).not.toHaveBeenCalled();
    expect(cache.replace('19', document)).toBeUndefined();
  });
});

test('a batch waits for a commit that readers see already, and gathers changes only after another batch', async () => {
  const clock = new TestClock();
  const app = await startTestApp({ clock, admins: { admin: 'secret' } });
  const address = { fetch: (path: string, init: RequestInit) => fetch(app.url + path, init) };
  const put = async (n: number, _rev?: string) =>
    (await app.request('PUT', '/db/a', { _rev, n, text }, admin)).json.rev;
  await app.request('PUT', '/db', undefined, admin);
  let rev = await put(0);
  const device = new ModelDevice('db');
  await device.pull(address);
  const news = await subscribe(address, [device.subscription]);
  onTestFinished(() => app.close());
  rev = await put(1, rev);
  const first = await news.next();
  rev = await put(3, await put(2, rev));
  const { store } = app.databases;
  const commit = store.commit.bind(store);
  vi.spyOn(store, 'commit').mockImplementationOnce((...call) => commit(...call).then(() => clock.jump(10)));
  await put(4, rev);
  const second = await news.next();
  expect([first, second]).toMatchObject([
    { from: 1, to: 2 },
    { from: 2, to: 5, changes: [{ versions: [{ base: expect.stringMatching(/^2-/) }] }] },
  ]);
  expect([first, second].map((batch) => typeof batch === 'object' && device.take(batch))).toEqual([
    'applied',
    'applied',
  ]);
  expect(app.defects).toEqual([]);
});

describe('the name comes in place of a batch', () => {
  const purge = async (name: string) => send(`POST /${name}/_purge`, { a: [(await send(`GET /${name}/a`))._rev] });
  test.each<[string, (name: string) => Promise<unknown>]>([
    ['an import', (name) => send(`POST /${name}/_bulk_docs`, { docs: Array(201).fill({}) })],
    ['a large new document', (name) => edit(`${name}/b`, { text: 'x'.repeat(300_000) })],
    ['a purge', purge],
    ['other rules', (name) => send(`PUT /${name}/_replication`, { resolver: 'merge' })],
    [
      'a step of the expiry of positions',
      (name) => {
        moveClock(8 * 86_400_000);
        return edit(`${name}/a`);
      },
    ],
    ['a new database of that name', (name) => send(`DELETE /${name}`).then(() => createDatabase(name))],
  ])('after %s, and batches go on after a pull', async (title, happen) => {
    const name = await createDatabase(undefined, title.includes('expiry') ? 'strategy=leaderless&n=1' : undefined);
    const device = new ModelDevice(name);
    // This database keeps the connection open while the other one is gone.
    const news = await follow([device.subscription, { database: await createDatabase() }]);
    await device.pull(node);
    await edit(`${name}/a`);
    expect(device.take(await news.batch())).toBe('applied');
    await happen(name);
    expect(await news.next()).toBe('name');
    // A name that was still on its way stands for later changes too.
    for (let line: Awaited<ReturnType<typeof news.next>> = 'name'; ; line = await news.next()) {
      const outcome = typeof line === 'object' ? device.take(line) : line;
      if (outcome === 'applied') break;
      if (outcome === 'known') continue;
      await device.pull(node);
      await edit(`${name}/a`);
    }
  });

  test.each<[string, Partial<ChangeSubscription>[]]>([
    ['a wrong selector', [{ selector: { n: { $wrong: 1 } } }]],
    ['a selector that is no object', [{ selector: 5 }]],
    ['a very long selector', [{ selector: { n: 'x'.repeat(70_000) } }]],
    ['a subscription without a format beside another one', [{}, { format: undefined }]],
    ['two equal subscriptions', [{}, { include_docs: true }]],
  ])('for %s, while other databases get batches', async (_, subscriptions) => {
    const [database, other] = [await createDatabase(), await createDatabase()];
    const own = subscriptions.map((each) => ({ database, format: 'sync' as const, ...each }));
    const news = await follow([...own, { database: other, format: 'changes' }]);
    await edit(`${database}/a`);
    expect(await news.next()).toBe('name');
    await edit(`${other}/a`);
    expect(await news.next()).toMatchObject({ changes: [{ id: 'a' }] });
  });

  test('for the users, whose documents hooks hide', async () => {
    await createUser();
    const news = await follow([{ database: '_users', format: 'changes', include_docs: true }]);
    await createUser();
    expect(await news.next()).toBe('name');
  });

  test('for a selector that takes long, and other streams do not wait for it', async () => {
    const database = await createDatabase();
    const slow = await follow([{ database, format: 'changes', selector: { n: 1 } }]);
    const quick = await followSync(database);
    let finish = (_: boolean) => {};
    vi.spyOn(TimeLimitedSelector.prototype, 'matches').mockReturnValue(new Promise((resolve) => (finish = resolve)));
    for (const _ of [1, 2, 3]) {
      await edit(`${database}/a`);
      await quick.batch();
    }
    expect(await slow.next()).toBe('name');
    finish(true);
  });

  test('for a client that does not read, and the node keeps nothing more for it', async () => {
    const database = await createDatabase();
    const [slow, quick] = [await followSync(database), await followSync(database)];
    for (let count = 0; count < 12; count++) {
      await edit(`${database}/b${count}`, { text: 'x'.repeat(100_000) });
      await quick.batch();
    }
    let batches = 0;
    while ((await slow.next()) !== 'name') batches += 1;
    expect(batches).toBeLessThan(6);
    const metrics = await (await node.fetch('/metrics', { headers: admin })).text();
    expect(metrics).toMatch(/^tercet_news_batches_total\{sent="name"\} [1-9]/m);
  });
});

describe('no batch follows the end of a right', () => {
  const changeUser = (user: string, fields: object) => edit(`_users/org.couchdb.user:${user}`, fields);
  test.each<[string, (user: string, database: string) => Promise<unknown>]>([
    ['another `_security`', (_, database) => send(`PUT /${database}/_security`, { members: { names: ['other'] } })],
    ['a lost role', (user) => changeUser(user, { roles: [] })],
    ['a new password', (user) => changeUser(user, { password: 'another' })],
    ['a deleted account', (user) => changeUser(user, { _deleted: true })],
  ])('%s', async (_, end) => {
    const [user, database] = [await createUser(), await createDatabase()];
    const news = await followSync(database, { login: loginOf(user) });
    await edit(`${database}/a`);
    await news.batch();
    await end(user, database);
    await edit(`${database}/a`);
    // The node cuts the connection of an account that has ended.
    expect(await news.next().catch(() => 'end')).toBeTypeOf('string');
  });

  async function cookieOf(name: string, former: Login = {}, at = node) {
    const { headers } = await ask(at, 'POST /_session', { name, password: 'secret' }, former);
    return { cookie: headers.get('set-cookie')!.split(';')[0]! };
  }

  test.each([
    ['an expired token', async () => ({ authorization: `Bearer ${tokenFor('anna', ['staff'])}` }), 3_601_000],
    ['a session that has to be renewed', async () => cookieOf(await createUser()), 400 * 86_400_000],
  ])('%s ends the connection', async (_, signIn, ms) => {
    const database = await createDatabase();
    const news = await followSync(database, { login: await signIn() });
    await edit(`${database}/a`);
    await news.batch();
    moveClock(ms);
    await edit(`${database}/a`);
    expect([await news.next(), await news.next()]).toEqual(['name', 'end']);
  });

  test.each([
    ['a sign-out', (login: Login) => ask(node, 'DELETE /_session', undefined, login)],
    ['the sign-in of another person', async (login: Login) => cookieOf(await createUser(), login)],
  ])('%s ends the connections of that cookie, and no others', async (_, end) => {
    const [user, database] = [await createUser(), await createDatabase()];
    const login = await cookieOf(user);
    const news = await followSync(database, { login });
    const logins = [loginOf(user), await cookieOf(await createUser())];
    const others = await Promise.all(logins.map((other) => followSync(database, { login: other })));
    await end(login);
    await edit(`${database}/a`);
    expect(await news.next()).toBe('name');
    expect(await news.next()).toBe('end');
    for (const other of others) await other.batch();
  });

  test('a sign-out at one node ends the connection at another one', async (context) => {
    const admins = { admins: { admin: 'secret' }, passwordIterations: 10 };
    const [first, second] = await openNodes(context, [admins, admins], '/notes', admin);
    const login = await cookieOf('admin', {}, first);
    const news = await follow([{ database: 'notes', format: 'changes' }], { login }, second);
    await ask(first, 'DELETE /_session', undefined, login);
    // The answer does not wait for the other node.
    const editUntilEnd = () => edit('notes/a', undefined, first).then(news.next);
    await expect.poll(editUntilEnd, { timeout: 10_000 }).toBe('end');
  });

  test('batches do not put off the `timeout`', async () => {
    const database = await createDatabase();
    const news = await followSync(database, { query: 'timeout=50' });
    do await edit(`${database}/a`);
    while ((await news.next()) !== 'end');
  });
});

test.each([
  [{ subscriptions: [] }, '`subscriptions` must be a string'],
  [{ subscriptions: '[' }, 'JSON'],
  [{ first_batches: 1 }, '`first_batches` must be'],
])('a wrong request is refused (%#)', async (fields, reason) => {
  const { json } = await ask(node, 'POST /_news', { databases: ['a'], ...fields });
  expect(json).toEqual({ error: 'bad_request', reason: expect.stringContaining(reason) });
});

test.each([
  [{}, 'must be a list'],
  [Array(1_001).fill({ database: 'a' }), 'at most 1000'],
  [['a'], '`subscriptions[0]` must be a JSON object'],
  [[{ database: 'a' }, { database: 'b' }], '`subscriptions[1].database` must be one of `databases`'],
  [[{ database: 'a', format: 'rows' }], '.format` must be'],
  [[{ database: 'a', include_docs: 1 }], '.include_docs` must be'],
  [[{ database: 'a', other_ids: 'yes' }], '.other_ids` must be'],
])('wrong subscriptions are refused (%#)', async (subscriptions, reason) => {
  const { json } = await ask(node, 'POST /_news', { databases: ['a'], subscriptions: JSON.stringify(subscriptions) });
  expect(json).toEqual({ error: 'bad_request', reason: expect.stringContaining(reason) });
});

test('three nodes: a cursor fits all replicas of a log and no other, and a merged edit takes 400 bytes', async (context) => {
  const nodes = await openNodes(context, alone, '/logged?strategy=single-leader');
  await create(nodes, '/merged?strategy=multi-leader&resolver=merge');
  await create(nodes, '/placed?strategy=leaderless&n=1');
  const editEverywhere = async (database: string, at: TercetNode, fields?: object) => {
    await edit(`${database}/card-7`, fields, at, {});
    const revisionAt = async (each: TercetNode) => (await ask(each, `GET /${database}/card-7`)).json._rev;
    await vi.waitUntil(async () => new Set(await Promise.all(nodes.map(revisionAt))).size === 1, { interval: 5 });
  };
  const outcomes = async (database: string) => {
    for (const at of nodes) await editEverywhere(database, at);
    const device = new ModelDevice(database);
    await device.pull(nodes[0], {});
    const { cursor } = device;
    const all = await Promise.all(nodes.map((at) => follow([device.subscription], { login: {} }, at)));
    await editEverywhere(database, nodes[1]);
    const lines = await Promise.all(all.map((news) => news.next()));
    return lines.map((line) => (typeof line === 'string' ? line : line.stream === cursor?.stream));
  };
  expect(await outcomes('logged')).toEqual([true, true, true]);
  expect(await outcomes('merged')).toEqual([true, false, false]);
  expect((await outcomes('placed')).toSorted()).toEqual(['name', 'name', true]);

  const news = await follow([{ database: 'merged', format: 'sync' }], { login: {} }, nodes[0]);
  const sizes = [];
  for (const at of nodes) {
    await editEverywhere('merged', at);
    const batch = await news.batch();
    sizes.push(batch.bytes + 'fff\r\n\r\n'.length);
  }
  // The rest is for the name of a user.
  expect(Math.max(...sizes)).toBeLessThanOrEqual(375);
});

test('regions: a cursor fits the nodes of its region, and batches bring the edits of another one', async (context) => {
  const [east, ...west] = await openNodes(context, inRegions, '/notes?strategy=multi-leader');
  await edit('notes/a', { n: 1 }, east, {});
  for (const at of west) await until(async () => (await ask(at, 'GET /notes/a')).status === 200);
  const device = new ModelDevice('notes');
  await device.pull(west[0], {});
  const all = await Promise.all([east, ...west].map((at) => follow([device.subscription], { login: {} }, at)));
  await edit('notes/a', { n: 2 }, east, {});
  const batches = await Promise.all(all.map((news) => news.batch()));
  expect(batches.toReversed().map((batch) => device.take(batch))).toEqual(['applied', 'known', 'gap']);
});
