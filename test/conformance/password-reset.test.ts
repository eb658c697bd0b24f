/** One-time codes for a new password, as docs/apps/logins.md describes them. */

import * as fc from 'fast-check';
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import { connect } from '../../src/sdk/client/client.ts';
import { openTestCluster, type TestCluster } from '../../src/testing.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { ask } from './node-requests.ts';

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await openTestCluster({ admins: { root: 'word' }, oldPassword: true, passwordIterations: 10 });
});
afterEach(() => void vi.useRealTimers());
afterAll(() => cluster.close());

let turn = 0;
const basic = (name: string, password: string) => ({ authorization: `Basic ${btoa(`${name}:${password}`)}` });
/** Each request goes to the next node. */
const anyone = (line: string, body?: unknown, headers = {}) => ask(cluster.nodes[turn++ % 3]!, line, body, headers);
const admin = (line: string, body?: unknown) => anyone(line, body, basic('root', 'word'));
const accountOf = (name: string) => `/_users/org.couchdb.user:${encodeURIComponent(name)}`;
const codeFor = async (name: string): Promise<string> => (await admin('POST /_reset_code', { name })).json.code;
const use = async (code: string, password: unknown) =>
  (await anyone('POST /_reset_password', { code, password })).status;

async function newUser(fields: object = { password: 'first' }, name = `u${crypto.randomUUID()}`): Promise<string> {
  expect((await admin(`PUT ${accountOf(name)}`, { name, type: 'user', roles: [], ...fields })).status).toBe(201);
  return name;
}

async function change(name: string, fields: object): Promise<void> {
  const { json } = await admin(`GET ${accountOf(name)}`);
  expect((await admin(`PUT ${accountOf(name)}`, { ...json, ...fields })).json.ok).toBe(true);
}

const step = fc.oneof(
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('make'), minutes: fc.constantFrom(10, 40) }) },
  {
    weight: 3,
    arbitrary: fc.record({ kind: fc.constant('use'), age: fc.constantFrom(0, 0, 1, 2), twice: fc.boolean() }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('wait') }) },
  fc.record({ kind: fc.constantFrom('new password', 'other field') }),
);

test('only the latest code works, once, in its time, and until the next password, which ends all logins', async () => {
  vi.useFakeTimers({ toFake: ['Date'], shouldAdvanceTime: true });
  const property = fc.asyncProperty(fc.array(step, { minLength: 8, maxLength: 14 }), async (steps) => {
    const name = await newUser();
    const codes: string[] = [];
    let [password, minutesLeft] = ['first', 0];
    const signIn = async () => (await anyone('POST /_session', { name, password, token: true })).json.token;
    let token = await signIn();
    for (const [at, each] of steps.entries()) {
      const former = password;
      if (each.kind === 'make') {
        codes.unshift((await admin('POST /_reset_code', { name, minutes: each.minutes })).json.code);
        minutesLeft = each.minutes;
      } else if (each.kind === 'use' && codes[each.age]) {
        const wanted = each.twice ? [`a${at}`, `b${at}`] : [`a${at}`];
        const statuses = await Promise.all(wanted.map((next) => use(codes[each.age]!, next)));
        const isValid = each.age === 0 && minutesLeft > 0;
        expect(statuses.toSorted()).toEqual(wanted.map((_, place) => (isValid && place === 0 ? 200 : 403)));
        if (isValid) password = wanted[statuses.indexOf(200)]!;
      } else if (each.kind === 'new password') {
        password = `set${at}`;
        await change(name, { password });
      } else if (each.kind === 'other field') await change(name, { city: `${at}` });
      else if (each.kind === 'wait') {
        vi.setSystemTime(Date.now() + 30 * 60_000);
        minutesLeft -= 30;
      }
      // A linearizable read lets the node catch up.
      const node = cluster.nodes[at % 3]!;
      await ask(node, `GET ${accountOf(name)}`, undefined, basic('root', 'word'));
      const { userCtx } = (await ask(node, 'GET /_session', undefined, { authorization: `Session ${token}` })).json;
      expect(userCtx.name).toBe(password === former ? name : null);
      if (password === former) continue;
      minutesLeft = 0;
      token = await signIn();
    }
  });
  await fc.assert(property, { numRuns: sizeOfRun(25, 500) });
});

