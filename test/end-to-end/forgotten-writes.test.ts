/** A node comes back with an older state of its disk, as one that lost what it had synced. Nobody misses anything by that. */

import { cp, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import PouchDB from 'pouchdb';
import memoryAdapter from 'pouchdb-adapter-memory';
import { afterAll, expect, test } from 'vitest';
import { waitUntil } from '../support/waiting.ts';
import { openHarness } from './harness.ts';
import { untilCaughtUp } from './leaderless-cluster.ts';
import { remotePouchDB } from './remote-pouchdb.ts';
import { agreedLeader, createDatabase, untilStatus, viewOf } from './single-leader-cluster.ts';

PouchDB.plugin(memoryAdapter);

const harness = openHarness();
afterAll(() => harness.close());

test('PouchDB sees what was written after a disk had forgotten what PouchDB had read', async () => {
  const node = await harness.startNode();
  await createDatabase([node], 'notes', 'strategy=multi-leader');
  const remote = remotePouchDB(`${node.url}/notes`);
  await remote.put({ _id: 'kept' });
  await node.stop();
  const older = join(await harness.temporaryDirectory(), 'older');
  await cp(node.dataDirectory, older, { recursive: true });

  await node.start();
  const forgotten = ['f1', 'f2', 'f3'].map((_id) => ({ _id }));
  await remote.bulkDocs(forgotten);
  const local = new PouchDB('reader', { adapter: 'memory' });
  await local.replicate.from(remote);
  const { last_seq: seen } = await remote.changes({ since: 0 });
  await node.kill();
  await rm(node.dataDirectory, { recursive: true });
  await cp(older, node.dataDirectory, { recursive: true });

  await node.start();
  const later = ['l1', 'l2', 'l3', 'l4'].map((_id) => ({ _id }));
  await remote.bulkDocs(later);
  const { results } = await remote.changes({ since: seen });
  const ids = later.map(({ _id }) => _id);
  expect(results.map(({ id }) => id)).toEqual(expect.arrayContaining(ids));
  await local.replicate.from(remote);
  const { rows } = await local.allDocs();
  expect(rows.map(({ id }) => id)).toEqual(['f1', 'f2', 'f3', 'kept', ...ids]);
}, 60_000);

test('a replica of a leaderless database answers nothing alone before it has again what its disk forgot', async () => {
  const nodes = await harness.startCluster(3);
  const forgetful = nodes[2]!;
  await createDatabase(nodes, 'ledger', 'strategy=single-leader');
  // Nothing else brings the replica what it lacks.
  const unaided = 'hints=false&anti_entropy=false&read_repair=off';
  await createDatabase(nodes, 'carts', `strategy=leaderless&r=1&w=3&${unaided}`);
  await forgetful.stop();
  const level = join(forgetful.dataDirectory, 'level');
  const older = join(await harness.temporaryDirectory(), 'older');
  await cp(level, older, { recursive: true });

  await forgetful.start();
  await agreedLeader(nodes);
  const written = await untilStatus(201, 'PUT', `${forgetful.url}/carts/c1`, {});
  for (const id of ['l1', 'l2', 'l3']) await untilStatus(201, 'PUT', `${forgetful.url}/ledger/${id}`, {});
  for (const { url } of nodes) await untilStatus(200, 'GET', `${url}/ledger/l3?consistency=eventual`);
  const idOf = async () => (await viewOf(forgetful))?.nodes.find(({ name }) => name === forgetful.name)?.id;
  const before = await idOf();
  await forgetful.kill();
  for (const name of await readdir(level)) await rm(join(level, name), { recursive: true });
  await cp(older, level, { recursive: true });

  await forgetful.start();
  await waitUntil('the node is taken in anew', async () => {
    const id = await idOf();
    return id !== undefined && id !== before;
  });
  await untilStatus(200, 'GET', `${forgetful.url}/carts/c1?r=1`);
  await untilCaughtUp(forgetful, 'carts', [{ id: 'c1', rev: String(written.json.rev) }]);
}, 120_000);
