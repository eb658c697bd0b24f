import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type NodeOptions, openNode, type TercetNode } from '../../src/node.ts';
import { ConflictError, connect } from '../../src/sdk/client/client.ts';
import { memoryStorage, openDevice, userDatabase } from '../../src/sdk/device/device.ts';
import { admin } from './scene.ts';

const open = (options: Pick<NodeOptions, 'oldPassword' | 'perUser' | 'signUp'>) =>
  openNode({
    passwordIterations: 10,
    memory: true,
    listen: false,
    admins: { [admin.name]: admin.password },
    logLevel: 'error',
    ...options,
  });

let node: TercetNode;
beforeAll(async () => {
  node = await open({ signUp: true, perUser: true, oldPassword: true });
});
afterAll(() => node.close());

/** Two addresses of the node. The answer to the first write that passes the first address is lost. */
function losingLine() {
  const urls = ['http://localhost:1', 'http://localhost:2'];
  let hasLost = false;
  const fetch: typeof globalThis.fetch = async (url, init) => {
    const answer = await node.fetch(url, init);
    if (hasLost || init?.method !== 'PUT' || !answer.ok) return answer;
    hasLost = true;
    throw new TypeError('lost');
  };
  return { urls, fetch };
}

function phone(urls: readonly string[] = ['http://localhost'], fetch = node.fetch) {
  const device = openDevice(urls, { fetch, storage: memoryStorage() });
  onTestFinished(() => device.close());
  return device;
}

async function opens(name: string, password: string): Promise<boolean> {
  const headers = { authorization: `Basic ${btoa(`${name}:${password}`)}` };
  return (await node.fetch('/_session', { headers })).ok;
}

describe.each([
  ['client', ({ fetch, urls } = losingLine()) => connect(urls, { fetch })],
  ['device', ({ fetch, urls } = losingLine()) => phone(urls, fetch)],
] as const)('the %s', (kind, caller) => {
  it('signs up, changes the password and deletes the account, although an answer is lost each time', async () => {
    const name = `ben/${kind}`;
    await caller().signUp(name, 'apple');
    const again = await connect(node)
      .signUp(name, 'apple')
      .catch((error) => error);
    expect([again instanceof ConflictError, again.reason]).toEqual([true, `The name "${name}" is taken.`]);
    await expect(caller().changePassword(name, 'wrong', 'pear')).rejects.toMatchObject({ status: 401 });
    await caller().changePassword(name, 'apple', 'pear');
    await expect(caller().deleteAccount(name, 'apple')).rejects.toMatchObject({ status: 401 });
    expect(await opens(name, 'pear')).toBe(true);
    await caller().deleteAccount(name, 'pear');
    expect(await opens(name, 'pear')).toBe(false);
  });
});

it('a client with credentials signs itself up, and goes on with its new password', async () => {
  const tercet = connect('http://cleo:apple@localhost', { fetch: node.fetch });
  await tercet.signUp('cleo', 'apple');
  await tercet.changePassword('cleo', 'apple', 'pear');
  await expect(tercet.changePassword('cleo', 'pear', undefined as never)).rejects.toMatchObject({
    status: 400,
  });
  await expect(tercet.database(userDatabase('cleo')).put({ _id: 'a' })).resolves.toMatchObject({ id: 'a' });
});

it('a device is signed in from the sign-up to the deletion, and its session is no proof of the password', async () => {
  const device = phone();
  await device.signUp('dora', 'apple');
  const notes = device.database(userDatabase('dora'));
  await expect(device.deleteAccount('dora', 'wrong')).rejects.toMatchObject({ status: 401 });
  await device.changePassword('dora', 'apple', 'pear');
  await notes.put({ _id: 'a' });
  await notes.sent();
  await device.deleteAccount('dora', 'pear');
  expect([device.user, await notes.get('a')]).toEqual([undefined, undefined]);
});

it.each([undefined, false])('a node with signUp: %s leaves new users to admins', async (signUp) => {
  const closed = await open(signUp === undefined ? {} : { signUp });
  onTestFinished(() => closed.close());
  await expect(connect(closed).signUp('eve', 'apple')).rejects.toThrow('--sign-up on');
  await connect(closed, { credentials: admin }).signUp('eve', 'apple');
  const headers = { authorization: `Basic ${btoa(`${admin.name}:${admin.password}`)}` };
  await closed.fetch('/_node/_local/_config/couchdb/users_db_security_editable', {
    method: 'PUT',
    headers,
    body: '"true"',
  });
  await connect(closed, { credentials: admin }).database('_users').setAccess({ members: 'everybody' });
  const [{ status }] = await Promise.allSettled([connect(closed).signUp('finn', 'apple')]);
  expect(status, "after CouchDB's two steps").toBe(signUp === false ? 'rejected' : 'fulfilled');
});
