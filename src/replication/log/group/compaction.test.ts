/** A client asks one node for a compaction. It runs on all replicas, after everything that was written before. */

import { afterEach, expect, test } from 'vitest';
import { readBodyValue, replicatedRevision, writeDocument } from '../../../../test/support/memory-database.ts';
import { retryUntilPassing } from '../../../../test/support/peer-nodes.ts';
import {
  closeClusterNodes,
  createTestDataDirectory,
  startClusterNode,
  waitForLeaderAmong,
} from '../../../../test/support/single-leader-nodes.ts';

const ack = { policy: 'semi-sync', followers: 'majority', onTimeout: 'block', timeoutMs: 5_000 } as const;
const names = ['n1', 'n2', 'n3'];

afterEach(closeClusterNodes);

test('old revisions are forgotten on all nodes, also on one that was away', async () => {
  const directories = names.map(() => createTestDataDirectory());
  const start = (at: number) => startClusterNode(names[at]!, names, directories[at]);
  const nodes = await Promise.all(names.map((_, at) => start(at)));
  const leader = await waitForLeaderAmong(nodes);
  await leader.cluster.createDatabase('ledger', { strategy: 'single-leader', ack });
  const database = leader.databases.get('ledger');
  const first = await writeDocument(database, 'a', { n: 1 });
  await retryUntilPassing(() => {
    for (const { databases } of nodes) expect(readBodyValue(databases.get('ledger'), 'a')).toEqual({ n: 1 });
  });
  const awayAt = nodes.findIndex((node) => node !== leader);
  await nodes[awayAt]!.close();
  await writeDocument(database, 'a', { n: 2 }, first);
  await database.compactAll();
  const late = await start(awayAt);
  const all = nodes.map((node, at) => (at === awayAt ? late : node));
  await retryUntilPassing(() => {
    for (const { databases } of all) {
      expect(readBodyValue(databases.get('ledger'), 'a')).toEqual({ n: 2 });
      expect(readBodyValue(databases.get('ledger'), 'a', first)).toBeUndefined();
    }
  });
});

test('a compaction that only some replicas have done changes nothing about what a later write does', async () => {
  const nodes = await Promise.all(names.map((name) => startClusterNode(name, names)));
  const leader = await waitForLeaderAmong(nodes);
  await leader.cluster.createDatabase('ledger', { strategy: 'single-leader', ack });
  const database = leader.databases.get('ledger');
  const revisions: string[] = [];
  for (let n = 0; n < 5; n += 1) revisions.push(await writeDocument(database, 'a', { n }, revisions.at(-1)));
  await database.setRevisionsLimit(2);
  const replicas = () => nodes.map(({ databases }) => databases.get('ledger'));
  // A majority has acknowledged the writes, and the third node may not have the database yet.
  await retryUntilPassing(() => expect(replicas().map((replica) => replica.revisionsLimit())).toEqual([2, 2, 2]));
  const later = nodes.find((node) => node !== leader)!.databases.get('ledger');
  const release = await later.holdCompaction();
  await database.compactAll();
  await expect.poll(async () => (await database.info()).compactRunning).toBe(false);
  // A client that was away for long brings back a revision that it once had.
  const digests = revisions.slice(0, 2).map((revision) => revision.slice(2));
  await database.insert([replicatedRevision('a', 2, digests.toReversed(), { n: 1 })]);
  await writeDocument(database, 'b', {});
  await retryUntilPassing(() => {
    for (const replica of replicas()) expect(readBodyValue(replica, 'b')).toEqual({});
  });
  release();
  expect(new Set(replicas().map((replica) => replica.currentSequence())).size).toBe(1);
});
