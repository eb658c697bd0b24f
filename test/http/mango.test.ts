/** Mango over HTTP: what queries find, how they go on, which index they want, and how indexes are kept. */

import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type Reply, startTestApp, type TestApp } from '../conformance/http-app.ts';

let app: TestApp;
let databases = 0;

const books = [
  { _id: 'atlas', year: 1595, kind: 'map', by: { name: 'Mercator' }, pages: 107 },
  { _id: 'emma', year: 1815, kind: 'novel', by: { name: 'Austen' }, pages: 1_036, tags: ['england'] },
  {
    _id: 'ivanhoe',
    year: 1819,
    kind: 'novel',
    by: { name: 'Scott' },
    pages: 1_004,
    tags: ['england', 'war'],
  },
  { _id: 'moby', year: 1851, kind: 'novel', by: { name: 'Melville' }, pages: 635, tags: ['sea'] },
  { _id: 'nautilus', year: 1870, kind: 'novel', by: { name: 'Verne' }, pages: 426, tags: 'sea' },
  { _id: 'odes', year: 1819, kind: 'poems', by: { name: 'Keats' } },
];

beforeAll(async () => {
  app = await startTestApp({ hasIndexes: true });
}, 60_000);

afterAll(async () => {
  expect(app.defects).toEqual([]);
  await app.close();
});

/** A database with books, and with indexes of these fields. */
async function library(...indexes: (readonly string[])[]): Promise<string> {
  databases += 1;
  const path = `/library${databases}`;
  await app.request('PUT', path);
  await app.request('POST', `${path}/_bulk_docs`, { docs: books });
  for (const fields of indexes) await index(path, { fields }, { ddoc: fields.join('-'), name: 'i' });
  return path;
}

async function index(path: string, definition: object, more: object = {}): Promise<Reply> {
  const reply = await app.request('POST', `${path}/_index`, { index: definition, ...more });
  expect([reply.status, reply.text]).toEqual([200, expect.any(String)]);
  return reply;
}

function find(path: string, query: object): Promise<Reply> {
  return app.request('POST', `${path}/_find`, query);
}

async function idsOf(path: string, query: object): Promise<readonly string[]> {
  const { json, status, text } = await find(path, query);
  expect([status, text]).toEqual([200, expect.any(String)]);
  return json.docs.map(({ _id }: { readonly _id: string }) => _id);
}

const noIndex = 'No matching index found, create an index to optimize query time.';

