/** The people of an identity provider in a cluster of three nodes, with and without regions. The tests of a cluster build on each other. */

import { once } from 'node:events';
import { request } from 'node:http';
import PouchDB from 'pouchdb';
import memoryAdapter from 'pouchdb-adapter-memory';
import { createRxDatabase } from 'rxdb';
import { replicateCouchDB } from 'rxdb/plugins/replication-couchdb';
import { getRxStorageMemory } from 'rxdb/plugins/storage-memory';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { openNode, type TercetNode } from '../../src/node.ts';
import { connect, connectReplicas, type TokenSource } from '../../src/sdk/client/client.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { perUserDatabaseNameOf } from '../../src/server/per-user/ownership.ts';
import { testProvider } from '../../src/testing.ts';
import { openEditor } from '../end-to-end/live-editors.ts';
import { type IdentityProvider, openIdentityProvider, signingKey } from '../network/identity-provider.ts';
import { freePorts } from '../network/ports.ts';
import { casesOfRun } from '../runner/cases.ts';
import { TestClock } from '../support/test-clock.ts';
import { ask } from './node-requests.ts';

PouchDB.plugin(memoryAdapter);

const minuteMs = 60_000;
const root = { authorization: `Basic ${btoa('root:word')}` };
const bearer = (token: string) => ({ authorization: `Bearer ${token}` });

/** Minutes that pass at once: they move the wall clock of all nodes, and fire their timers of over three minutes. */
const skipped = new TestClock();
const { after, now } = systemClock;
const nowMs = () => now() + skipped.now();
function takeClock(): void {
  vi.spyOn(systemClock, 'now').mockImplementation(nowMs);
  vi.spyOn(systemClock, 'after').mockImplementation((ms, work) =>
    ms > 3 * minuteMs ? skipped.after(ms, work) : after(ms, work),
  );
}
beforeEach(takeClock);

