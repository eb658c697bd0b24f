/** Answers that a healthy node of this version does not give, and behaviour on which existing programs rely. */

import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import { ConflictError, connect, QuorumError, RequestError, TercetError } from '../../src/sdk/client/client.ts';
import { openTestCluster } from '../../src/testing.ts';
import { freePorts } from '../network/ports.ts';
import { collect, upTo } from './scene.ts';

let node: TercetNode;
beforeAll(async () => {
  node = await openNode({ memory: true, listen: false, logLevel: 'error' });
});
afterAll(() => node.close());

/** A database whose requests get these answers in turn. */
function answering(vendor: string, answers: (Response | 'lost')[]) {
  async function fetch(url: unknown) {
    const answer = String(url).endsWith('/') ? Response.json({ vendor: { name: vendor } }) : answers.shift()!;
    if (answer === 'lost') throw new TypeError('fetch failed');
    return answer;
  }
  return connect({ fetch }).database('notes');
}
const status = (code: number, headers = {}) => Response.json({ id: 'a' }, { status: code, headers });

it('repeats a write that may have arrived only where keys are known', async () => {
  expect(await answering('Tercet', ['lost', status(201)]).add({})).toEqual({ id: 'a' });
  await expect(answering('Apache', ['lost', status(201)]).add({})).rejects.toMatchObject({
    writeOutcome: 'unknown',
  });
});

it('counts the age of a retry from the first attempt that may have arrived', async () => {
  let nowMs = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  onTestFinished(() => clock.mockRestore());
  const [answers, ages] = [[status(429), undefined, undefined, status(201)], [] as (string | null)[]];
  async function fetch(url: unknown) {
    if (String(url).endsWith('/')) return Response.json({ vendor: { name: 'Tercet' } });
    ages.push(new URL(String(url)).searchParams.get('retry_age_ms'));
    nowMs += 1_000;
    return answers.shift() ?? Promise.reject(new TypeError('lost'));
  }
  await connect({ fetch }).database('notes').add({});
  expect(ages).toEqual([null, null, '1000', '2000']);
});

it.each([
  ['retry=true&retry_age_ms=0', 201],
  ['retry=true&retry_age_ms=1520.25', 201],
  ['retry=true&retry_age_ms=1800000000000', 400],
  ['retry=true&retry_age_ms=-1', 400],
  ['retry_age_ms=5', 400],
])('answers a write with %s by %i', async (query, code) => {
  const name = `aged-${crypto.randomUUID()}`;
  await connect(node).createDatabase(name);
  const answer = await node.fetch(`/${name}/a?${query}`, { method: 'PUT', body: '{}' });
  expect([answer.status, (await answer.text()).includes('`retry_age_ms`')]).toEqual([code, code === 400]);
});

it('does not take the refusal of a repeat for the outcome of the write', async () => {
  await expect(answering('Tercet', ['lost', status(403)]).add({})).rejects.toMatchObject({
    status: 403,
    writeOutcome: 'unknown',
  });
});

it.each([
  ['single-leader', 'did_not_happen'],
  ['multi-leader', 'unknown'],
])('takes the conflict of a repeat in a %s database for %s', async (strategy, writeOutcome) => {
  const notes = answering('Tercet', ['lost', status(409), Response.json({ strategy })]);
  await expect(notes.add({})).rejects.toMatchObject({ status: 409, writeOutcome });
});

it('says once that a session is out of reach, and goes on without it', async () => {
  const fetch: typeof node.fetch = async (_, init) =>
    new Headers(init?.headers).has('tercet-after')
      ? Response.json({ reason: 'Tercet-After' }, { status: 503 })
      : status(200);
  const notes = connect({ fetch }, { session: 'notes=1-2' }).database('notes');
  await expect(notes.get('a')).rejects.toMatchObject({ status: 503 });
  expect(await notes.get('a')).toEqual({ id: 'a' });
});