describe('a query', () => {
  const queries: readonly (readonly [selector: object, ids: readonly string[]])[] = [
    [{ year: 1819 }, ['ivanhoe', 'odes']],
    [{ year: { $gt: 1815, $lt: 1870 } }, ['ivanhoe', 'odes', 'moby']],
    [{ kind: 'novel', year: { $in: [1815, 1870, 1871] } }, ['emma', 'nautilus']],
    [{ tags: { $in: ['sea'] } }, ['nautilus', 'moby']],
    [{ 'by.name': { $beginsWith: 'M' } }, ['moby', 'atlas']],
    [{ by: { name: 'Scott' } }, ['ivanhoe']],
    [{ pages: { $exists: false } }, ['odes']],
    [{ $or: [{ year: 1595 }, { tags: 'sea' }] }, ['atlas', 'nautilus']],
    [{ _id: { $in: ['odes', 'emma', 'none'] } }, ['emma', 'odes']],
  ];
  const indexes = [['year'], ['kind', 'year'], ['tags'], ['by.name'], ['pages']];

  test('finds the same documents with and without indexes', async () => {
    const plain = await library();
    const indexed = await library(...indexes);
    for (const [selector, ids] of queries) {
      expect(await idsOf(indexed, { selector }), JSON.stringify(selector)).toEqual(ids);
      expect((await idsOf(plain, { selector })).toSorted()).toEqual(ids.toSorted());
    }
  });

  test('leaves out the first results, and does not read them where an index decides', async () => {
    const path = await library(...indexes);
    for (const [selector, ids] of queries)
      for (const skip of [1, 2, 9]) expect(await idsOf(path, { selector, skip })).toEqual(ids.slice(skip));
    const docsRead = async (query: object) =>
      (await find(path, { ...query, execution_stats: true })).json.execution_stats.total_docs_examined;
    expect(await docsRead({ selector: { year: { $gt: 1595, $ne: 1819 } }, skip: 2 })).toBe(1);
    expect(await docsRead({ selector: { _id: { $gt: 'a' } }, skip: 4 })).toBe(2);
    expect(await docsRead({ selector: { year: { $gte: 1815 }, pages: 426 }, use_index: 'year', skip: 1 })).toBe(5);
  });

  test('reads of an index only what may match', async () => {
    const path = await library(...indexes);
    const counts = async (selector: object) => {
      const { execution_stats: stats, warning } = (await find(path, { selector, execution_stats: true })).json;
      return [stats.total_keys_examined, stats.total_docs_examined, stats.results_returned, warning];
    };
    expect(await counts({ year: { $in: [1595, 1870] } })).toEqual([2, 2, 2, undefined]);
    expect(await counts({ $or: [{ year: 1595 }, { pages: 635 }] })).toEqual([2, 2, 2, undefined]);
    expect(await counts({ kind: { $ne: 'novel' } })).toEqual([6, 6, 2, noIndex]);
  });

  test('shows the fields that it names, and numbers as they were written', async () => {
    const path = await library(['year']);
    await app.request('PUT', `${path}/long`, '{"year":1,"isbn":12345678901234567890,"by":{"name":"N","born":2}}');
    const { text } = await find(path, { selector: { year: 1 }, fields: ['isbn', 'by.name', 'none'] });
    expect(text).toContain('{"isbn":12345678901234567890,"by":{"name":"N"}}');
  });

  test('shows conflicts when it is asked to', async () => {
    const path = await library(['year']);
    for (const rev of ['1-a', '1-b']) {
      await app.request('PUT', `${path}/two?new_edits=false`, { _rev: rev, year: 2 });
    }
    const { docs } = (await find(path, { selector: { year: 2 }, conflicts: true })).json;
    expect(docs).toEqual([{ _id: 'two', _rev: '1-b', _conflicts: ['1-a'], year: 2 }]);
  });

  test('sees what was written before it, and with update=false what the index has', async () => {
    const path = await library(['year']);
    const query = { selector: { year: { $gt: 1_900 } } };
    expect(await idsOf(path, query)).toEqual([]);
    await app.request('PUT', `${path}/ulysses`, { year: 1922 });
    expect(await idsOf(path, { ...query, update: false })).toEqual([]);
    expect(await idsOf(path, query)).toEqual(['ulysses']);
  });

  test('never finds design documents', async () => {
    const path = await library(['year']);
    expect(await idsOf(path, { selector: {} })).toEqual(books.map(({ _id }) => _id));
  });

  test('leaves turns to other requests while it looks at many documents', async () => {
    const path = await library();
    const docs = Array.from({ length: 20_000 }, (_, number) => ({ number, text: 'x'.repeat(100) }));
    await app.request('POST', `${path}/_bulk_docs`, { docs });
    let isLooking = true;
    const looking = find(path, { selector: { number: -1 } }).finally(() => {
      isLooking = false;
    });
    let answered = 0;
    while (isLooking) {
      await app.request('GET', `${path}/emma`);
      answered += 1;
    }
    expect((await looking).json.docs).toEqual([]);
    expect(answered).toBeGreaterThan(3);
  });
});

describe('a sort', () => {
  test('follows an index, in both directions', async () => {
    const path = await library(['year'], ['kind', 'year']);
    const selector = { kind: 'novel' };
    const byYear = ['emma', 'ivanhoe', 'moby', 'nautilus'];
    expect(await idsOf(path, { selector, sort: ['year'] })).toEqual(byYear);
    expect(await idsOf(path, { selector, sort: [{ year: 'desc' }] })).toEqual(byYear.toReversed());
    expect(await idsOf(path, { selector, sort: [{ _id: 'desc' }] })).toEqual(byYear.toReversed());
  });

  test('without an index is refused with the request that creates one', async () => {
    const path = await library();
    const query = { selector: { kind: 'novel' }, sort: ['pages'] };
    const { json, status } = await find(path, query);
    expect([status, json.error]).toEqual([400, 'no_usable_index']);
    const [, method = '', target = '', body = ''] = /Create it with (\w+) (\S+) (.*)$/.exec(json.reason) ?? [];
    expect((await app.request(method, target, JSON.parse(body))).json.result).toBe('created');
    expect(await idsOf(path, query)).toEqual(['nautilus', 'moby', 'ivanhoe', 'emma']);
  });
});

