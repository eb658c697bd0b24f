/** A view after a write has that write, whatever happened to the nodes: compared with a plain list of all documents. */

import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { skipUnlessLong } from '../runner/cases.ts';
import { waitUntil } from '../support/waiting.ts';
import { openHarness, type TestNode } from './harness.ts';
import { createLeaderless } from './leaderless-cluster.ts';
import { agreedLeader, createDatabase, createLedger, untilStatus } from './single-leader-cluster.ts';

const harness = openHarness();
afterEach(() => harness.close());

const design = {
  views: { amounts: { map: 'function (doc) { emit([doc.kind, doc.amount], doc.amount); }', reduce: '_sum' } },
};

interface Entry {
  readonly id: string;
  readonly amount: number;
}

interface Rows {
  readonly rows: readonly { readonly id: string; readonly key: unknown; readonly value: number }[];
}

async function read(node: TestNode, path: string): Promise<Rows> {
  return (await untilStatus(200, 'GET', `${node.url}/${path}`)).json as unknown as Rows;
}

function byId(entries: readonly Entry[]): readonly Entry[] {
  return entries.toSorted((a, b) => (a.id < b.id ? -1 : 1));
}

async function listed(node: TestNode, database: string): Promise<readonly Entry[]> {
  const { rows } = await read(node, `${database}/_all_docs?include_docs=true`);
  const documents = rows.filter(({ id }) => !id.startsWith('_design/')) as unknown as readonly {
    readonly id: string;
    readonly doc: { readonly amount: number };
  }[];
  return byId(documents.map(({ doc, id }) => ({ id, amount: doc.amount })));
}

async function viewed(node: TestNode, database: string): Promise<readonly Entry[]> {
  const { rows } = await read(node, `${database}/_design/books/_view/amounts?reduce=false`);
  return byId(rows.map(({ id, value }) => ({ id, amount: value })));
}

/** Gives what both say. */
async function sameIn(node: TestNode, database: string): Promise<readonly string[]> {
  const entries = await viewed(node, database);
  expect(entries, `${node.name}: ${database}`).toEqual(await listed(node, database));
  const [total] = (await read(node, `${database}/_design/books/_view/amounts`)).rows;
  expect(total?.value ?? 0).toBe(entries.reduce((sum, { amount }) => sum + amount, 0));
  return entries.map(({ id }) => id);
}

let amount = 0;

async function write(node: TestNode, path: string, rev?: unknown): Promise<unknown> {
  amount += 1;
  const body = { kind: amount % 3, amount, ...(rev !== undefined && { _rev: rev }) };
  return (await untilStatus(201, 'PUT', `${node.url}/${path}`, body)).json.rev;
}

async function tercet(...words: readonly string[]): Promise<void> {
  const command = harness.run(words);
  expect(await command.exited, command.output()).toBe(0);
}

test('of a database with one leader: through followers, failover, purge, a joining node and a forced leader', async (context) => {
  skipUnlessLong(context);
  const nodes = await harness.startCluster(3);
  await createLedger(nodes);
  await untilStatus(201, 'PUT', `${nodes[0]!.url}/ledger/_design/books`, design);
  const { leader } = await agreedLeader(nodes);
  const [follower, other] = nodes.filter((node) => node !== leader) as [TestNode, TestNode];
  const first = await write(follower, 'ledger/a');
  for (const node of nodes) expect(await sameIn(node, 'ledger')).toEqual(['a']);
  await write(follower, 'ledger/a', first);
  const purged = await write(other, 'ledger/b');
  for (const node of nodes) expect(await sameIn(node, 'ledger')).toEqual(['a', 'b']);
  await untilStatus(201, 'POST', `${other.url}/ledger/_purge`, { b: [purged] });
  for (const node of nodes) expect(await sameIn(node, 'ledger')).toEqual(['a']);

  await leader.kill();
  await write(follower, 'ledger/after-failover');
  for (const node of [follower, other]) expect(await sameIn(node, 'ledger')).toEqual(['a', 'after-failover']);
  await leader.start();
  expect(await sameIn(leader, 'ledger')).toEqual(['a', 'after-failover']);

  const joined = await harness.startNode({ name: 'n4', flags: ['--join', follower.url] });
  await tercet('node', 'add', `n4=${joined.url}`, '--url', follower.url);
  expect(await sameIn(joined, 'ledger')).toEqual(['a', 'after-failover']);
  await tercet('node', 'remove', 'n4', '--url', follower.url);
  await joined.kill();

  // What the other two write alone is in their indexes when the forced leader takes over.
  await other.kill();
  await write(follower, 'ledger/by-two');
  expect(await sameIn(follower, 'ledger')).toEqual(['a', 'after-failover', 'by-two']);
  await Promise.all([leader.kill(), follower.kill()]);
  await other.start();
  await tercet('promote', other.name, '--force', '--url', other.url);
  await write(other, 'ledger/forced');
  expect(await sameIn(other, 'ledger')).toEqual(['a', 'after-failover', 'forced']);
  await Promise.all([leader.start(), follower.start()]);
  await agreedLeader(nodes);
  // It comes back from the nodes that had it.
  await untilStatus(200, 'GET', `${other.url}/ledger/by-two`);
  const all = ['a', 'after-failover', 'by-two', 'forced'];
  for (const node of nodes) expect(await sameIn(node, 'ledger')).toEqual(all);
}, 180_000);

