/** Every way of growing gives a leaderless database its owners, and its documents arrive there. */

import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { expect, type TestContext, test } from 'vitest';
import type { TercetNode } from '../../src/node.ts';
import { basicAuthorization } from '../../src/sdk/client/requests/wire.ts';
import { replaceClusterNode } from '../../src/tools/admin/cluster-members.ts';
import { createRunningNodeClient } from '../../src/tools/admin/running-node-client.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { createCliProgressReporter } from '../../src/tools/reporting/progress.ts';
import { freePorts } from '../network/ports.ts';
import { call, eventually, ok, openWorld } from './replication-world.ts';

/** A single node with `carts`, and the means to start others. */
async function startAlone({ onTestFinished }: TestContext, region?: string) {
  const world = openWorld();
  onTestFinished(() => world.close());
  const [port] = await freePorts(1);
  const own = { dataDirectory: await world.directory(), listen: `127.0.0.1:${port}` };
  const n1 = await world.openNode('n1', { ...own, ...(region && { region }) });
  await ok(n1.url, 'PUT', '/carts?strategy=leaderless');
  await ok(n1.url, 'PUT', '/carts/anna', { items: ['bread'] });
  const start = (name: string, options = {}) => world.openNode(name, { join: n1.url, ...options });
  const add = async (name: string, options = {}) => {
    const node = await start(name, options);
    await ok(n1.url, 'POST', '/_cluster/nodes', { name, url: node.url });
    return node;
  };
  return { add, n1, own, start, world };
}

/** Repeats a request that is refused while a node catches up. */
function untilOk({ url }: TercetNode, method: string, path: string, body?: object): Promise<void> {
  return eventually(async () => (await call(url, method, path, body)).status < 300, `${method} ${path}`);
}

const promote = (at: TercetNode, what: string) => untilOk(at, 'POST', `/_cluster/nodes/${what}`);

function untilOwners({ url }: TercetNode, database: string, count: number): Promise<void> {
  return eventually(async () => {
    const { n, replicas = [] } = (await call(url, 'GET', `/${database}/_replication`)).body;
    return n === count && replicas.filter(({ state }: { state: string }) => state === 'whole').length === n;
  }, `${database} has ${count} whole replicas`);
}

/** Stores a database as the release 0.4.0 did, which noted no wanted number of owners. */
async function forgetWanted({ databases }: TercetNode, name: string): Promise<void> {
  const { settings, ...replication } = databases.replication(name);
  const { nWanted: _, ...stored } = settings!;
  await databases.configure(name, { ...replication, settings: stored } as never);
}

type Alone = Awaited<ReturnType<typeof startAlone>>;

/** Each way gives the nodes that hold documents afterwards, n1 first. */
const ways: Readonly<Record<string, (alone: Alone) => Promise<readonly TercetNode[]>>> = {
  'two votes in one change': async ({ add, n1 }) => {
    const others = [await add('n2'), await add('n3')];
    await promote(n1, 'n2/promote?with=n3');
    return [n1, ...others];
  },
  'one vote after the other, in other regions': async ({ add, n1 }) => {
    const others = [await add('n2', { region: 'seoul' }), await add('n3', { region: 'oregon' })];
    await promote(n1, 'n2/promote');
    await promote(n1, 'n3/promote');
    return [n1, ...others];
  },
  'a new leader right after the promotion': async ({ add, n1 }) => {
    const others = [await add('n2'), await add('n3')];
    await promote(n1, 'n2/promote?with=n3');
    await untilOk(n1, 'POST', '/_cluster/promote', { node: 'n2' });
    return [n1, ...others];
  },
  'a witness': async ({ add, n1, start }) => {
    const [n2, { url }] = [await add('n2'), await start('w')];
    await untilOk(n1, 'POST', '/_cluster/nodes?with=n2', { name: 'w', url, kind: 'witness' });
    return [n1, n2];
  },
  'a restart with peers': async ({ n1, own, world }) => {
    const [second, third] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`) as [string, string];
    const peers = { n1: n1.url, n2: `http://${second}`, n3: `http://${third}` };
    await n1.close();
    return [
      await world.openNode('n1', { ...own, peers }),
      await world.openNode('n2', { listen: second, peers }),
      await world.openNode('n3', { listen: third, peers }),
    ];
  },
};

test.concurrent.for(Object.keys(ways))('a database outlives its first node after %s', async (way, context) => {
  const [first, ...others] = await ways[way]!(await startAlone(context));
  await untilOwners(others[0]!, 'carts', others.length + 1);
  await first!.close();
  for (const { url } of others)
    context.expect(await ok(url, 'GET', '/carts/anna?coordinator=client')).toMatchObject({ items: ['bread'] });
  await untilOk(others[0]!, 'GET', '/carts/anna');
});

