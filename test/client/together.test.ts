/** Calls of one moment share a request, and each still ends as it would alone. */

import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type ClientOptions, ConflictError, connect, type Settings } from '../../src/client/client.ts';
import { openNode, type TercetNode } from '../../src/node.ts';
import { openTestCluster } from '../../src/testing.ts';
import { upTo } from './scene.ts';

let node: TercetNode;
beforeAll(async () => {
  node = await openNode({ memory: true, listen: false, logLevel: 'error' });
});
afterAll(() => node.close());

async function opened(settings: Settings, options: ClientOptions = {}) {
  const line = { asked: [] as string[], answersToLose: 0 };
  const fetch: typeof node.fetch = async (url, init) => {
    line.asked.push(new URL(String(url)).pathname.split('/')[2] ?? '');
    const answer = await node.fetch(url, init);
    if (line.answersToLose-- > 0) throw new TypeError('lost');
    return answer;
  };
  const tercet = connect({ fetch }, { strict: true, ...options });
  const name = `d${crypto.randomUUID()}`;
  await tercet.createDatabase(name, settings);
  const notes = tercet.database(name);
  await notes.put({ _id: 'taken' });
  await notes.get('taken');
  line.asked.length = 0;
  return { line, notes };
}

const outcomes = (calls: Promise<unknown>[]) =>
  Promise.all(calls.map((call) => call.catch((error) => error)));

describe.each(['single-leader', 'multi-leader', 'leaderless'] as const)('in a %s database', (strategy) => {
  const settings: Settings = strategy === 'leaderless' ? { strategy, n: 1, r: 1, w: 1 } : { strategy };

  it('gives each of many calls its own answer', async () => {
    const { line, notes } = await opened(settings);
    const written = await Promise.all(
      upTo(40).map((n) => (n % 2 ? notes.add({ n }) : notes.put({ _id: `a/"${n}`, n }))),
    );
    expect(line.asked.splice(0)).toEqual(['_bulk_docs', '_bulk_docs']);
    const read = await Promise.all([...written.map(({ id }) => notes.get(id)), notes.get('none')]);
    expect(read).toEqual([...written.map(({ id, rev }, n) => ({ _id: id, _rev: rev, n })), undefined]);
    expect(line.asked).toHaveLength(strategy === 'single-leader' ? 3 : 41);
  });

  it('fails only the call that is at fault', async () => {
    const { notes } = await opened(settings);
    const calls = [notes.put({ _id: 'a' }), notes.put({ _id: 'b', _bad: 1 }), notes.put({ _id: 'c', n: 1n })];
    expect(await outcomes(calls)).toMatchObject([{ id: 'a' }, { status: 400 }, { name: 'TypeError' }]);
  });

  it('writes once when the answer is lost', async () => {
    const { line, notes } = await opened(settings);
    line.answersToLose = 1;
    const written = await Promise.all([notes.put({ _id: 'a' }), notes.put({ _id: 'b' })]);
    expect(line.asked).toEqual(['_bulk_docs', '_bulk_docs']);
    expect((await notes.get('a'))?._rev).toBe(written[0].rev);
  });
});

it('joins calls that follow separate events of one moment', async () => {
  const { line, notes } = await opened({});
  const putLater = (_id: string) => new Promise((resolve) => setImmediate(() => resolve(notes.put({ _id }))));
  await Promise.all(['a', 'b', 'c'].map(putLater));
  expect(line.asked).toEqual(['_bulk_docs']);
});

it('tells a conflict to its call alone', async () => {
  const { notes } = await opened({});
  const found = await outcomes(['a', 'taken', 'a'].map((_id, n) => notes.put({ _id, n })));
  expect(found[1]).toBeInstanceOf(ConflictError);
  expect(found.filter((outcome) => outcome instanceof ConflictError)).toHaveLength(2);
});

it('does not say that a multi-leader write did not happen after a lost answer', async () => {
  const { line, notes } = await opened({ strategy: 'multi-leader' });
  line.answersToLose = 1;
  const found = await outcomes([notes.put({ _id: 'a' }), notes.put({ _id: 'taken', n: 2 })]);
  expect(found).toMatchObject([{ id: 'a' }, { status: 409, writeOutcome: 'unknown' }]);
});

it('fails only the bad document, also after a lost answer', async () => {
  const { line, notes } = await opened({});
  line.answersToLose = 1;
  const found = await outcomes([notes.put({ _id: 'a' }), notes.put({ _id: 'b', _bad: 1 })]);
  expect(found).toMatchObject([{ id: 'a' }, { status: 400 }]);
});

it('stores documents under their ids although their JSON has none', async () => {
  const { notes } = await opened({});
  class Note {
    [member: string]: unknown;
    get _id() {
      return 'a';
    }
  }
  const documents = [new Note(), { _id: 'b', toJSON: () => ({}) }, { _id: 'c' }];
  const written = await Promise.all(documents.map((document) => notes.put(document)));
  expect(written.map(({ id }) => id)).toEqual(['a', 'b', 'c']);
});

it('writes a document beside an edit of a revision that only an absent node can have', async () => {
  const cluster = await openTestCluster({ nodes: 2, logLevel: 'silent' });
  onTestFinished(cluster.close);
  const tercet = connect(cluster.urls[0]!);
  await tercet.createDatabase('notes', { strategy: 'multi-leader' });
  const notes = tercet.database('notes');
  await notes.put({ _id: 'first' });
  await cluster.nodes[1]!.close();
  const base = `1-${'a'.repeat(32)}`;
  const editing = notes.put({ _id: 'edited', _rev: base });
  expect(await notes.put({ _id: 'second' })).toMatchObject({ id: 'second' });
  const body = JSON.stringify({ _rev: base });
  await cluster.nodes[0]!.fetch('/notes/edited?new_edits=false', { method: 'PUT', body });
  expect((await editing).rev).toMatch(/^2-/);
});

it.each([
  ['with `together: false`', { together: false }, {}, ''],
  ['with options', {}, { idempotencyKey: 'k' }, ''],
  ['with large documents', {}, {}, 'x'.repeat(20_000)],
])('sends calls alone %s', async (_, ofClient, ofCall, text) => {
  const { line, notes } = await opened({}, ofClient);
  await Promise.all(['a', 'b'].map((_id) => notes.put({ _id, text }, ofCall)));
  expect(line.asked).toEqual(['a', 'b']);
});
