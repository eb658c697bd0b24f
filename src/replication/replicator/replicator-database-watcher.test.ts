import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { openTestDatabases, writeDocument } from '../../../test/support/memory-database.ts';
import { openTestReplications } from '../../../test/support/replications.ts';
import { failure } from '../../core/errors/errors.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { systemClock } from '../../core/runtime/system-clock.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { createMemoryStore, type MemoryStore } from '../../storage/store/memory-store.ts';
import type { NodeReplicator } from './node-replicator.ts';

let databases: Databases;
let replications: NodeReplicator;
let store: MemoryStore;
let isFull: boolean;
const defects: unknown[] = [];

/** Real time, except that a wait of five seconds ends when the test says so. */
let waiting: (() => void)[];
const clock: Clock = {
  ...systemClock,
  after: (delayMs, callback) => {
    if (delayMs !== 5_000) return systemClock.after(delayMs, callback);
    waiting.push(callback);
    return () => undefined;
  },
};

function goOn(): void {
  for (const callback of waiting.splice(0)) callback();
}

beforeEach(async () => {
  defects.length = 0;
  waiting = [];
  isFull = false;
  store = createMemoryStore({
    sync: async () => {
      if (isFull) throw failure('insufficient_storage');
    },
  });
  databases = await openTestDatabases(store);
  await databases.create('_replicator');
  await databases.create('a');
  await databases.create('b');
});

function start(): void {
  replications = openTestReplications(databases, { clock, onDefect: (error) => defects.push(error) });
}

afterEach(async () => {
  await replications.close();
  await databases.close();
  expect(defects).toEqual([]);
});

const until = (condition: () => boolean) => vi.waitUntil(condition, { timeout: 5_000, interval: 5 });

function stateWritten(): unknown {
  const found = databases.get('_replicator').read('copy');
  if (found.kind !== 'found') return undefined;
  return JSON.parse(Buffer.from(found.document.body).toString())._replication_state;
}

test('an end that a full disk does not take is written back when there is room again', async () => {
  start();
  // There is nothing to copy, so only the end of the replication needs the disk.
  await writeDocument(databases.get('_replicator'), 'copy', { source: 'missing', target: 'b' });
  isFull = true;
  await until(() => waiting.length > 0);
  expect(await replications.documents()).toMatchObject([{ doc_id: 'copy', state: 'failed' }]);
  expect(stateWritten()).toBeUndefined();
  isFull = false;
  goOn();
  await until(() => stateWritten() === 'failed');
});

test('documents that a failing disk does not give are followed as soon as it gives them', async () => {
  await writeDocument(databases.get('_replicator'), 'copy', { source: 'a', target: 'b' });
  const { get, scan } = store;
  const fail = () => {
    throw failure('disk_failure');
  };
  Object.assign(store, { get: fail, scan: fail });
  start();
  await until(() => waiting.length > 0);
  expect(await replications.documents()).toEqual([]);
  Object.assign(store, { get, scan });
  goOn();
  await until(() => stateWritten() === 'completed');
});