test('a reset keeps the rest of the account, and no node stores the code', async () => {
  const _attachments = { photo: { content_type: 'text/plain', data: btoa('me') } };
  const name = await newUser({ password: 'first', roles: ['staff'], city: 'Graz', _attachments }, '안나/b@c.example');
  const code = await codeFor(name);
  const records = JSON.stringify((await admin('GET /_users/_local_docs?include_docs=true')).json);
  expect([records.includes(name), records.includes(code.split('.')[1]!)]).toEqual([true, false]);
  expect(await connect(cluster.urls).resetPassword(` https://app.example/#${code}\n`, 'second')).toBe(name);
  const own = connect(cluster.urls, { credentials: { name, password: 'second' } }).database('_users');
  const id = `org.couchdb.user:${name}`;
  expect(await own.get(id)).toMatchObject({ roles: ['staff'], city: 'Graz' });
  expect(await (await own.attachment(id, 'photo'))?.text()).toBe('me');
});

test('a user without a password chooses the first one by a code', async () => {
  const code = await codeFor(await newUser({}));
  expect([await use(code, 'first'), await use(code, 'second')]).toEqual([200, 403]);
});

test('a person whom wrong guesses have locked out signs in with the new password at once', async () => {
  const name = await newUser();
  const signIn = async (password: string) =>
    (await ask(cluster.nodes[0]!, 'POST /_session', { name, password })).status;
  for (let guesses = 0; guesses < 6; guesses += 1) await signIn('forgotten');
  expect(await signIn('first')).toBe(429);
  await ask(cluster.nodes[0]!, 'POST /_reset_password', { code: await codeFor(name), password: 'second' });
  expect(await signIn('second')).toBe(200);
});

test('a refused password leaves the code for another try', async () => {
  const code = await codeFor(await newUser());
  const refusals = [await use(code, ''), await use(code, 'x'.repeat(5_000)), await use(code, null)];
  expect([...refusals, await use(code, 'second')]).toEqual([400, 400, 400, 200]);
});

test("a validation function of `_users` sees the reset as the user's own edit", async () => {
  const [name, blocked] = [await newUser(), await newUser({ password: 'first', isBlocked: true })];
  const validate_doc_update = `function (doc, old, user) {
    if (user.name !== doc.name || doc.isBlocked) throw { forbidden: 'Not for you.' };
  }`;
  const { json } = await admin('PUT /_users/_design/own', { validate_doc_update });
  expect([await use(await codeFor(name), 'second'), await use(await codeFor(blocked), 'second')]).toEqual([200, 403]);
  await admin(`DELETE /_users/_design/own?rev=${json.rev}`);
});

test('a code opens neither another account nor a deleted one', async () => {
  const [name, other] = [await newUser(), await newUser()];
  const [code, ofOther] = [await codeFor(name), await codeFor(other)];
  expect(await use(`${ofOther.split('.')[0]}.${code.split('.')[1]}`, 'second')).toBe(403);
  await change(name, { _deleted: true });
  expect(await use(code, 'second')).toBe(403);
  await newUser({ password: 'first' }, name);
  expect([await use(code, 'second'), await use('nonsense', 'second')]).toEqual([403, 403]);
});

test('only a server admin makes codes, and only for users', async () => {
  const name = await newUser();
  const statuses = await Promise.all([
    anyone('POST /_reset_code', { name }),
    anyone('POST /_reset_code', { name }, basic(name, 'first')),
    anyone(`PUT /_users/_local/tercet-reset%2F${name}`, {}, basic(name, 'first')),
    admin('POST /_reset_code', { name: 'root' }),
    admin('POST /_reset_code', { name: 'nobody' }),
    admin('POST /_reset_code', { name, minutes: 10_081 }),
    admin('POST /_reset_code', { name, hours: 1 }),
    admin('POST /_reset_code', { name, minutes: 10_080 }),
  ]);
  expect(statuses.map(({ status }) => status)).toEqual([401, 401, 401, 403, 404, 400, 400, 201]);
});
