import { expect, it } from 'vitest';
import { collectChanges, openTestDatabases, writeDocument } from '../../../../test/support/memory-database.ts';
import { createMemoryStore, type MemoryStore } from '../../store/memory-store.ts';
import type { StoreOperation } from '../../store/store.ts';
import type { Database } from '../database.ts';

/** The database as it is after the disk has lost all later writes. */
async function copyOf(store: MemoryStore): Promise<MemoryStore> {
  const operations: StoreOperation[] = [];
  const everything = { from: new Uint8Array(), to: Uint8Array.of(0xff) };
  for await (const entries of store.scan(everything))
    for (const { key, value } of entries) operations.push({ kind: 'put', key, value });
  const copy = createMemoryStore();
  await copy.commit(operations);
  return copy;
}

async function opened(store: MemoryStore): Promise<Database> {
  const databases = await openTestDatabases(store);
  return databases.has('notes') ? databases.get('notes') : databases.create('notes');
}

async function idsSince(database: Database, since: string): Promise<readonly string[]> {
  const { rows } = await collectChanges(database.changes({ since, style: 'main_only' }));
  return rows.map(({ id }) => id);
}

it('skips no change for a reader of what the disk forgot, although other changes have those places now', async () => {
  const store = createMemoryStore();
  const database = await opened(store);
  await writeDocument(database, 'a', {});
  const early = database.currentSequence();
  const forgetful = await copyOf(store);
  for (const id of ['b', 'c']) await writeDocument(database, id, {});
  const late = database.currentSequence();

  const back = await opened(forgetful);
  for (const id of ['x', 'y', 'z']) await writeDocument(back, id, {});
  expect(await idsSince(back, late)).toEqual(['a', 'x', 'y', 'z']);
  expect(await idsSince(back, early)).toEqual(['x', 'y', 'z']);
});
