import { afterAll, beforeAll, expect, it } from 'vitest';
import { limits } from '../../src/core/config/config.ts';
import { openTestCluster, type TestCluster } from '../../src/testing.ts';
import { ask } from './node-requests.ts';

const admin = { authorization: `Basic ${btoa('admin:a-long-password')}` };
let cluster: TestCluster;

beforeAll(async () => {
  cluster = await openTestCluster({
    admins: { admin: 'a-long-password' },
    limits: { touchedRevisionsMax: 2_000 },
  });
});
afterAll(() => cluster.close());

/** A database that everybody may write. A request without a login is that of a client who is no server admin. */
async function openDatabase(path: string, strategy: string) {
  const [node] = cluster.nodes;
  await ask(node!, `PUT ${path}?strategy=${strategy}`, undefined, admin);
  await ask(node!, `PUT ${path}/_security`, {}, admin);
  for (const each of cluster.nodes) await expect.poll(async () => (await ask(each, `GET ${path}`)).status).toBe(200);
  return (method: string, rest: string, body?: unknown, headers = {}) =>
    ask(node!, `${method} ${path}/${rest}`, body, headers);
}

function history(_id: string, start: number, name = 'a') {
  return {
    _id,
    _revisions: { start, ids: Array.from({ length: start }, (_, back) => `${name}${start - back}`) },
  };
}

it.each(['single-leader', 'multi-leader', 'leaderless'])(
  'a %s database refuses only the overlong history of a batch, and all nodes get the others',
  async (strategy) => {
    const send = await openDatabase(`/${strategy}`, strategy);
    const honest = Array.from({ length: 40 }, (_, at) => history(`d${at % 20}`, 1_000, at < 20 ? 'a' : 'b'));
    const docs = [history('long', limits.documentRevisionsMax + 1), ...honest];
    expect((await send('POST', '_bulk_docs', { new_edits: false, docs })).json).toMatchObject([
      { id: 'long', error: 'forbidden', reason: expect.stringContaining('documentRevisionsMax') },
    ]);
    const edits = honest.slice(20).map(({ _id }) => ({ _id, _rev: '1000-b1000' }));
    const written = (await send('POST', '_bulk_docs', { docs: edits })).json;
    expect(written).toMatchObject(edits.map(({ _id }) => ({ ok: true, id: _id })));
    for (const node of cluster.nodes)
      await expect
        .poll(async () => (await ask(node, `GET /${strategy}/d19?conflicts=true`)).json, { timeout: 20_000 })
        .toMatchObject({ _rev: written[19].rev, _conflicts: ['1000-a1000'] });
  },
  30_000,
);

it.each(['single-leader', 'multi-leader', 'leaderless'])(
  'no user of a %s database can use up the generations of a document',
  async (strategy) => {
    const send = await openDatabase(`/generations-${strategy}`, strategy);
    const bring = async (start: number, ...ids: string[]) =>
      (
        await send('POST', '_bulk_docs', {
          new_edits: false,
          docs: [{ _id: 'a', _revisions: { start, ids } }],
        })
      ).json;
    const highest = 10 ** 15 + limits.documentRevisionsMax;
    for (const start of [Number.MAX_SAFE_INTEGER, highest + 1])
      expect(await bring(start, 'a')).toMatchObject([
        { error: 'forbidden', reason: expect.stringContaining('generation') },
      ]);
    expect(await bring(highest, 'a')).toEqual([]);
    // Honest writers go on from there, offline and online.
    expect(await bring(highest + 2, 'c', 'b', 'a')).toEqual([]);
    expect((await send('PUT', 'a', { _rev: `${highest + 2}-c` })).status).toBe(201);
  },
);

it('refuses a transaction that writes too many long histories, but not one that reads them', async () => {
  const send = await openDatabase('/accounts', 'single-leader');
  const ids = ['x', 'y', 'z'];
  await send('POST', '_bulk_docs', { new_edits: false, docs: ids.map((id) => history(id, 1_000)) });
  const reads = Object.fromEntries(ids.map((id) => [id, '1000-a1000']));
  expect((await send('POST', '_transact', { reads })).status).toBe(201);
  await expect.poll(async () => (await send('GET', 'z')).status).toBe(200);
  const docs = ids.map((_id) => ({ _id, _rev: '1000-a1000' }));
  expect(await send('POST', '_transact', { docs })).toMatchObject({
    status: 413,
    json: { reason: expect.stringContaining('touchedRevisionsMax') },
  });
  expect((await send('POST', '_transact', { docs }, admin)).status).toBe(201);
});
