/** `patch` on three nodes, through the client and the device. test/whole-nodes/patches.test.ts has the faults. */

import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { connect, type Patch, type Schema, SchemaError } from '../../src/sdk/client/client.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { Database } from '../../src/storage/database/database.ts';
import { openTestCluster, type TestCluster } from '../../src/testing.ts';

let cluster: TestCluster;
let databases = 0;
const raise = { increment: { n: 1 } };
const schema: Schema<{ n: number; title: string; old?: number }> = {
  '~standard': {
    validate(value) {
      const issues = ['n', 'title']
        .filter((name) => !Object(value)[name])
        .map((name) => ({ message: 'empty', path: [name] }));
      return issues.length > 0 ? { issues } : { value };
    },
  },
};

beforeAll(async () => {
  cluster = await openTestCluster({ limits: { documentBytesMax: 1_000_000 } });
});
afterAll(() => cluster.close());

function send(method: string, path: string, body?: unknown, headers = {}) {
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  return cluster.nodes[0]!.fetch(`/${path}`, {
    method,
    body: text,
    headers: { 'content-type': 'application/json', ...headers },
  });
}

async function open(query = 'strategy=single-leader', document = '{"n":0}') {
  const name = `patched-${++databases}`;
  expect((await send('PUT', `${name}?${query}`)).status).toBe(201);
  await send('PUT', `${name}/a`, document);
  return { name, items: connect(cluster.urls[0]!, { strict: true }).database(name) };
}

const times = <Result>(length: number, call: (at: number) => Promise<Result>) =>
  Promise.all(Array.from({ length }, (_, at) => call(at)));

describe.each(['client', 'device'])('a patch of the %s', (kind) => {
  it('keeps attachments and long numbers, and follows the schema', async () => {
    const file = '"_attachments":{"f":{"data":"aGk="}}';
    const { items, name } = await open(undefined, `{${file},"big":12345678901234567891,"n":0,"old":1,"title":"a"}`);
    const device = openDevice(cluster.urls[1]!, { storage: memoryStorage() });
    try {
      const replica = device.database(name, { schema });
      await replica.synced();
      const calls = kind === 'device' ? replica : connect(cluster.urls[1]!).database(name, { schema });
      await times(5, () => calls.patch('a', { set: { title: 'b' }, unset: ['old'], ...raise }));
      await expect(calls.patch('a', { set: { title: '' } })).rejects.toBeInstanceOf(SchemaError);
      await expect(calls.patch('a', { increment: { n: Number.NaN } })).rejects.toBeInstanceOf(SchemaError);
      // @ts-expect-error: the field is required
      await expect(calls.patch('a', { unset: ['title'] })).rejects.toBeInstanceOf(SchemaError);
      // @ts-expect-error: the field is a text
      await expect(calls.patch('a', { increment: { title: 1 } })).rejects.toMatchObject({ error: 'wrong_type' });
      await expect(calls.patch('b', raise)).rejects.toMatchObject({ status: 404, writeOutcome: 'did_not_happen' });
      await replica.synced();
    } finally {
      await device.close();
    }
    expect(await (await send('GET', `${name}/a`)).text()).toContain('"big":12345678901234567891,"n":5,"title":"b"');
    expect(await (await items.attachment('a', 'f'))!.text()).toBe('hi');
  });
});

it.each(['single-leader', 'multi-leader', 'leaderless'])(
  'validates each step of concurrent patches and updates: %s',
  async (strategy) => {
    const { items, name } = await open(`strategy=${strategy}`);
    const validate_doc_update = `function (doc, old) { if (doc.n !== old.n + 1 || doc.n > 25) throw { forbidden: 'no' }; }`;
    await send('PUT', `${name}/_design/rule`, { validate_doc_update });
    const update = () => items.update('a', (now) => ({ n: Number(now!.n) + 1 }));
    const errors = await times(60, (at) =>
      (at % 10 === 1 ? update() : items.patch('a', { increment: { n: at % 3 ? 1 : 2 } })).then(
        () => undefined,
        ({ error }) => error,
      ),
    );
    expect(errors.filter(Boolean)).toEqual(Array(35).fill('forbidden'));
    expect(await items.get('a', { conflicts: true })).toEqual({ _id: 'a', _rev: expect.stringMatching(/^26-/), n: 25 });
  },
);

