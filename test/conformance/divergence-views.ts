/** The rows of docs/reference/couchdb-divergence.md about views and their functions. */

import { expect } from 'vitest';
import type { Tools } from './divergence-mango.ts';

export function viewChecks({ newDatabase, request }: Tools): Readonly<Record<string, () => Promise<void>>> {
  /** Asks a view over the documents `a` and `b`. */
  const ask = async (v: object, language = 'javascript') => {
    const path = await newDatabase();
    const docs = [{ _id: 'a' }, { _id: 'b' }, { _id: '_design/d', language, views: { v } }];
    expect((await request('POST', `${path}/_bulk_docs`, { docs })).status).toBe(201);
    const { json } = await request('GET', `${path}/_design/d/_view/v`);
    return { path, json, info: (await request('GET', `${path}/_design/d/_info`)).json.view_index };
  };
  return {
    'function-languages': async () => {
      const { json } = await ask({ map: 'fun({Doc}) -> Emit(1, 1) end.' }, 'erlang');
      expect(json.error).toBe('compilation_error');
    },
    'function-engine': async () => {
      const map = '() => emit([typeof Uint8Array, Object.keys(Intl)], Intl.DateTimeFormat().resolvedOptions())';
      expect((await ask({ map })).json.rows[0]).toMatchObject({
        key: ['undefined', ['Collator', 'NumberFormat', 'DateTimeFormat']],
        value: { locale: 'en-US', timeZone: 'UTC' },
      });
    },
    'map-limits': async () => {
      const { info, json } = await ask({
        map: '(doc) => emit(doc._id === "a" ? "x".repeat(1e8).length : 1)',
      });
      expect(json.rows).toMatchObject([{ id: 'b' }]);
      expect(info.failures).toMatchObject([{ last: { id: 'a' } }]);
    },
    'view-indexes': async () => {
      const { info } = await ask({ map: '() => emit(1)' });
      expect(info).toMatchObject({
        update_seq: expect.stringMatching(/^3-/),
        sizes: { active: info.sizes.file },
      });
    },
    'rank-reducers': async () => {
      const { json } = await ask({ map: '(doc) => emit(1, doc._id)', reduce: '_top_101' });
      expect(json.rows).toEqual([{ key: null, value: ['b', 'a'] }]);
    },
    'list-nulls': async () => {
      const path = await newDatabase();
      await request('PUT', `${path}/a`, {});
      for (const [name, rows] of Object.entries({ startkey: 1, endkey: 1, key: 0 })) {
        expect((await request('GET', `${path}/_all_docs?${name}=null`)).json.rows).toHaveLength(rows);
        expect((await request('POST', `${path}/_all_docs`, { [name]: null })).json.rows).toHaveLength(rows);
      }
    },
  };
}
