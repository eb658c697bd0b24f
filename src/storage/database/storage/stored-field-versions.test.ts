import { describe, expect, it } from 'vitest';
import {
  collectBatches,
  openLeaderlessDatabase,
  openTestDatabase,
  replicatedRevision,
  writeDocument,
} from '../../../../test/support/memory-database.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { databaseKeyKindOf, databaseKeyKinds } from '../../store/keys.ts';
import { createMemoryStore } from '../../store/memory-store.ts';
import type { Database } from '../database.ts';

const versioned = (...digests: string[]) => ({
  ...replicatedRevision('tea', digests.length, digests),
  marks: `["${digests[0]}"]`,
});
const fieldVersionsOf = (database: Database, revision: string) =>
  database.preview((batch) => batch.fieldVersionsOf('tea', revision as RevisionId));

async function merging(): Promise<Database> {
  const database = await openTestDatabase();
  await database.setResolver('merge');
  return database;
}

async function countFieldVersions({ batchContext: { keys, store } }: Database): Promise<number> {
  return (await collectBatches(store.scan(keys.range(databaseKeyKinds.fieldVersions)))).length;
}

async function compact(database: Database): Promise<void> {
  database.compact();
  (await database.holdCompaction())();
}

describe('stored field versions', () => {
  it('are kept under the rules that merge', async () => {
    const database = await openTestDatabase();
    const kept = [database.keepsFieldVersions];
    for (const rule of ['merge', 'text', 'last-write-wins'] as const) {
      await database.setResolver(rule);
      kept.push(database.keepsFieldVersions);
    }
    for (const resolver of ['merge', 'siblings'] as const)
      kept.push((await openLeaderlessDatabase({ resolver })).keepsFieldVersions);
    expect(kept).toEqual([false, true, true, false, true, false]);
  });

  it('outlive the body, and go when their revision is stemmed or purged', async () => {
    const database = await merging();
    await database.setRevisionsLimit(2);
    await database.insert([versioned('b', 'a'), versioned('c', 'b', 'a')]);
    await compact(database);
    expect(await countFieldVersions(database)).toBe(2);
    await database.insert([versioned('d', 'c', 'b', 'a')]);
    expect([fieldVersionsOf(database, '2-b'), fieldVersionsOf(database, '4-d')]).toEqual([undefined, '["d"]']);
    await database.purge(new Map([['tea', ['4-d']]]));
    expect(await countFieldVersions(database)).toBe(0);
  });

  it('of an earlier rule go with a purge', async () => {
    const database = await merging();
    await database.insert([versioned('b', 'a')]);
    await database.setResolver('last-write-wins');
    expect(await countFieldVersions(database)).toBe(1);
    await database.purge(new Map([['tea', ['2-b']]]));
    expect(await countFieldVersions(database)).toBe(0);
  });

  it('are taken by a known leaf only when it has none', async () => {
    const database = await merging();
    await database.insert([replicatedRevision('tea', 2, ['b', 'a'])]);
    const { place } = database;
    await database.insert([versioned('b', 'a'), { ...versioned('b', 'a'), marks: '[]' }]);
    expect([fieldVersionsOf(database, '2-b'), database.place]).toEqual(['["b"]', place]);
  });

  it('are swept by a compaction when their revision is gone, or the rule does not merge', async () => {
    const database = await merging();
    await database.insert([versioned('b', 'a')]);
    await database.submit((batch) => {
      batch.setFieldVersions('tea', '2-gone' as RevisionId, '[]');
      batch.setFieldVersions('gone', '2-b' as RevisionId, '[]');
    });
    await compact(database);
    expect(await countFieldVersions(database)).toBe(1);
    await database.setResolver('keep');
    await compact(database);
    expect(await countFieldVersions(database)).toBe(0);
  });

  it('cost a database with another rule nothing', async () => {
    const store = createMemoryStore();
    const database = await openTestDatabase(store);
    await database.setRevisionsLimit(2);
    const [get, commit] = [store.get.bind(store), store.commit.bind(store)];
    const kinds: (number | undefined)[] = [];
    store.get = (key) => {
      kinds.push(databaseKeyKindOf(key));
      return get(key);
    };
    store.commit = (operations, options) => {
      kinds.push(...operations.map(({ key }) => databaseKeyKindOf(key)));
      return commit(operations, options);
    };
    let base: RevisionId | undefined;
    for (let cups = 0; cups < 5; cups++) base = await writeDocument(database, 'tea', { cups }, base);
    database.readOpenRevisions('tea', 'all', { path: true });
    database.readSynced('tea');
    expect(kinds).toContain(databaseKeyKinds.body);
    expect(kinds).not.toContain(databaseKeyKinds.fieldVersions);
  });
});