it.each([{}, { validate_doc_update: 'function () {}' }])(
  'logs concurrent patches together, with the design %j',
  async (design) => {
    const { items, name } = await open();
    await send('PUT', `${name}/_design/rule`, design);
    const answers = await times(64, () => send('PATCH', `${name}/a?receipt=true`, raise));
    const entries = new Set(answers.map(({ headers }) => JSON.parse(headers.get('tercet-receipt')!).index));
    expect(entries.size).toBeLessThanOrEqual(16);
    expect(await items.get('a')).toMatchObject({ n: 64 });
  },
);

it('validates each refused patch of a crowd only a few times', async () => {
  const { items, name } = await open();
  await send('PUT', `${name}/_design/rule`, {
    validate_doc_update: `function () { throw { forbidden: 'sold out' }; }`,
  });
  const edit = vi.spyOn(Database.prototype, 'edit');
  await times(100, () => expect(items.patch('a', raise)).rejects.toMatchObject({ status: 403 }));
  expect(edit.mock.calls.flatMap(([edits]) => edits).length).toBeLessThanOrEqual(300);
  edit.mockRestore();
});

it('keeps few patches of a burst open, and sends none whose deadline passes while it waits', async () => {
  const { items, name } = await open();
  const held: (() => void)[] = [];
  const slow: typeof fetch = async (...request) => {
    if (held.length < 128) await new Promise<void>((go) => held.push(go));
    return fetch(...request);
  };
  const calls = connect(cluster.urls, { fetch: slow }).database(name);
  const burst = times(300, () => calls.patch('a', raise));
  await expect(calls.patch('a', raise, { deadlineMs: 300 })).rejects.toMatchObject({ writeOutcome: 'did_not_happen' });
  expect(await items.get('a')).toMatchObject({ n: 0 });
  for (const go of held) go();
  await burst;
  expect(await items.get('a')).toMatchObject({ n: 300 });
});

it('builds on the last acknowledged patch at any leaderless replica', async () => {
  const { items, name } = await open('strategy=leaderless');
  for (let at = 0; at < 6; at++) {
    await send('PUT', `${name}/d${at}?coordinator=client`, { n: 1 });
    await cluster.nodes[1]!.fetch(`/${name}/d${at}?r=3`, { method: 'PATCH', body: JSON.stringify(raise) });
    expect(await items.get(`d${at}`)).toMatchObject({ n: 2 });
  }
});

it('patches long documents and shared texts, up to the size of a document', async () => {
  const { items } = await open(
    'strategy=multi-leader&resolver=text',
    JSON.stringify({ text: 'word '.repeat(20_000), old: 1 }),
  );
  await times(4, () =>
    items.patch('a', { set: { text: 'short', long: 'x'.repeat(600_000) }, unset: ['old'], ...raise }),
  );
  expect(await items.get('a')).toMatchObject({ n: 4, text: 'short' });
  await expect(items.patch('a', { set: { more: 'x'.repeat(600_000) } })).rejects.toMatchObject({ status: 413 });
});

it('answers a repeat with the first revision, also after a deletion', async () => {
  const { items } = await open();
  const [first, second] = await times(2, () => items.patch('a', raise, { idempotencyKey: 'k' }));
  expect(second).toEqual(first);
  await items.remove(await items.patch('a', { increment: { n: 2 } }, { idempotencyKey: 'k' }));
  expect(await items.patch('a', raise, { idempotencyKey: 'k', ack: 'sync' })).toEqual(first);
  await expect(items.patch('a', raise)).rejects.toMatchObject({ status: 404, reason: 'deleted' });
});

