/** Views over HTTP: rows, reductions, and what is said of wrong questions. */

import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startTestApp, type TestApp } from '../conformance/http-app.ts';

let app: TestApp;

const films = [
  { _id: 'alien', year: 1979, tags: ['space'], by: 'ridley' },
  { _id: 'big', year: 1988, tags: ['child', 'toys'] },
  { _id: 'casablanca', year: 1942, tags: [] },
  { _id: 'duel', year: 1971, tags: ['cars'] },
  { _id: 'elf', year: 2003, tags: ['child'] },
  { _id: 'ridley', name: 'Ridley Scott' },
];
const design = {
  views: {
    lib: { decades: 'exports.of = function (year) { return Math.floor(year / 10) * 10; };' },
    years: { map: 'function (doc) { if (doc.year) emit(doc.year, null); }' },
    tags: {
      map: 'function (doc) { (doc.tags || []).forEach(function (tag) { emit([tag, doc.year], doc.year); }); }',
      reduce: '_stats',
    },
    decades: {
      map: 'function (doc) { if (doc.year) emit(require("views/lib/decades").of(doc.year), 1); }',
      reduce: 'function (keys, values) { return sum(values); }',
    },
    makers: { map: 'function (doc) { if (doc.by) emit(doc._id, { _id: doc.by }); }' },
    wide: {
      map: 'function (doc) { emit(doc._id, "x"); }',
      reduce: 'function (keys, values) { return values; }',
    },
  },
};

beforeAll(async () => {
  app = await startTestApp({ hasIndexes: true });
  await app.request('PUT', '/films');
  await app.request('POST', '/films/_bulk_docs', { docs: films });
  await app.request('PUT', '/films/_design/by', design);
}, 60_000);

afterAll(async () => {
  expect(app.defects).toEqual([]);
  await app.close();
});

function ask(view: string, parameters: Readonly<Record<string, unknown>> = {}) {
  const query = Object.entries(parameters).map(
    ([name, value]) => `${name}=${encodeURIComponent(name.endsWith('docid') ? String(value) : JSON.stringify(value))}`,
  );
  return app.request('GET', `/films/_design/by/_view/${view}?${query.join('&')}`);
}

describe('rows', () => {
  test.each([
    [{}, ['casablanca', 'duel', 'alien', 'big', 'elf'], 0],
    [{ descending: true, limit: 2 }, ['elf', 'big'], 0],
    [{ startkey: 1971 }, ['duel', 'alien', 'big', 'elf'], 1],
    [{ startkey: 1971, skip: 1, limit: 2 }, ['alien', 'big'], 2],
    [{ startkey: 1971, endkey: 1988, inclusive_end: false }, ['duel', 'alien'], 1],
    [{ startkey: 1988, descending: true }, ['big', 'alien', 'duel', 'casablanca'], 1],
    [{ key: 1979 }, ['alien'], 2],
    [{ keys: [2003, 1900, 1942] }, ['elf', 'casablanca'], 4],
    [{ keys: [1942, 2003], descending: true }, ['elf', 'casablanca'], 0],
    [{ keys: [1979, 1988, 2003], startkey_docid: 'b', endkey_docid: 'c' }, ['big'], 3],
    [{ limit: 0 }, [], 0],
  ])('of %j are %j', async (parameters, ids, offset) => {
    const { json } = await ask('years', parameters);
    expect(json.rows.map((row: { id: string }) => row.id)).toEqual(ids);
    expect(json).toMatchObject({ total_rows: 5, offset });
  });

  test('bring along their documents, or those that they name', async () => {
    const { json } = await ask('years', { key: 1979, include_docs: true });
    expect(json.rows).toEqual([{ id: 'alien', key: 1979, value: null, doc: expect.objectContaining(films[0]) }]);
    const named = await ask('makers', { include_docs: true });
    expect(named.json.rows[0].doc).toMatchObject({ _id: 'ridley', name: 'Ridley Scott' });
  });

  test('have what was written right before, unless nobody minds', async () => {
    // A design document with several views goes on updating them after a query, and could overtake the stale one.
    await app.request('PUT', '/premieres');
    const views = { years: { map: 'function (doc) { emit(doc.year); }' } };
    await app.request('PUT', '/premieres/_design/by', { views });
    const years = '/premieres/_design/by/_view/years?key=2020';
    const { rev } = (await app.request('PUT', '/premieres/new', { year: 2020 })).json;
    expect((await app.request('GET', years)).json.rows).toHaveLength(1);
    await app.request('DELETE', `/premieres/new?rev=${rev}`);
    expect((await app.request('GET', `${years}&update=false`)).json.rows).toHaveLength(1);
    expect((await app.request('GET', years)).json.rows).toHaveLength(0);
  });

  test('of several queries come in one answer', async () => {
    const queries = [{ key: 1979 }, { limit: 1, descending: true }];
    const { json } = await app.request('POST', '/films/_design/by/_view/years/queries', { queries });
    expect(json.results.map(({ rows }: { rows: { id: string }[] }) => rows.map(({ id }) => id))).toEqual([
      ['alien'],
      ['elf'],
    ]);
  });
});

