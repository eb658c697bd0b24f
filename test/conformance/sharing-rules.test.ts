/** The rules of shared databases that are the same in every strategy: templates, lists, accounts, limits, failures and backups. */

import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { limits } from '../../src/core/config/config.ts';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { failure } from '../../src/core/errors/errors.ts';
import { ClusterNode } from '../../src/replication/cluster/cluster.ts';
import { DocumentIdLocks } from '../../src/replication/log/writes/document-id-locks.ts';
import { connect, connectReplicas } from '../../src/sdk/client/client.ts';
import { UserDatabaseProvisioner } from '../../src/server/per-user/user-database-provisioner.ts';
import { DeletedAccountCleanup } from '../../src/server/sharing/deleted-account-cleanup.ts';
import { Database } from '../../src/storage/database/database.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { openEditor } from '../end-to-end/live-editors.ts';
import { eventually, openWorld } from './replication-world.ts';
import { databaseName, openSharingWorld, type SharingWorld, sha256 } from './sharing-world.ts';

const waitOptions = { timeout: 15_000 };
const three = [undefined, undefined, undefined];
let world: SharingWorld;

beforeAll(async () => {
  world = await openSharingWorld(three, { perUser: true, signUp: true });
});
afterAll(() => world.close());

async function ownWorld(...args: Parameters<typeof openSharingWorld>): Promise<SharingWorld> {
  const own = await openSharingWorld(...args);
  onTestFinished(own.close);
  return own;
}

async function shared(template = 'multi-leader') {
  const anna = world.person();
  return { anna, db: await world.create(anna, template) };
}

function clientOf(who: string, send = fetch) {
  const token = () => world.loginOf(who).authorization.slice('Bearer '.length);
  return connect(world.nodes[0]!.url, { token, fetch: send });
}

const userDatabase = (name: string) => `userdb-${Buffer.from(name).toString('hex')}`;

/**
 * Holds the next change of a database's `_security` just before the leader logs it, and begins `rival` then. The change goes on when
 * the rival waits for the database, or has stored a `_security` of its own.
 */
function duringNextChange<Result>(db: string, rival: () => Promise<Result>): Promise<Result> {
  const { setSecurity } = Database.prototype;
  const [locking, storing] = [
    vi.spyOn(DocumentIdLocks.prototype, 'acquire'),
    vi.spyOn(Database.prototype, 'setSecurity'),
  ];
  onTestFinished(() => [locking, storing].forEach((spy) => void spy.mockRestore()));
  let changes = 0;
  return new Promise((resolve) => {
    storing.mockImplementation(async function (this: Database, security) {
      if (this.name === db && ++changes === 1) {
        locking.mockClear();
        resolve(rival());
        await vi.waitUntil(() => changes > 1 || locking.mock.calls.some(([[id]]) => id === db), waitOptions);
      }
      return setSecurity.call(this, security);
    });
  });
}

