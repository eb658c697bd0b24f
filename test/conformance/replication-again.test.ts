/** A replication whose circumstances have changed still copies everything: other filters, other users, another address. */

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { startDouble } from './remote-double.ts';
import { call, contentOf, eventually, ok, openWorld } from './replication-world.ts';

const world = openWorld();
let url: string;
let made = 0;

beforeAll(async () => {
  ({ url } = await world.openNode('n1'));
});

afterAll(() => world.close());

/** A source with the documents `1`, `2` and `3`, and an empty target. */
async function makePair(base = '') {
  made += 1;
  const [source, target] = [`source-${made}`, `target-${made}`];
  for (const name of [source, target]) await ok(url, 'PUT', `/${name}`);
  await ok(url, 'POST', `/${source}/_bulk_docs`, { docs: [1, 2, 3].map((n) => ({ _id: `${n}`, n })) });
  let _rev: string | undefined;
  return {
    source,
    target,
    replicate: (options: object = {}) =>
      ok(url, 'POST', '/_replicate', { source: `${base}${source}`, target, ...options }),
    copied: async () =>
      Object.keys(await contentOf(`${url}/${target}`))
        .sort()
        .join(),
    design: async (body: object) => {
      _rev = (await ok(url, 'PUT', `/${source}/_design/app`, { ...body, _rev })).rev;
    },
  };
}

const filterUpTo = (n: number) => ({ filters: { small: `function (doc) { return doc.n <= ${n}; }` } });
const viewUpTo = (n: number) => ({
  views: { small: { map: `function (doc) { if (doc.n <= ${n}) emit(); }` } },
});
const moduleUpTo = (n: number) => ({
  lib: { rules: `exports.most = ${n};` },
  filters: { small: 'function (doc) { return doc.n <= require("lib/rules").most; }' },
});
const filter = 'app/small';

describe.each(['local', 'remote'])('from a %s source', (kind) => {
  const pair = () => makePair(kind === 'local' ? '' : `${url}/`);

  test.each([
    ['filter', filterUpTo, { filter }],
    ['module of a filter', moduleUpTo, { filter }],
    ['view', viewUpTo, { filter: '_view', query_params: { view: filter } }],
  ])('a changed %s is asked about every document', async (_, upTo, request) => {
    const { copied, design, replicate } = await pair();
    await design(upTo(1));
    await replicate(request);
    expect(await copied()).toBe('1');
    await design(upTo(2));
    await replicate(request);
    expect(await copied()).toBe('1,2');
    expect(await replicate(request)).toMatchObject({ no_changes: true });
  });

  test('a continuous replication notices a changed filter', async () => {
    const { copied, design, replicate, source } = await pair();
    const request = { filter, continuous: true, checkpoint_interval: 100 };
    await design(filterUpTo(1));
    await replicate(request);
    await eventually(async () => (await copied()) === '1', 'the first filter is followed');
    await design(filterUpTo(2));
    await ok(url, 'PUT', `/${source}/0`, { n: 0 });
    await eventually(async () => (await copied()) === '0,1,2', 'the second filter is followed');
    await replicate({ ...request, cancel: true });
  });

  test('parameters of a filter may have the names of those of a feed', async () => {
    const { copied, design, replicate } = await pair();
    await design(filterUpTo(2));
    await replicate({ filter, query_params: { since: 'now', Limit: 0 } });
    expect(await copied()).toBe('1,2');
  });

  test('a replication without `since_seq` brings the documents that one with it left out', async () => {
    const { copied, replicate, source } = await pair();
    const { results } = await ok(url, 'GET', `/${source}/_changes`);
    await replicate({ since_seq: results[1].seq });
    expect(await copied()).toBe('3');
    await replicate();
    expect(await copied()).toBe('1,2,3');
  });
});

test('another user gets the documents that a filter kept from the first one', async () => {
  const { copied, design, replicate, source } = await makePair();
  await design({ filters: { small: 'function (doc, req) { return doc._id === req.userCtx.name; }' } });
  await ok(url, 'PUT', `/${source}/_security`, {});
  for (const name of ['1', '2']) {
    await ok(url, 'PUT', `/_users/org.couchdb.user:${name}`, {
      name,
      type: 'user',
      roles: [],
      password: 'x',
    });
    const auth = { basic: { username: name, password: 'x' } };
    await replicate({ filter, source: { url: `${url}/${source}`, auth } });
  }
  expect(await copied()).toBe('1,2');
});

describe('an address that redirects', () => {
  async function redirecting(status: number, to: (path: string) => string): Promise<string> {
    const double = await startDouble((request, response) => {
      response.writeHead(status, { location: to(request.url ?? '') }).end();
    });
    onTestFinished(() => double.close());
    return double.url;
  }

  test.each([301, 302, 307, 308])(
    'with %d is followed at both ends, also with streamed attachments',
    async (status) => {
      const old = await redirecting(status, (path) => `${url}${path.replace('/old', '')}`);
      const { replicate, source, target } = await makePair(`${old}/old/`);
      await ok(url, 'PUT', `/${source}/large/file`, 'x'.repeat(1_100_000));
      await replicate({ target: `${old}/old/${target}` });
      expect(await contentOf(`${url}/${target}`)).toEqual(await contentOf(`${url}/${source}`));
    },
  );

  test.each([
    ['another host', (path: string) => `${url.replace('127.0.0.1', 'localhost')}${path}`, /another host/],
    ['itself', (path: string) => path, /too often/],
  ])('to %s ends the replication with the reason', async (_, to, reason) => {
    const { source, target } = await makePair();
    const request = { source: `${await redirecting(301, to)}/${source}`, target };
    expect((await call(url, 'POST', '/_replicate', request)).body.reason).toMatch(reason);
  });
});