describe('a bookmark', () => {
  test.each([
    ['an index', [['year']], { year: { $gt: 0 } }, ['atlas', 'emma', 'ivanhoe', 'odes', 'moby', 'nautilus']],
    ['several places', [['year']], { year: { $in: [1595, 1819, 1870] } }, ['atlas', 'ivanhoe', 'odes', 'nautilus']],
    ['all documents', [], { year: { $gt: 1_800 } }, ['emma', 'ivanhoe', 'moby', 'nautilus', 'odes']],
    ['two indexes', [['year'], ['pages']], { $or: [{ year: 1819 }, { pages: 107 }] }, ['atlas', 'ivanhoe', 'odes']],
  ])('goes on through %s, also when the last document is gone', async (_what, indexes, selector, ids) => {
    for (const direction of ['asc', 'desc']) {
      const path = await library(...indexes);
      const sort = direction === 'asc' ? [] : [{ [indexes.length === 1 ? 'year' : '_id']: 'desc' }];
      const found: string[] = [];
      for (let bookmark: string | undefined; found.length < 10;) {
        const { docs, bookmark: next } = (await find(path, { selector, sort, limit: 1, bookmark })).json;
        if (docs.length === 0) {
          expect(next).toBe(bookmark);
          break;
        }
        bookmark = next;
        found.push(docs[0]._id);
        await app.request('DELETE', `${path}/${docs[0]._id}?rev=${docs[0]._rev}`);
      }
      expect(found).toEqual(direction === 'asc' ? ids : ids.toReversed());
    }
  });

  test('keeps its index when a better one appears, and says when it is gone', async () => {
    const path = await library(['kind']);
    const query = { selector: { kind: 'novel', year: { $gt: 0 } }, limit: 2, fields: ['_id'] };
    const { bookmark, docs } = (await find(path, query)).json;
    expect(docs).toEqual([{ _id: 'emma' }, { _id: 'ivanhoe' }]);
    await index(path, { fields: ['kind', 'year'] });
    expect(await idsOf(path, { ...query, bookmark })).toEqual(['moby', 'nautilus']);
    await app.request('DELETE', `${path}/_index/kind/json/i`);
    expect((await find(path, { ...query, bookmark })).json.error).toBe('invalid_bookmark');
  });
});

describe('use_index', () => {
  test('chooses, and a warning says when it cannot', async () => {
    const path = await library(['year'], ['kind', 'year'], ['pages']);
    const selector = { kind: 'novel', year: { $gt: 0 } };
    const chosen = async (use: unknown) =>
      (await app.request('POST', `${path}/_explain`, { selector, use_index: use })).json.index.ddoc;
    expect(await chosen(undefined)).toBe('_design/kind-year');
    for (const name of ['year', '_design/year', 'year/i', ['year'], ['_design/year', 'i']]) {
      expect(await chosen(name)).toBe('_design/year');
    }
    const warningOf = async (use: unknown) => (await find(path, { selector, use_index: use })).json.warning;
    expect(await warningOf('year')).toBeUndefined();
    expect(await warningOf('pages')).toBe(
      '_design/pages was not used because it does not contain a valid index for this query.',
    );
    expect(await warningOf(['none', 'i'])).toBe(
      '_design/none, i was not used because it is not a valid index for this query.',
    );
    const strict = await find(path, { selector, use_index: 'pages', allow_fallback: false });
    expect([strict.status, strict.json.error]).toEqual([400, 'invalid_index']);
  });

  test('is how an index of some documents is read', async () => {
    const path = await library();
    await index(path, { fields: ['year'], partial_filter_selector: { kind: 'novel' } }, { ddoc: 'novels' });
    const query = { selector: { year: 1819 } };
    expect(await idsOf(path, query)).toEqual(['ivanhoe', 'odes']);
    expect(await idsOf(path, { ...query, use_index: 'novels' })).toEqual(['ivanhoe']);
  });
});