describe('reductions', () => {
  test('are of everything, of groups, or of keys', async () => {
    expect((await ask('decades')).json).toEqual({ rows: [{ key: null, value: 5 }] });
    expect((await ask('decades', { group: true, descending: true, limit: 2 })).json.rows).toEqual([
      { key: 2000, value: 1 },
      { key: 1980, value: 1 },
    ]);
    expect((await ask('tags', { group_level: 1, startkey: ['child'], endkey: ['child', {}] })).json.rows).toEqual([
      { key: ['child'], value: { sum: 3991, count: 2, min: 1988, max: 2003, sumsqr: 7964153 } },
    ]);
    expect((await ask('decades', { keys: [1970, 1990, 1940], group: true })).json.rows).toEqual([
      { key: 1970, value: 2 },
      { key: 1940, value: 1 },
    ]);
    expect((await ask('tags', { reduce: false })).json.rows).toHaveLength(5);
  });
});

test.each([
  ['/films/_design/by/_view/none', 404, 'missing_named_view'],
  ['/films/_design/by/_view/lib', 404, 'missing_named_view'],
  ['/films/_temp_view', 410, 'Temporary views'],
  ['/films/_design/none/_view/years', 404, 'missing'],
  ['/films/_design/by/_view/years?reduce=true', 400, 'Reduce is invalid for map-only views.'],
  ['/films/_design/by/_view/years?group=true', 400, 'Invalid use of grouping on a map view.'],
  ['/films/_design/by/_view/tags?include_docs=true', 400, '`include_docs` is invalid for reduce'],
  ['/films/_design/by/_view/tags?keys=[1,2]', 400, 'Multi-key fetches for reduce views must use `group=true`'],
  ['/films/_design/by/_view/years?startkey=2&endkey=1', 400, 'No rows can match your key range'],
  ['/films/_design/by/_view/years?key=a', 400, 'Invalid value for JSON parameter: key'],
  ['/films/_design/by/_view/years?update=never', 400, 'Invalid value for `update`.'],
])('%s is answered %i: %s', async (path, status, reason) => {
  const reply = await app.request('GET', path);
  expect(reply.status).toBe(status);
  expect(reply.json.reason).toContain(reason);
});

test('_info tells how large an index is, what it lacks, and which documents its function fails for', async () => {
  const source = 'function (doc) { emit(doc.tags.length); }';
  await app.request('PUT', '/films/_design/failing', { views: { tags: { map: source } } });
  const { doc_count, doc_del_count } = (await app.request('GET', '/films')).json;
  const info = async () => (await app.request('GET', '/films/_design/failing/_info')).json.view_index;
  expect(await info()).toMatchObject({
    updates_pending: { total: doc_count + doc_del_count },
    ...{ updater_running: false, waiting_clients: 0, language: 'javascript' },
    sizes: { file: 0, active: 0, external: 0 },
    signature: expect.stringMatching(/^[0-9a-f]{32}$/),
  });
  expect((await app.request('GET', '/films/_design/failing/_view/tags')).json.total_rows).toBe(5);
  expect(await info()).toMatchObject({
    updates_pending: { total: 0 },
    failures: [{ view: 'tags', count: 1, last: { id: 'ridley', reason: expect.any(String) } }],
  });
});

test('_view_cleanup leaves the indexes that are used', async () => {
  expect((await app.request('POST', '/films/_view_cleanup', {})).status).toBe(202);
  expect((await ask('years')).json.total_rows).toBe(5);
});

const byKey = 'function (doc) { emit(doc.key, 1); }';
let databases = 0;

