/** The requests of Fauxton, CouchDB's console, against a real process: "Verify installation", and its pages for indexes. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { openHarness, type TestNode } from './harness.ts';

const harness = openHarness();
let node: TestNode;

beforeAll(async () => {
  node = await harness.startNode({ flags: ['--admin', 'anna:secret'] });
});
afterAll(() => harness.close());

type Request = readonly [method: string, path: string, body?: object];
// biome-ignore lint/suspicious/noExplicitAny: answers are read member by member, and a wrong one fails the test.
type Json = any;

/** Sends a request as the signed-in console does, with its cookie. */
async function signedIn(): Promise<(...request: Request) => Promise<Json>> {
  const credentials = new URLSearchParams({ name: 'anna', password: 'secret' });
  const session = await fetch(`${node.url}/_session`, { method: 'POST', body: credentials });
  const [cookie = ''] = (session.headers.get('set-cookie') ?? '').split(';');
  return async (method, path, body) => {
    const response = await fetch(`${node.url}${path}`, {
      method,
      headers: { Cookie: cookie, Accept: 'application/json', 'Content-Type': 'application/json' },
      ...(body !== undefined && { body: JSON.stringify(body) }),
    });
    return response.json();
  };
}

test('"Verify installation" finds a working installation', async () => {
  const ask = await signedIn();
  const [db, copy] = ['/verifytestdb', '/verifytestdb_replicate'];
  expect((await ask('GET', db)).error).toBe('not_found');
  // The console sends the members of its own model with the request that creates a database.
  expect(await ask('PUT', db, { id: 'verifytestdb', name: 'verifytestdb' })).toEqual({ ok: true });
  const first = await ask('PUT', `${db}/test_doc_1`, { _id: 'test_doc_1', a: 1 });
  const second = await ask('PUT', `${db}/test_doc_1`, {
    _id: 'test_doc_1',
    a: 1,
    _rev: first.rev,
    b: 'hello',
  });
  expect(await ask('DELETE', `${db}/test_doc_1?rev=${second.rev}`)).toMatchObject({ ok: true });
  const views = { testview: { map: 'function (doc) { emit(doc._id, doc.a); }', reduce: '_sum' } };
  await Promise.all([
    ...[10, 20, 30].map((n) => ask('PUT', `${db}/test_doc_${n}`, { _id: `test_doc_${n}`, a: n / 10 })),
    ask('PUT', `${db}/_design/view_check`, { _id: '_design/view_check', views }),
  ]);
  expect((await ask('GET', `${db}/_design/view_check/_view/testview`)).rows[0].value).toBe(6);
  const replication = { create_target: true, source: 'verifytestdb', target: 'verifytestdb_replicate' };
  expect(await ask('POST', '/_replicate', replication)).toMatchObject({ ok: true });
  expect((await ask('GET', copy)).doc_count).toBe(4);
  for (const path of [db, copy]) expect(await ask('DELETE', path)).toEqual({ ok: true });
});

test('the pages for indexes create, query, explain and delete one', async () => {
  const ask = await signedIn();
  await ask('PUT', '/shelf');
  await ask('POST', '/shelf/_bulk_docs', { docs: [1, 2, 3].map((foo) => ({ _id: `d${foo}`, foo })) });
  const indexRequest = { index: { fields: ['foo'] }, name: 'foo-json-index', type: 'json' };
  const { id } = await ask('POST', '/shelf/_index', indexRequest);
  expect(await ask('GET', '/shelf/_index?skip=0&limit=21')).toMatchObject({
    total_rows: 2,
    indexes: [
      { name: '_all_docs', type: 'special' },
      { ddoc: id, name: 'foo-json-index', type: 'json' },
    ],
  });
  const query = { selector: { foo: { $gt: 1 } }, execution_stats: true };
  const found = await ask('POST', '/shelf/_find', { ...query, limit: 21, skip: 0 });
  expect(found).toMatchObject({ docs: [{ foo: 2 }, { foo: 3 }], execution_stats: { results_returned: 2 } });
  expect(await ask('POST', '/shelf/_explain', query)).toMatchObject({ index: { name: 'foo-json-index' } });
  expect(await ask('POST', '/shelf/_index/_bulk_delete', { docids: [id] })).toEqual({
    success: [{ id, ok: true }],
    fail: [],
  });
});