test('an explanation names what is read, why other indexes are not, and what is missing', async () => {
  const path = await library(['kind'], ['year']);
  const explain = async (query: object) => (await app.request('POST', `${path}/_explain`, query)).json;
  const served = await explain({ selector: { year: { $in: [1595, 1819] } }, limit: 3 });
  expect(served).toMatchObject({ dbname: path.slice(1), limit: 3, skip: 0, fields: [] });
  expect(served.index).toEqual({
    ...{ ddoc: '_design/year', name: 'i', type: 'json', partitioned: false },
    def: { fields: [{ year: 'asc' }] },
  });
  expect(served.ranges[0]).toEqual({ index: '_design/year/i', start_key: [1595], end_key: [1595] });
  expect(served.index_candidates.at(-1)).toMatchObject({
    index: { ddoc: '_design/kind' },
    analysis: { usable: false, reasons: [{ name: 'field_mismatch' }] },
  });
  expect(served.missing_indexes).toBeUndefined();
  const unserved = await explain({ selector: { pages: { $gt: 1 }, tags: 'sea' } });
  expect(unserved.index.name).toBe('_all_docs');
  expect(unserved.missing_indexes).toEqual([`POST ${path}/_index {"index":{"fields":["tags","pages"]}}`]);
});

test('an answer for which all documents were read shows the request that creates the missing index', async () => {
  const path = await library(['year']);
  const ask = (selector: object) => app.request('POST', `${path}/_find`, { selector });
  const served = await ask({ year: 1819 });
  expect([served.json.missing_indexes, served.headers.get('Tercet-Missing-Index')]).toEqual([undefined, null]);
  const unserved = await ask({ 제목: 'x' });
  expect(unserved.json.missing_indexes).toEqual([`POST ${path}/_index {"index":{"fields":["제목"]}}`]);
  const [, method = '', target = '', body = ''] =
    /^(\w+) (\S+) (.*)$/.exec(unserved.headers.get('Tercet-Missing-Index') ?? '') ?? [];
  expect((await app.request(method, target, JSON.parse(body))).json.result).toBe('created');
  expect((await ask({ 제목: 'x' })).json.missing_indexes).toBeUndefined();
  const long = await ask({ ['x'.repeat(20_000)]: 1 });
  expect([long.status, long.headers.get('Tercet-Missing-Index')]).toEqual([200, null]);
});

describe('an index', () => {
  test('is a design document, as CouchDB keeps it, with its fields in order', async () => {
    const path = await library();
    const definition = { fields: ['year', 'kind'] };
    const { json } = await index(path, definition, { ddoc: 'shelf', name: 'by-year' });
    expect(json).toEqual({ result: 'created', id: '_design/shelf', name: 'by-year' });
    const design = await app.request('GET', `${path}/_design/shelf`);
    expect(design.json).toEqual({
      ...{ _id: '_design/shelf', _rev: expect.stringMatching(/^1-/), language: 'query' },
      views: {
        'by-year': {
          map: { fields: { year: 'asc', kind: 'asc' }, partial_filter_selector: {} },
          reduce: '_count',
          options: { def: definition },
        },
      },
    });
    expect(design.text).toContain('"fields":{"year":"asc","kind":"asc"}');
    expect((await index(path, definition, { ddoc: 'shelf', name: 'by-year' })).json.result).toBe('exists');
  });

  test('that came by replication is used, and what is none is passed over', async () => {
    const path = await library();
    const views = {
      good: { map: { fields: { year: 'asc' } }, reduce: '_count', options: { def: { fields: ['year'] } } },
      bad: { map: { fields: { year: 'sideways' } }, options: {} },
    };
    const design = { _rev: '1-a', language: 'query', views };
    await app.request('PUT', `${path}/_design/other?new_edits=false`, design);
    const { indexes, total_rows: total } = (await app.request('GET', `${path}/_index`)).json;
    expect([total, indexes[1].name]).toEqual([2, 'good']);
    expect(await idsOf(path, { selector: { year: { $lt: 1_800 } }, sort: ['year'] })).toEqual(['atlas']);
  });

  test('gets the same name wherever it is made, and is deleted alone or with others', async () => {
    const path = await library();
    const [first, second] = [await index(path, { fields: ['a'] }), await index(await library(), { fields: ['a'] })];
    expect(first.json).toEqual(second.json);
    for (const name of ['x', 'y']) await index(path, { fields: [name] }, { ddoc: 'pair', name });
    for (const target of ['pair/json/x', '_design/pair/json/y']) {
      expect((await app.request('DELETE', `${path}/_index/${target}`)).json).toEqual({ ok: true });
    }
    expect((await app.request('GET', `${path}/_design/pair`)).json.reason).toBe('deleted');
    expect((await app.request('DELETE', `${path}/_index/pair/json/x`)).status).toBe(404);
    const docids = [first.json.id, 'none'];
    const { fail, success } = (await app.request('POST', `${path}/_index/_bulk_delete`, { docids })).json;
    expect(success).toEqual([{ id: first.json.id, ok: true }]);
    expect(fail).toEqual([{ id: '_design/none', error: 'not_found', reason: 'missing' }]);
    expect((await app.request('GET', `${path}/_index`)).json.total_rows).toBe(1);
  });

  test('of one design document can be made by many at once', async () => {
    const path = await library();
    const names = ['a', 'b', 'c', 'd'];
    await Promise.all(names.map((name) => index(path, { fields: [name] }, { ddoc: 'shared', name })));
    expect(Object.keys((await app.request('GET', `${path}/_design/shared`)).json.views)).toEqual(names);
  });
});

