import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { documentEdit, openTestDatabases } from '../../../test/support/memory-database.ts';
import { TestClock } from '../../../test/support/test-clock.ts';
import { failure } from '../../core/errors/errors.ts';
import { systemClock } from '../../core/runtime/system-clock.ts';
import { WorkerThread } from '../../core/runtime/thread.ts';
import type { IndexDefinition, IndexRowQuery, IndexSnapshot } from '../../replication/services/indexes.ts';
import type { Database } from '../../storage/database/database.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { openIndexLevelDb } from '../../storage/store/index-leveldb.ts';
import { createMemoryStore } from '../../storage/store/memory-store.ts';
import { defaultSandboxLimits } from '../functions/sandbox.ts';
import { IndexManager, type IndexManagerOptions } from './index-manager.ts';
import { IndexThreadDispatcher } from './thread/index-request-handler.ts';
import type { IndexedReplicaIdentity, IndexThreadRequest } from './thread-messages.ts';

const all: IndexRowQuery = { inclusiveEnd: true, descending: false };
const byYear: IndexDefinition = { kind: 'map', source: 'function (doc) { emit(doc.year, 1); }', library: {} };

const limits = { ...defaultSandboxLimits, timeMsMax: 500 };

const closers: (() => Promise<void> | void)[] = [];
afterEach(async () => {
  vi.restoreAllMocks();
  for (const close of closers.splice(0).reverse()) await close();
});

async function begin(
  options: Partial<IndexManagerOptions> = {},
  store = createMemoryStore(),
): Promise<{ readonly databases: Databases; readonly database: Database; readonly indexes: IndexManager }> {
  const databases = await openTestDatabases(store, systemClock);
  const directory = mkdtempSync(join(tmpdir(), 'tercet-indexes-'));
  const indexes = new IndexManager({ directory, databases, clock: systemClock, limits, ...options });
  closers.push(
    () => databases.close(),
    () => rmSync(directory, { recursive: true }),
    () => indexes.close(),
  );
  return { databases, database: await databases.create('films'), indexes };
}

async function rowsOf(index: IndexSnapshot, query: IndexRowQuery = all): Promise<unknown[]> {
  const rows: unknown[] = [];
  for await (const texts of index.rows(query)) rows.push(...texts.map((text) => JSON.parse(text)));
  return rows;
}

async function write(database: Database, id: string, body: object): Promise<string> {
  const [outcome] = await database.edit([documentEdit(id, body)]);
  if (outcome?.kind !== 'written') throw new Error('not written');
  return outcome.revision;
}

describe('An index', () => {
  it('has what was written when the query came', async () => {
    const { database, indexes } = await begin();
    await write(database, 'b', { year: 2001 });
    await write(database, 'a', { year: 1999 });
    await write(database, '_design/x', { views: {} });
    const index = await indexes.open(database, byYear, 'true');
    expect(await rowsOf(index)).toEqual([
      { id: 'a', key: 1999, value: 1 },
      { id: 'b', key: 2001, value: 1 },
    ]);
    await write(database, 'c', { year: 2000 });
    expect((await indexes.open(database, byYear, 'false')).rowCount).toBe(2);
    const updated = await indexes.open(database, byYear, 'true');
    expect(await rowsOf(updated, { ...all, start: { key: 2000 }, descending: false })).toHaveLength(2);
    expect(await rowsOf(updated, { ...all, start: { key: 2000 }, descending: true })).toHaveLength(2);
    expect(await updated.offset({ ...all, start: { key: 2001 } })).toBe(2);
  }, 60_000);

  it('follows changes, deletions and purges', async () => {
    const { database, indexes } = await begin();
    const [a, b] = [await write(database, 'a', { year: 1 }), await write(database, 'b', { year: 2 })];
    await write(database, 'c', { year: 3 });
    expect((await indexes.open(database, byYear, 'true')).rowCount).toBe(3);
    await database.edit([documentEdit('a', {}, a, true)]);
    await database.purge(new Map([['b', [b]]]));
    expect(await rowsOf(await indexes.open(database, byYear, 'true'))).toEqual([{ id: 'c', key: 3, value: 1 }]);
  }, 60_000);

  it('reduces its rows', async () => {
    const { database, indexes } = await begin();
    for (const [id, year] of Object.entries({ a: 1, b: 1, c: 2 })) await write(database, id, { year });
    const index = await indexes.open(database, byYear, 'true');
    const reduced = async (source: string, level: number | undefined) => {
      const groups: unknown[] = [];
      for await (const page of index.groups(all, { source, library: {} }, level)) groups.push(...page);
      return groups;
    };
    expect(await reduced('_sum', undefined)).toEqual([
      { key: 1, value: 2 },
      { key: 2, value: 1 },
    ]);
    expect(await reduced('function (keys, values, again) { return again ? sum(values) : values.length; }', 0)).toEqual([
      { key: 1, value: 3 },
    ]);
    await expect(reduced('_none', 0)).rejects.toThrow('There is no reduce function _none.');
  }, 60_000);
});

