/**
 * The law of ranges of ids: for any selector on `_id`, any direction, skip and bookmark, a query gives what a scan with the selector
 * gives, in the order in which the selector compares. The ids have the characters that UTF-8 and UTF-16 order differently.
 */

import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { compileSelector } from '../../src/core/query/selector.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { collect } from '../client/scene.ts';
import { type FakeNode, startFakeNode } from './fake-cluster.ts';
import { startTestApp, type TestApp } from './http-app.ts';

const characters = [...'aBé\u0000\ud7ff\ue000\uff01\ufffd\uffff\u{10000}🍵\u{10ffff}'];
const longer = (starts: readonly string[]) => starts.flatMap((start) => characters.map((each) => start + each));
const ids = [...characters, ...longer(characters), ...longer(longer(['a', '\uffff', '🍵']))].sort();
const documents = ids.map((_id, at) => ({ _id, a: at % 3, b: at % 4, c: 0 }));

const text = fc.string({ unit: fc.constantFrom(...characters, '\ud83c', '\udf75'), maxLength: 3 });
const bound = fc.oneof(
  { arbitrary: text, weight: 4 },
  { arbitrary: fc.constantFrom(...ids), weight: 4 },
  fc.constantFrom(null, 1, [], {}),
);
const comparison = fc.dictionary(fc.constantFrom('$lt', '$lte', '$gt', '$gte', '$gte', '$eq', '$ne'), bound, {
  minKeys: 1,
  maxKeys: 2,
});
const condition = fc.oneof(
  { arbitrary: comparison, weight: 4 },
  fc.record({ $beginsWith: text }),
  fc.record({ $in: fc.array(bound, { maxLength: 5 }) }),
  fc.record({ $not: comparison }),
);
const byId = fc.record({ _id: condition });
const selector = fc.oneof(byId, fc.record({ $or: fc.array(byId, { minLength: 2, maxLength: 3 }) }));
const query = fc.record({
  selector,
  isDescending: fc.boolean(),
  limit: fc.constantFrom(40, 150, 1_000),
  skip: fc.nat(2),
});

function scan(selector: object, isDescending = false): readonly string[] {
  const found = documents.filter(compileSelector(selector)).map(({ _id }) => _id);
  return isDescending ? found.reverse() : found;
}

const sortOf = (isDescending: boolean) => [{ _id: isDescending ? 'desc' : 'asc' } as const];

let app: TestApp;

beforeAll(async () => {
  app = await startTestApp({ hasIndexes: true });
  await app.request('PUT', '/db');
  await app.request('POST', '/db/_bulk_docs', { docs: documents });
  for (const field of ['a', 'b']) await app.request('POST', '/db/_index', { index: { fields: [field] } });
});
afterAll(async () => {
  expect(app.defects).toEqual([]);
  await app.close();
});

async function findPage(request: object): Promise<{ readonly found: readonly string[]; readonly bookmark: string }> {
  const { json, text } = await app.request('POST', '/db/_find', { fields: ['_id'], ...request });
  expect(json.docs, text).toBeDefined();
  return { found: json.docs.map(({ _id }: { _id: string }) => _id), bookmark: json.bookmark };
}

async function findAllPages(request: { readonly limit: number } & Record<string, unknown>): Promise<readonly string[]> {
  const { found, bookmark } = await findPage(request);
  return found.length < request.limit ? found : [...found, ...(await findAllPages({ ...request, bookmark, skip: 0 }))];
}

test('the ids below U+FFFF include emoji', async () => {
  expect(await findAllPages({ selector: { _id: { $lt: '\uffff' } }, limit: 1_000 })).toContain('🍵');
});

test('the pages of a query on a node are those of a scan', async () => {
  const property = fc.property(query, async ({ isDescending, ...request }) => {
    const found = await findAllPages({ ...request, sort: sortOf(isDescending) });
    expect(found).toEqual(scan(request.selector, isDescending).slice(request.skip));
  });
  await fc.assert(property, { numRuns: 80, endOnFailure: true });
});

test.each([false, true])('a union of indexes has the order of a scan, with descending=%s', async (isDescending) => {
  const request = { selector: { $or: [{ a: 1 }, { b: 2 }] }, sort: sortOf(isDescending), limit: 30 };
  expect(await findAllPages(request)).toEqual(scan(request.selector, isDescending));
});

test('the pages after a bookmark of 0.5.0 keep its order of bytes, with a union of indexes too', async () => {
  const union = { $or: [{ a: 1 }, { b: 2 }] };
  const property = fc.property(query, fc.constantFrom(...ids), fc.nat(4), async (drawn, last, kind) => {
    const { isDescending, limit } = drawn;
    const selector = kind === 0 ? union : drawn.selector;
    const compare = (a: string, b: string) => Buffer.compare(Buffer.from(a), Buffer.from(b)) * (isDescending ? -1 : 1);
    const bookmark = Buffer.from(JSON.stringify([last])).toString('base64url');
    const found = await findAllPages({ selector, sort: sortOf(isDescending), limit, bookmark });
    expect(found).toEqual(
      scan(selector)
        .filter((id) => compare(id, last) > 0)
        .sort(compare),
    );
  });
  await fc.assert(property, { numRuns: 60, endOnFailure: true });
});

test('a client that asks for the ids above its last one gets each id once', async () => {
  const seen: string[] = [];
  for (let pages = 0; pages <= ids.length / 25; pages++) {
    const { found } = await findPage({ selector: { _id: { $gt: seen.at(-1) ?? '' } }, sort: ['_id'], limit: 25 });
    seen.push(...found);
  }
  expect(seen).toEqual(ids);
});