it('makes the retry of a lost request in a stemmed history only if that reaches back to the last answer', async () => {
  const { items, name } = await open();
  await send('PUT', `${name}/_revs_limit`, 3);
  let isLosing = false;
  const lossy: typeof fetch = (url, init) =>
    isLosing && !String(url).includes('retry=true') ? Promise.reject(new TypeError('lost')) : fetch(url, init);
  const calls = connect(cluster.urls, { fetch: lossy }).database(name);
  for (let at = 0; at < 5; at++) await calls.patch('a', raise);
  isLosing = true;
  await calls.patch('a', raise);
  await times(5, () => items.patch('a', raise));
  await expect(calls.patch('a', raise)).rejects.toMatchObject({ status: 412, writeOutcome: 'unknown' });
  expect(await items.get('a')).toMatchObject({ n: 11 });
});

it('does not count a plain repeat over HTTP again when the history has lost the first attempt', async () => {
  const { items, name } = await open();
  await send('PUT', `${name}/_revs_limit`, 3);
  const repeat = () => send('PATCH', `${name}/a`, raise, { 'idempotency-key': 'k' });
  expect((await repeat()).status).toBe(201);
  await times(5, () => items.patch('a', raise));
  expect((await repeat()).headers.get('tercet-write')).toBe('unknown');
  expect(await items.get('a')).toMatchObject({ n: 6 });
});

it('refuses what a patch cannot keep', async () => {
  const { items, name } = await open('strategy=leaderless');
  for (const path of ['_design/a', '_local/a', 'a?rev=1-a', 'a?coordinator=client']
    .map((end) => `${name}/${end}`)
    .concat('_users/a'))
    expect((await send('PATCH', path, raise)).status, path).toBe(400);
  await expect(items.patch('a', null as never)).rejects.toMatchObject({ status: 400 });
  await expect(items.patch('a', raise, { idempotencyKey: 'k' })).rejects.toThrow('single-leader');
});

it('names the release that it needs at an old node', async () => {
  const old = async () => Response.json({ error: 'method_not_allowed', reason: 'Only GET allowed' }, { status: 405 });
  await expect(connect({ fetch: old }).database('a').patch('a', raise)).rejects.toThrow('newer than Tercet 0.5.0');
});

it('has typed paths', () => {
  type Post = {
    n: number;
    by?: { name: string; age?: number };
    rows: { n: number }[];
    seats: Record<string, { n: number }>;
    votes: Record<string, number>;
    next?: Post;
  };
  const at: number = 1;
  const patches: Patch<Post>[] = [
    { set: { 'by.name': 'a', rows: [], 'rows.0.n': 1, 'rows.1': { n: 1 }, 'next.next.next.next.next.n': 1 } },
    {
      set: { n: 1, [`rows.${at}.n`]: 1 },
      unset: ['by.age', 'votes.anna', `votes.${at}`],
    },
    { increment: { n: -1, 'by.age': 1, 'votes.anna': 1, 'rows.0.n': 1, 'seats.a.n': 1 } },
    { set: { 'seats.a': { n: 1 }, 'seats.b.n': 1 }, increment: { [`votes.${at}`]: 1 } },
    { set: { [`votes.${at}`]: 1 } },
    // @ts-expect-error: misspelt
    { set: { 'by.nam': 'a' } },
    // @ts-expect-error: not a text
    { set: { 'by.name': 1 } },
    // @ts-expect-error: not a number
    { set: { 'seats.b.n': 'a' } },
    // @ts-expect-error: not a number
    { increment: { 'by.name': 1 } },
    // @ts-expect-error: required
    { unset: ['by.name'] },
  ];
  // @ts-expect-error: the document has no number
  const none: Patch<{ text: string }> = { increment: { text: 1 } };
  expect([patches, none]).toBeDefined();
});