describe('A query that stops after its first page', () => {
  async function beginQueries() {
    const clock = new TestClock();
    const { database, indexes } = await begin({ clock });
    const definition: IndexDefinition = { kind: 'fields', fields: ['year'], filter: undefined };
    const newest = async () => {
      const index = await indexes.open(database, definition, 'true');
      const query = { ranges: [{ low: [0], high: [9] }], descending: true, rowsAtFirst: 1 };
      for await (const [row] of index.scan(query)) return row?.id;
      return undefined;
    };
    await write(database, 'a', { year: 1 });
    await newest();
    return { clock, database, indexes, newest };
  }

  it('asks the thread once, and twice after a write', async () => {
    const { clock, database, newest } = await beginQueries();
    const asked = vi.spyOn(WorkerThread.prototype, 'request');
    expect(await newest()).toBe('a');
    await write(database, 'b', { year: 2 });
    expect(await newest()).toBe('b');
    clock.jump(1_000);
    await setImmediate();
    expect(asked.mock.calls.map(([request]) => request)).toMatchObject([
      { kind: 'scan' },
      { kind: 'take' },
      { kind: 'scan' },
      { kind: 'leave', cursors: expect.objectContaining({ length: 3 }) },
    ]);
  }, 60_000);

  it('does not delay an erasure, after which its index is built again', async () => {
    const { database, indexes, newest } = await beginQueries();
    await indexes.eraseRows(database);
    await indexes.eraseFiles();
    await write(database, 'b', { year: 0 });
    expect(await newest()).toBe('a');
  }, 60_000);
});

describe('After a long update', () => {
  it('an index reduces its rows before a query needs that', async () => {
    const { database, indexes } = await begin();
    const asked = vi.spyOn(WorkerThread.prototype, 'request');
    const reduce = { source: '_sum', library: {} };
    const isReducing = () =>
      asked.mock.calls.some(([request]) => {
        const { kind, reduce: wanted } = request as IndexThreadRequest & { readonly reduce?: unknown };
        return kind === 'reduce' && wanted === reduce;
      });
    await write(database, 'first', { year: 1 });
    await indexes.open(database, byYear, 'true', { reduce });
    expect(isReducing()).toBe(false);
    await database.edit(Array.from({ length: 10_000 }, (_, at) => documentEdit(`d${at}`, { year: at })));
    await indexes.open(database, byYear, 'true', { reduce });
    expect(isReducing()).toBe(true);
  }, 60_000);
});

/** The engine cannot check its time limit during this call. */
const endless = 'var a = []; a.length = 4294967295; a.indexOf(1);';