test.concurrent('a single node is replaced with its databases', async (context) => {
  const { n1, start } = await startAlone(context);
  const n2 = await start('n2');
  const progress = createCliProgressReporter({ write: () => true }, Date.now);
  await replaceClusterNode(createRunningNodeClient(n1.url), { name: 'n1', by: 'n2', url: n2.url }, progress);
  await n1.close();
  await untilOwners(n2, 'carts', 1);
  context.expect(await ok(n2.url, 'GET', '/carts/anna')).toMatchObject({ items: ['bread'] });
});

test.concurrent('a chosen n stays, also where only a founder that was passed over tells of the choice', async (context) => {
  const { add, n1 } = await startAlone(context);
  await ok(n1.url, 'PUT', '/stated?strategy=leaderless&n=1');
  await add('n2');
  await promote(n1, 'n2/promote');
  await ok(n1.url, 'PUT', '/chosen?strategy=leaderless&n=1');
  await ok(n1.url, 'PUT', '/chosen/_replication', { hints: false });
  await eventually(async () => {
    await call(n1.url, 'DELETE', '/stored');
    await ok(n1.url, 'PUT', '/stored?strategy=leaderless&n=1');
    return (await ok(n1.url, 'GET', '/stored')).replication.owners[0] === 'n2';
  }, 'a database is placed on n2');

  // After a change of members, the log does not tell any more that n2 had its vote before these databases were created.
  await add('n3');
  await promote(n1, 'n3/promote');
  await forgetWanted(n1, 'stored');
  await eventually(async () => n1.databases.replication('stored').settings?.nWanted === 1, 'it is noted');
  await untilOwners(n1, 'stated', 3);
  for (const name of ['chosen', 'stored'])
    context.expect(await ok(n1.url, 'GET', `/${name}/_replication`)).toMatchObject({ n: 1 });
});

test.concurrent('the databases of users and of templates grow too', async (context) => {
  const { add, n1 } = await startAlone(context);
  await ok(n1.url, 'PUT', '/_node/_local/_config/couch_peruser/strategy', 'leaderless');
  await ok(n1.url, 'PUT', '/_node/_local/_config/couch_peruser/enable', 'true');
  await ok(n1.url, 'PUT', '/_templates');
  await ok(n1.url, 'PUT', '/_templates/_design/list', { replication: { strategy: 'leaderless' } });
  const account = { name: 'cara', type: 'user', roles: [], password: 'secret of cara' };
  await ok(n1.url, 'PUT', '/_users/org.couchdb.user:cara', account);
  const list = `list-${createHash('sha256').update('cara').digest('hex').slice(0, 32)}-main`;
  const headers = { authorization: basicAuthorization(account.name, account.password) };
  context.expect((await fetch(`${n1.url}/${list}`, { method: 'PUT', headers })).status).toBe(201);
  const names = [list, `userdb-${Buffer.from('cara').toString('hex')}`];
  for (const name of names) await untilOwners(n1, name, 1);

  await add('n2');
  await promote(n1, 'n2/promote');
  for (const name of names) await untilOwners(n1, name, 2);
});

test.concurrent('a restore into more nodes adds the owners, and keeps a chosen n', async (context) => {
  const [small, large] = [await startAlone(context), await startAlone(context)];
  const { url } = large.n1;
  await large.add('n2');
  await large.add('n3');
  await promote(large.n1, 'n2/promote?with=n3');
  await ok(small.n1.url, 'PUT', '/baskets?strategy=leaderless&resolver=merge');
  await ok(url, 'PUT', '/chosen?strategy=leaderless&n=2&r=1');
  const backUp = async (from: string, name: string) => {
    const file = join(await small.world.directory(), 'backup');
    await eventually(async () => (await runBackupCommand([file, '--database', name, '--url', from])) === 0, 'a backup');
    return file;
  };
  const files = [await backUp(small.n1.url, 'baskets'), await backUp(url, 'chosen')];
  await ok(url, 'DELETE', '/chosen');

  for (const file of files) context.expect(await runRestoreCommand([file, '--url', url])).toBe(0);
  const settingsOf = (name: string) => ok(url, 'GET', `/${name}/_replication`);
  context.expect(await settingsOf('baskets')).toMatchObject({ n: 3, r: 2, w: 2, resolver: 'merge' });
  context.expect(await settingsOf('chosen')).toMatchObject({ n: 2, r: 1, w: 2 });
});

test.concurrent('changes of settings and of owners at the same time do not undo each other', async (context) => {
  const { add, n1 } = await startAlone(context);
  await add('n2');
  await promote(n1, 'n2/promote');
  await ok(n1.url, 'PUT', '/busy?strategy=leaderless&n=1');
  const owners = ['n1', 'n2'];
  const changes = [{ hints: false }, { owners }, { read_repair: 'off' }, { read_timeout_ms: 7_000 }];
  await Promise.all(changes.map((change) => ok(n1.url, 'PUT', '/busy/_replication', change)));
  context
    .expect(await ok(n1.url, 'GET', '/busy/_replication'))
    .toMatchObject(Object.assign({ n: 2, w: 2 }, ...changes, { owners: expect.arrayContaining(owners) }));
});
