import { afterAll, beforeAll, expect, it } from 'vitest';
import { openTestCluster, type TestCluster } from '../../src/testing.ts';
import { ask } from './node-requests.ts';

const admin = { authorization: `Basic ${btoa('admin:a-long-password')}` };
let cluster: TestCluster;
let count = 0;

beforeAll(async () => {
  cluster = await openTestCluster({ admins: { admin: 'a-long-password' } });
});
afterAll(() => cluster.close());

/** Each request goes to the next node. */
function send(line: string, body?: unknown, key?: string) {
  return ask(cluster.nodes[count++ % 3]!, line, body, { ...admin, ...(key && { 'idempotency-key': key }) });
}

async function openShop(query = 'strategy=single-leader') {
  const path = `/shop${count}`;
  expect((await send(`PUT ${path}?${query}`)).status).toBe(201);
  const { rev } = (await send(`PUT ${path}/lamp`, { left: 20 })).json;
  return {
    path,
    rev,
    sale: {
      reads: { lamp: rev, order: null },
      docs: [{ _id: 'order' }, { _id: 'lamp', _rev: rev, left: 19 }],
    },
    transact: (body: unknown, key?: string) => send(`POST ${path}/_transact`, body, key),
    ids: async () => (await send(`GET ${path}/_all_docs`)).json.rows.map(({ id }: { id: string }) => id),
    touch: async () => send(`PUT ${path}/lamp`, (await send(`GET ${path}/lamp`)).json),
  };
}

it('writes nothing when a read or a written document has changed', async () => {
  const { ids, rev, sale, touch, transact } = await openShop();
  expect(await transact({ reads: sale.reads })).toMatchObject({ status: 201, json: [] });
  await touch();
  const docs = [{ _id: 'order' }];
  for (const body of [
    { reads: sale.reads },
    { docs: sale.docs },
    { reads: { lamp: rev }, docs },
    { reads: { lamp: null }, docs },
  ])
    expect((await transact(body, 'key')).json).toMatchObject({
      error: 'conflict',
      reason: expect.stringContaining('"lamp"'),
    });
  expect(await ids()).toEqual(['lamp']);
});

it('lets one of many win that each read what the others write', async () => {
  const { ids, transact } = await openShop();
  const names = Array.from({ length: 30 }, (_, at) => `doctor${at}`);
  const reads = Object.fromEntries(names.map((name) => [name, null]));
  const answers = await Promise.all(names.map((_id) => transact({ reads, docs: [{ _id }] })));
  expect(answers.map(({ status }) => status).sort()).toEqual([201, ...Array(29).fill(409)]);
  expect(await ids()).toHaveLength(2);
});

it('gives a repetition the first answer: at once, at a new leader, and after a history was stemmed', async () => {
  const { path, sale, touch, transact } = await openShop();
  await send(`PUT ${path}/_revs_limit`, 2);
  const [first, twin] = await Promise.all([transact(sale, 'key'), transact(sale, 'key')]);
  expect([first.status, twin.json]).toEqual([201, first.json]);
  expect((await send('POST /_cluster/transfer', {})).status).toBe(200);
  for (let round = 0; round < 5; round++) {
    await touch();
    expect((await transact(sale, 'key')).json).toEqual(first.json);
  }
  expect((await transact(sale, 'another')).status).toBe(409);
  expect((await transact({ docs: [{ _id: 'order' }, { _id: 'more' }] }, 'key')).status).toBe(409);
  expect((await transact({ docs: sale.docs.slice(1) }, 'key')).json.error).toBe('write_outcome_unknown');
});

it('logs the largest transaction as one entry, which a majority has even in an async database', async () => {
  const { path } = await openShop('strategy=single-leader&ack=async');
  const receipt = async (length: number) => {
    const { headers } = await send(`POST ${path}/_transact?receipt=true`, { docs: Array(length).fill({}) });
    return JSON.parse(headers.get('tercet-receipt')!);
  };
  const { index } = await receipt(1);
  expect(await receipt(1_000)).toMatchObject({ index: index + 1, policy: 'semi-sync(majority)' });
});

it('deletes and attaches, and takes a deleted document for absent', async () => {
  const { ids, path, rev, transact } = await openShop();
  const _attachments = { note: { content_type: 'application/json', data: btoa('7') } };
  await transact({
    docs: [
      { _id: 'lamp', _rev: rev, _deleted: true },
      { _id: 'bill', _attachments },
    ],
  });
  expect([await ids(), (await send(`GET ${path}/bill/note`)).json]).toEqual([['bill'], 7]);
  expect((await transact({ reads: { lamp: null }, docs: [{ _id: 'lamp' }] }, 'key')).status).toBe(201);
});

it('writes nothing for a stranger, or when a function refuses one document', async () => {
  const { ids, path, sale, transact } = await openShop();
  await send(`PUT ${path}/_security`, { members: { names: ['ann'] } });
  for (const database of [path, '/_users'])
    expect((await ask(cluster.nodes[2]!, `POST ${database}/_transact`, sale)).status).toBe(401);
  await send(`PUT ${path}/_design/rules`, {
    validate_doc_update: 'function (d) { if (d.bad) throw { forbidden: "bad" }; }',
  });
  const docs = [...sale.docs, { bad: true }];
  expect(await transact({ docs })).toMatchObject({ status: 403, json: { reason: 'bad' } });
  expect((await transact({ docs, reads: { lamp: null } })).status).toBe(409);
  expect(await ids()).toEqual(['_design/rules', 'lamp']);
  expect((await transact(sale)).status).toBe(201);
});

it.each([
  ['not "read"', 400, { read: {} }],
  ['`reads` must', 400, { reads: [] }],
  ['`reads` must', 400, { reads: { a: 1 } }],
  ['Invalid rev', 400, { reads: { a: 'x' } }],
  ['an array', 400, { docs: {} }],
  ['JSON object', 400, { docs: [null] }],
  ['twice', 400, { docs: [{ _id: 'a' }, { _id: 'a' }] }],
  ['no design or local', 400, { reads: { '_design/a': null } }],
  ['no design or local', 400, { docs: [{ _id: '_local/a' }] }],
  ['1000 documents', 413, { docs: Array(1_001).fill({}) }],
  ['8000000 bytes', 413, { docs: Array(9).fill({ text: 'x'.repeat(900_000) }) }],
])('refuses bad input with the words: %s', async (words, status, body) => {
  const { transact } = await openShop();
  expect(await transact(body)).toMatchObject({ status, json: { reason: expect.stringContaining(words) } });
});

it.each(['multi-leader', 'leaderless'])('is refused in a %s database', async (strategy) => {
  const { sale, transact } = await openShop(`strategy=${strategy}`);
  expect(await transact(sale)).toMatchObject({
    status: 400,
    json: { reason: expect.stringContaining(strategy) },
  });
});