describe('templates', () => {
  test.each([
    ['list', {}, '_design/'],
    ['_design/Big', {}, 'a-z'],
    ['_design/list', { byte_max: 1 }, 'did you mean bytes_max'],
    ['_design/list', { bytes_max: -1 }, 'bytes_max'],
    ['_design/list', { creators: 'staff' }, 'creators'],
    ['_design/list', { replication: { strategy: 'many' } }, 'strategy'],
    ['_design/list', { replication: { resolver: 'siblings' } }, 'resolver'],
    ['_design/list', { validate_doc_update: 'function (' }, 'validate_doc_update'],
    ['_design/userdb', { databases_max: 1 }, 'databases_max'],
    ['_design/userdb', { replication: { strategy: 'leaderless' } }, 'only `fields`'],
  ])('%s with %j is refused', async (id, body, cause) => {
    const answer = await world.as('root', `PUT /_templates/${id}`, body);
    expect(answer).toMatchObject({ status: 400, json: { reason: expect.stringContaining(cause) } });
  });

  test('are for server admins alone', async () => {
    const anna = world.person();
    for (const line of ['GET /_templates/_design/leaderless', 'GET /_templates/_all_docs', 'DELETE /_templates'])
      expect(await world.status(anna, line), line).toBe(401);
    expect(await world.status(anna, 'PUT /_templates/_design/own', {})).toBe(401);
  });

  test('limit who creates databases and how many, also for requests at the same moment', async () => {
    await world.setTemplate('team', {
      creators: ['staff'],
      databases_max: 2,
      replication: { strategy: 'multi-leader', resolver: 'merge' },
    });
    const [anna, ben] = [world.person(['staff']), world.person(['guest'])];
    expect(await world.status(ben, `PUT /${databaseName('team', ben)}`)).toBe(403);
    expect(await world.status(anna, `PUT /${databaseName('unknown', anna)}`)).toBe(404);
    expect([
      await world.status(anna, 'PUT /plain'),
      await world.status(undefined, `PUT /${databaseName('team', '')}`),
    ]).toEqual([401, 401]);
    const create = () => world.status(anna, `PUT /${databaseName('team', anna)}`);
    expect((await Promise.all([create(), create(), create(), create()])).sort()).toEqual([201, 201, 403, 403]);
    const [{ name }] = (await world.must(anna, 'GET /_shared')).databases;
    expect((await world.must(anna, `GET /${name}`)).replication.resolver).toBe('merge');
    await world.must(anna, `DELETE /${name}`);
    expect(await create()).toBe(201);
  });

  test('keep nodes from merging while they have a function', async () => {
    const replication = { strategy: 'multi-leader', resolver: 'merge' };
    await world.setTemplate('merging', { replication, validate_doc_update: 'function () {}' });
    const { anna, db } = await shared('merging');
    const [node] = world.nodes;
    const docs = ['a', 'b'].map((side) => ({ _id: 'milk', _rev: `1-${side.repeat(32)}`, [side]: 1 }));
    await world.must(anna, `POST /${db}/_bulk_docs`, { docs, new_edits: false }, node);
    await node!.databases.get(db).conflictsSettled();
    const read = () => world.must(anna, `GET /${db}/milk?conflicts=true`, undefined, node);
    expect((await read())._conflicts).toHaveLength(1);
    await world.setTemplate('merging', { replication });
    await expect.poll(read, waitOptions).toMatchObject({ a: 1, b: 1 });
  });

  test('`userdb` gives its size, its function and its `fields` to the databases of users', async () => {
    const anna = world.person();
    const write = (id: string, body: object) => world.status(anna, `PUT /${userDatabase(anna)}/${id}`, body);
    const long = { text: 'x'.repeat(30_000) };
    await world.setTemplate('userdb', {
      bytes_max: 20_000,
      replication: { fields: { votes: 'counter' } },
      validate_doc_update: 'function (doc) { if (!doc.text) throw { forbidden: "no" } }',
    });
    expect([await write('a', {}), await write('b', long), await write('c', { text: 1 })]).toEqual([403, 507, 201]);
    const settings = await world.must(anna, `GET /${userDatabase(anna)}/_replication`);
    expect(settings).toMatchObject({ resolver: 'merge', fields: { votes: 'counter' } });
    expect((await world.must(anna, 'GET /_shared')).templates).not.toContain('userdb');
    expect(await world.status(anna, `PUT /${databaseName('userdb', anna)}`)).toBe(401);
    await world.setTemplate('userdb', undefined);
    expect([await write('a', {}), await write('b', long)]).toEqual([201, 201]);
  });

  test('a person can use a new database with `fields` at every node, before the leader has finished it', async () => {
    await world.setTemplate('userdb', { replication: { fields: { votes: 'counter' } } });
    onTestFinished(() => world.setTemplate('userdb', undefined));
    const anna = world.person();
    const write = (node = world.nodes[0]) => world.status(anna, `POST /${userDatabase(anna)}`, {}, node);
    const { setSecurity } = Database.prototype;
    let early: number[] = [];
    const storing = vi.spyOn(Database.prototype, 'setSecurity');
    onTestFinished(() => storing.mockRestore());
    storing.mockImplementationOnce(async function (this: Database, security) {
      await world.caughtUp();
      early = await Promise.all(world.nodes.map(write));
      return setSecurity.call(this, security);
    });
    expect([await write(), ...early]).toEqual([201, 201, 201, 201]);
  });

  test('a person gets a database whose creation broke off, although an admin has compacted it since', async () => {
    const anna = world.person();
    const storing = vi.spyOn(Database.prototype, 'setSecurity');
    onTestFinished(() => storing.mockRestore());
    storing.mockImplementationOnce(async () => {
      await world.must('root', `POST /${userDatabase(anna)}/_compact`, {});
      throw failure('service_unavailable');
    });
    expect(await world.status(anna, `POST /${userDatabase(anna)}`, {})).toBe(201);
    expect(storing.mock.settledResults).toMatchObject([{ value: { code: 'service_unavailable' } }]);
  });
});

