/** The rows of docs/reference/couchdb-divergence.md about Mango. */

import { expect } from 'vitest';

export interface Tools {
  request(
    method: string,
    path: string,
    body?: unknown,
    // biome-ignore lint/suspicious/noExplicitAny: answers are read member by member, and a wrong one fails the test.
  ): Promise<{ readonly status: number; readonly json: any }>;
  newDatabase(): Promise<string>;
}

export function mangoChecks({ newDatabase, request }: Tools): Readonly<Record<string, () => Promise<void>>> {
  const withDocuments = async (): Promise<string> => {
    const path = await newDatabase();
    const docs = ['a', 'b', 'c'].map((_id) => ({ _id, kind: 'letter' }));
    await request('POST', `${path}/_bulk_docs`, { docs });
    return path;
  };
  const find = (path: string, query: object) => request('POST', `${path}/_find`, query);
  const selector = { kind: 'letter' };
  return {
    'mango-sort-by-id': async () => {
      const { json } = await find(await withDocuments(), {
        selector,
        sort: [{ _id: 'desc' }],
        fields: ['_id'],
      });
      expect(json.docs).toEqual([{ _id: 'c' }, { _id: 'b' }, { _id: 'a' }]);
    },
    'mango-id-order': async () => {
      const path = await withDocuments();
      await request('PUT', `${path}/Z`, selector);
      await request('POST', `${path}/_index`, { index: { fields: ['kind', '_id'] } });
      expect((await find(path, { selector, sort: ['kind', '_id'] })).json.docs[0]._id).toBe('Z');
    },
    'mango-bookmarks': async () => {
      const path = await withDocuments();
      await request('POST', `${path}/_index`, { index: { fields: ['kind'] }, ddoc: 'kinds', name: 'i' });
      const first = (await find(path, { selector, limit: 1 })).json;
      await request('DELETE', `${path}/a?rev=${first.docs[0]._rev}`);
      const next = { selector, limit: 1, bookmark: first.bookmark };
      expect((await find(path, next)).json.docs).toMatchObject([{ _id: 'b' }]);
      await request('DELETE', `${path}/_index/kinds/json/i`);
      const refused = await find(path, next);
      expect([refused.status, refused.json.error]).toEqual([400, 'invalid_bookmark']);
    },
    'mango-explain': async () => {
      const path = await withDocuments();
      const { json } = await request('POST', `${path}/_explain`, { selector });
      expect(json.ranges).toEqual([{ index: '_all_docs', start_key: null, end_key: null }]);
      expect(json.missing_indexes).toEqual([`POST ${path}/_index {"index":{"fields":["kind"]}}`]);
    },
    'mango-nulls': async () => {
      const { json } = await find(await withDocuments(), { selector, limit: null, sort: null, fields: null });
      expect(json.docs).toHaveLength(3);
    },
    'mango-reads': async () => {
      const path = await withDocuments();
      await request('POST', `${path}/_index`, { index: { fields: ['kind'] } });
      const query = { selector, fields: ['kind'], limit: 2, r: 2, execution_stats: true };
      expect((await request('POST', `${path}/_explain`, query)).json.covering).toBe(false);
      expect((await find(path, query)).json.execution_stats).toMatchObject({
        total_keys_examined: 2,
        total_docs_examined: 2,
        total_quorum_docs_examined: 0,
      });
    },
    'mango-regex': async () => {
      const path = await withDocuments();
      await request('PUT', `${path}/d`, { kind: 'ü' });
      const search = async ($regex: string) => (await find(path, { selector: { kind: { $regex } } })).json;
      expect((await search('(?i)^Ü$')).docs).toMatchObject([{ _id: 'd' }]);
      await request('PUT', `${path}/long`, { kind: `${'a long note '.repeat(200_000)}needle` });
      expect((await search('.{0,200}needle')).docs).toMatchObject([{ _id: 'long' }]);
      expect((await search('(t)\\1')).reason).toContain('\\1 is not offered');
    },
    'selector-validations': async () => {
      const path = await withDocuments();
      const rule = (validate_doc_update: object) =>
        request('PUT', `${path}/_design/d`, { language: 'query', validate_doc_update });
      expect((await rule({ newDoc: { $near: 1 } })).json.error).toBe('invalid_operator');
      expect((await rule({ newDoc: selector, oldDoc: null })).status).toBe(201);
      const { json, status } = await request('PUT', `${path}/new`, selector);
      expect(status).toBe(201);
      expect((await request('PUT', `${path}/new?rev=${json.rev}`, selector)).status).toBe(403);
      expect((await request('PUT', `${path}/other`, {})).status).toBe(403);
    },
    'mango-errors': async () => {
      const { json, status } = await find(await newDatabase(), { selector, conflicts: 1 });
      expect([status, json.error, json.reason]).toEqual([400, 'bad_request', expect.stringContaining('conflicts')]);
    },
  };
}
