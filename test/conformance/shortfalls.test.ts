/** Status, metrics and a forced promotion name the databases that cannot be read or lack copies, and their remedies work. */

import { expect, onTestFinished, test, vi } from 'vitest';
import { status } from '../../src/cli/status.ts';
import { switchStrategy } from '../../src/cli/switch.ts';
import type { TercetNode } from '../../src/node.ts';
import { openTestCluster } from '../../src/testing.ts';
import { call, eventually, ok, openWorld } from './replication-world.ts';

async function run(command: typeof status, { url }: TercetNode, ...operands: string[]) {
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  try {
    const code = await command([...operands, '--url', url]);
    return { code, text: write.mock.calls.map(([text]) => text).join('') };
  } finally {
    write.mockRestore();
  }
}

async function untilSaid(node: TercetNode, code: number, words: string): Promise<void> {
  await expect.poll(() => run(status, node)).toEqual({ code, text: expect.stringContaining(words) });
}

async function risksAt({ url }: TercetNode): Promise<readonly string[]> {
  const text = await (await fetch(`${url}/metrics`)).text();
  const samples = text.matchAll(/^tercet_database_at_risk\{database="(.*)",risk="(.*)"\} 1$/gm);
  return [...samples].map(([, database, risk]) => `${database} ${risk}`);
}

async function startThree() {
  const { close, nodes } = await openTestCluster({ logLevel: 'silent' });
  onTestFinished(close);
  return nodes as [TercetNode, TercetNode, TercetNode];
}

test('a silent learner holds up the copies of a grown cluster until it is removed', async () => {
  const world = openWorld();
  onTestFinished(() => world.close());
  const n1 = await world.openNode('n1');
  await ok(n1.url, 'PUT', '/carts?strategy=leaderless');
  await untilSaid(n1, 0, 'All is well: n1 runs alone. All databases take writes.\n\n');
  expect(await risksAt(n1)).toEqual([]);
  for (const name of ['n2', 'n3']) {
    const node = await world.openNode(name, { join: n1.url });
    await ok(n1.url, 'POST', '/_cluster/nodes', { name, url: node.url });
    if (name === 'n3') await node.close();
  }
  await eventually(
    async () => (await call(n1.url, 'POST', '/_cluster/nodes/n2/promote')).status === 200,
    'n2 votes',
  );
  await untilSaid(n1, 1, 'There are too few copies of carts.');
  expect(await risksAt(n1)).toEqual(['carts few_copies']);

  await ok(n1.url, 'DELETE', '/_cluster/nodes/n3');
  await untilSaid(n1, 0, 'All is well: 2 nodes answer');
  expect(await ok(n1.url, 'GET', '/carts/_replication')).toMatchObject({ owners: ['n1', 'n2'] });
});

test('single copies are named without an alarm, and get further ones as advised', async () => {
  const [n1, n2] = await startThree();
  await ok(n1.url, 'PUT', '/only?strategy=leaderless&n=1');
  await n2.databases.create('own');
  await untilSaid(n1, 0, 'One lost disk would destroy only (n=1)');
  expect(await risksAt(n1)).toEqual(['only one_copy', 'own local']);

  await ok(n1.url, 'PUT', '/own?strategy=multi-leader');
  expect(await run(switchStrategy, n1, 'only', 'leaderless', '--set', 'n=2')).toMatchObject({ code: 0 });
  await expect.poll(() => risksAt(n1)).toEqual([]);
});

test('a database that needs all its owners is read again when the lost one is removed', async () => {
  const [n1, , n3] = await startThree();
  await ok(n1.url, 'PUT', '/carts?strategy=leaderless&r=3&w=1');
  await ok(n1.url, 'PUT', '/carts/anna?w=3', {});
  await n3.close();
  await untilSaid(n1, 1, 'Too few copies of carts answer. Bring back n3');
  expect((await call(n1.url, 'GET', '/carts/anna')).status).toBe(503);
  await ok(n1.url, 'GET', '/carts/anna?r=1');

  await ok(n1.url, 'DELETE', '/_cluster/nodes/n3');
  await untilSaid(n1, 0, 'All is well');
  await expect.poll(async () => (await call(n1.url, 'GET', '/carts/anna')).status).toBe(200);
});

test('a forced leader names the databases that it cannot read', async () => {
  const nodes = await startThree();
  const [n1] = nodes;
  await ok(n1.url, 'PUT', '/only?strategy=leaderless&n=1');
  await ok(n1.url, 'PUT', '/carts?strategy=leaderless');
  await expect.poll(async () => (await call(n1.url, 'PUT', '/carts/anna?w=3', {})).status).toBeLessThan(300);
  const [owner] = (await ok(n1.url, 'GET', '/only/_replication')).owners;
  const last = nodes.findLast(({ name }) => name !== owner)!;
  await expect.poll(async () => (await call(last.url, 'GET', '/carts/anna?r=1')).status).toBe(200);
  await Promise.all(nodes.filter((node) => node !== last).map((node) => node.close()));
  await untilSaid(last, 1, 'Reads of only, carts fail.');

  const force = () => call(last.url, 'POST', '/_cluster/promote', { node: last.name, force: true });
  const named = { ok: true, unreadable: ['only'], unreadable_for_seconds: ['carts'] };
  await expect.poll(force).toMatchObject({ body: named });
  await expect.poll(() => risksAt(last)).toEqual(['only unreachable']);
  await ok(last.url, 'GET', '/carts/anna');
  await untilSaid(last, 1, 'No copy of only is in reach.');

  await ok(last.url, 'DELETE', '/only');
  await untilSaid(last, 0, 'All databases take writes.');
});