describe('requests', () => {
  test.each([
    ['PUT _invitations/short', { right: 'read' }, 'SHA-256'],
    [`PUT _invitations/${sha256('')}`, {}, '`right`'],
    [`PUT _invitations/${sha256('')}`, { right: 'admin' }, '`right`'],
    [`PUT _invitations/${sha256('')}`, { right: 'read', days: 31 }, '`days`'],
    [`PUT _invitations/${sha256('')}`, { right: 'read', uses: 0 }, '`uses`'],
    [`PUT _invitations/${sha256('')}`, { right: 'read', day: 1 }, 'did you mean days'],
    ['PUT _people', { right: 'read' }, 'name'],
    ['POST _join', { secret: 7 }, '`secret`'],
  ])('%s with %j names its mistake', async (line, body, cause) => {
    const { anna, db } = await shared();
    const answer = await world.as(anna, line.replace(' ', ` /${db}/`), body);
    expect(answer).toMatchObject({ status: 400, json: { reason: expect.stringContaining(cause) } });
  });

  test('readers have room for the checkpoints of 200 people with five devices each', async () => {
    const { anna, db } = await shared('single-leader');
    const ben = await world.guest(anna, db, 'read');
    // A checkpoint of PouchDB with its whole history has less than 2,000 bytes, and each of these stands for eight.
    const eight = { history: 'x'.repeat(16_000) };
    await Promise.all(Array.from({ length: 125 }, (_, at) => world.must(ben, `PUT /${db}/_local/${at}`, eight)));
  });

  test('a repeated invitation does not revive one that is used up', async () => {
    const [{ anna, db }, ben, cleo] = [await shared(), world.person(), world.person()];
    const secret = await world.invite(anna, db, { right: 'write' });
    await world.must(ben, `POST /${db}/_join`, { secret });
    const repeat = await world.must(anna, `PUT /${db}/_invitations/${sha256(secret)}`, { right: 'write' });
    expect([repeat.uses, await world.status(cleo, `POST /${db}/_join`, { secret })]).toEqual([0, 403]);
  });

  test('the removal of a name without a right gets 404, and still ends the invitations', async () => {
    const [{ anna, db }, ben] = [await shared(), world.person()];
    const secret = await world.invite(anna, db, { right: 'write', uses: 2 });
    await world.must(ben, `POST /${db}/_join`, { secret });
    for (const _ of ['leaving', 'its repeat']) expect(await world.setRight(ben, db, ben, 'none')).toBe(200);
    expect(await world.setRight(anna, db, ben, 'none')).toBe(404);
    expect(await world.status(ben, `POST /${db}/_join`, { secret })).toBe(403);
  });

  test("the client's removal fails for a wrong name, and not after a lost answer", async () => {
    const { anna, db } = await shared();
    const ben = await world.guest(anna, db, 'write');
    let losses = 0;
    const list = clientOf(anna, async (...request) => {
      const answer = await fetch(...request);
      if (request[1]?.method === 'PUT' && losses-- > 0) throw new TypeError('fetch failed');
      return answer;
    }).database(db);
    await expect(list.setRight('ben', 'none')).rejects.toMatchObject({ status: 404 });
    losses = 1;
    await list.setRight(ben, 'none');
    expect([losses, await world.people(db)]).toEqual([-1, { [anna]: 'manage' }]);
  });

  test("the client's `leave` fails when the person keeps the right, and may be repeated", async () => {
    const { anna, db } = await shared();
    const [ben, cleo] = [await world.guest(anna, db, 'write'), world.person()];
    const security = await world.must('root', `GET /${db}/_security`);
    await world.must('root', `PUT /${db}/_security`, { ...security, admins: { names: [cleo] } });
    await expect(clientOf(cleo).database(db).leave()).rejects.toMatchObject({ status: 403 });
    for (const _ of ['leaving', 'its repeat']) await clientOf(ben).database(db).leave();
    expect(await world.people(db)).toEqual({ [anna]: 'manage', [cleo]: 'admin' });
  });

  test('a maker who was removed hears that the database still counts, and is not hers', async () => {
    await world.setTemplate('single', { databases_max: 1 });
    const anna = world.person();
    const client = clientOf(anna);
    const db = await client.newDatabase('single', 'main');
    await world.setRight(await world.guest(anna, db, 'manage'), db, anna, 'none');
    await world.caughtUp();
    await expect(client.newDatabase('single', 'main')).rejects.toThrow('Choose another id');
    await expect(client.newDatabase('single')).rejects.toThrow('were removed from counts too');
  });

  test('a name without its maker, and a promise in place of a name, are told their remedy', async () => {
    const anna = world.person();
    const refusalOf = async (who: string | undefined, name: string) => {
      const { json, status } = await world.as(who, `PUT /${name}`);
      return `${status} ${json.reason}`;
    };
    expect(await refusalOf(anna, 'multi-leader-food')).toContain(databaseName('multi-leader', anna, '{id}'));
    for (const refusal of [refusalOf(anna, 'multi-food'), refusalOf(undefined, 'multi-leader-food')])
      expect(await refusal).toBe('401 You are not a server admin.');
    const unawaited = async () =>
      clientOf(anna)
        .database(Promise.resolve('list') as never)
        .people();
    await expect(unawaited).rejects.toThrow('Await the promise');
  });

  test("changes of one person beyond the limit of a minute get 429, and another person's go on", async () => {
    const [{ anna, db }, eve] = [await shared(), world.person()];
    const attemptJoin = () => world.as(eve, `POST /${db}/_join`, { secret: 'guess' });
    // The leader's minute may end in between.
    const answers = await Promise.all(Array.from({ length: 2 * limits.sharedChangesPerMinuteMax + 1 }, attemptJoin));
    expect(answers.filter(({ status }) => status === 403).length).toBeGreaterThanOrEqual(
      limits.sharedChangesPerMinuteMax,
    );
    expect(answers.find(({ status }) => status === 429)?.headers.get('retry-after')).toMatch(/^\d+$/);
    await world.guest(anna, db, 'read');
  });

  test('a person takes part in a limited number of databases, and can still get a higher right there', async () => {
    const spy = vi.spyOn(limits, 'sharedDatabasesOfPersonMax', 'get').mockReturnValue(2 as never);
    onTestFinished(() => spy.mockRestore());
    const ben = world.person();
    const all = [await shared(), await shared(), await shared()];
    const secrets = await Promise.all(all.map(({ anna, db }) => world.invite(anna, db, { right: 'read' })));
    const statuses = await Promise.all(
      all.map(({ db }, at) => world.status(ben, `POST /${db}/_join`, { secret: secrets[at] })),
    );
    expect(statuses.toSorted()).toEqual([200, 200, 403]);
    expect(await world.status(ben, `PUT /${databaseName('leaderless', ben)}`)).toBe(403);
    const { anna, db } = all[statuses.indexOf(200)]!;
    expect(await world.setRight(anna, db, ben, 'write')).toBe(200);
  });

  test('a lowered writer goes on seeing a live text, and cannot type', async () => {
    const { anna, db } = await shared();
    const ben = await world.guest(anna, db, 'write');
    const [ofAnna, ofBen] = [anna, ben].map((who) =>
      openEditor(world.nodes[0]!.url, db, 'page', { headers: world.loginOf(who) }),
    );
    onTestFinished(() => [ofAnna, ofBen].forEach((editor) => void editor!.close()));
    ofBen!.text.insert(0, 'early');
    await expect.poll(ofAnna!.read, waitOptions).toBe('early');
    await world.setRight(anna, db, ben, 'read');
    await world.caughtUp();
    const refusals = vi.spyOn(console, 'warn').mockReturnValue();
    onTestFinished(() => refusals.mockRestore());
    ofBen!.text.insert(0, 'late ');
    await expect.poll(() => refusals.mock.calls.join(), waitOptions).toContain('not write');
    ofAnna!.text.insert(5, '!');
    await expect.poll(ofBen!.read, waitOptions).toBe('late early!');
    expect(ofAnna!.read()).toBe('early!');
  });
});

