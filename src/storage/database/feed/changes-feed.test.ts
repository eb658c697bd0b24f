import { describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  collectBatches,
  collectChanges,
  documentEdit,
  openTestDatabase,
  replicatedRevision,
  writeDocument,
} from '../../../../test/support/memory-database.ts';
import { createMemoryStore } from '../../store/memory-store.ts';
import type { Database } from '../database.ts';
import type { ChangesQuery } from '../model.ts';
import { CommitNotifier } from './changes-feed.ts';

async function filled(count: number): Promise<Database> {
  const database = await openTestDatabase();
  await database.edit(
    Array.from({ length: count }, (_, n) => documentEdit(`doc-${String(n).padStart(5, '0')}`, { n })),
  );
  return database;
}

function read(database: Database, query: Partial<ChangesQuery> = {}) {
  return collectChanges(database.changes({ since: '0', style: 'main_only', ...query }));
}

describe('The changes feed', () => {
  it('has each document once, at its latest change', async () => {
    const database = await filled(3);
    const first = await database.read('doc-00000');
    await writeDocument(database, 'doc-00000', { again: true }, first.kind === 'found' ? first.document.revision : '');
    const { rows } = await read(database);
    expect(rows.map((row) => row.id)).toEqual(['doc-00001', 'doc-00002', 'doc-00000']);
  });

  it('lets others through while a filter looks at documents', async () => {
    const database = await filled(500);
    let inTick = 0;
    let most = 0;
    // The clock moves only by the work of the filter.
    let nowMs = performance.now();
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
    onTestFinished(() => clock.mockRestore());
    const matches = (): boolean => {
      nowMs += 0.25;
      if (inTick === 0) {
        setImmediate(() => {
          inTick = 0;
        });
      }
      inTick += 1;
      most = Math.max(most, inTick);
      return false;
    };
    expect((await read(database, { filter: { kind: 'matcher', matches }, tenant: 'user:anna' })).rows).toEqual([]);
    expect(most).toBeGreaterThan(1);
    expect(most).toBeLessThan(100);
  });

  it('claims nothing of another feed for places before what can be read already and is not counted yet', async () => {
    const store = createMemoryStore();
    const database = await openTestDatabase(store);
    await database.edit(['a', 'b', 'c'].map((id) => documentEdit(id, {})));
    const other = '88aa'.repeat(4);
    const { commit } = store;
    const noting = new Promise((resolve) => {
      store.commit = async (...work) => {
        await commit.apply(store, work);
        store.commit = commit;
        // From now on, the database knows that it has everything up to that place of the other feed.
        resolve(database.feed.hasCaughtUpWith(`4-${other}`));
        await new Promise(setImmediate);
      };
    });
    await database.edit([documentEdit('late', {})]);
    await noting;
    const { rows } = await read(database, { limit: 10 });
    expect(rows.map(({ sequence }) => sequence.includes(other))).toEqual([false, false, false, true]);
  });

  describe.each<[string, Partial<ChangesQuery>]>([
    ['no option', {}],
    ['documents', { includeDocuments: true }],
    ['conflicts', { includeDocuments: true, conflicts: true, descending: true }],
    ['a selector', { filter: { kind: 'matcher', matches: () => true } }],
    ['a function', { filter: { kind: 'function', passes: async (documents) => documents.map(() => true) } }],
  ])('with %s lists every document', (_, query) => {
    it('when a change can be read already and is not counted yet', async () => {
      const store = createMemoryStore();
      const database = await openTestDatabase(store);
      const first = await writeDocument(database, 'a', {});
      const { commit } = store;
      let reading: ReturnType<typeof read> | undefined;
      store.commit = async (...work) => {
        await commit.apply(store, work);
        reading ??= read(database, query);
        await new Promise(setImmediate);
      };
      const second = await writeDocument(database, 'a', { n: 1 }, first);
      expect((await reading)?.rows).toMatchObject([
        { id: 'a', revisions: [second], sequence: database.currentSequence() },
      ]);
    });

    it.each(['kept', 'compacted'])('when one changes during the read, and its old content is %s', async (fate) => {
      const store = createMemoryStore();
      const database = await openTestDatabase(store);
      const first = await writeDocument(database, 'a', {});
      await database.edit(Array.from({ length: 70 }, (_, n) => documentEdit(`doc-${n}`, {})));
      const scan = store.scan.bind(store);
      let second = first;
      vi.spyOn(store, 'scan').mockImplementationOnce(async function* (...given) {
        const chunks = scan(...given);
        second = await writeDocument(database, 'a', { n: 1 }, first);
        if (fate === 'compacted') database.compact();
        await expect.poll(async () => (await database.info()).compactRunning).toBe(false);
        yield* chunks;
      });
      const { lastSequence, rows } = await read(database, query);
      expect(rows).toHaveLength(71);
      const shown = rows.find(({ id }) => id === 'a')?.document?.revision;
      expect(shown).toBe(query.includeDocuments && (fate === 'kept' ? first : second));
      expect((await read(database, { since: lastSequence })).rows.at(-1)?.revisions).toEqual([second]);
    });
  });

  it('keeps no count of the places that documents have left', async () => {
    const database = await openTestDatabase();
    await database.edit([documentEdit('first', {}), documentEdit('second', {})]);
    for (let [left, last] = [800, undefined as string | undefined]; left > 0; left -= 1)
      last = await writeDocument(database, 'busy', {}, last);
    expect(database.feed.buckets.size).toBe(2);
    expect(await read(database, { limit: 1 })).toMatchObject({ pending: 2 });
  });

  it('goes on after any token it gave, and counts what is pending', async () => {
    const database = await filled(700);
    let since = '0';
    const seen: string[] = [];
    for (let left = 700; left > 0; left -= 100) {
      const { rows, lastSequence, pending } = await read(database, { since, limit: 100 });
      seen.push(...rows.map((row) => row.id));
      expect(pending).toBe(left - 100);
      since = lastSequence;
    }
    expect(new Set(seen).size).toBe(700);
    expect((await read(database, { since })).rows).toEqual([]);
  });

  it('rewinds on a token of another database and refuses what is no token', async () => {
    const database = await filled(3);
    const foreign = (await filled(9)).currentSequence();
    expect((await read(database, { since: foreign })).rows).toHaveLength(3);
    expect((await read(database, { since: database.currentSequence() })).rows).toEqual([]);
    expect((await read(database, { since: 'now' })).rows).toEqual([]);
    expect(() => database.changes({ since: 'what?', style: 'main_only' })).toThrow('Malformed sequence');
  });

  it('holds a few heavy documents at a time, and every batch can be gone on from', async () => {
    const database = await openTestDatabase();
    const text = 'x'.repeat(30_000);
    await database.edit(Array.from({ length: 12 }, (_, n) => documentEdit(`doc-${n}`, { text })));
    const seen: number[] = [];
    const query = { since: '0', style: 'main_only', includeDocuments: true } as const;
    for await (const { rows, lastSequence, pending } of database.changes(query)) {
      seen.push(rows.length);
      const left = 12 - seen.reduce((sum, count) => sum + count, 0);
      expect(pending).toBe(rows.length > 0 ? undefined : left);
      expect((await read(database, { since: lastSequence })).rows).toHaveLength(left);
    }
    expect(seen).toEqual([3, 3, 3, 3, 0]);
  });

  it('reads backwards', async () => {
    const { rows } = await read(await filled(5), { descending: true, limit: 2 });
    expect(rows.map((row) => row.id)).toEqual(['doc-00004', 'doc-00003']);
  });

  it('lists every leaf on request, also of a document with more leaves than a change repeats', async () => {
    const database = await openTestDatabase();
    const branches = Array.from({ length: 70 }, (_, n) =>
      replicatedRevision('x', 2, [String(n).padStart(32, '0'), 'a'.repeat(32)]),
    );
    await database.insert(branches);
    const [row] = (await read(database, { style: 'all_docs' })).rows;
    expect(row?.revisions).toHaveLength(70);
    expect(row?.revisions[0]).toBe(`2-${'69'.padStart(32, '0')}`);
  });

  it('filters by ids and by what a document says, and counts the limit after filtering', async () => {
    const database = await filled(50);
    const ids = new Set(['doc-00007', 'doc-00030']);
    expect((await read(database, { filter: { kind: 'ids', ids } })).rows.map((row) => row.id)).toEqual([...ids]);
    const odd = { kind: 'matcher', matches: (document: { id: string }) => /[13579]$/.test(document.id) } as const;
    const { rows } = await read(database, { filter: odd, limit: 3 });
    expect(rows.map((row) => row.id)).toEqual(['doc-00001', 'doc-00003', 'doc-00005']);
  });

  it('carries the documents of tombstones too', async () => {
    const database = await openTestDatabase();
    await database.insert([replicatedRevision('x', 1, ['a'.repeat(32)], { why: 'gone' }, true)]);
    const [row] = (await read(database, { includeDocuments: true })).rows;
    expect(row).toMatchObject({ deleted: true, document: { deleted: true } });
  });

  it('stays open when live, wakes at a commit and ends at the abort', async () => {
    const database = await filled(1);
    const stop = new AbortController();
    const seen: string[] = [];
    for await (const batch of database.changes({ since: '0', style: 'main_only', live: true, signal: stop.signal })) {
      seen.push(...batch.rows.map((row) => row.id));
      if (batch.rows.length === 0 && seen.length === 1) void writeDocument(database, 'later', {});
      if (seen.includes('later')) stop.abort();
    }
    expect(seen).toEqual(['doc-00000', 'later']);
  });
});