describe.each(casesOfRun<[string, string[]]>([['with regions', ['east', 'east', 'west']]], [['without regions', []]]))(
  'a cluster %s',
  (title, regions) => {
    let provider: IdentityProvider;
    let nodes: TercetNode[];
    const admin = (line: string, body?: unknown) => ask(nodes[0]!, line, body, root);
    const as = async (sub: string, claims: object = {}) =>
      bearer(await provider.token({ sub, roles: ['staff'], ...claims }));
    const everywhere = (line: string, headers: Record<string, string>) =>
      Promise.all(nodes.map(async (node) => (await ask(node, line, undefined, headers)).status));

    /** A node takes a jump for a fault of its clock until the provider's next answer, which is due after five minutes. */
    async function pass(minutes: number): Promise<void> {
      skipped.jump(minutes * minuteMs);
      const ended = await as('anna', { exp: nowMs() / 1_000 - 61 });
      await expect.poll(() => everywhere('GET /', ended)).toEqual([401, 401, 401]);
    }

    /** A database for the staff. A leaderless one has no replica on one node. */
    async function create(kind: string, strategy: string): Promise<string> {
      const name = `${kind}-${strategy}`;
      await admin(`PUT /${name}?strategy=${strategy}${strategy === 'leaderless' ? '&n=2' : ''}`);
      await admin(`PUT /${name}/_security`, { members: { roles: ['staff'] } });
      const staff = await as('anna');
      await expect.poll(() => everywhere(`GET /${name}`, staff)).toEqual([200, 200, 200]);
      return name;
    }

    beforeAll(async () => {
      takeClock();
      provider = await openIdentityProvider(nowMs);
      const ports = await freePorts(3);
      const shared = {
        memory: true,
        peers: Object.fromEntries(ports.map((port, at) => [`n${at}`, `http://127.0.0.1:${port}`])),
        admins: { root: 'word' },
        secret: 'the secret of the cluster',
        providers: provider.providers,
        perUser: true,
        logLevel: 'silent',
      } as const;
      nodes = await Promise.all(
        ports.map((port, at) =>
          openNode({
            ...shared,
            passwordIterations: 10,
            name: `n${at}`,
            listen: `${port}`,
            ...(regions[at] && { region: regions[at] }),
          }),
        ),
      );
      await vi.waitFor(async () => expect(await everywhere('GET /_users', root)).toEqual([200, 200, 200]), 20_000);
      if (regions.length === 0) return;
      // A node that enters its region replaces its databases, which would cut the feeds of a test.
      const checks = async () => (await ask(nodes[1]!, 'GET /readyz?verbose')).json.checks;
      await vi.waitFor(async () => expect(await checks()).toMatchObject({ region: 'ok' }), 20_000);
      await admin('PUT /first?strategy=multi-leader');
      await admin('PUT /first/entry', {});
      await vi.waitFor(async () => expect(await everywhere('GET /first/entry', root)).toEqual([200, 200, 200]), 20_000);
    });
    afterAll(async () => {
      await Promise.all(nodes.map((node) => node.close()));
      provider.close();
    });

    test.each(replicationStrategyNames)('shows a %s validation the same person at every node', async (strategy) => {
      const name = await create('rules', strategy);
      const rule = 'function (doc, old, user) { throw { forbidden: JSON.stringify([user.name, user.roles]) }; }';
      await admin(`PUT /${name}/_design/rules`, { validate_doc_update: rule });
      const anna = await as('안나', { roles: ['staff', '_admin'] });
      const reasons = () =>
        Promise.all(
          nodes.flatMap((node) => [
            ask(node, `POST /${name}`, {}, anna).then(({ json }) => json.reason),
            ask(node, `POST /${name}/_bulk_docs`, { docs: [{}] }, anna).then(({ json }) => json[0].reason),
          ]),
        );
      await expect.poll(reasons).toEqual(Array(6).fill('["auth:안나",["staff"]]'));
    });

    test.each(replicationStrategyNames)(
      'gives a person a private %s database at the first request',
      async (strategy) => {
        const set = (name: string, value: string) => admin(`PUT /_node/_local/_config/couch_peruser/${name}`, value);
        await set('strategy', strategy);
        await set('member_only', 'false');
        const [own, other] = [await as(strategy), await as('other')];
        const path = `/${perUserDatabaseNameOf('userdb-', `auth:${strategy}`)}`;
        const rights = async () => (await admin(`GET ${path}/_security`)).json;
        expect(await everywhere(`GET ${path}`, other)).toEqual([404, 404, 404]);
        // This name ends like the person's own, and belongs to somebody else.
        expect(await everywhere(`GET /${perUserDatabaseNameOf('userdb-', `xauth:${strategy}`)}`, own)).toEqual([
          404, 404, 404,
        ]);
        const first = await Promise.all(nodes.map((node) => ask(node, `POST ${path}`, {}, own)));
        expect(first.map(({ json }) => json.ok)).toEqual([true, true, true]);
        expect((await admin(`GET ${path}`)).json.replication.strategy).toBe(strategy);
        expect((await rights()).admins.names).toEqual([`auth:${strategy}`]);
        expect(await everywhere(`GET ${path}`, other)).toEqual([403, 403, 403]);
        expect((await admin('GET /_users/_all_docs')).json.rows).toEqual([]);

        await set('member_only', 'true');
        await expect.poll(() => everywhere(`GET ${path}`, own).then(rights)).toMatchObject({ admins: { names: [] } });
        await admin(`PUT ${path}/_security`, { admins: { roles: ['_admin'] }, members: { roles: ['_admin'] } });
        await expect.poll(() => everywhere(`GET ${path}`, own)).toEqual([403, 403, 403]);
        expect((await admin(`DELETE ${path}`)).status).toBe(200);
        await expect.poll(() => everywhere(`GET ${path}`, own)).toEqual([200, 200, 200]);
        expect((await ask(nodes[1]!, `GET ${path}`, undefined, own)).json.doc_count).toBe(0);
      },
    );

    test("holds a person to the size of users' databases", async () => {
      await admin('PUT /_node/_local/_config/couch_peruser/strategy', 'single-leader');
      await admin('PUT /_node/_local/_config/couch_peruser/bytes_max', '100000');
      const [path, own] = [`/${perUserDatabaseNameOf('userdb-', 'auth:large')}`, await as('large')];
      const write = async (length: number) =>
        (await ask(nodes[2]!, `POST ${path}`, { text: 'x'.repeat(length) }, own)).status;
      expect([await write(100), await write(200_000)]).toEqual([201, 507]);
    });

    test('ends feeds and editors five minutes after their token, and lets an upload finish', async () => {
      const names = await Promise.all(replicationStrategyNames.map((strategy) => create('lasting', strategy)));
      const headers = await as('anna');
      const ends: unknown[] = [];
      const ports = names.flatMap((name) => nodes.map((node) => ({ name, node })));
      const texts = await Promise.all(
        ports.map(async ({ name, node }) => {
          const feed = { name, node: node.name, text: '' };
          const answer = await node.fetch(`/${name}/_changes?feed=continuous&heartbeat=true`, { headers });
          void (async () => {
            for await (const chunk of answer.body!) feed.text += Buffer.from(chunk);
            ends.push(Object.keys(JSON.parse(feed.text.trim().split('\n').at(-1)!))[0]);
          })().catch((error: unknown) => ends.push(`${name} at ${node.name}: ${error}`));
          return feed;
        }),
      );
      const body = JSON.stringify({ databases: names });
      const news = await nodes[1]!.fetch('/_news?heartbeat=true', { method: 'POST', headers, body });
      void news.text().then(() => ends.push('news'));
      const page = `/${names[0]}/_collaborate/page`;
      const { token } = (await ask(nodes[0]!, `POST ${page}`, {}, headers)).json;
      for (const { url } of nodes) {
        const socket = new WebSocket(`${url.replace('http', 'ws')}${page}?token=${token}`);
        await once(
          socket.on('close', (code) => ends.push(code)),
          'open',
        );
      }
      const upload = request(`${nodes[2]!.url}/${names[0]}/photo/file`, {
        method: 'PUT',
        headers: { ...headers, expect: '100-continue' },
        agent: false,
      });
      onTestFinished(() => void upload.destroy());
      await once(upload, 'continue');

      await pass(14);
      expect(await everywhere(`GET /${names[0]}`, headers)).toEqual([401, 401, 401]);
      for (const name of names) await admin(`PUT /${name}/late`, {});
      await expect.poll(() => texts.filter(({ text }) => !text.includes('"late"'))).toEqual([]);
      expect(ends).toEqual([]);
      skipped.jump(minuteMs);
      await expect.poll(() => ends.toSorted()).toEqual([1012, 1012, 1012, ...ports.map(() => 'last_seq'), 'news']);
      const [answer] = await once(upload.end('content'), 'response');
      expect(answer.resume().statusCode).toBe(201);
    });

    test("lets a person edit live with an editor's token, until the name leaves `_security`", async () => {
      const name = await create('live', 'single-leader');
      await admin(`PUT /${name}/_security`, { members: { names: ['auth:anna'] } });
      const { token } = (await ask(nodes[1]!, `POST /${name}/_collaborate/page`, {}, await as('anna'))).json;
      const refusalOf = async (id: string, text: string) => {
        const socket = new WebSocket(`${nodes[2]!.url.replace('http', 'ws')}/${name}/_collaborate/${id}?token=${text}`);
        return String((await once(socket, 'error'))[0]);
      };
      const boss = Buffer.from(JSON.stringify(['auth:anna', ['boss'], nowMs()])).toString('base64url');
      expect(await refusalOf('other', token)).toContain('401');
      expect(await refusalOf('page', token.replace(/\.[^.]+/, `.${boss}`))).toContain('401');
      const editor = openEditor(nodes[2]!.url, name, 'page', { params: { token } });
      onTestFinished(() => editor.close());
      const codes: unknown[] = [];
      editor.provider.on('connection-close', (event) => codes.push(event?.code));
      editor.text.insert(0, 'tea');
      await expect.poll(async () => (await admin(`GET /${name}/page`)).json.text).toBe('tea');
      await admin(`PUT /${name}/_security`, { members: { names: ['auth:ben'] } });
      await expect.poll(() => codes).toContain(4403);
    });

    test('loses no edit of any client through ten tokens and a rotation', async () => {
      const newToken = () => provider.token({ roles: ['staff'], exp: Math.floor(nowMs() / 1_000) + 360 });
      let present = await newToken();
      let renewals = 0;
      /** Keeps its token until a node refuses it. */
      const keeping =
        (kept = present): TokenSource =>
        ({ fresh }) => {
          if (fresh) [kept, renewals] = [present, renewals + 1];
          return kept;
        };
      const names = await Promise.all(replicationStrategyNames.map((strategy) => create('sync', strategy)));
      const urls = nodes.map(({ url }) => url);
      const groups = await Promise.all(
        names.map(async (name) => [
          pouch(`${title} ${name}`, `${urls[0]}/${name}`, () => present),
          await rx(`r${regions.length}-${name}`, `${urls[1]}/${name}`, () => present),
          client(urls.toReversed(), name, keeping()),
          await device(urls.slice(1), name, keeping()),
        ]),
      );
      await admin('PUT /carts?strategy=leaderless&n=3');
      await admin('PUT /carts/_security', { members: { roles: ['staff'] } });
      await expect.poll(() => everywhere('GET /carts', bearer(present))).toEqual([200, 200, 200]);
      const carts = connectReplicas({ ...urls } as Record<number, string>, { token: keeping() }).database('carts');
      const written: string[] = [];
      for (let round = 0; round < 10; round++) {
        if (round === 4) provider.keys.push(signingKey());
        if (round === 6) provider.keys.shift();
        await pass(5);
        present = await newToken();
        written.push(...groups[0]!.map((_, at) => `${round}-${at}`));
        await Promise.all(groups.flatMap((group) => group.map(({ put }, at) => put(`${round}-${at}`))));
        const all = () => Promise.all(groups.flat().map(async ({ ids }) => (await ids()).toSorted()));
        await expect.poll(all).toEqual(groups.flat().map(() => written));
        await carts.put({ _id: `cart${round}` });
        expect((await carts.get(`cart${round}`)).document).toBeDefined();
        await carts.settled();
      }
      expect(renewals).toBeGreaterThanOrEqual(7 * 5);
    }, 120_000);

    test('signs a new person in at a node that is cut off', async () => {
      const name = await create('alone', 'multi-leader');
      await Promise.all(nodes.slice(0, 2).map((node) => node.close()));
      expect((await ask(nodes[2]!, `PUT /${name}/note`, {}, await as('newcomer'))).status).toBe(201);
    });
  },
);

