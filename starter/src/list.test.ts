/** Tests the rules of tercet.config.ts with real nodes, which run in this process and keep their data in memory. */

import { memoryStorage, openDevice } from 'tercet/device';
import { openTestCluster } from 'tercet/testing';
import { expect, onTestFinished, test } from 'vitest';
import app, { type Item } from '../tercet.config.ts';

test('the nodes take an item, and refuse one whose name is too long', { timeout: 30_000 }, async () => {
  const cluster = await openTestCluster({ config: 'tercet.config.ts' });
  onTestFinished(() => cluster.close());
  const tercet = openDevice(cluster.urls, { app, strictJson: true, storage: memoryStorage() });
  onTestFinished(() => tercet.close());
  await tercet.signUp('anna', 'a long password');
  const list = tercet.database<Item>(tercet.newDatabase('list'));

  await list.add({ name: 'milk', done: false, count: 1 });
  await list.add({ name: 'm'.repeat(81), done: false, count: 1 });
  await list.sent();

  expect(list.sync.refused).toMatchObject([{ reason: 'A name has at most 80 characters.' }]);
});