test('members of a database query it, and only its admins make indexes', async () => {
  const closed = await startTestApp({ admins: { root: 'secret' } });
  const as = (name: string) => ({
    authorization: `Basic ${Buffer.from(`${name}:secret`).toString('base64')}`,
  });
  const user = { name: 'ann', password: 'secret', roles: [], type: 'user' };
  await closed.request('PUT', '/_users/org.couchdb.user:ann', user, as('root'));
  await closed.request('PUT', '/db', undefined, as('root'));
  await closed.request('PUT', '/db/_security', { members: { names: ['ann'] } }, as('root'));
  const statuses = [];
  for (const headers of [{}, as('ann'), as('root')]) {
    for (const [path, body] of [
      ['/db/_find', { selector: {} }],
      ['/db/_index', { index: { fields: ['a'] } }],
      ['/_users/_find', { selector: {} }],
    ] as const)
      statuses.push((await closed.request('POST', path, body, headers)).status);
  }
  expect(statuses).toEqual([401, 401, 401, 200, 403, 401, 200, 200, 200]);
  await closed.close();
});

describe('a wrong request is refused with its cause:', () => {
  const selector = { year: 1 };

  test.each([
    [{}, 'missing_required_key'],
    [{ selector: [] }, 'invalid_selector_json'],
    [{ selector: { $gt: 1 } }, 'invalid_selector'],
    [{ selector: { year: { $near: 1 } } }, 'invalid_operator'],
    [{ selector, limits: 3 }, 'invalid_key'],
    [{ selector, limit: -1 }, 'bad_request'],
    [{ selector, conflicts: 'yes' }, 'bad_request'],
    [{ selector, fields: 'year' }, 'invalid_fields'],
    [{ selector, fields: Array.from({ length: 1_001 }, () => 'a') }, 'invalid_fields'],
    [{ selector, sort: { year: 'asc' } }, 'invalid_sort_json'],
    [{ selector, sort: [{ year: 'up' }] }, 'invalid_sort_field'],
    [{ selector, sort: [null] }, 'invalid_sort_field'],
    [{ selector, sort: ['a', { year: 'desc' }] }, 'unsupported_mixed_sort'],
    [{ selector, bookmark: 'g1AAAA' }, 'invalid_bookmark'],
    [{ selector, use_index: ['a', 'b', 'c'] }, 'invalid_index'],
  ])('_find %j: %s', async (query, error) => {
    const path = await library();
    const { json, status } = await find(path, query);
    expect([status, json.error, json.reason]).toEqual([400, error, expect.any(String)]);
  });

  test.each([
    [{}, 400, 'missing_required_key'],
    [{ index: 'year' }, 400, 'invalid_index'],
    [{ index: {} }, 400, 'missing_required_key'],
    [{ index: { fields: [] } }, 400, 'invalid_index'],
    [{ index: { fields: ['a', 'a'] } }, 400, 'invalid_index'],
    [{ index: { fields: ['a'], selector: {} } }, 400, 'invalid_key'],
    [{ index: { fields: ['a'], partial_filter_selector: { a: { $no: 1 } } } }, 400, 'invalid_operator'],
    [{ index: { fields: ['a'] }, name: '' }, 400, 'bad_request'],
    [{ index: { fields: ['a'] }, type: 'text' }, 501, 'not_implemented'],
    [{ index: { fields: ['a'] }, ddoc: 'views' }, 400, 'invalid_ddoc_lang'],
  ])('_index %j: %i %s', async (indexRequest, expected, error) => {
    const path = await library();
    await app.request('PUT', `${path}/_design/views`, { views: {} });
    const { json, status } = await app.request('POST', `${path}/_index`, indexRequest);
    expect([status, json.error, json.reason]).toEqual([expected, error, expect.any(String)]);
  });
});