interface Syncing {
  put(id: string): Promise<unknown>;
  ids(): Promise<readonly string[]> | readonly string[];
}

function pouch(name: string, url: string, token: () => string): Syncing {
  const local = new PouchDB(name, { adapter: 'memory' });
  const remote = new PouchDB(url, {
    fetch(address: string, init: RequestInit) {
      (init.headers as Headers).set('Authorization', `Bearer ${token()}`);
      return PouchDB.fetch(address, init);
    },
  });
  const sync = local.sync(remote, { live: true, retry: true });
  onTestFinished(async () => {
    sync.cancel();
    await sync;
  });
  return {
    put: (_id) => local.put({ _id }),
    ids: async () => (await local.allDocs()).rows.map(({ id }) => id),
  };
}

async function rx(name: string, url: string, token: () => string): Promise<Syncing> {
  const database = await createRxDatabase({ name, storage: getRxStorageMemory(), multiInstance: false });
  const properties = { id: { type: 'string', maxLength: 100 } };
  const { notes } = await database.addCollections({
    notes: { schema: { version: 0, primaryKey: 'id', type: 'object', properties } },
  });
  const state = replicateCouchDB({
    replicationIdentifier: name,
    collection: notes!,
    url: `${url}/`,
    fetch: (address, init) => fetch(address, { ...init, headers: { ...init?.headers, ...bearer(token()) } }),
    live: true,
    retryTime: 100,
    pull: {},
    push: {},
  });
  onTestFinished(async () => {
    await state.cancel();
    await database.close();
  });
  return {
    put: (id) => notes!.insert({ id }),
    ids: async () => (await notes!.find().exec()).map(({ id }) => id),
  };
}

