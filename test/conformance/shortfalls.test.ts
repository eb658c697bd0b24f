/** Status, metrics and a forced promotion name the databases that cannot be read or lack copies, and their remedies work. */

import { type TestContext, test, vi } from 'vitest';
import type { TercetNode } from '../../src/node.ts';
import { openTestCluster } from '../../src/testing.ts';
import { runClusterMembershipCommand as changeNode } from '../../src/tools/cli/node.ts';
import { runStatusCommand } from '../../src/tools/cli/status.ts';
import { runSwitchStrategyCommand } from '../../src/tools/cli/switch.ts';
import { call, eventually, ok, openWorld } from './replication-world.ts';

let lastCommand: Promise<unknown> = Promise.resolve();

/** Commands run one after the other, because the tests share the standard output. */
function run(command: typeof runStatusCommand, { url }: TercetNode, ...operands: string[]) {
  const running = lastCommand.then(async () => {
    const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
    try {
      const code = await command([...operands, '--url', url]);
      return { code, text: write.mock.calls.map(([text]) => text).join('') };
    } finally {
      write.mockRestore();
    }
  });
  lastCommand = Promise.allSettled([running]);
  return running;
}

async function untilSaid({ expect }: TestContext, node: TercetNode, code: number, words: string): Promise<void> {
  await expect.poll(() => run(runStatusCommand, node)).toEqual({ code, text: expect.stringContaining(words) });
}

async function risksAt({ url }: TercetNode): Promise<readonly string[]> {
  const text = await (await fetch(`${url}/metrics`)).text();
  const samples = text.matchAll(/^tercet_database_at_risk\{database="(.*)",risk="(.*)"\} 1$/gm);
  return [...samples].map(([, database, risk]) => `${database} ${risk}`);
}

async function startThree({ onTestFinished }: TestContext) {
  const { close, nodes } = await openTestCluster({ logLevel: 'silent' });
  onTestFinished(close);
  return nodes as [TercetNode, TercetNode, TercetNode];
}

test.concurrent('a silent learner holds up the copies of a grown cluster until it is removed', async (context) => {
  const { expect } = context;
  const world = openWorld();
  context.onTestFinished(() => world.close());
  const n1 = await world.openNode('n1');
  await ok(n1.url, 'PUT', '/carts?strategy=leaderless');
  await untilSaid(context, n1, 0, 'All is well: n1 runs alone. All databases take writes.\n\n');
  expect(await risksAt(n1)).toEqual([]);
  for (const name of ['n2', 'n3']) {
    const node = await world.openNode(name, { join: n1.url });
    await ok(n1.url, 'POST', '/_cluster/nodes', { name, url: node.url });
    if (name === 'n3') await node.close();
  }
  await eventually(async () => (await call(n1.url, 'POST', '/_cluster/nodes/n2/promote')).status === 200, 'n2 votes');
  await untilSaid(context, n1, 1, 'There are too few copies of carts.');
  await untilSaid(context, n1, 1, 'Start n3, or use "tercet node remove"');
  expect(await risksAt(n1)).toEqual(['carts few_copies']);

  await ok(n1.url, 'DELETE', '/_cluster/nodes/n3');
  await untilSaid(context, n1, 0, 'All is well: 2 nodes answer');
  expect(await ok(n1.url, 'GET', '/carts/_replication')).toMatchObject({ owners: ['n1', 'n2'] });
});

test.concurrent('single copies are named without an alarm, and get further ones as advised', async (context) => {
  const { expect } = context;
  const [n1, n2] = await startThree(context);
  await ok(n1.url, 'PUT', '/only?strategy=leaderless&n=1');
  await n2.databases.create('own');
  await untilSaid(context, n1, 0, 'One lost disk would destroy only (n=1)');
  expect(await risksAt(n1)).toEqual(['only one_copy', 'own local']);

  await ok(n1.url, 'PUT', '/own?strategy=multi-leader');
  expect(await run(runSwitchStrategyCommand, n1, 'only', 'leaderless', '--set', 'n=2')).toMatchObject({ code: 0 });
  await expect.poll(() => risksAt(n1)).toEqual([]);
});

