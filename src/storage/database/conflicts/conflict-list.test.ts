import { expect, test } from 'vitest';
import {
  documentEdit,
  openTestDatabases,
  replicatedRevision,
  writeDocument,
} from '../../../../test/support/memory-database.ts';
import { DatabaseKeyBuilder, databaseKeyKinds } from '../../store/keys.ts';
import { createMemoryStore, type MemoryStore } from '../../store/memory-store.ts';
import type { Database } from '../database.ts';

const [left, right] = ['aa', 'bb'].map((text) => text.repeat(16)) as [string, string];

async function addConflict(database: Database, id: string): Promise<void> {
  await database.insert([left, right].map((digest) => replicatedRevision(id, 1, [digest], { digest })));
}

async function listedIds(database: Database, limit = 100): Promise<string[]> {
  const ids: string[] = [];
  let after: string | undefined;
  do {
    const page = await database.conflicts({ limit, after });
    expect(page.rows.length).toBeLessThanOrEqual(limit);
    ids.push(...page.rows.map(({ id }) => id));
    after = page.next;
  } while (after !== undefined);
  return ids;
}

test('conflicts are listed by their latest change, in pages, until they are resolved', async () => {
  const database = await (await openTestDatabases()).create('notes');
  await writeDocument(database, 'alone', {});
  for (const id of ['a', 'b', 'c', 'd', 'e']) await addConflict(database, id);
  expect(await listedIds(database)).toEqual(['e', 'd', 'c', 'b', 'a']);
  expect(await listedIds(database, 2)).toEqual(['e', 'd', 'c', 'b', 'a']);
  await database.edit([documentEdit('b', { n: 2 }, `1-${left}`)]);
  expect(await listedIds(database, 1)).toEqual(['b', 'e', 'd', 'c', 'a']);
  await database.edit([documentEdit('e', {}, `1-${left}`, true)]);
  await database.purge(new Map([['a', [`1-${left}`]]]));
  expect(await listedIds(database)).toEqual(['b', 'd', 'c']);
  const { rows } = await database.conflicts({ limit: 3 });
  expect(rows[1]).toEqual({ id: 'd', sides: [`1-${right}`, `1-${left}`], count: 2 });
});

test('a page reads as many documents as it shows', async () => {
  const store = createMemoryStore();
  const database = await (await openTestDatabases(store)).create('notes');
  await addConflict(database, 'old');
  await database.edit(Array.from({ length: 2_000 }, (_, n) => documentEdit(`d${n}`, { n })));
  let reads = 0;
  const { get } = store;
  store.get = (key) => {
    reads += 1;
    return get.call(store, key);
  };
  expect(await listedIds(database)).toEqual(['old']);
  expect(reads).toBeLessThan(5);
});

test('a document that is changed in one batch with others keeps one place', async () => {
  const database = await (await openTestDatabases()).create('notes');
  await Promise.all([
    addConflict(database, 'a'),
    addConflict(database, 'b'),
    database.insert([replicatedRevision('a', 2, ['cc'.repeat(16), left])]),
  ]);
  expect((await listedIds(database)).toSorted()).toEqual(['a', 'b']);
});

test('a token of another replica is refused', async () => {
  const databases = await openTestDatabases();
  const [one, other] = [await databases.create('one'), await databases.create('other')];
  for (const id of ['a', 'b']) await addConflict(one, id);
  const { next } = await one.conflicts({ limit: 1 });
  expect(next).toBeDefined();
  await expect(other.conflicts({ limit: 1, after: next })).rejects.toMatchObject({ code: 'bad_request' });
  await expect(one.conflicts({ limit: 1, after: 'x' })).rejects.toMatchObject({ code: 'bad_request' });
});

/** Makes the database look as an earlier build leaves it: the list stays unchanged, and the counters do not mention it. */
async function asEarlierBuild(store: MemoryStore, number: number): Promise<void> {
  const keys = new DatabaseKeyBuilder(number);
  const key = keys.single(databaseKeyKinds.counters);
  const { areConflictsListed, ...rest } = JSON.parse(Buffer.from(store.get(key)!).toString());
  expect(areConflictsListed).toBe(true);
  const empty = new Uint8Array(0);
  await store.commit([
    { kind: 'put', key, value: Buffer.from(JSON.stringify(rest)) },
    { kind: 'put', key: keys.ofNumber(databaseKeyKinds.conflict, 1), value: empty },
    { kind: 'delete', key: keys.ofNumber(databaseKeyKinds.conflict, 6) },
  ]);
}

test('conflicts of an earlier build are listed while writes go on', async () => {
  const store = createMemoryStore();
  const before = await openTestDatabases(store);
  const made = await before.create('notes');
  for (const id of ['a', 'b', 'c']) await addConflict(made, id);
  await writeDocument(made, 'later', {});
  expect(made.place).toBe(7);
  await writeDocument(made, 'last', {});
  await before.close();
  await asEarlierBuild(store, before.numberOf('notes'));

  const databases = await openTestDatabases(store);
  const database = databases.get('notes');
  expect(() => database.conflicts({ limit: 1 })).toThrow('being listed');
  await Promise.all([addConflict(database, 'd'), database.edit([documentEdit('a', {}, `1-${left}`, true)])]);
  await expect.poll(() => database.hasConflictList).toBe(true);
  expect(await listedIds(database)).toEqual(['d', 'c', 'b']);
  expect(database.openConflicts()).toBe(3);
});