test('of databases that every node writes: own writes at once, those of others once they are there, and forgotten deletions', async () => {
  const nodes = await harness.startCluster(3);
  const [n1, n2] = nodes as [TestNode, TestNode, TestNode];
  await createDatabase(nodes, 'calendar', 'strategy=multi-leader');
  await createLeaderless(nodes, 'carts', 'hints=false&anti_entropy=false&tombstone_horizon_ms=1&w=3');
  for (const database of ['calendar', 'carts']) {
    await untilStatus(201, 'PUT', `${n1.url}/${database}/_design/books`, design);
    for (const node of nodes) {
      await untilStatus(200, 'GET', `${node.url}/${database}/_design/books`);
      await write(node, `${database}/by-${node.name}`);
      expect((await viewed(node, database)).map(({ id }) => id)).toContain(`by-${node.name}`);
    }
    const all = nodes.map(({ name }) => `by-${name}`);
    for (const node of nodes) {
      await waitUntil(`${node.name} has all of ${database}`, async () => {
        return (await listed(node, database)).length === all.length;
      });
      expect(await sameIn(node, database)).toEqual(all);
    }
  }
  const { json } = await untilStatus(200, 'GET', `${n1.url}/carts/by-n3`);
  await untilStatus(200, 'DELETE', `${n1.url}/carts/by-n3?rev=${String(json._rev)}`);
  for (const node of [n1, n2]) {
    // Its index has not seen the deletion, of which nothing is left in the feed.
    await waitUntil(`${node.name} has forgotten the deletion`, async () => {
      await fetch(`${node.url}/carts/_anti_entropy`, { method: 'POST' });
      const { json: feed } = await untilStatus(200, 'GET', `${node.url}/carts/_changes`);
      return !JSON.stringify(feed.results).includes('by-n3');
    });
    expect(await sameIn(node, 'carts')).toEqual(['by-n1', 'by-n2']);
  }
}, 180_000);

test('of a database that was restored, deleted and made again, also after the node was killed', async () => {
  const node = await harness.startNode();
  await untilStatus(201, 'PUT', `${node.url}/ledger`);
  await untilStatus(201, 'PUT', `${node.url}/ledger/_design/books`, design);
  for (const id of ['a', 'b']) await write(node, `ledger/${id}`);
  expect(await sameIn(node, 'ledger')).toEqual(['a', 'b']);
  const file = join(await harness.temporaryDirectory(), 'tercet.backup');
  await tercet('backup', file, '--url', node.url);
  await write(node, 'ledger/c');
  expect(await sameIn(node, 'ledger')).toEqual(['a', 'b', 'c']);
  await node.kill();
  await node.start();
  expect(await sameIn(node, 'ledger')).toEqual(['a', 'b', 'c']);
  await untilStatus(200, 'DELETE', `${node.url}/ledger`);
  await tercet('restore', file, '--url', node.url);
  expect(await sameIn(node, 'ledger')).toEqual(['a', 'b']);
  await write(node, 'ledger/d');
  expect(await sameIn(node, 'ledger')).toEqual(['a', 'b', 'd']);
}, 120_000);