describe('A reduce function that cannot be stopped', () => {
  it('is told to its reader, and disturbs no other one', async () => {
    const { database, indexes } = await begin();
    for (const id of ['a', 'b']) await write(database, id, { year: 1 });
    const index = await indexes.open(database, byYear, 'true');
    const other = await indexes.open(database, { ...byYear, source: 'function (doc) { emit(1); }' }, 'true');
    const bad = { source: `function () { ${endless} }`, library: {} };
    const [failed, rows, count] = await Promise.allSettled([
      index.groups(all, bad, 0)[Symbol.asyncIterator]().next(),
      rowsOf(other),
      other.offset({ ...all, start: { key: 2 } }),
    ]);
    expect(failed).toMatchObject({ reason: { code: 'function_failed' } });
    expect(rows).toMatchObject({ value: [{ id: 'a' }, { id: 'b' }] });
    expect(count).toMatchObject({ value: 2 });
    // Documents that were indexed earlier are still there.
    expect((await indexes.open(database, byYear, 'false')).rowCount).toBe(2);
  }, 120_000);
});

describe('The thread of indexes', () => {
  it('exits by itself when it runs no function, since it may be in a call of LevelDB', async () => {
    const terminate = vi.spyOn(Worker.prototype, 'terminate');
    const { database, indexes } = await begin();
    await write(database, 'a', { year: 1 });
    await indexes.open(database, byYear, 'true');
    await indexes.close();
    expect(terminate).not.toHaveBeenCalled();
  });
});

describe('An index that no design document names', () => {
  it('is removed after a day, and then its unused database is left alone', async () => {
    let nowMs = 1_000_000;
    const used: IndexDefinition[] = [byYear];
    const clock = { ...systemClock, now: () => nowMs };
    const usedIn = vi.fn(async () => used);
    const { database, indexes } = await begin({ clock, usedIn });
    const changeDesigns = () => write(database, `_design/${nowMs}`, {});
    await write(database, 'a', { year: 1 });
    await indexes.open(database, byYear, 'true');
    const rowsAfter = async (hours: number) => {
      nowMs += hours * 3_600_000;
      await indexes.removeUnused();
      return (await indexes.describe(database, [byYear])).filter(Boolean).length;
    };
    expect(await rowsAfter(48)).toBe(1);
    used.pop();
    await changeDesigns();
    expect(await rowsAfter(1)).toBe(1);
    expect(await rowsAfter(23)).toBe(1);
    used.push(byYear);
    await changeDesigns();
    expect(await rowsAfter(1)).toBe(1);
    used.pop();
    await changeDesigns();
    expect(await rowsAfter(1)).toBe(1);
    expect(await rowsAfter(24)).toBe(0);
    usedIn.mockClear();
    await rowsAfter(48);
    expect(usedIn).not.toHaveBeenCalled();
  }, 60_000);

  it('is looked for in the other databases while one is being replaced', async () => {
    const usedIn = vi.fn(async (_: Database) => [byYear]);
    const { database, databases, indexes } = await begin({ usedIn });
    await databases.create('books');
    await indexes.open(database, byYear, 'true');
    usedIn.mockImplementationOnce(async () => {
      const refusal = failure('service_unavailable', 'The database is being replaced.');
      await database.retire(refusal);
      throw refusal;
    });
    await indexes.removeUnused();
    expect(usedIn.mock.calls.map(([{ name }]) => name)).toEqual(['films', 'books']);
  });

  it('is removed when its database is gone', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'tercet-indexes-'));
    closers.push(() => rmSync(directory, { recursive: true }));
    const work = await IndexThreadDispatcher.begin({ directory, limits });
    closers.push(() => work.close());
    const ask = (request: Parameters<typeof work.handle>[0]) => work.handle(request, () => undefined);
    const [gone, kept] = [
      { number: 7, incarnation: 'a' },
      { number: 8, incarnation: 'b' },
    ];
    for (const database of [gone, kept]) await ask({ kind: 'open', database, definition: byYear });
    await ask({ kind: 'keepDatabases', numbers: [kept.number] });
    const describe = (database: IndexedReplicaIdentity) => ask({ kind: 'describe', database, definitions: [byYear] });
    expect(await describe(gone)).toEqual([undefined]);
    expect(await describe(kept)).toEqual([expect.objectContaining({ place: 0 })]);
  });
});

