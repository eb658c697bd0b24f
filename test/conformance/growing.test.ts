/** Every way of growing gives a leaderless database its owners, and its documents arrive there. */

import { type TestContext, test } from 'vitest';
import { replaceNode } from '../../src/cli/node-changes.ts';
import { runningNode } from '../../src/cli/running-node.ts';
import type { TercetNode } from '../../src/node.ts';
import { freePorts } from '../ports.ts';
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
  const join = (name: string, options = {}) => world.openNode(name, { join: n1.url, ...options });
  const add = async (name: string, options = {}) => {
    const node = await join(name, options);
    await ok(n1.url, 'POST', '/_cluster/nodes', { name, url: node.url });
    return node;
  };
  return { add, join, n1, own, world };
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

/** Stores a database on these nodes as the release 0.4.0 did, which noted no wanted number of owners. */
async function forgetWanted(nodes: readonly TercetNode[], name: string): Promise<void> {
  for (const node of nodes) {
    await untilOk(node, 'GET', `/${name}/_replication`);
    const { settings, ...replication } = node.databases.replication(name);
    const { nWanted: _, ...stored } = settings!;
    await node.databases.configure(name, { ...replication, settings: stored } as never);
  }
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
  'a witness': async ({ add, join, n1 }) => {
    const [n2, { url }] = [await add('n2'), await join('w')];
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

test.concurrent.for(Object.keys(ways))(
  'a database outlives its first node after %s',
  async (way, context) => {
    const [first, ...others] = await ways[way]!(await startAlone(context));
    await untilOwners(others[0]!, 'carts', others.length + 1);
    await first!.close();
    for (const { url } of others)
      context
        .expect(await ok(url, 'GET', '/carts/anna?coordinator=client'))
        .toMatchObject({ items: ['bread'] });
    await untilOk(others[0]!, 'GET', '/carts/anna');
  },
);

test.concurrent('a single node is replaced with its databases', async (context) => {
  const { join, n1 } = await startAlone(context);
  const n2 = await join('n2');
  await replaceNode(runningNode(new Map(), { TERCET_URL: n1.url }), { name: 'n1', by: 'n2', url: n2.url });
  await n1.close();
  await untilOwners(n2, 'carts', 1);
  context.expect(await ok(n2.url, 'GET', '/carts/anna')).toMatchObject({ items: ['bread'] });
});

test.concurrent('a chosen n stays, also where only the age of a database tells of the choice', async (context) => {
  const { add, n1 } = await startAlone(context);
  await ok(n1.url, 'PUT', '/restored?strategy=leaderless&n=1');
  await forgetWanted([n1], 'carts');
  const nodes = [n1, await add('n2'), await add('n3')];
  await promote(n1, 'n2/promote?with=n3');
  for (const name of ['chosen', 'stored']) await ok(n1.url, 'PUT', `/${name}?strategy=leaderless&n=1`);
  await ok(n1.url, 'PUT', '/chosen/_replication', { hints: false });
  await forgetWanted(nodes, 'stored');
  await untilOwners(n1, 'carts', 3);
  await untilOwners(n1, 'restored', 3);

  // A further change of members would hide the age, so the leader must have noted it.
  await add('n4');
  await promote(n1, 'n4/promote');
  await ok(n1.url, 'PUT', '/last?strategy=leaderless&n=2');
  await forgetWanted([n1], 'last');
  await eventually(async () => n1.databases.replication('last').settings?.nWanted === 2, 'a look has passed');
  for (const name of ['chosen', 'stored'])
    context.expect(await ok(n1.url, 'GET', `/${name}/_replication`)).toMatchObject({ n: 1 });
});