test('a live text is stored although the person who typed last, at a follower, has been removed since', async () => {
  const { anna, db } = await shared('single-leader');
  const ben = await world.guest(anna, db, 'write');
  const { leader } = await world.must('root', 'GET /_cluster');
  const { url } = world.nodes.find(({ name }) => name !== leader)!;
  const [ofAnna, ofBen] = [anna, ben].map((who) => openEditor(url, db, 'page', { headers: world.loginOf(who) }));
  onTestFinished(() => [ofAnna, ofBen].forEach((editor) => void editor!.close()));
  ofBen!.text.insert(0, 'accepted');
  await expect.poll(ofAnna!.read, waitOptions).toBe('accepted');
  await world.setRight(anna, db, ben, 'none');
  const stored = async () => JSON.stringify((await world.as(anna, `GET /${db}/page`)).json);
  await expect.poll(stored, waitOptions).toContain('"accepted"');
});

test('a database that only one node has is in no list, whatever its name and its `_security` are', async () => {
  const { anna, db } = await shared();
  const node = world.nodes[0]!;
  const remains = await node.databases.create(`${db}-local-1`);
  await remains.setSecurity(await world.must('root', `GET /${db}/_security`));
  expect((await world.must(anna, 'GET /_shared', undefined, node)).databases).toMatchObject([{ name: db }]);
});

