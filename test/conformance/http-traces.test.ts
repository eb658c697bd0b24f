/** Traces of real writes, over three nodes in this process. n1 leads. */

import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { WriteTrace, WriteTraceEvent } from '../../src/core/traces/trace.ts';
import { openTestCluster, type TestCluster } from '../../src/testing.ts';
import { ask } from '../end-to-end/single-leader-cluster.ts';
import { waitUntil } from '../support/waiting.ts';

const admins = { anna: 'secret' };
const asAdmin = { authorization: `Basic ${btoa('anna:secret')}` };
const tracing = { ...asAdmin, 'tercet-trace': 'on' };
let cluster: TestCluster;

const at = (node: number, path: string) => `${cluster.urls[node - 1]}/${path}`;

beforeAll(async () => {
  cluster = await openTestCluster({ admins });
  for (const name of ['single-leader', 'multi-leader', 'leaderless']) {
    await ask('PUT', at(1, `${name}?strategy=${name}`), undefined, asAdmin);
    for (const node of [1, 2, 3]) await ask('PUT', at(node, `${name}/first-${node}`), {}, asAdmin);
  }
});
afterAll(() => cluster.close());

/** Writes, and reads the trace once so many nodes have the write on disk. */
async function traced(url: string, { method = 'PUT', body = {}, copies = 3 } = {}) {
  const reply = (await ask(method, url, body, tracing))!;
  const address = new URL(`/_cluster/traces/${reply.headers.get('tercet-trace')}`, url).href;
  const trace = await waitUntil(`${copies} nodes have the write`, async () => {
    const read = (await ask('GET', address, undefined, asAdmin))!.json as unknown as WriteTrace;
    return read.events.filter(({ kind }) => kind === 'persisted').length === copies && read;
  });
  const answer = trace.events.find(({ kind }) => kind === 'answered')!;
  return { ...trace, reply, answer, way: wayTo(answer, trace) };
}

/** The causes of an event, such as `request@n1 append>n2 persisted@n2`. */
function wayTo({ cause, kind, message, node }: WriteTraceEvent, trace: Pick<WriteTrace, 'events'>): string {
  const before = cause === undefined ? '' : wayTo(trace.events[cause]!, trace);
  if (kind === 'sent') return before;
  return `${before} ${message ? `${message.kind}>` : `${kind}@`}${node}`.trim();
}

test.each([
  ['async', 1],
  ['semi-sync', 2],
  ['sync', 3],
])('the trace of a write with ack=%s has the same disks before the answer as its receipt', async (ack, least) => {
  const { answer, events, reply, revision } = await traced(at(1, `single-leader/${ack}?ack=${ack}&receipt=true`));
  const confirmed = events
    .slice(0, answer.id)
    .filter(({ kind, message, node }) => node === 'n1' && (kind === 'persisted' || message?.kind === 'accepted'))
    .map(({ from, node }) => from ?? node);
  expect(confirmed.toSorted()).toEqual(JSON.parse(reply.headers.get('tercet-receipt')!).durable_on.toSorted());
  expect(confirmed.length).toBeGreaterThanOrEqual(least);
  expect(revision).toBe(reply.json.rev);
});

test('a write at a follower goes to the leader and back, in a frame or over HTTP', async () => {
  const url = at(3, `single-leader/${encodeURIComponent('쪽지 "1"/+')}?ack=async`);
  const way = 'request@n3 forward>n1 persisted@n1 reply>n3 answered@n3';
  const written = await traced(url);
  const deleted = await traced(`${url}&rev=${written.revision}`, { method: 'DELETE' });
  expect([written.way, deleted.way]).toEqual([way, way]);
  expect(deleted.revision).toBe(deleted.reply.json.rev);
});

test('a leaderless write waits for another replica', async () => {
  const { way } = await traced(at(2, 'leaderless/cart'));
  expect(way).toMatch(/^request@n2 insert>(n[13]) persisted@\1 stored>n2 answered@n2$/);
});