it('tells a build that it failed, although it still reads documents', async () => {
  const store = createMemoryStore();
  const scan = store.scan.bind(store);
  let goOn = () => {};
  const isReading = new Promise<void>((resolve) => {
    goOn = resolve;
  });
  const { database, indexes } = await begin({}, store);
  await database.edit(Array.from({ length: 500 }, (_, at) => documentEdit(`d${at}`, { year: at })));
  store.scan = async function* (...asked) {
    yield* scan(...asked);
    await isReading;
  };
  const opened = indexes.open(database, byYear, 'true');
  const failed = expect(opened).rejects.toMatchObject({ code: 'service_unavailable' });
  while ((indexes.activeTasks()[0]?.changesDone ?? 0) < 400) await setImmediate();
  await indexes.close();
  await setImmediate();
  goOn();
  await failed;
}, 60_000);

describe('A function that does not compile', () => {
  it('is told to whoever asks', async () => {
    const { database, indexes } = await begin();
    const definition: IndexDefinition = { kind: 'map', source: 'function (doc) { emit(; }', library: {} };
    await expect(indexes.open(database, definition, 'true')).rejects.toMatchObject({ code: 'compilation_error' });
  }, 60_000);
});

describe('A map function that takes too long for many documents', () => {
  it('stops its index until enough of these documents have changed', async () => {
    const { database, indexes } = await begin({ limits: { ...limits, timeMsMax: 50 } });
    const source = 'function (doc) { while (doc.bad); emit(doc._id, 1); }';
    const open = () => indexes.open(database, { kind: 'map', source, library: {} }, 'true');
    const revisions = new Map<string, string>();
    const ids = Array.from({ length: 12 }, (_, at) => `bad-${at}`);
    for (const id of ids) revisions.set(id, await write(database, id, { bad: true }));
    await write(database, 'good', {});
    const stopped = { code: 'function_failed', reason: expect.stringContaining('"bad-0", "bad-1", "bad-2"') };
    await expect(open()).rejects.toMatchObject(stopped);
    await expect(open()).rejects.toMatchObject(stopped);

    await database.edit([
      documentEdit('bad-1', {}, revisions.get('bad-1')),
      documentEdit('bad-2', {}, revisions.get('bad-2'), true),
    ]);
    await expect(open()).rejects.toMatchObject({ reason: expect.stringContaining('"bad-11"') });
    await database.purge(new Map([['bad-3', [revisions.get('bad-3')!]]]));
    const rows = await rowsOf(await open());
    expect(rows.map((row) => (row as { id: string }).id)).toEqual(['bad-1', 'good']);
    expect((await indexes.describe(database, [{ kind: 'map', source, library: {} }]))[0]).toMatchObject({
      failures: 12,
    });
  }, 60_000);
});

describe('A map function that fills the memory of the thread', () => {
  it('costs the rows of that document, and none of another view', async () => {
    const { database, indexes } = await begin({ limits: { ...defaultSandboxLimits, engineBytesMax: 50_000_000 } });
    for (const [id, megabytes] of Object.entries({ a: 1, b: 60, c: 25 })) await write(database, id, { megabytes });
    const idsWith = async (start: string) => {
      const source = `function (doc) { ${start}; while (all.length < size) all.push('x'.repeat(1000).repeat(1000)); emit(1); }`;
      const rows = await rowsOf(await indexes.open(database, { kind: 'map', source, library: {} }, 'true'));
      return rows.map((row) => (row as { id: string }).id);
    };
    expect(await idsWith('globalThis.all = []; var size = doc.megabytes')).toEqual(['a', 'c']);
    expect(await idsWith('var all = [], size = 25')).toEqual(['a', 'b', 'c']);
  });
});