describe('server admins', () => {
  test('give any database readers, by name or role, but not a public one', async () => {
    const [anna, ben] = [world.person(), world.person(['audit'])];
    await world.must('root', 'PUT /ledger');
    const tercet_readers = { roles: ['audit'] };
    expect(await world.status('root', 'PUT /ledger/_security', { tercet_readers })).toBe(400);
    await world.must('root', 'PUT /ledger/_security', { members: { roles: ['staff'] }, tercet_readers });
    expect(await world.setRight('root', 'ledger', anna, 'read')).toBe(200);
    expect(await world.setRight('root', 'ledger', anna, 'manage')).toBe(400);
    for (const who of [anna, ben])
      expect([await world.status(who, 'GET /ledger/_all_docs'), await world.status(who, 'PUT /ledger/a', {})]).toEqual([
        200, 403,
      ]);
    expect(await world.must('root', 'GET /ledger/_people')).toEqual({
      public: false,
      people: [{ name: anna, right: 'read' }],
      roles: [
        { role: 'staff', right: 'write' },
        { role: 'audit', right: 'read' },
      ],
      invitations: [],
    });
  });

  test.each(replicationStrategyNames)(
    'read the maker in the `_security` of a %s database at every node, as soon as it is created',
    async (strategy) => {
      const anna = world.person();
      // A creation is two entries of the log, and a follower is between them for some milliseconds.
      for (let round = 0; round < 5; round += 1) {
        const db = await world.create(anna, strategy);
        const read = world.nodes.map((node) => world.must('root', `GET /${db}/_security`, undefined, node));
        for (const security of await Promise.all(read))
          expect(security).toMatchObject({ tercet_managers: { names: [anna] } });
      }
    },
  );

  test('remove a database admin for good, also while he writes the `_security`', async () => {
    const [{ anna, db }, ben] = [await shared(), world.person()];
    const security = { ...(await world.must('root', `GET /${db}/_security`)), admins: { names: [ben] } };
    await world.must('root', `PUT /${db}/_security`, security);
    const ofBen = duringNextChange(db, () => world.status(ben, `PUT /${db}/_security`, security));
    expect([await world.setRight('root', db, ben, 'none'), await ofBen]).toEqual([200, 403]);
    expect(await world.people(db)).toEqual({ [anna]: 'manage' });
  });

  test('see all databases of a person, and the owner of a private one', async () => {
    const [{ anna, db }, cleo] = [await shared(), await world.addAccount('cleo', ['family'])];
    const security = await world.must('root', `GET /${db}/_security`);
    await world.must('root', `PUT /${db}/_security`, { ...security, tercet_readers: { roles: ['family'] } });
    expect(await world.must('root', `GET /${userDatabase(cleo)}/_people`)).toMatchObject({ owner: cleo });
    const byRole = { name: db, template: 'multi-leader', right: 'read' };
    expect((await world.must('root', 'GET /_shared?name=cleo')).databases).toEqual([
      { ...byRole, owner: anna, role: 'family' },
      { name: userDatabase(cleo), owner: cleo, right: 'admin' },
    ]);
    await world.caughtUp();
    expect(await world.must('root', `GET /${db}`)).toMatchObject({ owner: anna });
    expect((await world.must(world.person(['family']), 'GET /_shared')).databases).toEqual([byRole]);
    for (const who of [world.person(), undefined])
      for (const method of ['GET', 'DELETE']) expect(await world.status(who, `${method} /_shared?name=cleo`)).toBe(401);
  });

  test('page through the rights of a person without an account, with named roles and public databases', async () => {
    const securities = {
      'paged-a': { members: { names: ['auth:7'], roles: ['crew'] } },
      'paged-b': { members: { names: ['other'] } },
      'paged-c': { members: { names: ['auth:7'] }, admins: { roles: ['crew'] } },
      'paged-d': {},
    };
    for (const [db, security] of Object.entries(securities)) {
      await world.must('root', `PUT /${db}`);
      onTestFinished(() => world.must('root', `DELETE /${db}`).then(() => {}));
      await world.must('root', `PUT /${db}/_security`, security);
    }
    const list = (query: string) => world.must('root', `GET /_shared?name=auth:7&endkey="paged-z"&${query}`);
    expect(await list('startkey="paged"')).not.toHaveProperty('roles');
    expect((await list('startkey="paged"&roles=["crew"]&limit=2')).databases).toEqual([
      { name: 'paged-a', right: 'write' },
      { name: 'paged-c', right: 'admin', role: 'crew' },
    ]);
    expect((await list('startkey="paged-c"')).databases).toEqual([
      { name: 'paged-c', right: 'write' },
      { name: 'paged-d', right: 'write', public: true },
    ]);
    expect(await world.status('root', 'GET /_shared?name=auth:7&roles="crew"')).toBe(400);
  });

  test('create a shared database under their own name, and an ordinary one with a strategy', async () => {
    expect(await world.people(await world.create('root', 'leaderless'))).toEqual({ root: 'manage' });
    const [anna, db] = [world.person(), databaseName('leaderless', 'root')];
    await world.must('root', `PUT /${db}?strategy=single-leader`);
    expect(await world.people(db)).toEqual({});
    const closed = databaseName('leaderless', anna);
    await world.must('root', `PUT /${closed}`);
    await world.must('root', `PUT /${closed}/secret`, {});
    expect(await world.status(anna, `PUT /${closed}`)).toBe(412);
  });
});

