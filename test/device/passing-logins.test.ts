/** A login that is missing for a moment holds a device up only for that moment. */

import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { openNode } from '../../src/node.ts';
import { connect, type TercetClient } from '../../src/sdk/client/client.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { testProvider } from '../../src/testing.ts';
import { admin } from '../client/scene.ts';
import { idsIn, LoneNode } from './lone-node.ts';

const { providers, tokenFor } = testProvider();
const lone = new LoneNode();
let root: TercetClient;

beforeAll(async () => {
  const access = { admins: { [admin.name]: admin.password }, passwordIterations: 10, providers };
  lone.node = await openNode({ memory: true, listen: false, logLevel: 'error', ...access });
  root = connect(lone.node, { credentials: admin });
  await root.createDatabase('_templates');
  await root.database('_templates').put({ _id: '_design/list' });
  await root.signUp('cleo', 'a long password');
});
afterAll(() => lone.node.close());

async function created() {
  const remote = root.database(`d${crypto.randomUUID()}`);
  await root.createDatabase(remote.name);
  await remote.setAccess({ members: { names: ['test:ann', 'test:ben', 'cleo'] } });
  return remote;
}

it.each([
  ['nothing', undefined],
  ['an ended token', tokenFor('ann', [], { exp: 1 })],
  ["another member's token", tokenFor('ben')],
])('a device waits while `token` gives %s, and then goes on by itself', async (_, meanwhile) => {
  const remote = await created();
  let given = meanwhile;
  const { device, notes } = lone.phone(remote.name, { user: 'test:ann', token: () => given });
  // The first round is the start of the device, and the second one begins in the middle of its work.
  for (const round of ['1', '2']) {
    given = meanwhile;
    await notes.put({ _id: `own ${round}` });
    await remote.put({ _id: `far ${round}` });
    await expect.poll(() => notes.sync.state).toBe('signed-out');
    expect([await remote.get(`own ${round}`), await notes.get(`far ${round}`)]).toEqual([undefined, undefined]);
    given = tokenFor('ann');
    await expect.poll(() => notes.sync.state).toBe('synced');
  }
  await expect.poll(() => idsIn(notes)).toEqual(['far 1', 'far 2', 'own 1', 'own 2']);
  expect([device.user, await idsIn(remote)]).toEqual(['test:ann', await idsIn(notes)]);
});

it('after a 401 for its cookie, a device tries again', async () => {
  const remote = await created();
  const { device, line, notes } = lone.phone(remote.name);
  await device.signIn('cleo', 'a long password');
  await notes.synced();
  line.fetch = async () => Response.json({ error: 'unauthorized', reason: 'who?' }, { status: 401 });
  await notes.put({ _id: 'a' });
  await expect.poll(() => notes.sync.state).toBe('signed-out');
  line.fetch = lone.fetch;
  await expect.poll(() => idsIn(remote)).toEqual(['a']);
});

it('a password that has never worked is tried again only for a step of the program', async () => {
  const remote = await created();
  const credentials = { name: 'emil', password: 'a long password' };
  const onFault = vi.fn();
  const { device, notes } = lone.phone(remote.name, { credentials, onFault });
  await remote.setAccess({ members: { names: ['emil'] } });
  await expect(notes.synced({ deadlineMs: 300 })).rejects.toMatchObject({ status: 401 });
  await root.signUp(credentials.name, credentials.password);
  expect([notes.sync.state, onFault.mock.calls.length]).toEqual(['signed-out', 1]);
  await device.signIn(credentials.name, credentials.password);
  await notes.synced();
});

it('the list of shared databases goes on by itself', async () => {
  const name = await connect(lone.node, { token: () => tokenFor('dora') }).newDatabase('list');
  let given: string | undefined;
  const { device } = lone.phone('unused', { user: 'test:dora', token: () => given });
  const lists = device.shared()[Symbol.asyncIterator]();
  expect((await lists.next()).value).toEqual([]);
  given = tokenFor('dora');
  let latest: unknown;
  void lists.next().then(({ value }) => {
    latest = value;
  });
  await expect.poll(() => latest).toMatchObject([{ name }]);
});