describe('A function that cannot be stopped', () => {
  it('costs its document the rows, and no other', async () => {
    const { database, indexes } = await begin();
    const source = `function (doc) { if (doc.bad) { ${endless} } emit(doc._id, 1); }`;
    for (const id of ['a', 'b', 'c']) await write(database, id, { bad: id === 'b' });
    const index = await indexes.open(database, { kind: 'map', source, library: {} }, 'true');
    expect((await rowsOf(index)).map((row) => (row as { id: string }).id)).toEqual(['a', 'c']);
  }, 120_000);

  it('is read from all keys that begin alike, and behind a row', async () => {
    const { database, indexes } = await begin();
    for (const [id, year, title] of [
      ['a', 1999, 'x'],
      ['b', 2000, 'x'],
      ['c', 2000, 'y'],
      ['d', 2000, 'y'],
      ['e', 2001, 'a'],
    ] as const)
      await write(database, id, { year, title });
    const index = await indexes.open(
      database,
      { kind: 'fields', fields: ['year', 'title'], filter: undefined },
      'true',
    );
    const of2000 = { key: [2000], isPrefix: true };
    const read = async (query: Partial<IndexRowQuery>) =>
      (await rowsOf(index, { ...all, start: of2000, end: of2000, ...query })).map((row) => (row as { id: string }).id);
    expect(await read({})).toEqual(['b', 'c', 'd']);
    expect(await read({ descending: true })).toEqual(['d', 'c', 'b']);
    const after = { key: [2000, 'y'], id: 'c' };
    expect(await read({ after })).toEqual(['d']);
    expect(await read({ after, descending: true })).toEqual(['b']);
    expect(await read({ after: { key: [2002, ''], id: 'a' } })).toEqual([]);
    expect(await read({ after: { key: [1999, ''], id: 'a' } })).toEqual(['b', 'c', 'd']);
  });
});

describe('An index that was stored in the first edition', () => {
  it.each<[IndexDefinition, boolean]>([
    [byYear, true],
    [{ kind: 'fields', fields: ['a'], filter: undefined }, true],
    [{ kind: 'fields', fields: ['a'], filter: { city: 'Zürich' } }, false],
    [{ kind: 'map', source: '(doc) => emit(new Date(doc.at).getDay())', library: {} }, false],
    [{ kind: 'map', source: 'require("a")', library: { a: 'module.exports = () => emit(RegExp.$1)' } }, false],
  ])(
    'of %j is still used: %s',
    async (definition, isUsed) => {
      const directory = mkdtempSync(join(tmpdir(), 'tercet-indexes-'));
      closers.push(() => rmSync(directory, { recursive: true }));
      const database = { number: 1, incarnation: 'a' };
      const digest = createHash('sha256')
        .update(JSON.stringify(['a', definition]))
        .digest()
        .subarray(0, 16);
      const level = await openIndexLevelDb(directory);
      await level.put(Buffer.of(0, 0, 0, 0, 1, 0, 0, 0, 1, ...digest), Buffer.of(0, 0, 0, 7));
      await level.close();
      const work = await IndexThreadDispatcher.begin({ directory, limits });
      closers.push(() => work.close());
      const state = await work.handle({ kind: 'open', database, definition }, () => undefined);
      expect((state as { index: number }).index === 7).toBe(isUsed);
    },
    60_000,
  );
});

