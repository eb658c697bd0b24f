/** A private database for each user, in a cluster of three nodes. The tests build on each other. */

import { createHash, randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { failure } from '../../src/core/errors/errors.ts';
import { openNode, type TercetNode } from '../../src/node.ts';
import { ClusterNode } from '../../src/replication/cluster/cluster.ts';
import { openEditor } from '../end-to-end/live-editors.ts';
import { freePorts } from '../network/ports.ts';
import { callOverSocket } from '../socket/raw-socket.ts';
import { eventually, openWorld, type Reply } from './replication-world.ts';

const world = openWorld();
let nodes: TercetNode[];

async function ask(user: string | undefined, at: number, method: string, path: string, body?: unknown): Promise<Reply> {
  const login = user && { authorization: `Basic ${Buffer.from(`${user}:word`).toString('base64')}` };
  const answer = await fetch(`${nodes[at]!.url}${path}`, {
    method,
    headers: { 'content-type': 'application/json', ...login },
    body: body === undefined ? null : JSON.stringify(body),
  });
  return { status: answer.status, body: await answer.json() };
}

const statusOf = async (...request: Parameters<typeof ask>) => (await ask(...request)).status;
const set = (place: string, value: string) => ask('root', 0, 'PUT', `/_node/_local/_config/${place}`, value);
const databaseOf = (user: string) => `/home-${Buffer.from(user).toString('hex')}`;
const documentOf = (user: string) => `/_users/org.couchdb.user:${encodeURIComponent(user)}`;
const person = (name: string) => ({ _id: `org.couchdb.user:${name}`, name, type: 'user', roles: [] });
/** A hash that costs no time to make. */
const hash = { password_sha: createHash('sha1').update('wordsalt').digest('hex'), salt: 'salt' };
const add = (...names: string[]) =>
  ask('root', 0, 'POST', '/_users/_bulk_docs', { docs: names.map((name) => ({ ...person(name), ...hash })) });

beforeAll(async () => {
  const ports = await freePorts(3);
  const peers = Object.fromEntries(ports.map((port, at) => [`n${at}`, `http://127.0.0.1:${port}`]));
  const shared = {
    peers,
    admins: { root: 'word' },
    secret: 'the secret of the cluster',
    perUserPrefix: 'home-',
  };
  nodes = await Promise.all(
    ports.map(async (port, at) =>
      openNode({
        ...shared,
        passwordIterations: 10,
        name: `n${at}`,
        listen: `${port}`,
        logLevel: 'silent',
        dataDirectory: await world.directory(),
      }),
    ),
  );
  for (const at of nodes.keys())
    await eventually(async () => (await statusOf('root', at, 'GET', '/_users')) === 200, '_users exists');
});

afterAll(async () => {
  await Promise.all(nodes.map((node) => node.close()));
  await world.close();
});

test('the last of many earlier users has a database at every node as soon as the setting is on', async () => {
  await add(...Array.from({ length: 100 }, (_, n) => `user${n}`), 'anna');
  const everywhere = () => Promise.all(nodes.map((_, at) => statusOf('anna', at, 'GET', databaseOf('anna'))));
  expect(await everywhere()).toEqual([404, 404, 404]);
  expect((await set('couch_peruser/enable', 'true')).body).toBe('false');
  expect(await everywhere()).toEqual([200, 200, 200]);
  await eventually(async () => nodes[1]!.databases.has(databaseOf('user99').slice(1)), 'users get theirs unasked');
});

test.each(replicationStrategyNames)('a new user gets a %s database, which nobody else may use', async (strategy) => {
  const user = `민수 ${strategy} 😀`;
  const path = databaseOf(user);
  await set('couch_peruser/strategy', strategy);
  await add(user);
  const rights = { names: [user], roles: ['_admin'] };
  expect((await ask('root', 1, 'GET', `${path}/_security`)).body).toEqual({
    admins: rights,
    members: rights,
  });
  expect(await statusOf(user, 1, 'PUT', `${path}/_design/app`, {})).toBe(201);
  expect((await ask(user, 1, 'GET', path)).body.replication.strategy).toBe(strategy);
  expect([await statusOf('anna', 2, 'GET', path), await statusOf(undefined, 2, 'GET', path)]).toEqual([403, 401]);
});

test('a stranger gets no position, which would tell when a user writes', async () => {
  const path = `${databaseOf('민수 multi-leader 😀')}/_changes`;
  const answers = await Promise.all(
    [path, `${path}/below`].map((target) => nodes[1]!.fetch(target, { method: 'HEAD' })),
  );
  expect(answers.map(({ headers, status }) => [status, headers.get('tercet-position')])).toEqual([
    [401, null],
    [404, null],
  ]);
  const call = await callOverSocket(nodes[1]!, `GET ${path.replace('_changes', 'note')}`);
  expect(call).toEqual({ status: 401, shown: expect.not.stringMatching(/tercet-position/i) });
});

test('with `delete_dbs`, a user who is deleted and created again begins with an empty database', async () => {
  await set('couch_peruser/delete_dbs', 'true');
  expect(await statusOf('anna', 1, 'PUT', `${databaseOf('anna')}/diary`, {})).toBe(201);
  const { _rev } = (await ask('root', 0, 'GET', documentOf('anna'))).body;
  await ask('root', 0, 'DELETE', `${documentOf('anna')}?rev=${_rev}`);
  await add('anna');
  // Both accounts have one password. A node that is behind would take the request for the deleted one's, and end it.
  expect(await statusOf('root', 1, 'GET', documentOf('anna'))).toBe(200);
  expect((await ask('anna', 1, 'GET', databaseOf('anna'))).body.doc_count).toBe(0);
});

test('a user cannot write a conflict that outlasts the deletion of the account', async () => {
  const path = documentOf('user3');
  const { _rev } = (await ask('root', 0, 'GET', path)).body;
  const side = { ...person('user3'), _rev: '1-0' };
  const answers = [
    await statusOf('user3', 1, 'PUT', `${path}?new_edits=false`, side),
    await statusOf('user3', 1, 'POST', '/_users/_bulk_docs', { new_edits: false, docs: [side] }),
  ];
  await ask('root', 0, 'DELETE', `${path}?rev=${_rev}`);
  expect(await statusOf('root', 0, 'GET', path)).toBe(404);
  expect(answers).toEqual([401, 401]);
});

describe('what an admin has taken from a user', () => {
  const change = async (path: string, user: string) => {
    const { body } = await ask(user, 1, 'GET', path);
    expect(await statusOf(user, 1, 'PUT', path, { ...body, note: body._rev })).toBe(201);
  };
  const rightsOf = (user: string) => {
    const group = { names: [user], roles: ['_admin'] };
    return { admins: group, members: group };
  };
  const closed = { admins: { names: [], roles: ['_admin'] }, members: { names: [], roles: ['_admin'] } };

  test('does not come back when the user document is written, and the admin can give it back', async () => {
    const [ofIda, ofJan] = [databaseOf('ida'), databaseOf('jan')];
    await add('ida', 'jan');
    expect(await statusOf('root', 0, 'PUT', `${ofIda}/_security`, closed)).toBe(200);
    expect(await statusOf('root', 0, 'DELETE', ofJan)).toBe(200);
    for (const user of ['ida', 'jan']) await change(documentOf(user), user);
    await change(documentOf('ida'), 'root');
    const statuses = async () => [await statusOf('ida', 1, 'GET', ofIda), await statusOf('jan', 1, 'GET', ofJan)];
    expect(await statuses()).toEqual([403, 404]);
    await ask('root', 1, 'PUT', ofJan);
    for (const user of ['ida', 'jan']) await ask('root', 1, 'PUT', `${databaseOf(user)}/_security`, rightsOf(user));
    await eventually(async () => (await statuses()).join() === '200,200', 'both have their databases');
  });

  describe.each(['stalls', 'fails'])('stays away if the leader %s right after it has created the database', (fault) => {
    test.each([
      { what: 'closed', method: 'PUT', path: '/_security', body: closed, status: 403 },
      { what: 'removed', method: 'PUT', path: `/_people/removed-${fault}`, body: { right: 'none' }, status: 403 },
      { what: 'deleted', method: 'DELETE', path: '', status: 404 },
    ])('$what', async ({ body, method, path, status, what }) => {
      const user = `${what}-${fault}`;
      const { createDatabase } = ClusterNode.prototype;
      const creation = vi.spyOn(ClusterNode.prototype, 'createDatabase');
      onTestFinished(() => creation.mockRestore());
      creation.mockImplementationOnce(async function (this: ClusterNode, ...request) {
        await createDatabase.apply(this, request);
        if (fault === 'fails') throw failure('service_unavailable');
        await sleep(500);
      });
      await add(user);
      await eventually(async () => nodes[0]!.databases.has(databaseOf(user).slice(1)), 'the database exists');
      expect(await statusOf('root', 0, method, databaseOf(user) + path, body)).toBe(200);
      const grant = `/_users/_local/tercet-per-user:${user}`;
      await eventually(async () => (await statusOf('root', 1, 'GET', grant)) === 200, 'the leader is done');
      expect(await statusOf(user, 1, 'GET', databaseOf(user))).toBe(status);
    });
  });

  test('stays away when `member_only` makes mere members of earlier and new users', async () => {
    await ask('root', 0, 'PUT', `${databaseOf('ida')}/_security`, closed);
    await set('couch_peruser/member_only', 'true');
    await add('kim');
    // The leader judges the writes, and may apply the change later than a follower.
    for (const at of nodes.keys())
      await eventually(async () => {
        const { body } = await ask('root', at, 'GET', `${databaseOf('jan')}/_security`);
        return body.admins.names.length === 0;
      }, 'an earlier user is no admin');
    for (const user of ['jan', 'kim']) {
      const put = (path: string, body: unknown) => statusOf(user, 1, 'PUT', `${databaseOf(user)}/${path}`, body);
      const answers = [put('note', {}), put('_design/a', {}), put('_security', {}), put('_revs_limit', 9)];
      expect(await Promise.all(answers)).toEqual([201, 403, 403, 403]);
    }
    expect(await statusOf('ida', 1, 'GET', databaseOf('ida'))).toBe(403);
    await set('couch_peruser/member_only', 'false');
    await change(documentOf('kim'), 'kim');
    expect(await statusOf('kim', 1, 'PUT', `${databaseOf('kim')}/_design/a`, {})).toBe(403);
  });
});

describe.each(replicationStrategyNames)('a %s database with a size', (strategy) => {
  const text = (length: number) => randomBytes(length / 2).toString('hex');
  const file = (length: number) => ({
    a: { content_type: 'a/b', data: randomBytes(length).toString('base64') },
  });

  async function databaseFor(purpose: string) {
    const user = `${purpose} ${strategy}`;
    await set('couch_peruser/strategy', strategy);
    await set('couch_peruser/bytes_max', '1000000');
    await add(user);
    return (method: string, path: string, body?: unknown, requester = user) =>
      ask(requester, 1, method, `${databaseOf(user)}/${path}`, body);
  }

  test('refuses every way to grow, and has room again after deletions', async () => {
    const own = await databaseFor('full');
    const puts = await Promise.all([0, 1, 2, 3, 4, 5].map((n) => own('PUT', `d${n}`, { text: text(300_000) })));
    expect(puts.map(({ status }) => status).sort()).toEqual([201, 201, 201, 507, 507, 507]);
    const large = { text: text(300_000) };
    const docs = [large, { ...large, _id: '_local/b' }, { _id: 'small' }];
    const rows = (await own('POST', '_bulk_docs', { docs })).body.map((row: Reply['body']) => row.error);
    expect(rows).toEqual(['quota_exceeded', 'quota_exceeded', undefined]);
    const copied = { new_edits: false, docs: [{ ...large, _id: 'copied', _rev: '1-a' }] };
    const errors = [
      (await own('POST', '_bulk_docs', copied)).body[0].error,
      (await own('POST', '_bulk_docs', { docs: [{ _attachments: file(300_000) }] })).body[0].error,
      (await own('PUT', 'with/file', large)).body.error,
      (await own('PUT', '_local/a', large)).body.error,
      (await own('PUT', 'gone', { ...large, _deleted: true })).body.error,
    ];
    if (strategy === 'single-leader')
      errors.push((await own('POST', '_transact', { reads: {}, docs: [large] })).body.error);
    expect(new Set(errors)).toEqual(new Set(['quota_exceeded']));

    const byAdmin = await own('PUT', 'by-admin', large, 'root');
    expect([byAdmin.status, (await own('PUT', '_local/checkpoint', {})).status]).toEqual([201, 201]);
    const name = databaseOf(`full ${strategy}`).slice(1);
    await eventually(
      async () => nodes.every((node) => node.databases.get(name).documentCount() === 5),
      'nodes copy beyond the size',
    );
    const [first, second] = puts.filter(({ status }) => status === 201).map(({ body }) => body);
    expect((await own('DELETE', `${first.id}?rev=${first.rev}`)).status).toBe(200);
    const _revisions = { start: 2, ids: ['b', second.rev.slice(2)] };
    const deletion = { new_edits: false, docs: [{ _id: second.id, _deleted: true, _revisions }] };
    expect((await own('POST', '_bulk_docs', deletion)).body).toEqual([]);
    expect((await own('PUT', 'again', large)).status).toBe(201);
  });

  test.each([
    { photos: 5, bytes: 300_000 },
    { photos: 350, bytes: 3_000 },
  ])('takes what fits of $photos photos, and their room comes back at once', async ({ bytes, photos }) => {
    const own = await databaseFor(`photos ${photos}`);
    const album = Object.fromEntries(Array.from({ length: photos }, (_, n) => [`p${n}`, file(bytes).a]));
    const tooLarge = await own('POST', '_bulk_docs', { docs: [{ _attachments: album }] });
    expect(tooLarge.body[0].error).toBe('quota_exceeded');
    for (let round = 0; round < 2; round++) {
      const docs = Array.from({ length: photos }, () => ({ _attachments: file(bytes) }));
      const taken = (await own('POST', '_bulk_docs', { docs })).body.filter((row: Reply['body']) => row.ok);
      expect(taken.length * bytes).toBeGreaterThan(550_000);
      expect(taken.length * bytes).toBeLessThan(1_000_000);
      const deletions = taken.map(({ id, rev }: Reply['body']) => ({ _id: id, _rev: rev, _deleted: true }));
      const deleted = await own('POST', '_bulk_docs', { docs: deletions });
      expect(deleted.body.filter((row: Reply['body']) => !row.ok)).toEqual([]);
    }
  });

  test('takes edits of one document that add up to three times the size', async () => {
    const own = await databaseFor('busy');
    let _rev: string | undefined;
    for (let count = 0; count < 15; count++) {
      const { body, status } = await own('PUT', 'diary', { _rev, text: text(200_000) });
      expect(status).toBe(201);
      _rev = body.rev;
    }
  });
});

test('long ids count for the size, although no counter of the database has them', async () => {
  await add('otto');
  const errors = [];
  for (let count = 0; count < 12; count++) {
    const docs = Array.from({ length: 20 }, () => ({ _id: randomBytes(3_000).toString('hex') }));
    errors.push((await ask('otto', 1, 'POST', `${databaseOf('otto')}/_bulk_docs`, { docs })).body[0].error);
  }
  expect([errors[0], errors.at(-1)]).toEqual([undefined, 'quota_exceeded']);
});

test('an account and a `_security` stay small, and a full database does not stop a new password', async () => {
  const change = async (user: string, fields: object) => {
    const { body } = await ask(user, 1, 'GET', documentOf('otto'));
    return (await ask(user, 1, 'PUT', documentOf('otto'), { ...body, ...fields })).body;
  };
  const [long, avatar] = ['x'.repeat(70_000), (data: string) => ({ _attachments: { avatar: { data } } })];
  const otto = { names: ['otto'] };
  const secure = async (fields: object) =>
    (
      await ask('otto', 1, 'PUT', `${databaseOf('otto')}/_security`, {
        admins: otto,
        members: otto,
        ...fields,
      })
    ).body;
  const refused = [
    await change('otto', { long }),
    await change('otto', avatar('AAAA')),
    await change('otto', avatar(long)),
    await secure({ long }),
  ];
  for (const { reason } of refused) expect(reason).toContain('userRecordBytesMax');
  expect(await change('root', { long, ...avatar(long) })).toHaveProperty('ok');
  expect(await change('otto', { password: 'word' })).toHaveProperty('ok');
  expect(await secure({})).toHaveProperty('ok');
});

test('a live editor is told that its text does not fit', async () => {
  const headers = { authorization: `Basic ${btoa('otto:word')}` };
  const editor = openEditor(nodes[1]!.url, databaseOf('otto').slice(1), 'page', { headers });
  onTestFinished(editor.close);
  await eventually(async () => editor.provider.synced, 'the editor is connected');
  let told = '';
  editor.provider.ws?.addEventListener('message', ({ data }) => {
    told += Buffer.from(data).toString();
  });
  editor.text.insert(0, 'x'.repeat(400_000));
  await eventually(async () => told.includes('has no room'), 'the editor is told');
});

test('indexes stop at the size, count for it, and refusals are counted', async () => {
  await set('couch_peruser/strategy', 'multi-leader');
  await add('vera');
  const own = (method: string, path: string, body?: unknown) =>
    ask('vera', 1, method, `${databaseOf('vera')}/${path}`, body);
  const view = (count: number) => {
    const map = `function () { for (var n = 0; n < ${count}; n++) { var text = '';
      while (text.length < 30000) text += Math.random().toString(36); emit(n, text) } }`;
    return { views: { rows: { map } } };
  };
  await own('PUT', 'empty', {});
  await own('PUT', '_design/huge', view(40));
  expect((await own('GET', '_design/huge/_view/rows?limit=0')).status).toBe(507);
  await own('PUT', '_design/large', view(25));
  expect((await own('GET', '_design/large/_view/rows?limit=0')).status).toBe(200);
  const large = { text: 'x'.repeat(800_000) };
  expect((await own('PUT', 'first', large)).status).toBe(507);
  const authorization = `Basic ${btoa('root:word')}`;
  const metrics = await (await nodes[1]!.fetch('/metrics', { headers: { authorization } })).text();
  expect(metrics).toMatch(/tercet_limit_refusals_total\{.*bytes_max.*\} [1-9]/);
});

test('indexes get what the documents leave, and a quarter of the size more', async () => {
  await add('wim');
  const own = (method: string, path: string, body?: unknown) =>
    ask('wim', 1, method, `${databaseOf('wim')}/${path}`, body);
  const query = async (length: number) => {
    const map = `function (doc) { emit(1, (doc.text || '').slice(0, ${length})) }`;
    await own('PUT', `_design/of${length}`, { views: { rows: { map } } });
    return (await own('GET', `_design/of${length}/_view/rows?limit=0`)).status;
  };
  await own('PUT', 'large', { text: randomBytes(495_000).toString('hex') });
  expect([await query(500_000), await query(200_000)]).toEqual([507, 200]);
});

test('a name, a setting or an option that cannot work is refused with the reason', async () => {
  expect((await add('김'.repeat(39))).body[0].reason).toContain('at most 116 bytes');
  expect((await set('couch_peruser/strategy', 'fast')).body.reason).toContain('multi-leader');
  expect((await set('couch_peruser/database_prefix', 'x-')).body.reason).toContain('--per-user-prefix');
  await expect(
    openNode({ dataDirectory: await world.directory(), listen: '0', perUserPrefix: 'Home' }),
  ).rejects.toThrow('--per-user-prefix');
});

describe('a person without an account', () => {
  const signUp = (name: string, more: object = {}, query = '') =>
    statusOf(undefined, 2, 'PUT', documentOf(name) + query, { ...person(name), password: 'word', ...more });

  test('signs up once both the setting and `_security` allow it', async () => {
    await set('couchdb/users_db_security_editable', 'true');
    expect(await signUp('ben')).toBe(401);
    await set('couchdb/users_db_security_editable', 'false');
    await ask('root', 0, 'PUT', '/_users/_security', {});
    expect(await signUp('ben')).toBe(401);
    await set('couchdb/users_db_security_editable', 'true');
    expect(await signUp('ben')).toBe(201);
    expect(await statusOf('ben', 1, 'GET', databaseOf('ben'))).toBe(200);
  });

  test('gets no role, and no name that somebody has or had', async () => {
    const { _rev } = (await ask('root', 0, 'GET', documentOf('user1'))).body;
    expect(await signUp('user1', {}, `?rev=${_rev}`)).toBe(409);
    await ask('root', 0, 'DELETE', `${documentOf('user1')}?rev=${_rev}`);
    expect([await signUp('user1'), await signUp('root')]).toEqual([409, 409]);
    expect(await signUp('anna', { _rev: '9-a' }, '?new_edits=false')).toBe(403);
    expect(await signUp('eve', { roles: ['staff'] })).toBe(403);
    expect(await signUp('eve', { password: null })).toBe(400);
    expect(await statusOf(undefined, 2, 'POST', '/_users', { _id: '_design/x', password: 'word' })).toBe(403);
  });

  test('does not get the database that a purged user has left', async () => {
    const { _id, _rev } = (await ask('root', 0, 'GET', documentOf('user2'))).body;
    expect(await statusOf('root', 0, 'POST', '/_users/_purge', { [_id]: [_rev] })).toBe(201);
    expect(await signUp('user2')).toBe(409);
  });

  test('reads nothing of `_users`', async () => {
    for (const path of [documentOf('ben'), '/_users/_all_docs', '/_users/_changes', '/_users/_local/tercet-settings'])
      expect(await statusOf(undefined, 2, 'GET', path)).toBe(401);
  });
});
