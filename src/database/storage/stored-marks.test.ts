import { describe, expect, it } from 'vitest';
import {
  arrival,
  collect,
  openLeaderlessDatabase,
  openTestDatabase,
  write,
} from '../../../test/support/memory-database.ts';
import type { Revision } from '../../document/graph/revision.ts';
import { keyKinds, kindOf } from '../../store/keys.ts';
import { createMemoryStore } from '../../store/memory-store.ts';
import type { Database } from '../database.ts';

const marked = (...digests: string[]) => ({
  ...arrival('tea', digests.length, digests),
  marks: `["${digests[0]}"]`,
});
const marksOf = (database: Database, revision: string) =>
  database.preview((turn) => turn.marks('tea', revision as Revision));

async function merging(): Promise<Database> {
  const database = await openTestDatabase();
  await database.setResolver('merge');
  return database;
}

async function countMarks({ inTurn: { keys, store } }: Database): Promise<number> {
  return (await collect(store.scan(keys.range(keyKinds.marks)))).length;
}

async function compact(database: Database): Promise<void> {
  database.compact();
  (await database.holdCompaction())();
}

describe('stored marks', () => {
  it('are kept under the rules that merge', async () => {
    const database = await openTestDatabase();
    const kept = [database.keepsMarks];
    for (const rule of ['merge', 'text', 'last-write-wins'] as const) {
      await database.setResolver(rule);
      kept.push(database.keepsMarks);
    }
    for (const resolver of ['merge', 'siblings'] as const)
      kept.push((await openLeaderlessDatabase({ resolver })).keepsMarks);
    expect(kept).toEqual([false, true, true, false, true, false]);
  });

  it('outlive the body, and go when their revision is stemmed or purged', async () => {
    const database = await merging();
    await database.setRevisionsLimit(2);
    await database.insert([marked('b', 'a'), marked('c', 'b', 'a')]);
    await compact(database);
    expect(await countMarks(database)).toBe(2);
    await database.insert([marked('d', 'c', 'b', 'a')]);
    expect([marksOf(database, '2-b'), marksOf(database, '4-d')]).toEqual([undefined, '["d"]']);
    await database.purge(new Map([['tea', ['4-d']]]));
    expect(await countMarks(database)).toBe(0);
  });

  it('are taken by a known leaf only when it has none', async () => {
    const database = await merging();
    await database.insert([arrival('tea', 2, ['b', 'a'])]);
    const { place } = database;
    await database.insert([marked('b', 'a'), { ...marked('b', 'a'), marks: '[]' }]);
    expect([marksOf(database, '2-b'), database.place]).toEqual(['["b"]', place]);
  });

  it('are swept by a compaction when their revision is gone, or the rule does not merge', async () => {
    const database = await merging();
    await database.insert([marked('b', 'a')]);
    await database.submit((turn) => {
      turn.setMarks('tea', '2-gone' as Revision, '[]');
      turn.setMarks('gone', '2-b' as Revision, '[]');
    });
    await compact(database);
    expect(await countMarks(database)).toBe(1);
    await database.setResolver('keep');
    await compact(database);
    expect(await countMarks(database)).toBe(0);
  });

  it('cost a database with another rule nothing', async () => {
    const store = createMemoryStore();
    const database = await openTestDatabase(store);
    await database.setRevisionsLimit(2);
    const [get, commit] = [store.get.bind(store), store.commit.bind(store)];
    const kinds: (number | undefined)[] = [];
    store.get = (key) => {
      kinds.push(kindOf(key));
      return get(key);
    };
    store.commit = (operations, options) => {
      kinds.push(...operations.map(({ key }) => kindOf(key)));
      return commit(operations, options);
    };
    let base: Revision | undefined;
    for (let cups = 0; cups < 5; cups++) base = await write(database, 'tea', { cups }, base);
    database.readOpenRevisions('tea', 'all', { path: true });
    database.readSynced('tea');
    expect(kinds).toContain(keyKinds.body);
    expect(kinds).not.toContain(keyKinds.marks);
  });
});