describe('_news', () => {
  async function listen(who: string, body: object) {
    const stop = new AbortController();
    onTestFinished(() => stop.abort());
    const headers = { ...world.loginOf(who), 'content-type': 'application/json' };
    const answer = await world.nodes[1]!.fetch('/_news', {
      method: 'POST',
      headers,
      body: JSON.stringify(body),
      signal: stop.signal,
    });
    const reader = answer.body!.pipeThrough(new TextDecoderStream()).getReader();
    /** The names up to the first piece of the answer that has this one. */
    return async (last: string): Promise<string[]> => {
      let text = '';
      while (!text.includes(`"${last}"}\n`)) text += (await reader.read()).value ?? expect.unreachable();
      return text
        .trim()
        .split(/\n+/)
        .map((line) => JSON.parse(line).db_name);
    };
  }

  test('names `_shared` when a person gains, changes and loses a right, and when templates change', async () => {
    const [{ anna, db }, ben] = [await shared(), world.person()];
    const until = await listen(ben, { databases: ['_shared'] });
    const changes = [
      async () => {},
      async () => world.must(ben, `POST /${db}/_join`, { secret: await world.invite(anna, db, { right: 'read' }) }),
      () => world.setRight(anna, db, ben, 'write'),
      () => world.must(anna, `DELETE /${db}`),
      () => world.setTemplate('news', {}),
    ];
    for (const change of changes) {
      await change();
      expect(await until('_shared')).toEqual(['_shared']);
    }
  });

  test.each(replicationStrategyNames)(
    'leaves out the first line of a %s database in which a device has read everything',
    async (strategy) => {
      const anna = world.person();
      const node = world.nodes[1]!;
      const create = () => world.create(anna, strategy);
      const [empty, idle, changed, broken] = [await create(), await create(), await create(), await create()];
      const positionIn = async (db: string, position?: string): Promise<string> => {
        const headers = { ...world.loginOf(anna), 'content-type': 'application/json' };
        const answer = await node.fetch(`/${db}/_sync`, {
          method: 'POST',
          headers,
          body: JSON.stringify({ position }),
        });
        return JSON.parse((await answer.text()).trim().split('\n').at(-1)!).position;
      };
      const write = async (db: string) => {
        await world.must(anna, `PUT /${db}/${Math.random()}`, {}, node);
        await world.caughtUp();
      };
      await write(idle);
      const positions = {
        [empty]: await positionIn(empty),
        [idle]: await positionIn(idle),
        [changed]: await positionIn(changed),
        [broken]: 'x',
        gone: 'x',
      };
      await write(changed);
      const until = await listen(anna, { databases: [...Object.keys(positions), '_shared'], positions });
      expect(await until('_shared')).toEqual([changed, broken, 'gone', '_shared']);
      await write(idle);
      expect(await until(idle)).toContain(idle);
    },
  );
});

describe('an account that is deleted', () => {
  async function deleteAccount(name: string): Promise<void> {
    const path = `/_users/org.couchdb.user:${name}`;
    await world.must('root', `DELETE ${path}?rev=${(await world.must('root', `GET ${path}`))._rev}`);
  }

  test.each([
    ['from `_users`', () => world.addAccount('dora'), deleteAccount],
    ['by the person of a token', async () => world.person(), (name: string) => world.must(name, 'DELETE /_shared')],
  ])(
    '%s leaves its databases to the earliest writer, and takes along those of nobody else',
    async (_, make, remove) => {
      const name = await make();
      const [alone, withWriters, withReader] = [
        await world.create(name, 'leaderless'),
        await world.create(name, 'multi-leader'),
        await world.create(name, 'single-leader'),
      ];
      const reader = await world.guest(name, withReader, 'read');
      const [first, second] = [
        await world.guest(name, withWriters, 'write'),
        await world.guest(name, withWriters, 'write'),
      ];
      const secret = await world.invite(name, withWriters, { right: 'manage' });
      await remove(name);
      const left = async () =>
        (await world.must('root', `GET /_shared?name=${encodeURIComponent(name)}`)).databases.filter(
          ({ template }: { template?: string }) => template,
        );
      await expect.poll(left, waitOptions).toEqual([]);
      await world.caughtUp();
      expect(await world.status('root', `GET /${alone}`)).toBe(404);
      expect(await world.people(withWriters)).toEqual({ [first]: 'manage', [second]: 'write' });
      expect(await world.people(withReader)).toEqual({ [reader]: 'read' });
      expect(await world.status(world.person(), `POST /${withWriters}/_join`, { secret })).toBe(403);
    },
  );

  test('leaves no right to a new account of its name, even if the leader has not come to it yet', async () => {
    const { anna, db } = await shared();
    const emil = await world.addAccount('emil');
    await world.setRight('root', db, emil, 'write');
    const cleanUp = vi.spyOn(DeletedAccountCleanup.prototype, 'cleanUpAccount').mockResolvedValue();
    onTestFinished(() => cleanUp.mockRestore());
    await deleteAccount(emil);
    await expect.poll(() => cleanUp.mock.calls, waitOptions).toContainEqual([emil]);
    cleanUp.mockRestore();
    expect(await world.people(db)).toHaveProperty(emil);
    await world.addAccount(emil);
    expect(await world.people(db)).toEqual({ [anna]: 'manage' });
  });

  test('does not come back by a change of its password that was under way', async () => {
    const hana = await world.addAccount('hana', ['staff']);
    const path = `/_users/org.couchdb.user:${hana}`;
    // The leader calls this after it has checked the edit, and before it hashes the password.
    const checked = vi
      .spyOn(UserDatabaseProvisioner.prototype, 'beforeChange')
      .mockImplementationOnce(() => deleteAccount(hana));
    onTestFinished(() => checked.mockRestore());
    const withoutRevision = { name: hana, type: 'user', roles: ['staff'], password: 'new' };
    expect(await world.status(hana, `PUT ${path}`, withoutRevision)).toBe(409);
    expect(await world.status('root', `GET ${path}`)).toBe(404);
  });

  test('leaves its private database, also while an admin gives somebody a right there', async () => {
    const [ida, ben] = [await world.addAccount('ida'), world.person()];
    const db = userDatabase(ida);
    await world.must(ida, `GET /${db}`);
    const deleted = duringNextChange(db, () => deleteAccount(ida));
    await Promise.all([world.setRight('root', db, ben, 'read'), deleted]);
    await expect.poll(() => world.people(db), waitOptions).toEqual({ [ben]: 'read' });
  });

  test('leaves its databases once, so that an admin can give a right back', async () => {
    const { db } = await shared();
    const gina = await world.addAccount('gina');
    await deleteAccount(gina);
    await expect.poll(() => world.status('root', 'GET /_users/_local/tercet-sharing:gina'), waitOptions).toBe(200);
    await world.setRight('root', db, gina, 'write');
    await world.addAccount(gina);
    expect(await world.people(db)).toHaveProperty(gina);
  });

  test('a stranger cannot sign up under a name that has a right and no account', async () => {
    await world.setRight('root', (await shared()).db, 'fritz', 'read');
    const signUp = (name: string) =>
      world.status(undefined, `PUT /_users/org.couchdb.user:${name}`, {
        name,
        type: 'user',
        roles: [],
        password: 'word',
      });
    expect([await signUp('fritz'), await signUp('franz')]).toEqual([409, 201]);
  });
});

