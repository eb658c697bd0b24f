/** The rows of docs/reference/couchdb-divergence.md about headers, logins and wording; divergence.test.ts runs them. */

import { expect } from 'vitest';
import { call, ok } from './replication-world.ts';

interface Context {
  readonly url: () => string;
  readonly newDatabase: () => Promise<string>;
}

export function httpChecks({ newDatabase, url }: Context): Record<string, () => Promise<void>> {
  const get = (path: string, headers: Record<string, string> = {}) => fetch(`${url()}${path}`, { headers });
  const attach = async () => {
    const path = `${await newDatabase()}/a%0A/file`;
    return { path, answer: await fetch(`${url()}${path}`, { method: 'PUT', body: 'content' }) };
  };
  return {
    'other-logins': async () => {
      const answer = await get('/_session', {
        authorization: 'Bearer a.b.c',
        'x-auth-couchdb-username': 'anna',
      });
      expect(await answer.json()).toMatchObject({ userCtx: { name: null } });
    },
    'user-rules': async () => {
      expect((await call(url(), 'GET', '/_users/_design/_auth')).status).toBe(404);
      const user = { name: '_why', type: 'user', roles: [] };
      expect((await call(url(), 'PUT', '/_users/org.couchdb.user:_why', user)).status).toBe(201);
    },
    'session-redirects': async () => {
      const login = { name: 'stranger', password: 'wrong' };
      expect((await call(url(), 'POST', '/_session?fail=/_up', login)).status).toBe(401);
    },
    jsonp: async () => {
      expect(await (await get('/_up?callback=show')).text()).toMatch(/^\{/);
    },
    location: async () => {
      const { answer, path } = await attach();
      expect(answer.headers.get('location')).toBe(path);
    },
    'request-ids': async () => {
      const name = 'x-couch-request-id';
      expect((await get('/')).headers.get(name)).toBeNull();
      expect((await get('/', { [name]: 'mine-1' })).headers.get(name)).toBe('mine-1');
    },
    'not-modified': async () => {
      const { path } = await attach();
      const { headers, status } = await get(path, {
        'if-none-match': (await get(path)).headers.get('etag') ?? '',
      });
      expect([status, headers.get('content-length')]).toEqual([304, null]);
    },
    'cache-control': async () => {
      const { path } = await attach();
      const policies = [await get(path), await get('/_uuids')].map(({ headers }) => headers.get('cache-control'));
      expect(policies).toEqual(['private, no-cache', 'private, no-store']);
    },
    ranges: async () => {
      const { path } = await attach();
      expect((await get(path, { range: 'bytes=0-' })).status).toBe(206);
      expect((await get(path, { range: 'bytes=5-3' })).status).toBe(200);
    },
    'error-words': async () => {
      const { path } = await attach();
      expect(await call(url(), 'DELETE', `${path}?rev=4-unknown`)).toMatchObject({
        status: 409,
        body: { error: 'conflict' },
      });
      expect((await call(url(), 'DELETE', `${await newDatabase()}?rev=1-a`)).body.reason).toContain('?rev=');
    },
    'replication-reports': async () => {
      const [source, target] = [(await newDatabase()).slice(1), (await newDatabase()).slice(1)];
      const copy = async (id: string) => {
        await ok(url(), 'PUT', `/${source}/${id}`, {});
        return ok(url(), 'POST', '/_replicate', { source, target, doc_ids: ['a', 'b'] });
      };
      expect(await copy('a')).toMatchObject({ docs_written: 1, history: [{ start_last_seq: '0' }] });
      expect(await copy('b')).toMatchObject({ history: [{ docs_written: 1 }, { docs_written: 1 }] });
    },
    sizes: async () => {
      const path = await newDatabase();
      await ok(url(), 'PUT', `${path}/a`, {});
      const { sizes } = await ok(url(), 'GET', path);
      expect(sizes.active).toBe(sizes.file);
    },
    'node-names': async () => {
      expect((await ok(url(), 'GET', '/_membership')).all_nodes).toEqual(['n1']);
      expect((await call(url(), 'GET', '/_node/node1@127.0.0.1/_config')).status).toBe(404);
      expect((await call(url(), 'GET', '/_node/nonode@nohost/_config')).status).toBe(200);
    },
  };
}