describe.each([[['_id']], [['c', '_id']], [['c', '_id', 'a']]])('through the index %j', (fields) => {
  const ddoc = `by${fields.length}`;
  const through = (byId: object, isDescending = false) => ({
    selector: { c: 0, a: { $gte: 0 }, ...byId },
    sort: sortOf(isDescending),
    use_index: ddoc,
    allow_fallback: false,
  });
  beforeAll(async () => void (await app.request('POST', '/db/_index', { index: { fields }, ddoc })));

  test('the pages of a query are those of a scan', async () => {
    const property = fc.property(query, async ({ isDescending, limit, selector, skip }) => {
      const found = await findAllPages({ ...through(selector, isDescending), limit, skip });
      expect(found).toEqual(scan(selector, isDescending).slice(skip));
    });
    await fc.assert(property, { numRuns: 15, endOnFailure: true });
  });

  test.each(['$gt', '$lt'])('paging by %s gives each id once, and reads only the page', async (operator) => {
    const seen: string[] = [];
    for (let pages = 0; pages <= ids.length / 50; pages++) {
      const request = through(pages === 0 ? {} : { _id: { [operator]: seen.at(-1) } }, operator === '$lt');
      const { json } = await app.request('POST', '/db/_find', { ...request, limit: 50, execution_stats: true });
      seen.push(...json.docs.map(({ _id }: { _id: string }) => _id));
      expect(json.execution_stats.total_keys_examined).toBeLessThanOrEqual(51);
    }
    expect(seen).toEqual(scan({}, operator === '$lt'));
  });
});

describe('an index with the field `_id` collates it', () => {
  let node: FakeNode;
  const request = { selector: { _id: { $gt: 'A', $lt: 'b' } }, sort: ['_id'], limit: 1 };
  const find = async (bookmark?: string) =>
    (await node.app.request('POST', '/db/_find', { ...request, bookmark })).json;
  async function idsAfter(start?: string): Promise<string> {
    const { bookmark, docs } = await find(start);
    return docs.length === 0 ? '' : docs[0]._id + (await idsAfter(bookmark));
  }
  const earlierBookmark = Buffer.from('["a","_design/d","i",["a"]]').toString('base64url');
  beforeAll(async () => {
    node = await startFakeNode('n1', { hasIndexes: true });
    await node.app.request('PUT', '/db?strategy=single-leader');
    await node.app.request('POST', '/db/_bulk_docs', { docs: [...'aBcDE'].map((_id) => ({ _id })) });
    await node.app.request('POST', '/db/_index', { index: { fields: ['_id'] }, ddoc: 'd', name: 'i' });
    return () => node.app.close();
  });

  test('when it is read as a view, which also builds it for `_find`', async () => {
    const { json } = await node.app.request('GET', '/db/_design/d/_view/i?reduce=false&startkey=["a"]&endkey=["D"]');
    expect(json.rows.map(({ id }: { id: string }) => id)).toEqual([...'aBcD']);
    await node.app.request('POST', '/db/_view_cleanup', {});
    const found = await node.app.request('POST', '/db/_find', { ...request, update: false });
    expect(found.json.docs).toMatchObject([{ _id: 'B' }]);
  });

  test('for all pages after a bookmark of 0.5.0', async () => {
    expect([await idsAfter(earlierBookmark), await idsAfter()]).toEqual(['BDE', 'BDEa']);
  });

  test('while a member runs 0.5.0', async () => {
    node.group.status = { members: [{ name: 'n2' } as never] };
    node.group.releases = { n2: '0.5.0' };
    expect((await find()).bookmark).toBe(earlierBookmark);
    node.group.releases = { n2: '0.6.0' };
    expect(await idsAfter()).toBe('BDEa');
  });
});

test('the pages of a query on a device are those of a scan', async () => {
  const device = openDevice([], { storage: memoryStorage() });
  onTestFinished(() => device.close());
  const replica = device.database('db');
  await replica.bulk(documents);
  const property = fc.property(query, async ({ isDescending, limit, selector }) => {
    const request = { selector: selector as object, sort: sortOf(isDescending) };
    const { documents: first, next } = await replica.find({ ...request, limit }).page();
    const rest = next === undefined ? [] : await collect(replica.find({ ...request, after: next }));
    expect([...first, ...rest].map(({ _id }) => _id)).toEqual(scan(selector, isDescending));
  });
  await fc.assert(property, { numRuns: 80, endOnFailure: true });
});

test('a range of `_all_docs` is that part of the whole list', async () => {
  const list = async (parameters: Record<string, unknown>): Promise<readonly string[]> => {
    const { json } = await app.request('POST', '/db/_all_docs', parameters);
    return json.rows.map(({ id }: { id: string }) => id);
  };
  const [ascending, descending] = [await list({}), await list({ descending: true })];
  const at = fc.nat(ascending.length - 1);
  const property = fc.property(at, at, fc.boolean(), fc.boolean(), async (one, other, isDescending, hasEnd) => {
    const [all, start, end] = [isDescending ? descending : ascending, Math.min(one, other), Math.max(one, other)];
    const range = { startkey: all[start], endkey: all[end], descending: isDescending, inclusive_end: hasEnd };
    expect(await list(range)).toEqual(all.slice(start, end + Number(hasEnd)));
  });
  await fc.assert(property, { numRuns: 30 });
});