/** A database with a document for each key, and with `_design/d`, which comes unchecked as by replication. */
async function withKeys(keys: readonly unknown[], design: object) {
  const path = `/keys${databases++}`;
  await app.request('PUT', path);
  await app.request('POST', `${path}/_bulk_docs`, { docs: keys.map((key, at) => ({ _id: `d${at}`, key })) });
  await app.request('PUT', `${path}/_design/d?new_edits=false`, { ...design, _rev: '1-a' });
  const rows = async (view: string, query: object = {}): Promise<{ key: unknown }[]> =>
    (await app.request('POST', `${path}/_design/d/_view/${view}`, query)).json.rows;
  return { path, rows };
}

test('null in a body is a key of a view', async () => {
  const { rows } = await withKeys([null, 1], { views: { v: { map: byKey } } });
  expect(await rows('v', { key: null, limit: null })).toMatchObject([{ id: 'd0' }]);
});

test('a range may begin and end with two forms of one text', async () => {
  const { rows } = await withKeys(['ü'], { views: { v: { map: byKey } } });
  expect(await rows('v', { startkey: 'ü', endkey: 'u\u0308' })).toHaveLength(1);
});

test('a view with raw collation sorts and groups as Erlang does', async () => {
  const keys = [-1, 2, false, null, true, { a: 1 }, ['B', null], ['B', 'x'], ['a'], '', 'Z', 'a', 'a\0', 'é'];
  const views = { v: { map: byKey, reduce: '_count', options: { collation: 'raw' } }, usual: { map: byKey } };
  const { rows } = await withKeys(keys.toReversed(), { views });
  expect((await rows('v', { group: true })).map(({ key }) => key)).toEqual(keys);
  expect(await rows('v', { startkey: 'Z', endkey: 'a' })).toEqual([{ key: null, value: 2 }]);
  expect(await rows('v', { group_level: 1 })).toContainEqual({ key: ['B'], value: 2 });
  expect(await rows('usual', { limit: 1 })).toMatchObject([{ key: null }]);
});

test('options show design documents and places in the feed to a function', async () => {
  const { rows } = await withKeys([1], {
    views: { v: { map: 'function (doc) { emit(doc._local_seq); }' } },
    options: { include_design: true, local_seq: true },
  });
  expect(await rows('v')).toMatchObject([
    { id: 'd0', key: 1 },
    { id: '_design/d', key: 2 },
  ]);
});

test('a reduction that grows is an error of its row', async () => {
  const reduce = 'function () { return "x".repeat(9000); }';
  const { rows } = await withKeys([1], { views: { v: { map: byKey, reduce } } });
  expect(await rows('v')).toEqual([
    { key: null, error: 'reduce_overflow_error', reason: expect.stringContaining('shrink') },
  ]);
});

test('a single key is reduced without `group`, and text behind a built-in name is ignored', async () => {
  const { rows } = await withKeys([1, 1, 2], { views: { v: { map: byKey, reduce: '_summary' } } });
  expect(await rows('v', { keys: [1] })).toEqual([{ key: null, value: 2 }]);
});

describe('a query updates the other views of its design document', () => {
  test('also when they are more than stay open, and many queries come between writes', async () => {
    const views = Array.from({ length: 105 }, (_, at) => [`v${at}`, { map: `${byKey} // ${at}` }]);
    const { path, rows } = await withKeys([1], { views: Object.fromEntries(views) });
    const pending = async () =>
      (await app.request('GET', `${path}/_design/d/_info`)).json.view_index.updates_pending.total;
    expect(await rows('v0')).toHaveLength(1);
    expect(await pending()).toBe(0);
    const writeAndAsk = async (key: string) => {
      await app.request('POST', path, { key });
      expect(await rows('v0', { key })).toHaveLength(1);
    };
    await Promise.all([...'abcdefghij'].map(writeAndAsk));
    await expect.poll(pending, { timeout: 30_000, interval: 300 }).toBe(0);
  }, 60_000);

  test('and passes over those that are broken', async () => {
    const views = { a: { map: byKey }, b: { map: 'function (' }, c: 'no view', d: { map: `${byKey};` } };
    const { path, rows } = await withKeys([1], { views });
    expect(await rows('a')).toHaveLength(1);
    expect(await rows('d', { update: false })).toHaveLength(1);
    expect((await app.request('GET', `${path}/_design/d/_view/b`)).json.error).toBe('compilation_error');
  });
});
