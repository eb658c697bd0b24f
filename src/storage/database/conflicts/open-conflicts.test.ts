import { expect, test } from 'vitest';
import {
  collectBatches,
  documentEdit,
  openTestDatabases,
  replicatedRevision,
  writeDocument,
} from '../../../../test/support/memory-database.ts';
import { DatabaseKeyBuilder, databaseKeyKinds } from '../../store/keys.ts';
import { createMemoryStore, type MemoryStore } from '../../store/memory-store.ts';
import type { Database } from '../database.ts';

const digests = ['aa', 'bb', 'cc'].map((text) => text.repeat(16));

/** The number of conflicts that lists show. */
async function conflictsListed(database: Database): Promise<number> {
  const rows = await collectBatches(database.allDocuments({ includeDocuments: true, conflicts: true }));
  return rows.filter((row) => (row.document?.conflicts ?? []).length > 0).length;
}

async function addConflict(database: Database, id: string): Promise<void> {
  await database.insert(digests.slice(0, 2).map((digest) => replicatedRevision(id, 1, [digest], { digest })));
}

test('conflicts are counted until somebody resolves, purges or deletes them', async () => {
  const database = await (await openTestDatabases()).create('carts');
  const counted: (number | undefined)[] = [];
  const look = async (): Promise<void> => {
    counted.push(database.openConflicts());
    expect(database.openConflicts()).toBe(await conflictsListed(database));
  };
  await writeDocument(database, 'alone', {});
  await look();
  for (const id of ['resolved', 'purged', 'deleted']) await addConflict(database, id);
  await look();
  // Repeats a known revision, and adds one more leaf to a document that is counted already.
  await addConflict(database, 'resolved');
  await database.insert([replicatedRevision('purged', 1, [digests[2]!])]);
  await look();
  await database.edit([documentEdit('resolved', {}, `1-${digests[0]}`, true)]);
  await look();
  await database.purge(new Map([['purged', digests.map((digest) => `1-${digest}`)]]));
  await look();
  database.compact();
  await expect.poll(async () => (await database.info()).compactRunning).toBe(false);
  await look();
  await database.edit(digests.slice(0, 2).map((digest) => documentEdit('deleted', {}, `1-${digest}`, true)));
  await look();
  expect(counted).toEqual([0, 3, 3, 2, 1, 1, 0]);
});

/** Makes the records look as those of builds that did not count conflicts. */
async function forgetCount(store: MemoryStore, number: number): Promise<void> {
  const key = new DatabaseKeyBuilder(number).single(databaseKeyKinds.counters);
  const { areConflictsCounted, openConflicts, ...rest } = JSON.parse(Buffer.from(store.get(key)!).toString());
  expect([areConflictsCounted, openConflicts]).toEqual([true, 2]);
  await store.commit([{ kind: 'put', key, value: Buffer.from(JSON.stringify(rest)) }]);
}

test('data without the count opens, and is counted while writes go on', async () => {
  const store = createMemoryStore();
  const before = await openTestDatabases(store);
  const made = await before.create('carts');
  for (const id of ['a', 'b']) await addConflict(made, id);
  await before.close();
  await forgetCount(store, before.numberOf('carts'));

  const databases = await openTestDatabases(store);
  const database = databases.get('carts');
  expect(database.openConflicts()).toBeUndefined();
  await Promise.all([
    addConflict(database, 'c'),
    addConflict(database, 'd'),
    database.edit([documentEdit('a', {}, `1-${digests[0]}`, true)]),
  ]);
  await expect.poll(() => database.openConflicts()).toBe(3);
  await databases.close();
  expect((await openTestDatabases(store)).get('carts').openConflicts()).toBe(3);
});