describe('Databases share the thread of indexes', () => {
  const slowMap = (key: number): IndexDefinition => ({
    kind: 'map',
    source: `function () { for (var end = Date.now() + 300; Date.now() < end; ); emit(${key}); }`,
    library: {},
  });

  it.each([
    ['several slow views', 4, 1],
    ['one batch of slow documents', 1, 6],
  ])(
    'so a small view does not wait for %s',
    async (_, views, documents) => {
      const { database, databases, indexes } = await begin();
      const other = await databases.create('other');
      await write(other, 'a', { year: 1 });
      for (let at = 0; at < documents; at++) await write(database, `d${at}`, {});
      const asked = vi.spyOn(WorkerThread.prototype, 'request');
      let isDone = false;
      const slowOnes = Promise.all(
        Array.from({ length: views }, (_, key) => indexes.open(database, slowMap(key), 'true')),
      ).finally(() => {
        isDone = true;
      });
      while (!asked.mock.calls.some(([request]) => (request as IndexThreadRequest).kind === 'take'))
        await setImmediate();
      expect(await rowsOf(await indexes.open(other, byYear, 'true'))).toHaveLength(1);
      expect(isDone).toBe(false);
      for (const { rowCount } of await slowOnes) expect(rowCount).toBe(documents);
    },
    30_000,
  );

  it('so a partial index leaves out a document for which its selector takes too long', async () => {
    const { database, indexes } = await begin();
    await write(database, 'long', { text: 'a'.repeat(65_000) });
    await write(database, 'short', { text: 'b0' });
    const filter = { $or: Array.from({ length: 200 }, (_, at) => ({ text: { $regex: `(a?){200}b${at}` } })) };
    const index = await indexes.open(database, { kind: 'fields', fields: ['_id'], filter }, 'true');
    expect(await rowsOf(index)).toMatchObject([{ id: 'short' }]);
  }, 60_000);

  it('so a long reduction leaves it as text', async () => {
    const { database, indexes } = await begin();
    const value = Array.from({ length: 10_000 }, () => 1);
    for (const id of ['a', 'b', 'c']) await write(database, id, { value });
    const index = await indexes.open(database, { ...byYear, source: '(doc) => emit(1, doc.value)' }, 'true');
    const groups: unknown[] = [];
    for await (const page of index.groups(all, { source: '_sum', library: {} }, undefined)) groups.push(...page);
    expect(groups).toEqual([{ key: 1, valueJson: JSON.stringify(value.map(() => 3)) }]);
  });
});

describe('An erasure', () => {
  it('removes the indexes that no design document names, and those that cannot go on', async () => {
    const [unused, full] = [1, 2].map((value) => ({ ...byYear, source: `function () { emit(${value}); }` }));
    const { database, indexes } = await begin({ usedIn: async () => [byYear, full!] });
    const three = [byYear, unused!, full!];
    await write(database, 'a', { year: 1999 });
    for (const definition of three) await indexes.open(database, definition, 'true');
    await write(database, 'b', { year: 2001 });
    vi.spyOn(database.admission, 'indexBytesMax').mockResolvedValueOnce(undefined).mockResolvedValueOnce(0);
    await indexes.eraseRows(database);
    expect((await indexes.describe(database, three)).map((stats) => stats?.place)).toEqual([2, undefined, undefined]);
  });

  it('waits with the files for a query that is being read', async () => {
    const clock = new TestClock();
    const many: IndexDefinition = { ...byYear, source: 'function () { for (var n = 0; n < 2500; n++) emit(n); }' };
    const { database, indexes } = await begin({ clock, usedIn: async () => [many] });
    await write(database, 'a', {});
    const pauses = vi.spyOn(clock, 'after');
    let [rows, erasing]: [number, Promise<void> | undefined] = [0, undefined];
    for await (const page of (await indexes.open(database, many, 'true')).rows(all)) {
      rows += page.length;
      erasing ??= indexes.eraseRows(database).then(() => indexes.eraseFiles());
      await vi.waitUntil(() => pauses.mock.calls.length > 0, { timeout: 10_000 });
    }
    clock.jump(1_000);
    await erasing;
    expect([rows, (await rowsOf(await indexes.open(database, many, 'false'))).length]).toEqual([2_500, 2_500]);
  });
});
