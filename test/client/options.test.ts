/** Each option of any call is given to each call. The call must refuse it, or behave otherwise than without it. */

import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import {
  type Conflict,
  connect,
  connectReplicas,
  type Database,
  DatabaseClient,
  RequestError,
  TercetClient,
  type Written,
} from '../../src/sdk/client/client.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { openTestCluster } from '../../src/testing.ts';
import { admin, collect, type Item, Scene } from './scene.ts';

let node: TercetNode;
let scene: Scene;
beforeAll(async () => {
  const admins = { [admin.name]: admin.password };
  node = await openNode({ memory: true, listen: false, passwordIterations: 10, admins, logLevel: 'error' });
  scene = new Scene([node]);
});
afterAll(() => node.close());

let trace: unknown[] = [];

const options = {
  signal: AbortSignal.abort(),
  deadlineMs: 0,
  idempotencyKey: 'pay 17',
  idempotencykey: 'pay 17',
  ack: 'sync',
  w: 1,
  r: 1,
  rev: `9-${'9'.repeat(32)}`,
  conflicts: true,
  consistency: 'eventual',
  startKey: 'b',
  endKey: '0',
  descending: true,
  skip: 1,
  limit: 0,
  designs: true,
  since: 'now',
  includeDocuments: false,
  selector: { n: 2 },
  type: 'text/csv',
  range: { start: 1 },
  onProgress: () => trace.push('progress'),
  start_key: 'b',
};

interface Stage {
  readonly tercet: TercetClient;
  readonly name: string;
  readonly items: Database<Item>;
  readonly a: Written;
}
type Attempt = (stage: Stage, options: object) => Promise<unknown>;

async function first(values: AsyncIterable<unknown>): Promise<unknown> {
  for await (const value of values) return value;
  return 'nothing';
}

const needingNode = {
  transact: ({ items }, given) => items.transact((tx) => tx.add({ n: 3 }), given),
  setAccess: ({ items }, given) => items.setAccess({ members: {} }, given),
  invite: ({ items }, given) => items.invite(given),
  withdraw: ({ items }, given) => items.withdraw('9'.repeat(64), given),
  people: ({ items }, given) => items.people(given),
  setRight: ({ items }, given) => items.setRight('anna', 'read', given),
  setTitle: ({ items }, given) => items.setTitle('Trip', given),
  leave: ({ items }, given) => items.leave(given),
} satisfies Record<string, Attempt>;
const onDatabase: Readonly<Record<Exclude<keyof Database<Item>, 'key' | 'name'>, Attempt>> = {
  ...needingNode,
  get: ({ items }, given) => items.get('a', given),
  put: ({ items }, given) => items.put({ _id: 'c', n: 3 }, given),
  add: ({ items }, given) => items.add({ n: 3 }, given),
  remove: ({ a, items }, given) => items.remove({ _id: a.id, _rev: a.rev }, given),
  bulk: ({ items }, given) => items.bulk([{ n: 3 }], given),
  update: ({ items }, given) => items.update('a', () => ({ n: 3 }), given),
  patch: ({ items }, given) => items.patch('a', { set: { n: 3 } }, given),
  all: ({ items }, given) => collect(items.all(given)),
  find: ({ items }, given) => items.find({}, given).page(),
  // A live query outlasts every deadline that it takes.
  live: ({ items }, given) => first(items.live({}, 'deadlineMs' in given ? { deadlineMs: -1 } : given)),
  changes: ({ items }, given) => collect(items.changes(given)),
  createIndex: ({ items }, given) => items.createIndex(['n'], given),
  conflicts: ({ items }, given) => collect(items.conflicts(given)),
  settle: ({ a, items }, given) =>
    items.settle({ id: a.id, sides: [a] } as unknown as Conflict<Item>, { merged: { n: 3 } }, given),
  attach: ({ a, items }, given) => items.attach(a, 'new', new Blob(['x']), given).then(() => items.get('a')),
  attachment: ({ items }, given) => items.attachment('a', 'file', given).then((blob) => blob?.text()),
};
const onClient: Readonly<Record<Exclude<keyof TercetClient, 'key' | 'session' | 'database'>, Attempt>> = {
  info: ({ tercet }, given) => tercet.info(given),
  databaseNames: ({ tercet }, given) => tercet.databaseNames(given).then(Array.isArray),
  createDatabase: ({ name, tercet }, given) => tercet.createDatabase(`${name}-2`, given),
  signUp: ({ name, tercet }, given) => tercet.signUp(name, '', given),
  changePassword: ({ tercet }, given) => tercet.changePassword(admin.name, admin.password, 'new', given),
  createResetCode: ({ name, tercet }, given) => tercet.createResetCode(name, given),
  resetPassword: ({ tercet }, given) => tercet.resetPassword(`61.${'9'.repeat(32)}`, 'new', given),
  deleteAccount: ({ tercet }, given) => tercet.deleteAccount(admin.name, admin.password, given),
  deleteDatabase: ({ name, tercet }, given) => tercet.deleteDatabase(name, given),
  // Progress shows only while a switch lasts, and this database has the wanted strategy already.
  switchDatabase: ({ name, tercet }, given) =>
    tercet.switchDatabase(name, 'onProgress' in given ? { deadlineMs: -1 } : given),
  planSwitch: ({ name, tercet }, given) =>
    tercet.planSwitch(name, { strategy: 'multi-leader', ...given }).then(({ to }) => to),
  cancelSwitch: ({ name, tercet }, given) => tercet.cancelSwitch(name, given),
  newDatabase: ({ tercet }, given) => tercet.newDatabase('list', undefined, given),
  join: ({ name, tercet }, given) => tercet.join(`${name}.${'9'.repeat(32)}`, given),
  shared: ({ tercet }, given) => first(tercet.shared('list', 'deadlineMs' in given ? { deadlineMs: -1 } : given)),
};