test('a creation that broke off at any step leaves a closed database, which the next leader finishes', async () => {
  const own = await ownWorld(three);
  const stranger = own.person();
  const { leader } = await own.must('root', 'GET /_cluster');
  const made: { anna: string; db: string; strategy: string; repeat: number }[] = [];
  const steps = [
    ['createDatabase', 'before', 201],
    ['createDatabase', 'after', 201],
    ['changeSettings', 'after', 412],
  ] as const;
  for (const strategy of replicationStrategyNames) {
    for (const [step, when, repeat] of steps) {
      const anna = own.person();
      const db = databaseName(strategy, anna);
      const real: (...given: never[]) => Promise<void> = ClusterNode.prototype[step];
      const spy = vi.spyOn(ClusterNode.prototype, step).mockImplementationOnce(async function (
        this: ClusterNode,
        ...given: unknown[]
      ) {
        if (when === 'after') await Reflect.apply(real, this, given);
        throw failure('write_outcome_unknown');
      });
      expect(await own.status(anna, `PUT /${db}`).finally(() => spy.mockRestore())).toBe(503);
      const refusals = [await own.status(stranger, `PUT /${db}/a`, {}), await own.status(undefined, `GET /${db}`)];
      expect(refusals).toEqual(when === 'before' ? [404, 404] : [403, 401]);
      made.push({ anna, db, strategy, repeat });
    }
  }
  await own.stop(own.nodes.find(({ name }) => name === leader)!);
  for (const { anna, db, repeat, strategy } of made) {
    expect(await own.status(anna, `PUT /${db}`), db).toBe(repeat);
    await own.must(anna, `PUT /${db}/a`, {});
    expect((await own.must(anna, 'GET /_shared')).databases).toEqual([
      { name: db, template: strategy, right: 'manage' },
    ]);
  }
});

test('a node without a leader goes on by the rights that it knows, refuses nobody for good, and changes no right', async () => {
  const own = await ownWorld(three);
  const anna = own.person();
  const db = await own.create(anna, 'multi-leader');
  const reader = await own.guest(anna, db, 'read');
  await own.caughtUp();
  const { leader } = await own.must('root', 'GET /_cluster');
  const left = own.nodes.find(({ name }) => name !== leader);
  await Promise.all(own.nodes.filter((node) => node !== left).map(own.stop));
  const [list, ...statuses] = await Promise.all([
    own.must(reader, 'GET /_shared'),
    own.status(anna, `PUT /${db}/a`, {}),
    own.status(reader, `GET /${db}/_all_docs`),
    own.status(undefined, `GET /${db}`),
    own.status(reader, `PUT /${db}/b`, {}),
    own.status(own.person(), `GET /${db}`),
    own.status(anna, `PUT /${databaseName('multi-leader', anna)}`),
    own.status(anna, `PUT /${db}/_invitations/${sha256('')}`, { right: 'read' }),
    own.status(reader, `POST /${db}/_join`, { secret: '' }),
  ]);
  expect(statuses).toEqual([201, 200, 401, 503, 503, 503, 503, 503]);
  expect(list).toMatchObject({ current: false, databases: [{ name: db, right: 'read' }] });
});