test.concurrent('a database that needs all its owners is read again when the lost one is removed', async (context) => {
  const { expect } = context;
  const [n1, , n3] = await startThree(context);
  await ok(n1.url, 'PUT', '/carts?strategy=leaderless&r=3&w=1');
  await ok(n1.url, 'PUT', '/carts/anna?w=3', {});
  await n3.close();
  await untilSaid(context, n1, 1, 'Too few copies of carts answer. Bring back n3');
  expect((await call(n1.url, 'GET', '/carts/anna')).status).toBe(503);
  await ok(n1.url, 'GET', '/carts/anna?r=1');

  await ok(n1.url, 'DELETE', '/_cluster/nodes/n3');
  await untilSaid(context, n1, 0, 'All is well');
  await expect.poll(async () => (await call(n1.url, 'GET', '/carts/anna')).status).toBe(200);
});

test.concurrent('a database whose only owner was abandoned is read again when that node is added', async (context) => {
  const { expect } = context;
  const world = openWorld();
  context.onTestFinished(() => world.close());
  const dataDirectory = await world.directory();
  const n1 = await world.openNode('n1', { dataDirectory });
  const n2 = await world.openNode('n2', { join: n1.url });
  await ok(n1.url, 'POST', '/_cluster/nodes', { name: 'n2', url: n2.url });
  await eventually(async () => (await call(n1.url, 'POST', '/_cluster/nodes/n2/promote')).status === 200, 'n2 votes');
  await eventually(async () => {
    await call(n1.url, 'DELETE', '/only');
    await ok(n1.url, 'PUT', '/only?strategy=leaderless&n=1');
    return (await ok(n1.url, 'GET', '/only')).replication.owners[0] === 'n1';
  }, 'the database is placed on n1');
  await ok(n1.url, 'PUT', '/only/anna', {});
  await expect.poll(async () => (await call(n2.url, 'GET', '/only/anna')).status).toBe(200);
  await n1.close();
  const force = () => call(n2.url, 'POST', '/_cluster/promote', { node: 'n2', force: true });
  await expect.poll(force).toMatchObject({ body: { ok: true, unreadable: ['only'] } });
  await untilSaid(context, n2, 1, 'Bring back n1, with "tercet node add"');
  expect((await run(runStatusCommand, n2)).text).not.toContain('Add a node');

  const { url } = await world.openNode('n1', { dataDirectory });
  await expect.poll(() => run(changeNode, n2, 'add', `n1=${url}`)).toMatchObject({ code: 0 });
  await expect.poll(async () => (await call(n2.url, 'GET', '/only/anna')).status).toBe(200);
  await expect.poll(() => risksAt(n2)).not.toContain('only unreachable');
});

test.concurrent('a forced leader names the databases that it cannot read', async (context) => {
  const { expect } = context;
  const nodes = await startThree(context);
  const [n1] = nodes;
  await ok(n1.url, 'PUT', '/only?strategy=leaderless&n=1');
  await ok(n1.url, 'PUT', '/carts?strategy=leaderless');
  await expect.poll(async () => (await call(n1.url, 'PUT', '/carts/anna?w=3', {})).status).toBeLessThan(300);
  const [owner] = (await ok(n1.url, 'GET', '/only/_replication')).owners;
  const last = nodes.findLast(({ name }) => name !== owner)!;
  await expect.poll(async () => (await call(last.url, 'GET', '/carts/anna?r=1')).status).toBe(200);
  await Promise.all(nodes.filter((node) => node !== last).map((node) => node.close()));
  await untilSaid(context, last, 1, 'Reads of only, carts fail.');

  const force = () => call(last.url, 'POST', '/_cluster/promote', { node: last.name, force: true });
  const named = { ok: true, unreadable: ['only'], unreadable_briefly: ['carts'] };
  await expect.poll(force).toMatchObject({ body: named });
  await expect.poll(() => risksAt(last)).toEqual(['only unreachable']);
  await ok(last.url, 'GET', '/carts/anna');
  await untilSaid(context, last, 1, 'No copy of only is in reach.');

  await ok(last.url, 'DELETE', '/only');
  await untilSaid(context, last, 0, 'All databases take writes.');
});

test.concurrent('a database is named until its restore is complete', async (context) => {
  const { expect } = context;
  const [n1, n2] = await startThree(context);
  await ok(n1.url, 'PUT', '/carts?strategy=leaderless');
  await ok(n1.url, 'PUT', '/ledger?strategy=single-leader');
  for (const name of ['carts', 'ledger']) await ok(n1.url, 'PUT', `/${name}/_security`, { tercet_restoring: true });
  await untilSaid(context, n2, 1, 'The restore of carts, ledger is not complete. Documents may be missing');
  expect(await risksAt(n2)).toEqual(['carts restoring', 'ledger restoring']);

  for (const name of ['carts', 'ledger']) await ok(n1.url, 'PUT', `/${name}/_security`, {});
  await untilSaid(context, n2, 0, 'All is well');
});