describe('The list of all documents', () => {
  it('is in the order of ids, in the range and direction asked for', async () => {
    const database = await filled(10);
    const ids = async (query: Parameters<Database['allDocuments']>[0]) =>
      (await collectBatches(database.allDocuments(query))).map((row) => Number(row.id.slice(4)));
    expect(await ids({ startKey: 'doc-00003', endKey: 'doc-00005' })).toEqual([3, 4, 5]);
    expect(await ids({ startKey: 'doc-00003', endKey: 'doc-00005', inclusiveEnd: false })).toEqual([3, 4]);
    expect(await ids({ startKey: 'doc-00005', endKey: 'doc-00003', descending: true })).toEqual([5, 4, 3]);
    expect(await ids({ startKey: 'doc-00005', endKey: 'doc-00003', descending: true, inclusiveEnd: false })).toEqual([
      5, 4,
    ]);
    expect(await ids({ skip: 2, limit: 3 })).toEqual([2, 3, 4]);
    expect(await ids({ startKey: 'doc-00005', endKey: 'doc-00003' })).toEqual([]);
    expect(await ids({ limit: 0 })).toEqual([]);
  });

  it('answers keys in their order, deleted and unknown ones too', async () => {
    const database = await filled(2);
    await database.insert([replicatedRevision('gone', 1, ['a'.repeat(32)], {}, true)]);
    const rows = database.allDocumentsByIds(['gone', 'doc-00001', 'nobody']);
    expect(rows.map((row) => row && [row.id, row.deleted])).toEqual([['gone', true], ['doc-00001', false], undefined]);
  });
});

describe('a commit', () => {
  it('wakes the feeds of clients in their time slices, and those of the node at once', async () => {
    const commits = new CommitNotifier();
    const woken: string[] = [];
    const client = commits.next(undefined, 'user:anna').then(() => woken.push('client'));
    const own = commits.next(undefined, undefined).then(() => woken.push('own'));
    commits.committed();
    await own;
    expect(woken).toEqual(['own']);
    await client;
  });
});
