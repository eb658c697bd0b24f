/** Conflicts over HTTP: whoever looks after a database sees them without reading all documents. */

import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { startTestApp, type TestApp } from '../conformance/http-app.ts';

const [left, right] = ['a'.repeat(32), 'b'.repeat(32)];
let app: TestApp;
let number = 0;
let db = '';

const request = (method: string, path: string, body?: unknown) => app.request(method, `${db}${path}`, body);

beforeAll(async () => {
  app = await startTestApp();
});

beforeEach(async () => {
  number += 1;
  db = `/notes${number}`;
  await request('PUT', '');
});

afterAll(async () => {
  expect(app.defects).toEqual([]);
  await app.close();
});

/** Two edits of one document, as two nodes took them. */
async function addConflict(id: string, first: object = { by: 'anna' }, second: object = { by: 'ben' }) {
  const { rev } = (await request('PUT', `/${id}`, { by: 'nobody' })).json;
  const docs = [
    { ...first, _id: id, _revisions: { start: 2, ids: [left, rev.slice(2)] } },
    { ...second, _id: id, _revisions: { start: 2, ids: [right, rev.slice(2)] } },
  ];
  expect((await request('POST', '/_bulk_docs', { docs, new_edits: false })).json).toEqual([]);
}

test('lists conflicts in pages, the latest first', async () => {
  await request('PUT', '/alone', {});
  for (const id of ['a', 'b', 'c']) await addConflict(id);
  const { json } = await request('GET', '/_conflicts?limit=2');
  const sides = [`2-${right}`, `2-${left}`];
  expect(json).toEqual({
    total: 3,
    rows: [
      { id: 'c', sides },
      { id: 'b', sides },
    ],
    next: expect.any(String),
  });
  const rest = await request('GET', `/_conflicts?after=${json.next}`);
  expect(rest.json).toEqual({ total: 3, rows: [{ id: 'a', sides }] });
  expect((await request('GET', '/_conflicts?limit=0')).json).toEqual({ total: 3, rows: [] });
});

test.each([
  ['limit=-1', 'query_parse_error'],
  ['limit=x', 'query_parse_error'],
  ['after=x', 'bad_request'],
  ['after=3-0123456789abcdef', 'bad_request'],
])('refuses a page by %s', async (query, error) => {
  const { json, status } = await request('GET', `/_conflicts?${query}`);
  expect([status, json.error]).toEqual([400, error]);
});

test('explains a conflict: what the sides come from, who won, and what differs', async () => {
  const big = 'x'.repeat(2_000);
  await addConflict(
    'plan',
    { by: 'anna', at: { room: 1, floor: 2 }, same: [1], 'a.b': 1, note: big },
    { by: 'ben', at: { room: 9, floor: 2 }, same: [1], n: 12 },
  );
  const { json, status } = await request('GET', '/plan?explain_conflicts=true');
  expect(status).toBe(200);
  expect(json).toMatchObject({
    id: 'plan',
    rev: `2-${right}`,
    in_conflict: true,
    rule: expect.stringContaining('higher digest'),
    ancestor: { rev: expect.stringMatching(/^1-/), available: true },
    sides: [{ rev: `2-${right}` }, { rev: `2-${left}` }],
  });
  expect(json.differences).toEqual([
    { field: 'a\\.b', ancestor: {}, sides: [{}, { value: 1 }] },
    { field: 'at.room', ancestor: {}, sides: [{ value: 9 }, { value: 1 }] },
    { field: 'by', ancestor: { value: 'nobody' }, sides: [{ value: 'ben' }, { value: 'anna' }] },
    { field: 'n', ancestor: {}, sides: [{ value: 12 }, {}] },
    { field: 'note', ancestor: {}, sides: [{}, { characters: 2_002 }] },
  ]);
  expect((await request('GET', '/never?explain_conflicts=true')).status).toBe(404);
  await request('PUT', '/alone', { a: 1 });
  const alone = (await request('GET', '/alone?explain_conflicts=true')).json;
  expect(alone).toMatchObject({ in_conflict: false, differences: [], sides: [{ rev: alone.rev }] });
});

test('settles by a side, for every client, and undoes it', async () => {
  await addConflict('plan');
  const resolved = await request('POST', '/_conflicts/plan', { keep: `2-${left}` });
  const { rev } = resolved.json;
  expect([resolved.status, resolved.json]).toEqual([
    201,
    {
      ok: true,
      id: 'plan',
      rev: expect.stringMatching(/^3-/),
      settled: [`2-${right}`, `2-${left}`],
      undo: { keep: `2-${right}`, sides: [rev] },
    },
  ]);
  expect((await request('GET', '/plan?conflicts=true')).json).toEqual({ _id: 'plan', _rev: rev, by: 'anna' });
  expect((await request('GET', '/_conflicts')).json).toEqual({ total: 0, rows: [] });
  const leaves = (await request('GET', '/plan?open_revs=all')).json as { ok: { _deleted?: boolean } }[];
  expect(leaves.map(({ ok }) => ok._deleted ?? false)).toEqual([false, true]);
  expect((await request('GET', '/plan?explain_conflicts=true')).json.merged_from).toHaveLength(2);

  const undone = await request('POST', '/_conflicts/plan', resolved.json.undo);
  expect(undone.status).toBe(201);
  expect((await request('GET', '/plan')).json).toEqual({ _id: 'plan', _rev: undone.json.rev, by: 'ben' });
});

