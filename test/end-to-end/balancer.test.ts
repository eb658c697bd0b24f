/** A real PouchDB that reaches another node with each request. */

import PouchDB from 'pouchdb';
import memoryAdapter from 'pouchdb-adapter-memory';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { waitUntil } from '../support/waiting.ts';
import { type Balancer, startBalancer } from './balancer.ts';
import { openHarness, type TestNode } from './harness.ts';
import { remotePouchDB } from './remote-pouchdb.ts';
import { ask } from './single-leader-cluster.ts';

PouchDB.plugin(memoryAdapter);
/** Three nodes start, which takes a busy machine its time. */
vi.setConfig({ testTimeout: 60_000, hookTimeout: 60_000 });

const harness = openHarness();
let nodes: readonly TestNode[];
let balancer: Balancer;

beforeAll(async () => {
  nodes = await harness.startCluster(3);
  balancer = await startBalancer(nodes);
});
afterAll(async () => {
  await balancer.close();
  await harness.close();
});

const documents = 400;

/** Waits until clients ask for nothing more: half a second without a request. */
async function untilIdle(): Promise<void> {
  let asked = -1;
  await waitUntil('nothing more is asked', async () => {
    const before = asked;
    asked = balancer.requests.length;
    await new Promise((resolve) => setTimeout(resolve, 500));
    return before === asked;
  });
}

describe.each(['single-leader', 'multi-leader', 'leaderless'])('behind a load balancer, a %s database', (strategy) => {
  const name = strategy.replace('-', '_');

  test('is copied whole, idles quietly, follows changes, and is not read again', async () => {
    expect(await ask('PUT', `${balancer.url}/${name}?strategy=${strategy}`)).toMatchObject({ status: 201 });
    const docs = Array.from({ length: documents }, (_, n) => ({ _id: `doc-${n}`, n }));
    for (const [at, { url }] of nodes.entries()) {
      await waitUntil(`${name} is on every node`, async () => (await ask('GET', `${url}/${name}`))?.status === 200);
      const own = docs.filter(({ n }) => n % nodes.length === at);
      expect(await ask('POST', `${url}/${name}/_bulk_docs`, { docs: own })).toMatchObject({ status: 201 });
    }
    const phone = new PouchDB(`phone-${name}`, { adapter: 'memory' });
    const server = () => remotePouchDB(`${balancer.url}/${name}`);
    const sync = phone.sync(server(), { live: true, retry: true });
    const count = async () => (await phone.info()).doc_count;
    await waitUntil('the phone has everything', async () => (await count()) === documents);

    await untilIdle();

    await server().put({ _id: 'late', n: -1 });
    await waitUntil('a change arrives', async () => (await count()) === documents + 1);
    await phone.put({ _id: 'mine', n: -2 });
    for (const { url } of nodes) {
      await waitUntil('a change of the phone is everywhere', async () => {
        return (await ask('GET', `${url}/${name}/mine`))?.status === 200;
      });
    }
    // Replicas of a leaderless database may get a document one after the other, and the sync reads each one's change.
    await untilIdle();
    sync.cancel();
    await sync.catch(() => undefined);

    const once = balancer.requests.length;
    const again = await phone.replicate.from(server());
    expect(again).toMatchObject({ ok: true, docs_written: 0 });
    expect(again.docs_read).toBe(0);
    expect(balancer.requests.length - once).toBeLessThan(20);
  });
});

test('a client of one node goes on at another one, where it does not begin again', async () => {
  const [first, second] = nodes as [TestNode, TestNode];
  await ask('PUT', `${first.url}/notes?strategy=multi-leader`);
  await waitUntil('the database is there', async () => (await ask('GET', `${second.url}/notes`))?.status === 200);
  const docs = Array.from({ length: documents }, (_, n) => ({ _id: `note-${n}`, n }));
  await ask('POST', `${first.url}/notes/_bulk_docs`, { docs });
  await waitUntil('both nodes have everything', async () => {
    const answer = await ask('GET', `${second.url}/notes`);
    return (answer?.json as { doc_count?: number } | undefined)?.doc_count === documents;
  });
  const phone = new PouchDB('phone-notes', { adapter: 'memory' });
  const smallBatches = { batch_size: 10 };
  // The second run reads what the first node has learned of the other one meanwhile.
  await phone.replicate.from(remotePouchDB(`${first.url}/notes`), smallBatches);
  await ask('PUT', `${first.url}/notes/last`, {});
  await waitUntil(
    'the change is there too',
    async () => (await ask('GET', `${second.url}/notes/last`))?.status === 200,
  );
  await phone.replicate.from(remotePouchDB(`${first.url}/notes`), smallBatches);

  const counted = await startBalancer([second]);
  const { docs_written } = await phone.replicate.from(remotePouchDB(`${counted.url}/notes`), smallBatches);
  expect(docs_written).toBe(0);
  // From the beginning it would be 40 batches of several requests each.
  expect(counted.requests.length).toBeLessThan(30);
  await counted.close();
});