function client(urls: readonly string[], name: string, token: TokenSource): Syncing {
  const notes = connect(urls, { token }).database(name);
  const [seen, stop] = [new Set<string>(), new AbortController()];
  const following = (async () => {
    for await (const { id } of notes.changes({ live: true, signal: stop.signal })) seen.add(id);
  })();
  onTestFinished(() => {
    stop.abort();
    return following;
  });
  return { put: (_id) => notes.put({ _id }), ids: () => [...seen] };
}

async function device(urls: readonly string[], name: string, token: TokenSource): Promise<Syncing> {
  const tercet = openDevice(urls, { token, storage: memoryStorage() });
  onTestFinished(() => tercet.close());
  await tercet.signIn();
  const notes = tercet.database(name);
  return {
    put: (_id) => notes.put({ _id }),
    ids: async () => (await notes.find({}).page()).documents.map(({ _id }) => _id),
  };
}

describe('one node', () => {
  const { providers, tokenFor } = testProvider();
  const as = (sub: string, roles: string[] = []) => bearer(tokenFor(sub, roles, { exp: nowMs() / 1_000 + 60 }));
  const userOf = (name: string) => ({ name, type: 'user', roles: [], password: 'word' });
  async function open(options: object): Promise<TercetNode> {
    const node = await openNode({
      memory: true,
      listen: false,
      logLevel: 'silent',
      admins: { root: 'word' },
      ...options,
    });
    onTestFinished(() => node.close());
    await expect.poll(async () => (await ask(node, 'GET /_users', undefined, root)).status).toBe(200);
    return node;
  }

  test('takes a token before a cookie, never as nobody, and gives no cookie for it', async () => {
    const node = await open({ providers, corsOrigins: ['https://app.example'] });
    const signedIn = await ask(node, 'POST /_session', { name: 'root', password: 'word' });
    const page = {
      cookie: signedIn.headers.get('set-cookie')!.split(';')[0]!,
      origin: 'https://app.example',
    };
    const { headers, json } = await ask(node, 'GET /_session', undefined, {
      ...page,
      ...as('anna', ['_admin']),
    });
    expect(json).toMatchObject({ userCtx: { name: 'test:anna', roles: [] }, info: { authenticated: 'jwt' } });
    expect(headers.get('set-cookie')).toBeNull();
    for (const authorization of ['Bearer', 'bearer  a.b.c']) {
      const refused = await ask(node, 'GET /', undefined, { ...page, authorization });
      expect([refused.status, refused.headers.get('access-control-allow-origin')]).toEqual([401, page.origin]);
    }
    const statuses = ['GET /_all_dbs', 'GET /metrics'].map(async (line) => {
      return (await node.fetch(line.slice(4), { headers: as('anna', ['_admin', '_metrics']) })).status;
    });
    expect(await Promise.all(statuses)).toEqual([401, 200]);
  });

  test("lets nobody sign up under the name of a provider's person", async () => {
    const node = await open({ providers, signUp: true });
    expect((await ask(node, 'PUT /_users/org.couchdb.user:test:anna', userOf('test:anna'))).status).toBe(403);
  });

  test("with plain names refuses sign-ups and admins' names, and lets no token set a password", async () => {
    const node = await open({ providers: { test: { ...providers.test, plain_names: true } } });
    await ask(node, 'PUT /_node/_local/_config/couchdb/users_db_security_editable', 'true', root);
    expect((await ask(node, 'PUT /_users/_security', {}, root)).status).toBe(200);
    const path = '/_users/org.couchdb.user:anna';
    expect((await ask(node, `PUT ${path}`, userOf('anna'))).status).toBe(401);
    const { rev } = (await ask(node, `PUT ${path}`, userOf('anna'), root)).json;
    expect((await ask(node, `PUT ${path}`, { ...userOf('anna'), _rev: rev }, as('anna'))).status).toBe(403);
    const ben = as('ben');
    const session = async (headers: Record<string, string>) =>
      (await ask(node, 'GET /_session', undefined, headers)).json;
    expect((await session(ben)).userCtx.name).toBe('ben');
    await ask(node, 'PUT /_node/_local/_config/admins/ben', 'word', root);
    for (const admin of [as('root'), ben]) expect((await session(admin)).reason).toContain('server admin');
  });
});