it('repeats after 429, unless Retry-After is beyond the deadline', async () => {
  expect(await answering('Apache', [status(429), status(201)]).add({})).toEqual({ id: 'a' });
  const later = answering('Tercet', [status(429, { 'retry-after': '60' }), status(201)]).add({});
  await expect(later).rejects.toMatchObject({ status: 429, writeOutcome: 'did_not_happen' });
});

it('gives up a list that always breaks at one place', async () => {
  const fetch = async () => new Response('{"rows":[\n{"id":"a","doc":{}},\n');
  await expect(collect(connect({ fetch }).database('a').all({ deadlineMs: 100 }))).rejects.toThrow('no node answered');
});

it('fails as fetch does at an address where nothing listens', async () => {
  const [port] = await freePorts(1);
  const notes = connect(`http://127.0.0.1:${port}`, { deadlineMs: Infinity }).database('notes');
  const error = await notes.add({}).catch((thrown) => thrown);
  expect(error).toMatchObject({ cause: { code: 'ECONNREFUSED' }, writeOutcome: 'did_not_happen' });
  expect([TypeError, TercetError, RequestError, ConflictError].filter((kind) => error instanceof kind)).toEqual([
    TypeError,
    TercetError,
  ]);
});

it('shows design documents, and no error for a missing database, unless it is strict', async () => {
  const notes = connect(node).database('lenient');
  expect(await notes.get('a')).toBeUndefined();
  await connect(node).createDatabase('lenient');
  await notes.put({ _id: '_design/a' });
  expect([...(await collect(notes.all())), ...(await collect(notes.changes()))]).toHaveLength(2);
});

it('follows changes at a node that has no _news and cannot read the session', async () => {
  const paths: string[] = [];
  const earlier: typeof fetch = async (url, init) => {
    paths.push(String(url));
    if (String(url).includes('/_news')) return status(404);
    const hasSession = new Headers(init?.headers).has('tercet-after');
    return hasSession ? Response.json({ reason: 'Tercet-After must be…' }, { status: 400 }) : node.fetch(url, init);
  };
  await connect(node).createDatabase('earlier');
  const notes = connect({ fetch: earlier }).database('earlier');
  const changes = collect(notes.changes({ live: true, since: 'now', limit: 2 }));
  await expect.poll(() => paths.join()).toContain('longpoll');
  for (const _id of ['a', 'b']) await notes.put({ _id });
  expect((await changes).map(({ id }) => id)).toEqual(['a', 'b']);
});

it('follows more changes than a batch has, and cuts no live query short', async () => {
  await connect(node).createDatabase('many');
  const notes = connect(node).database('many');
  await notes.bulk(upTo(1_001).map((n) => ({ n })));
  expect(new Set((await collect(notes.changes({ live: true, limit: 1_001 }))).map(({ id }) => id)).size).toBe(1_001);
  await expect(collect(notes.live({}))).rejects.toThrow('set a limit');
});

it('hears of changes at a node without a replica, and names the replicas of a write that reached too few', async ({
  onTestFinished,
}) => {
  const { close, nodes } = await openTestCluster({ logLevel: 'silent' });
  onTestFinished(close);
  const tercet = connect(nodes);
  await tercet.createDatabase('single', { strategy: 'leaderless', n: 1 });
  const feeds = nodes.map((each) => collect(connect(each).database('single').changes({ live: true, limit: 1 })));
  await tercet.createDatabase('carts', { strategy: 'leaderless', writeTimeoutMs: 1_000 });
  await tercet.database('single').add({});
  expect((await Promise.all(feeds)).flat()).toHaveLength(3);
  await nodes[2]!.close();
  const error = await tercet
    .database('carts')
    .add({}, { w: 3 })
    .catch((thrown) => thrown);
  expect(error).toBeInstanceOf(QuorumError);
  expect(error).toMatchObject({ outcome: 'partial', needed: 3, reached: expect.arrayContaining(['n1']) });
});
