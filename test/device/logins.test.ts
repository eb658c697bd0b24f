/** A device outside a browser keeps its login as a token. browsers/logins.test.ts has the pages of another site. */

import { afterAll, afterEach, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { openNode } from '../../src/node.ts';
import { connect, type TercetClient } from '../../src/sdk/client/client.ts';
import { type DeviceStorage, memoryStorage, openDevice, StorageFullError } from '../../src/sdk/device/device.ts';
import { admin } from '../client/scene.ts';
import { ask } from '../conformance/node-requests.ts';
import { idsIn, LoneNode } from './lone-node.ts';

const lone = new LoneNode();
const asAdmin = { authorization: `Basic ${btoa(`${admin.name}:${admin.password}`)}` };
const loginDays = '/_node/_local/_config/chttpd_auth/login_days';
let root: TercetClient;

beforeAll(async () => {
  const admins = { [admin.name]: admin.password };
  lone.node = await openNode({ memory: true, listen: false, logLevel: 'error', admins, passwordIterations: 10 });
  root = connect(lone.node, { credentials: admin });
});
afterEach(async () => {
  vi.useRealTimers();
  await ask(lone.node, `DELETE ${loginDays}`, undefined, asAdmin);
});
afterAll(() => lone.node.close());

function passDays(days: number): void {
  const nowMs = Date.now();
  vi.useFakeTimers({ toFake: ['Date'], shouldAdvanceTime: true });
  vi.setSystemTime(nowMs + days * 86_400_000);
}

/** A user with a database of the same name, and a device on which that user is signed in. */
async function signedIn(storage = memoryStorage()) {
  const name = `u${crypto.randomUUID()}`;
  await root.signUp(name, 'first');
  await root.createDatabase(name);
  const remote = root.database(name);
  await remote.setAccess({ members: { names: [name] } });
  const phone = lone.phone(name, { storage });
  await phone.device.signIn(name, 'first');
  await phone.notes.synced();
  /** Starts the program again, and gives the state that its sync reaches. */
  const visit = async () => {
    const { device, notes } = lone.phone(name, { storage });
    await expect.poll(() => notes.sync.state).toMatch(/synced|signed-out/);
    const seen = [notes.sync.state, device.login.hasEnded];
    await device.close();
    return seen;
  };
  return { ...phone, name, remote, visit };
}

async function storedToken(storage: DeviceStorage): Promise<string | undefined> {
  let token: string | undefined;
  await storage.pages({ space: 'owner', from: 0, limit: 1, access: 'read' }, ([page]) => {
    token = page?.epoch;
    return undefined;
  });
  return token;
}

const [stays, hasEnded] = [
  ['synced', false],
  ['signed-out', true],
];

it('keeps a login through restarts while it is used, and loses it after an idle day', async () => {
  const { device, visit } = await signedIn();
  await device.close();
  for (const days of [0, 0.9, 0.9, 1.1]) {
    passDays(days);
    expect(await visit()).toEqual(days < 1 ? stays : hasEnded);
  }
});

it('gives users the days of `login_days`, and server admins the time of the option', async () => {
  for (const wrong of ['0', '367', '1.5'])
    expect((await ask(lone.node, `PUT ${loginDays}`, wrong, asAdmin)).status).toBe(400);
  await ask(lone.node, `PUT ${loginDays}`, '30', asAdmin);
  const { device, name, visit } = await signedIn();
  await device.close();
  const cookieSeconds = async (credentials: object) =>
    /Max-Age=(\d+)/.exec((await ask(lone.node, 'POST /_session', credentials)).headers.get('set-cookie')!)![1];
  expect([await cookieSeconds({ name, password: 'first' }), await cookieSeconds(admin)]).toEqual(['2592000', '86400']);
  for (const days of [29, 29, 31]) {
    passDays(days);
    expect(await visit()).toEqual(days < 30 ? stays : hasEnded);
  }
});

it('gives the longer time to a login that is in use, and brings no ended one back', async () => {
  const ended = await signedIn();
  await ended.device.close();
  passDays(20);
  const used = await signedIn();
  await used.device.close();
  await ask(lone.node, `PUT ${loginDays}`, '30', asAdmin);
  expect(await ended.visit()).toEqual(hasEnded);
  for (const days of [0.5, 20]) {
    passDays(days);
    expect(await used.visit()).toEqual(stays);
  }
});

it('tells that a reset has ended the login, and sends the waiting edits after the next sign-in', async () => {
  const { device, name, notes, offline, remote } = await signedIn();
  const [onLogin, onUser] = [vi.fn(() => device.login.hasEnded), vi.fn()];
  device.login.subscribe(onLogin);
  device.subscribe(onUser);
  await offline(async () => {
    await notes.put({ _id: 'before' });
    await root.resetPassword((await root.createResetCode(name)).code, 'second');
  });
  await expect.poll(() => device.login.hasEnded).toBe(true);
  await offline(async () => {
    await notes.put({ _id: 'after' });
    await expect.poll(() => notes.sync.state).toBe('offline');
    expect(device.login.hasEnded).toBe(true);
  });
  expect(onUser, 'a program may reload its page for another user').not.toHaveBeenCalled();
  await device.resetPassword((await root.createResetCode(name)).code, 'third');
  await notes.synced();
  expect([await idsIn(remote), onLogin.mock.results.map(({ value }) => value)]).toEqual([
    ['after', 'before'],
    [true, false],
  ]);
});

it('tells of no ended login while it changes the password itself', async () => {
  const { device, line, name, notes } = await signedIn();
  const onLogin = vi.fn();
  device.login.subscribe(onLogin);
  line.fetch = async (url, init) => {
    if (url.endsWith('/_session')) await expect.poll(() => notes.sync.state).toBe('signed-out');
    return lone.fetch(url, init);
  };
  await device.changePassword(name, 'first', 'second');
  await notes.synced();
  expect(onLogin).not.toHaveBeenCalled();
});

it('takes neither a missing right nor a missing user for an ended login', async () => {
  const { device, name, notes, remote } = await signedIn();
  await remote.setAccess({ members: { names: ['other'] } });
  const created = device.database(`${name}-new`, { create: {} });
  await expect.poll(() => [notes.sync.state, created.sync.state]).toEqual(['denied', 'denied']);
  expect(device.login.hasEnded).toBe(false);
  await device.signOut();
  await expect.poll(() => notes.sync.state).toBe('signed-out');
  expect(device.login.hasEnded).toBe(false);
});

it('tells of an ended login when only the list of shared databases is open', async () => {
  const { device, name, notes } = await signedIn();
  await notes.close();
  await root.changePassword(name, 'first', 'second');
  await device.shared()[Symbol.asyncIterator]().next();
  expect(device.login.hasEnded).toBe(true);
});

it('resets a password although the answer is lost', async () => {
  const { name } = await signedIn();
  const fetch: typeof lone.fetch = async (url, init) => {
    const answer = await lone.fetch(url, init);
    if (String(url) === 'http://localhost:1/_reset_password') throw new TypeError('lost');
    return answer;
  };
  const device = openDevice(['http://localhost:1', 'http://localhost:2'], { fetch, storage: memoryStorage() });
  onTestFinished(() => device.close());
  await device.resetPassword((await root.createResetCode(name)).code, 'second');
  expect(device.user).toBe(name);
});

it('stores no token after a sign-out, also when another tab gets a renewal later', async () => {
  const { device, name, storage } = await signedIn();
  const other = lone.phone(name, { storage });
  await other.notes.synced();
  passDays(0.5);
  other.line.fetch = async (url, init) => {
    const answer = await lone.fetch(url, init);
    await device.signOut();
    return answer;
  };
  expect((await other.device.request('/_session')).headers.has('tercet-login')).toBe(true);
  expect(await storedToken(storage)).toBe('');
});

it('stays signed out when a sign-out overtakes a sign-in', async () => {
  const { device, line, name, storage } = await signedIn();
  line.fetch = async (url, init) => {
    line.fetch = lone.fetch;
    await device.signOut();
    return lone.fetch(url, init);
  };
  await expect(device.signIn(name, 'first')).rejects.toMatchObject({ status: 401 });
  const { userCtx } = (await (await device.request('/_session')).json()) as { userCtx: object };
  expect([device.user, await storedToken(storage), userCtx]).toMatchObject([undefined, '', { name: null }]);
});

it('leaves the next person her own login when a slow sign-in was overtaken', async () => {
  const [{ device, line, name }, next] = [await signedIn(), await signedIn()];
  let release = () => {};
  const released = new Promise<void>((resolve) => (release = resolve));
  line.fetch = (url, init) =>
    (String(init.body).includes('"first"') && String(init.body).includes(name) ? released : Promise.resolve()).then(
      () => lone.fetch(url, init),
    );
  const slow = device.signIn(name, 'first').catch(({ status }) => status);
  await device.signOut();
  const outcomes = Promise.all([slow, device.signIn(next.name, 'first')]);
  release();
  expect(await outcomes).toEqual([401, undefined]);
  expect(await (await device.request('/_session')).json()).toMatchObject({ userCtx: { name: next.name } });
});

it('sends the edits of a full device, which cannot store its token', async () => {
  const storage = memoryStorage();
  const pages: typeof storage.pages = (range, decide) =>
    storage.pages(range, (found) => {
      const write = decide(found);
      if (range.space === 'owner' && write?.added[0]) throw new StorageFullError();
      return write;
    });
  const { line, notes, remote } = await signedIn({ ...storage, pages });
  line.fetch = (url, init) => {
    (init.headers as Headers).delete('cookie');
    return lone.fetch(url, init);
  };
  passDays(0.01);
  await notes.put({ _id: 'a' });
  await expect.poll(() => idsIn(remote)).toEqual(['a']);
});

it('gives no script a token for a cookie, and renews a cookie beside a token', async () => {
  const { name } = await signedIn();
  const { headers, json } = await ask(lone.node, 'POST /_session', { name, password: 'first' });
  const cookie = headers.get('set-cookie')!.split(';')[0]!;
  passDays(0.5);
  const seen = async (more = {}) => {
    const answer = await ask(lone.node, 'GET /_session', undefined, { cookie, ...more });
    return [answer.json.userCtx.name, answer.headers.get('tercet-login')];
  };
  expect([json.token, await seen(), await seen({ authorization: 'Session x' })]).toEqual([
    undefined,
    [name, null],
    [null, null],
  ]);
  const both = await ask(lone.node, 'GET /_session', undefined, {
    cookie,
    authorization: `Session ${cookie.split('=')[1]}`,
  });
  expect([both.headers.has('tercet-login'), both.headers.has('set-cookie')]).toEqual([true, true]);
});