test('a multi-leader write waits for one disk, and is copied after its answer', async () => {
  const trace = await traced(at(2, 'multi-leader/note'));
  expect(trace.way).toBe('request@n2 persisted@n2 answered@n2');
  const stored = trace.events.find(({ kind, node }) => kind === 'persisted' && node === 'n3')!;
  expect(wayTo(stored, trace)).toMatch(/^request@n2 persisted@n2 .*copy>n3 persisted@n3$/);
});

test('inside a region a multi-leader write goes through the log', async () => {
  const region = await openTestCluster({ admins, nodes: 2, region: 'seoul' });
  onTestFinished(() => region.close());
  const [url] = region.urls;
  await expect
    .poll(async () => (await ask('GET', `${url}/_cluster`, undefined, asAdmin))?.json.region)
    .toMatchObject({ leader: expect.any(String), nodes: [{ kind: 'voter' }, { kind: 'voter' }] });
  await ask('PUT', `${url}/notes?strategy=multi-leader`, undefined, asAdmin);
  // A node records no steps in a database that it has not heard of yet.
  for (const each of region.urls) await ask('GET', `${each}/notes`, undefined, asAdmin);
  const { answer, events } = await traced(`${url}/notes/one`, { copies: 2 });
  const arrived = events.slice(0, answer.id).filter(({ sent }) => sent !== undefined);
  expect(arrived.map(({ message }) => message?.kind)).toEqual(expect.arrayContaining(['append', 'accepted']));
});

test('each of many writes at once gets its own steps, also when they are of one document', async () => {
  const writes = Array.from({ length: 20 }, (_, n) =>
    traced(at(1 + (n % 3), 'leaderless/busy?new_edits=false'), { body: { _rev: `1-${n}` } }),
  );
  for (const [n, { events, revision }] of (await Promise.all(writes)).entries()) {
    expect(revision).toBe(`1-${n}`);
    expect(events.filter(({ cause = -1, id }) => cause >= id)).toEqual([]);
  }
});

test('a refused write is on no disk, and any node has its trace', async () => {
  const { reply, way } = await traced(at(2, 'single-leader/first-1'), { body: { n: 1 }, copies: 0 });
  expect([reply.status, way]).toEqual([409, 'request@n2 forward>n1 reply>n2 answered@n2']);
  const read = (id: string | null) => ask('GET', at(3, `_cluster/traces/${id}`), undefined, asAdmin);
  expect((await read(reply.headers.get('tercet-trace')))?.json.document).toBe('first-1');
  expect((await read('none'))?.status).toBe(404);
});

test('only admins trace, and only one named document', async () => {
  await ask('PUT', at(1, 'single-leader/_security'), { members: {} }, asAdmin);
  const replies = await Promise.all([
    ask('PUT', at(1, 'single-leader/open'), {}),
    ask('PUT', at(1, 'single-leader/x'), {}, { 'tercet-trace': 'on' }),
    ask('PUT', at(1, 'single-leader/x'), {}, { ...tracing, 'tercet-trace': 'yes' }),
    ask('POST', at(1, 'single-leader/_bulk_docs'), { docs: [{ _id: 'x' }] }, tracing),
  ]);
  expect(replies.map((reply) => reply?.status)).toEqual([201, 401, 400, 400]);
  expect((await ask('GET', at(1, 'single-leader/x'), undefined, tracing))?.status).toBe(404);
});

test('a write that waits in vain for a stopped node shows no step of that node', async () => {
  await cluster.nodes[2]!.close();
  const { answer, nodes } = await traced(at(2, 'single-leader/late?ack=sync&ack_timeout_ms=100'), {
    copies: 2,
  });
  expect([answer.status, ...nodes.map(({ recorded }) => recorded)]).toEqual([503, 'all', 'all', 'nothing']);
});
