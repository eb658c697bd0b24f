/** The law: with the list of live documents, every read gives what a plain scan gives, and does not meet the deleted ones. */

import { expect, it, vi } from 'vitest';
import { SeededRandom } from '../../../../simulation/random.ts';
import {
  collectBatches,
  collectChanges,
  documentEdit,
  openLeaderlessDatabase,
  openTestDatabases,
  replicatedRevision,
  writtenRevisionOf,
} from '../../../../test/support/memory-database.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { databaseKeyKinds } from '../../store/keys.ts';
import { createMemoryStore, type MemoryStore } from '../../store/memory-store.ts';
import type { StoreReader } from '../../store/store.ts';
import type { Database } from '../database.ts';
import type { AllDocumentsQuery } from '../model.ts';
import { readLeafRevisionIds } from './full-revisions.ts';

const numbered = (prefix: string, count: number) => Array.from({ length: count }, (_, at) => `${prefix}${at}`);
const recordKeyOf = ({ batchContext }: Database) => batchContext.keys.single(databaseKeyKinds.liveList);
const leavesOf = ({ batchContext }: Database, id: string) =>
  readLeafRevisionIds({ ...batchContext, digest: sha256Digest128 }, id);
const idsIn = async (database: Database, query: AllDocumentsQuery = {}) =>
  (await collectBatches(database.allDocuments(query))).map(({ id }) => id);

async function write(database: Database, ids: readonly string[], deletes = false) {
  const edits = ids.map((id) => documentEdit(id, {}, leavesOf(database, id)[0], deletes));
  return (await database.edit(edits)).filter(({ kind }) => kind === 'written').map(writtenRevisionOf);
}

async function leaveTombstones(database: Database, ids: readonly string[]): Promise<void> {
  await write(database, ids);
  await write(database, ids, true);
  await database.liveList.idle();
}

async function open(store: MemoryStore): Promise<Database> {
  const databases = await openTestDatabases(store);
  return databases.has('queue') ? databases.get('queue') : databases.create('queue');
}

async function readAll(database: Database, queries: readonly AllDocumentsQuery[], after: number, through: number) {
  const indexed = [];
  for await (const { document } of database.feed.indexFeed(undefined).changes) if (document) indexed.push(document);
  const since = database.feed.sequenceAt(after);
  return {
    indexed,
    lists: await Promise.all(queries.map((query) => collectBatches(database.allDocuments(query)))),
    synced: await collectChanges(database.changes({ since, omitsDeletionsThrough: through })),
  };
}

/** Runs reads as in a database without a list. */
async function scanned<Result>({ liveList }: Database, read: () => Promise<Result>): Promise<Result> {
  const spies = (['scanHeads', 'scanChanges'] as const).map((name) =>
    vi.spyOn(liveList, name).mockReturnValue(undefined),
  );
  return read().finally(() => {
    for (const spy of spies) spy.mockRestore();
  });
}

/** Counts the keys that are asked for, and the entries that scans give. */
function countReads(store: MemoryStore): { reads: number } {
  const counter = { reads: 0 };
  const watch = <Reader extends StoreReader>(reader: Reader): Reader => {
    const [get, scan] = [reader.get.bind(reader), reader.scan.bind(reader)];
    async function* counted(chunks: ReturnType<typeof scan>) {
      for await (const chunk of chunks) {
        counter.reads += chunk.length;
        yield chunk;
      }
    }
    reader.get = (key) => {
      counter.reads += 1;
      return get(key);
    };
    reader.scan = (range, options) => counted(scan(range, options));
    return reader;
  };
  const snapshot = store.snapshot.bind(store);
  watch(store).snapshot = () => watch(snapshot());
  return counter;
}