async function fill(items: Database<Item>): Promise<Written> {
  const _attachments = { file: { content_type: 'text/plain', data: btoa('abc') } };
  const [a] = await items.bulk([
    { _id: 'a', n: 1, _attachments },
    { _id: 'b', n: 2 },
  ]);
  return a as Written;
}

/** The names of the options that change neither the requests of a call nor its outcome. */
async function ignoredBy(attempt: Attempt, open: () => Promise<Stage>): Promise<string[]> {
  let stage: Stage | undefined;
  async function behaviourWith(given: object): Promise<string> {
    stage ??= await open();
    trace = [];
    const outcome = await attempt(stage, given).catch((error) => error);
    const text = JSON.stringify([trace, outcome instanceof Error ? outcome.message : outcome]);
    if (!(outcome instanceof RequestError && outcome.status === 400)) stage = undefined;
    return text.replace(/[\da-f-]{16,}/g, 'random');
  }
  const plain = await behaviourWith({});
  expect(await behaviourWith({})).toBe(plain);
  const ignored: string[] = [];
  for (const [name, value] of Object.entries(options))
    if ((await behaviourWith({ [name]: value })) === plain) ignored.push(name);
  return ignored;
}

describe('the client', () => {
  async function open(): Promise<Stage> {
    const { items, name } = await scene.database();
    const a = await fill(items);
    await scene.post(`/${name}`, { _id: '_design/app' });
    const tercet = scene.connect(
      {},
      {
        fetch(url, init) {
          if (!String(url).includes('/_news'))
            trace.push(url, init?.body, { ...init?.headers, 'tercet-after': undefined });
          return node.fetch(url, init);
        },
      },
    );
    return { tercet, name, a, items: tercet.database(name) };
  }

  it('has no other calls than these', () => {
    const calls = [DatabaseClient, TercetClient].flatMap(({ prototype }) => Object.getOwnPropertyNames(prototype));
    const others = calls.filter((call) => !(call in { ...onDatabase, ...onClient }));
    expect(others).toEqual(['session', 'database']);
  });

  it.each(Object.entries({ ...onDatabase, ...onClient }))('ignores no option of %s', async (_, attempt) =>
    expect(await ignoredBy(attempt, open)).toEqual([]),
  );

  it('refuses misplaced options in a query and in its connections', async () => {
    const misplaced = { since: 'now' } as object;
    const { items } = await scene.database();
    await expect(items.find(misplaced).page()).rejects.toThrow('no option "since"');
    await expect(first(items.live(misplaced))).rejects.toThrow('no option "since"');
    const replicas = connectReplicas({ n1: 'http://localhost' }, { fetch: node.fetch });
    const carts = replicas.database('carts');
    for (const call of [
      () => connect(node, misplaced),
      () => connectReplicas({ n1: 'http://localhost' }, misplaced),
      () => replicas.database('carts', misplaced),
      () => carts.get('a', misplaced),
      () => carts.put({ _id: 'a' }, misplaced),
      () => carts.remove({ _id: 'a', _rev: options.rev }, misplaced),
    ])
      await expect(async () => call()).rejects.toThrow('no option "since"');
    expect(() => connect(node, { onfault() {} } as object)).toThrow('no option "onfault"');
  });

  it('takes an object that has members of the program, as a device does', async ({ onTestFinished }) => {
    const shared = { signal: new AbortController().signal, requestId: 'r17', strict: true };
    const { name } = await scene.database();
    const device = openDevice(node, shared as object);
    onTestFinished(() => device.close());
    const tercet = connect(node, { ...shared, credentials: admin });
    for (const items of [tercet.database<Item>(name), device.database<Item>(name)]) {
      await items.update('a', () => ({ n: 1 }), shared);
      expect([await items.get('a', shared), await collect(items.all(shared))]).toMatchObject([{ n: 1 }, [{ n: 1 }]]);
    }
  });
});