test('a restore brings the people and invitations of its time, and the templates after their databases', async () => {
  const [source, target, files] = [await ownWorld([undefined]), await ownWorld([undefined]), openWorld()];
  onTestFinished(files.close);
  const printed = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => printed.mockRestore());
  await source.setTemplate('list', { validate_doc_update: 'function () {}' });
  const anna = await source.addAccount('anna');
  const db = await source.create(anna, 'list');
  await source.must(anna, `PUT /${db}/milk`, {});
  const reader = await source.guest(anna, db, 'read');
  const secret = await source.invite(anna, db, { right: 'write' });
  const file = join(await files.directory(), 'backup');
  const at = ({ nodes }: SharingWorld) => ['--url', nodes[0]!.url.replace('//', '//root:word@')];
  expect(await runBackupCommand([file, ...at(source)])).toBe(0);

  await target.must('root', 'DELETE /_templates');
  const changed: string[] = [];
  const { databases } = target.nodes[0]!;
  const hasTemplate = () =>
    databases.has('_templates') && databases.get('_templates').read('_design/list').kind === 'found';
  databases.onUpdate(({ name }) => changed.push(name === '_templates' && hasTemplate() ? 'list' : name));
  expect(await runRestoreCommand([file, ...at(target)])).toBe(0);
  expect(changed.indexOf('list')).toBeGreaterThan(changed.lastIndexOf(db));
  expect(await target.people(db)).toEqual({ [anna]: 'manage', [reader]: 'read' });
  const ben = await target.addAccount('ben');
  await target.must(ben, `POST /${db}/_join`, { secret });
  await target.must(ben, `PUT /${db}/tea`, {});
  await eventually(async () => (await target.must(anna, `GET /${db}`)).doc_count === 2, 'both documents are there');
});

test("a reader who coordinates reads takes no refused repair for a fault, and a refusal for the size names no user's setting", async () => {
  await world.setTemplate('carts', {
    bytes_max: 20_000,
    replication: { strategy: 'leaderless', anti_entropy: false },
  });
  const { anna, db } = await shared('carts');
  const reader = await world.guest(anna, db, 'read');
  await world.caughtUp();
  const [first] = world.nodes;
  await world.must(anna, `PUT /${db}/one?coordinator=client`, {}, first);
  const docs = ['a', 'b'].map((side) => ({ _id: 'two', _rev: `1-${side.repeat(32)}` }));
  await world.must(anna, `POST /${db}/_bulk_docs?coordinator=client`, { docs, new_edits: false }, first);
  const faults: unknown[] = [];
  const carts = connectReplicas(Object.fromEntries(world.nodes.map(({ name, url }) => [name, url])), {
    token: () => world.loginOf(reader).authorization.replace('Bearer ', ''),
  }).database(db, { r: 3, onFault: (fault) => faults.push(fault) });
  for (const _id of ['one', 'two'])
    expect(await carts.get(_id)).toMatchObject({ document: { _id }, repaired: { length: 2 } });
  await carts.settled();
  expect(faults).toEqual([]);

  expect(await world.status(anna, `PUT /${db}/long`, { text: 'x'.repeat(30_000) }, first)).toBe(507);
  const metrics = await (await first!.fetch('/metrics', { headers: world.loginOf('root') })).text();
  expect(metrics).toMatch(/limit_refusals_total.*"bytes_max"/);
});

test('nodes that start again have the lists, and the function and size of a template, for their first request', async () => {
  const files = openWorld();
  onTestFinished(files.close);
  const own = await ownWorld(three, {}, await files.directory());
  const made: [string, string][] = [];
  for (const strategy of replicationStrategyNames) {
    await own.setTemplate(strategy, {
      replication: { strategy },
      bytes_max: 20_000,
      validate_doc_update: 'function (doc) { if (!doc.text) throw { forbidden: "no" } }',
    });
    const anna = own.person();
    made.push([anna, await own.create(anna, strategy)]);
  }
  const { mark: listPosition } = await own.must(made[0]![0], 'GET /_shared');
  await own.caughtUp();
  await own.restart(async (node) => {
    /** A node without a leader may answer 503, but nothing else before its right answer. */
    const first = async (who: string, line: string, body?: object) => {
      let answer!: Awaited<ReturnType<typeof own.as>>;
      const isAnswered = async () => {
        answer = await own.as(who, line, body, node);
        return answer.status !== 503;
      };
      await eventually(isAnswered, line);
      return answer;
    };
    const check = async ([anna, db]: [string, string]) => {
      const answers = await Promise.all([
        first(anna, `GET /_shared?mark=${listPosition}`),
        first(anna, `PUT /${db}/empty`, {}),
        first(anna, `PUT /${db}/long`, { text: 'x'.repeat(30_000) }),
      ]);
      expect(answers).toMatchObject([{ json: { databases: [{ name: db }] } }, { status: 403 }, { status: 507 }]);
      expect(answers[0].json.rewound).toBeUndefined();
    };
    await Promise.all(made.map(check));
  });
});

test('a witness gives the list of the leader', async () => {
  const own = await ownWorld([undefined, undefined, undefined]);
  const anna = own.person();
  const db = await own.create(anna, 'multi-leader');
  const witness = await own.addWitness();
  const list = { current: true, databases: [{ name: db, right: 'manage' }] };
  const line = `GET /_shared?name=${encodeURIComponent(anna)}`;
  await expect.poll(async () => (await own.as('root', line, undefined, witness)).json, waitOptions).toMatchObject(list);
  expect(await own.as(anna, 'GET /_shared', undefined, witness)).toMatchObject({ json: list });
  expect(await own.status(anna, 'GET /_shared?mark=none')).toBe(400);
});
