/** What docs/operating/security.md tells an operator who lets people sign up. */

import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import { startTestApp } from './http-app.ts';
import { ask } from './node-requests.ts';

let node: TercetNode;
const basic = (name: string, password: string) => ({ authorization: `Basic ${btoa(`${name}:${password}`)}` });
const admin = (line: string, body?: unknown) => ask(node, line, body, basic('root', 'word'));
const accountOf = (name: string) => `/_users/org.couchdb.user:${encodeURIComponent(name)}`;
const signUp = (name: string, more = {}) =>
  ask(node, `PUT ${accountOf(name)}`, { name, type: 'user', roles: [], password: 'first', ...more });

beforeAll(async () => {
  node = await openNode({
    memory: true,
    listen: false,
    admins: { root: 'word' },
    oldPassword: true,
    passwordIterations: 10,
  });
  await admin('PUT /_node/_local/_config/couchdb/users_db_security_editable', 'true');
  await admin('PUT /_users/_security', {});
});
afterAll(() => node.close());

test('a session alone sets no new password where the operator asks for the old one', async () => {
  await signUp('anna');
  const { headers } = await ask(node, 'POST /_session', { name: 'anna', password: 'first' });
  const session = { cookie: headers.get('set-cookie')!.split(';')[0]! };
  const change = async (fields: object) => {
    const { json } = await admin(`GET ${accountOf('anna')}`);
    return ask(node, `PUT ${accountOf('anna')}`, { ...json, ...fields }, session);
  };

  expect((await change({ city: 'Graz' })).status).toBe(201);
  expect((await change({ password: 'second' })).json).toMatchObject({ error: 'forbidden' });
  expect((await change({ password: 'second', old_password: 'guess' })).status).toBe(403);
  expect((await change({ password: 'second', old_password: 'first' })).status).toBe(201);

  const { json: stored } = await admin(`GET ${accountOf('anna')}`);
  expect(JSON.stringify(stored)).not.toMatch(/first|second/);
  expect((await ask(node, `GET ${accountOf('anna')}`, undefined, basic('anna', 'second'))).status).toBe(200);
  expect((await admin(`PUT ${accountOf('anna')}`, { ...stored, password: 'third' })).status).toBe(201);
});

test('nor does it delete the account', async () => {
  const { rev } = (await signUp('carla')).json;
  const own = (line: string, body?: object) => ask(node, line, body, basic('carla', 'first'));

  expect((await own(`DELETE ${accountOf('carla')}?rev=${rev}`)).status).toBe(403);
  const deletion = await own(`PUT ${accountOf('carla')}`, {
    _rev: rev,
    _deleted: true,
    old_password: 'first',
  });
  const { json: tombstone } = await admin(`GET ${accountOf('carla')}?rev=${deletion.json.rev}`);
  expect(tombstone).toEqual({ _id: 'org.couchdb.user:carla', _rev: deletion.json.rev, _deleted: true });
});

test('the rule for names in the manual refuses names that look like others', async () => {
  const page = readFileSync(new URL('../../docs/operating/security.md', import.meta.url), 'utf8');
  const [, rule] = /## Names.*?```json(.*?)```/s.exec(page)!;
  expect((await admin('POST /_users', JSON.parse(rule!))).status).toBe(201);

  for (const name of ['Vera', 'vera ', 'v\u0435ra']) expect((await signUp(name)).status, name).toBe(403);
  expect((await signUp('vera@example.com')).status).toBe(201);
});

test('an erased person leaves a name that nobody can take, and no old revision', async () => {
  const { rev } = (await signUp('berta', { phone: '555' })).json;
  await admin(`DELETE ${accountOf('berta')}?rev=${rev}`);
  await admin('POST /_users/_compact', {});

  await expect.poll(async () => (await admin(`GET ${accountOf('berta')}?rev=${rev}`)).status).toBe(404);
  expect((await signUp('berta')).status).toBe(409);
});

describe('a _security without members', () => {
  beforeAll(() => admin('PUT /diary'));

  test.each([
    [{ member: { names: ['anna'] } }, 'members'],
    [{ members: { Names: ['anna'] } }, 'names'],
    [{ members: { names: [], role: ['staff'] } }, 'roles'],
  ])('is refused when %j was meant to name some', async (security, meant) => {
    const { status, json } = await admin('PUT /diary/_security', security);
    expect([status, json.reason]).toEqual([400, expect.stringContaining(`did you mean "${meant}"?`)]);
    expect((await ask(node, 'GET /diary')).status).toBe(401);
  });

  test('opens the database, whatever else an app keeps in it', async () => {
    await admin('PUT /diary/_security', {
      numbers: [1],
      writers: { names: ['anna'] },
      members: { notes: 'all' },
    });
    expect((await ask(node, 'GET /diary')).status).toBe(200);
  });
});

test('the log warns of a _security that has unknown fields and no members', async () => {
  const app = await startTestApp();
  onTestFinished(() => app.close());
  await app.request('PUT', '/diary');
  const harmless = [{}, { tercet_restoring: true }, { members: { names: ['anna'], users: [] } }];
  for (const security of [...harmless, { members: { users: ['anna'] } }])
    await app.request('PUT', '/diary/_security', security);
  expect(app.warnings).toEqual([
    { fields: { database: 'diary' }, message: expect.stringContaining('open to everybody') },
  ]);
});