it.for([1, 2, 3, 4])(
  'gives what a scan gives after random writes, purges, crashes and old records: seed %i',
  async (seed) => {
    const random = new SeededRandom(seed);
    // The last two ids have one order as bytes, and the other one as texts.
    const ids = [...numbered('a', 30), ...numbered('m', 30), '_design/a', 'z', '\uffff', '😀'];
    const some = () => ids.filter(() => random.chance(0.2));
    let store = createMemoryStore();
    let database = await open(store);
    await leaveTombstones(database, numbered('gone', 500));
    const records = [store.get(recordKeyOf(database))!];
    const steps = [
      () => write(database, some()),
      () => write(database, some()),
      () => write(database, some(), true),
      () => leaveTombstones(database, numbered('gone', random.between(1, 200))),
      () => database.insert(some().map((id) => replicatedRevision(id, 1, [`${random.between(1, 9)}`]))),
      () => database.purge(new Map(some().map((id) => [id, leavesOf(database, id).slice(0, 1)]))),
      async () => {
        store = store.crash();
        // So it is after an older release or a snapshot has written the database.
        const value = random.pick(records);
        if (random.chance(0.5)) await store.commit([{ kind: 'put', key: recordKeyOf(database), value }]);
        database = await open(store);
      },
    ];
    for (let step = 0; step < 40; step++) {
      await random.pick(steps)();
      records.push(store.get(recordKeyOf(database))!);
      const queries = Array.from({ length: 4 }, () => ({
        descending: random.chance(0.5),
        inclusiveEnd: random.chance(0.5),
        includeDocuments: true,
        conflicts: true,
        ...(random.chance(0.4) && { startKey: random.pick(ids) }),
        ...(random.chance(0.4) && { endKey: random.pick(ids) }),
        ...(random.chance(0.4) && { skip: random.between(0, 9), limit: random.between(1, 20) }),
      }));
      const [after, through] = [random.pick([0, random.between(0, database.place)]), random.between(0, database.place)];
      const read = () => readAll(database, queries, after, through);
      expect(await read()).toEqual(await scanned(database, read));
    }
    await database.retire();
  },
);

it('reads no more behind many deleted documents than behind a few hundred, also after a restart', async () => {
  const before = createMemoryStore();
  const first = await open(before);
  await write(first, ['a', 'gone2500x', 'z']);
  await leaveTombstones(first, numbered('gone', 5_000));
  await leaveTombstones(first, numbered('more', 100));
  const store = before.crash();
  const database = await open(store);
  const counter = countReads(store);
  const { indexed, lists, synced } = await readAll(database, [{}, { descending: true, limit: 2 }], 0, database.place);
  expect([indexed, ...lists, synced.rows].map(({ length }) => length)).toEqual([3, 3, 2, 3]);
  expect(counter.reads).toBeLessThan(300);
  expect((await collectChanges(database.changes({ since: '0' }))).rows).toHaveLength(5_103);
});

it('shows one moment while documents change', async () => {
  const database = await open(createMemoryStore());
  const live = numbered('a', 40).sort();
  const revisions = await write(database, live);
  await leaveTombstones(database, numbered('gone', 500));
  const rows = [];
  for await (const chunk of database.allDocuments({})) {
    rows.push(...chunk);
    await write(database, live.slice(-20), true);
    await write(database, ['b', ...live.slice(0, 20)]);
  }
  expect(rows.map(({ id, revision }) => [id, revision])).toEqual(live.map((id, at) => [id, revisions[at]]));
});

it('keeps no record in an ordinary database, and no id of a purged document', async () => {
  const store = createMemoryStore();
  const database = await open(store);
  const record = () => Buffer.from(store.get(recordKeyOf(database)) ?? []).toString();
  await write(database, ['anna', 'ben']);
  await leaveTombstones(database, numbered('gone', 300));
  expect(record()).toBe('');
  await leaveTombstones(database, numbered('more', 300));
  expect(record()).toContain('"anna","ben"');
  await database.purge(new Map([['anna', leavesOf(database, 'anna')]]));
  await database.liveList.idle();
  expect(record()).toContain('["ben"]');
  await write(database, numbered('new', 3_000));
  await database.liveList.idle();
  expect(record()).toBe('');
});

it('passes over forgotten tombstones, and shows a document that is written on its grave', async () => {
  const store = createMemoryStore();
  const database = await openLeaderlessDatabase({ store });
  const gone = numbered('gone', 600);
  await leaveTombstones(database, gone);
  await database.leaderless!.forgetTombstones(new Map(gone.map((id) => [id, leavesOf(database, id)])));
  await write(database, ['gone7']);
  await database.liveList.idle();
  expect([await idsIn(database), store.get(recordKeyOf(database))]).toEqual([['gone7'], expect.anything()]);
});

it('scans while the disk has damaged a value, and makes a damaged record again', async () => {
  const store = createMemoryStore();
  const database = await open(store);
  await write(database, ['a', 'b']);
  await leaveTombstones(database, numbered('gone', 500));
  store.corrupt(recordKeyOf(database));
  store.corrupt(database.batchContext.keys.ofText(databaseKeyKinds.head, 'a'));
  await database.repairer.look();
  const rows = await collectBatches(database.allDocuments({ showsLost: true }));
  expect(rows.map(({ error, id }) => [id, error?.code])).toEqual([
    ['a', 'damaged_data'],
    ['b', undefined],
  ]);
  await database.repairer.mend('a', [replicatedRevision('a', 1, ['c'])]);
  await leaveTombstones(database, numbered('more', 200));
  expect([await idsIn(database), store.get(recordKeyOf(database))]).toEqual([['a', 'b'], expect.anything()]);
});