it("a device fetches no file with another person's token", async () => {
  const remote = await created();
  await remote.attach(await remote.put({ _id: 'a' }), 'file', new Uint8Array(100_000));
  let given = tokenFor('ann');
  const { notes } = lone.phone(remote.name, { user: 'test:ann', token: () => given });
  await notes.synced();
  given = tokenFor('ben');
  await expect(notes.attachment('a', 'file')).rejects.toMatchObject({ status: 401 });
});

it('after a sign-out a device asks for no token, although the provider has one', async () => {
  const remote = await created();
  let asked = 0;
  const token = () => {
    asked++;
    return tokenFor('ann');
  };
  const { device, notes } = lone.phone(remote.name, { token });
  await device.signIn();
  await notes.synced();
  await device.signOut();
  asked = 0;
  await notes.put({ _id: 'late' });
  await expect(notes.synced({ deadlineMs: 300 })).rejects.toMatchObject({ status: 401 });
  expect([notes.sync.state, device.user, asked]).toEqual(['signed-out', undefined, 0]);
});

it('a device that connects again with the cookie of another member takes no batches', async () => {
  const remote = await created();
  await remote.put({ _id: 'first' });
  const { device, line, notes } = lone.phone(remote.name);
  let connections = 0;
  line.fetch = (url, init) => {
    if (url.includes('/_news')) connections += 1;
    return lone.fetch(url.replace(/timeout=\d+/, 'timeout=10'), init);
  };
  await device.signIn('cleo', 'a long password');
  await expect.poll(() => [notes.sync.state, connections > 2]).toEqual(['synced', true]);
  const headers = { 'content-type': 'application/json' };
  await device.request('/_session', { method: 'POST', headers, body: JSON.stringify(admin) });
  await expect.poll(() => notes.sync.state).toBe('signed-out');
});

it.each(['before', 'after'])("a proxy's cookie %s the node's leaves the login alone", async (place) => {
  const remote = await created();
  const { device, line, notes } = lone.phone(remote.name, { headers: { cookie: 'gate=open' } });
  let sent: string[] = [];
  line.fetch = async (url, init) => {
    sent = new Headers(init.headers).get('cookie')!.split('; ');
    const answer = await lone.fetch(url, init);
    const route = ['set-cookie', 'route=n1; Expires=Fri, 01 Jan 2100 00:00:00 GMT; Path=/'] as [string, string];
    const headers = place === 'before' ? [route, ...answer.headers] : [...answer.headers, route];
    return new Response(answer.body, { status: answer.status, headers });
  };
  await device.signIn('cleo', 'a long password');
  await notes.put({ _id: 'a' });
  await notes.synced();
  expect(sent.sort()).toEqual([expect.stringMatching(/^AuthSession=./), 'gate=open', 'route=n1']);
  await device.signOut();
  expect(await (await device.request('/_session')).json()).toMatchObject({ userCtx: { name: null } });
});

it('a device signs in wherever a browser keeps another cookie, so that a failover keeps the login', async ({
  onTestFinished,
}) => {
  const asked: string[] = [];
  const device = openDevice(
    ['http://db.test/n1', 'http://db.test:81/n1', 'http://db.test/n2', 'http://other.test/n1'],
    {
      storage: memoryStorage(),
      fetch: (url, init) => {
        asked.push(String(url));
        return lone.fetch('http://localhost/_session', init);
      },
    },
  );
  onTestFinished(() => device.close());
  await device.signIn('cleo', 'a long password');
  expect(asked).toEqual(['db.test/n1', 'db.test/n2', 'other.test/n1'].map((place) => `http://${place}/_session`));
});