describe.each(['with', 'without'])('%s an index, texts that collate alike are equal', (way) => {
  const [composed, decomposed] = ['Zürich 한', 'Zürich 한'.normalize('NFD')];
  const alike = ['composed', 'decomposed'];
  let path: string;

  beforeAll(async () => {
    path = await library(...(way === 'with' ? [['city'], ['cities']] : []));
    const docs = Object.entries({ composed, decomposed, hyphen: 'Ba\u00adsel', plain: 'Basel' }).map(([_id, city]) => ({
      _id,
      city,
      cities: [city],
    }));
    await app.request('POST', `${path}/_bulk_docs`, {
      docs: [...docs, { _id: composed }, { _id: decomposed }],
    });
  });

  test.each([
    [{ city: composed }, alike],
    [{ city: { $gte: composed, $lte: decomposed } }, alike],
    [{ city: { $gt: decomposed } }, []],
    [{ city: { $in: ['Köln', decomposed, 'Århus', 1] } }, alike],
    [{ city: { $in: [composed, decomposed] } }, alike],
    [{ city: { $in: ['Ulm', 'Bern', 'Basel'] } }, ['hyphen', 'plain']],
    [{ city: { $nin: ['Bas\u200bel'] } }, alike],
    [{ city: { $ne: composed } }, ['hyphen', 'plain']],
    [{ cities: [composed] }, alike],
    [{ $and: [{ cities: [composed] }, { cities: [decomposed] }] }, alike],
    [{ cities: { $elemMatch: { $eq: decomposed } } }, alike],
    [{ cities: { $all: [composed] } }, ['composed']],
    [{ $or: [{ _id: { $in: [composed] } }, { year: 0 }] }, [composed]],
  ])('%j finds %j', async (selector, ids) => {
    expect((await idsOf(path, { selector })).toSorted()).toEqual(ids);
  });
});

test('only an object can lack a field', async () => {
  const path = await library();
  const docs = Object.entries({ absent: undefined, empty: {}, null: null, list: [], text: 'Ann' });
  await app.request('POST', `${path}/_bulk_docs`, { docs: docs.map(([_id, by]) => ({ _id, by })) });
  for (const selector of [{ 'by.name': { $exists: false } }, { $not: { 'by.name': { $exists: true } } }])
    expect(await idsOf(path, { selector })).toEqual(['absent', 'empty']);
});

test('the indexes of a design document are built together, and can be read as views', async () => {
  const path = await library();
  for (const name of ['year', 'pages']) await index(path, { fields: [name] }, { ddoc: 'both', name });
  await idsOf(path, { selector: { year: 1819 } });
  const { json } = await app.request('GET', `${path}/_design/both/_view/pages?update=false`);
  expect(json.rows).toEqual([{ key: null, value: 5 }]);
});

test('_explain shows the outer ends of its ranges as the parameters of a view', async () => {
  const query = { selector: { year: { $gt: 1800, $lt: 1900 } }, sort: [{ year: 'desc' }] };
  const { json } = await app.request('POST', `${await library(['year'])}/_explain`, query);
  expect(json.mrargs).toMatchObject({ start_key: [1900, '<MAX>'], end_key: [1800], direction: 'rev' });
});

test('a text index is refused for its type, whatever its fields look like', async () => {
  const indexRequest = { type: 'text', index: { fields: [{ name: 'title', type: 'string' }] } };
  expect((await app.request('POST', `${await library()}/_index`, indexRequest)).status).toBe(501);
});