test('settles by a merged document, with attachments of both sides', async () => {
  const file = (text: string) => ({ data: btoa(text), content_type: 'text/plain' });
  await addConflict('plan', { _attachments: { a: file('left') } }, { _attachments: { b: file('right') } });
  const sides = [`2-${left}`, `2-${right}`];
  const stubs = await Promise.all(sides.map((rev) => request('GET', `/plan?rev=${rev}`)));
  const _attachments = Object.assign({}, ...stubs.map(({ json }) => json._attachments));
  const merged = { by: 'both', _attachments };
  const { json, status } = await request('POST', '/_conflicts/plan', { merged, sides });
  expect(status).toBe(201);
  expect((await request('GET', '/plan/a')).text).toBe('left');
  expect((await request('GET', '/plan/b')).text).toBe('right');
  // A client that has the winner gets what came from the other side.
  const since = encodeURIComponent(JSON.stringify([`2-${right}`]));
  const update = (await request('GET', `/plan?rev=${json.rev}&attachments=true&atts_since=${since}`)).json;
  expect(update._attachments).toMatchObject({ a: { data: btoa('left') }, b: { stub: true } });
});

test('leaves a conflict alone that has another side than the client knows', async () => {
  await addConflict('plan');
  const sides = [`2-${left}`, `2-${right}`];
  const more = { _id: 'plan', _revisions: { start: 1, ids: ['c'.repeat(32)] } };
  await request('POST', '/_bulk_docs', { docs: [more], new_edits: false });
  const merged = { by: 'both' };
  for (const body of [
    { merged, sides },
    { keep: sides[0], sides },
  ]) {
    expect((await request('POST', '/_conflicts/plan', body)).status).toBe(409);
  }
  const { rev } = (await request('PUT', '/plan', { by: 'anna', again: true, _rev: sides[0] })).json;
  expect((await request('POST', '/_conflicts/plan', { keep: sides[0] })).status).toBe(409);
  expect((await request('POST', '/_conflicts/plan', { keep: rev })).status).toBe(201);
  expect((await request('POST', '/_conflicts/plan', { keep: rev })).status).toBe(409);
  expect((await request('POST', '/_conflicts/never', { keep: rev })).status).toBe(404);
});

test.each([
  ['nothing', {}],
  ['both', { keep: `2-${left}`, merged: {}, sides: [`2-${left}`] }],
  ['a merge of unnamed sides', { merged: {} }],
  ['no revision', { keep: 'x' }],
  ['no list', { merged: {}, sides: 'x' }],
  ['an empty list', { merged: {}, sides: [] }],
  ['no document', { merged: [], sides: [`2-${left}`] }],
])('refuses to settle by %s', async (_what, body) => {
  await addConflict('plan');
  expect((await request('POST', '/_conflicts/plan', body)).status).toBe(400);
  expect((await request('GET', '/_conflicts')).json.total).toBe(1);
});

test('tells who made a side, where and when', async () => {
  const guarded = await startTestApp({ admins: { root: 'secret' }, name: 'n1' });
  const authorization = `Basic ${btoa('root:secret')}`;
  const ask = (method: string, path: string, body?: unknown) =>
    guarded.request(method, `/notes${path}`, body, { authorization });
  try {
    await ask('PUT', '');
    const { rev } = (await ask('PUT', '/plan', { by: 'root' })).json;
    const offline = { _id: 'plan', by: 'a phone', _revisions: { start: 1, ids: [left] } };
    await ask('POST', '/_bulk_docs', { docs: [offline], new_edits: false });
    const { sides } = (await ask('GET', '/plan?explain_conflicts=true')).json;
    const time = expect.stringMatching(/^20\d\d-/);
    expect(sides.toSorted((a: { rev: string }) => (a.rev === rev ? -1 : 1))).toEqual([
      { rev, node: 'n1', user: 'root', time },
      { rev: `1-${left}`, node: 'n1', user: 'root', time, replicated: true },
    ]);
  } finally {
    await guarded.close();
  }
});

test('lets a rule settle conflicts, chosen at the creation or later', async () => {
  const resolver = async () => (await request('GET', '/_replication')).json.resolver;
  expect(await resolver()).toBe('keep');
  await addConflict('plan', { by: 'nobody', left: 1 }, { by: 'nobody', right: 1 });
  expect((await request('PUT', '/_replication', { resolver: 'merge' })).status).toBe(200);
  await expect.poll(async () => (await request('GET', '/_conflicts')).json.total).toBe(0);
  expect((await request('GET', '/plan')).json).toMatchObject({ by: 'nobody', left: 1, right: 1 });
  expect((await request('PUT', '/_replication', { resolver: 'keep' })).status).toBe(200);
  expect(await resolver()).toBe('keep');

  db = `${db}-timed`;
  expect((await request('PUT', '?resolver=newest')).status).toBe(400);
  expect((await request('PUT', '?resolver=last-write-wins')).status).toBe(201);
  expect(await resolver()).toBe('last-write-wins');
  expect((await request('PUT', '/_replication', { resolver: 'siblings' })).status).toBe(400);
});