describe('a device', () => {
  const offline = () => Promise.reject(new TypeError('no network'));
  const calls = Object.entries(onDatabase).filter(([name]) => !(name in needingNode));

  it('refuses misplaced and misspelt options when it opens, and when it opens a database', ({ onTestFinished }) => {
    const open = (given: object) =>
      openDevice('http://localhost', { fetch: offline, storage: memoryStorage(), ...given });
    for (const name of ['selector', 'onfault', 'Token'])
      expect(() => open({ [name]: {} })).toThrow(`no option "${name}"`);
    const device = open({ deadlineMs: 5_000 });
    onTestFinished(() => device.close());
    for (const name of ['credentials', 'Resolver', 'since'])
      expect(() => device.database('items', { [name]: {} })).toThrow(`no option "${name}"`);
  });

  it.for(calls)('ignores no option of %s', async ([name, attempt], { onTestFinished }) => {
    async function open(): Promise<Stage> {
      const device = openDevice('http://localhost', { fetch: offline, storage: memoryStorage() });
      onTestFinished(() => device.close());
      const items = device.database<Item>('items') as unknown as Database<Item>;
      return { tercet: scene.tercet, name: 'items', items, a: await fill(items) };
    }
    // A local call ends within every deadline, and this database has no conflict and no design document to show.
    const withoutEffect = [
      'deadlineMs',
      { get: 'conflicts', conflicts: 'signal', all: 'designs', changes: 'designs' }[name],
    ];
    expect((await ignoredBy(attempt, open)).filter((each) => !withoutEffect.includes(each))).toEqual([]);
  });
});

it('refuses the first wish of the former strategy after a switch, also through a handle that had used them', async () => {
  const cluster = await openTestCluster({ nodes: 1 });
  onTestFinished(cluster.close);
  const [client, admin] = [connect(cluster.nodes), connect(cluster.nodes)];
  await admin.createDatabase('ledger');
  const ledger = client.database('ledger');
  await ledger.put({ _id: 'a' }, { ack: 'sync' });
  await admin.switchDatabase('ledger', { strategy: 'leaderless' });
  const refusal = { status: 400, writeOutcome: 'did_not_happen' };
  await expect(ledger.put({ _id: 'b' }, { ack: 'sync' })).rejects.toMatchObject(refusal);
  await expect(ledger.get('a', { consistency: 'linearizable' })).rejects.toThrow('needs a single-leader');
  // This would be a conflict if the refused write had been stored.
  await ledger.put({ _id: 'b' }, { w: 1 });
  await admin.switchDatabase('ledger', { strategy: 'multi-leader' });
  await expect(ledger.put({ _id: 'c' }, { w: 1 })).rejects.toThrow('needs a leaderless');
  // Programs that send such options by themselves go on.
  const init = { method: 'PUT', body: '{}' };
  expect((await fetch(`${cluster.urls[0]}/ledger/c?ack=sync&w=1`, init)).status).toBe(201);
  await admin.switchDatabase('ledger', { strategy: 'single-leader' });
  expect(await ledger.get('a', { consistency: 'linearizable' })).toMatchObject({ _id: 'a' });
});
