/** Calls of one moment share a request, and each still ends as it would alone. */

import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import {
  type ClientOptions,
  ConflictError,
  connect,
  type RequestError,
  type Settings,
  type WriteOptions,
} from '../../src/sdk/client/client.ts';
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

const outcomes = (calls: Promise<unknown>[]) => Promise.all(calls.map((call) => call.catch((error) => error)));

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
    expect(await outcomes(calls)).toMatchObject([{ id: 'a' }, { status: 400 }, { error: 'invalid_document' }]);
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
    [field: string]: unknown;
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

/** A call of the law. `rev` is the one that its document has at the start, or an older one. */
const randomCall = fc.record({
  id: fc.constantFrom('new-1', 'new-2', 'new-3', 'old-1', 'old-2', 'old-3'),
  rev: fc.constantFrom('none', 'none', 'present', 'present', 'stale'),
  field: fc.constantFrom('n', 'n', 'n', 'n', '_bad', '_deleted', 'large'),
  option: fc.constantFrom('none', 'none', 'none', 'signal', 'aborted', 'deadline', 'no time', 'key'),
});

/** Makes the calls in one moment, and reads all documents in the next. The line delivers requests in the order in which they leave. */
async function played(
  calls: readonly (typeof randomCall extends fc.Arbitrary<infer Call> ? Call : never)[],
  {
    settings,
    together,
    fault,
  }: { settings: Settings; together: boolean; fault?: 'lost' | 'busy' | 'old node' | undefined },
) {
  const line = { last: Promise.resolve() as Promise<unknown>, shared: 0, fault: undefined as typeof fault };
  const deliver: typeof node.fetch = async (url, init) => {
    const isShared = /_bulk_docs|_all_docs/.test(String(url));
    const met = isShared ? line.fault : undefined;
    if (isShared) [line.shared, line.fault] = [line.shared + 1, undefined];
    if (met === 'busy') return Response.json({}, { status: 503, headers: { 'tercet-write': 'did_not_happen' } });
    // Nodes of 0.3.0 do not know this parameter, and refuse a whole request for one bad row.
    const answer = await node.fetch(met === 'old node' ? String(url).replace('bad_rows_alone', 'x') : url, init);
    if (met === 'lost') throw new TypeError('lost');
    return answer;
  };
  const fetch: typeof node.fetch = (url, init) => {
    const answer = line.last.then(() => deliver(url, init));
    line.last = Promise.allSettled([answer]);
    return answer;
  };
  const tercet = connect({ fetch }, { strict: true, together });
  const name = `d${crypto.randomUUID()}`;
  await tercet.createDatabase(name, settings);
  const notes = tercet.database(name);
  const revs = new Map<string, string>();
  for (const _id of ['old-1', 'old-2', 'old-3']) {
    const { rev } = await notes.put({ _id });
    revs.set(`${_id} stale`, rev).set(`${_id} present`, (await notes.put({ _id, _rev: rev, n: -1 })).rev);
  }
  await notes.get('old-1');
  line.fault = together ? fault : undefined;
  const [kept, aborted] = [new AbortController(), new AbortController()];
  const writes = calls.map(({ id, field, option, rev }, n) => {
    const options: Record<typeof option, WriteOptions> = {
      none: {},
      signal: { signal: kept.signal },
      aborted: { signal: aborted.signal },
      deadline: { deadlineMs: 600_000 },
      'no time': { deadlineMs: 0 },
      key: { idempotencyKey: `k${n}` },
    };
    const own = { n, [field]: field === 'large' ? 'x'.repeat(20_000) : true };
    return notes.put({ _id: id, _rev: revs.get(`${id} ${rev}`), ...own } as never, options[option]);
  });
  aborted.abort();
  const ends = await Promise.allSettled(writes);
  const position = tercet.session;
  const stored = await Promise.all(calls.map(({ id }) => notes.get(id, { signal: kept.signal })));
  // Revisions depend on random keys, so each is shown as the call that made it.
  const madeBy = (rev: string) => ends.findIndex((end) => end.status === 'fulfilled' && end.value.rev === rev);
  const shown = {
    ends: ends.map((end) => {
      if (end.status === 'fulfilled') return { ...end.value, rev: Number.parseInt(end.value.rev, 10) };
      const { constructor: kind, message, status, subcode, writeOutcome } = end.reason as RequestError;
      // A single request whose first answer was lost cannot vouch for a 400 either.
      return { kind, message, subcode, writeOutcome: fault === 'lost' && status === 400 ? '' : writeOutcome };
    }),
    stored: stored.map((document) => document && { ...document, _rev: madeBy(document._rev) }),
    isSessionAtEnd: settings.strategy !== 'single-leader' || position === tercet.session,
  };
  await tercet.deleteDatabase(name);
  return { shown, shared: line.shared };
}

it('ends random calls of one moment as single requests in their order end', async () => {
  let shared = 0;
  const strategies = fc.constantFrom<Settings>(
    { strategy: 'single-leader' },
    { strategy: 'single-leader' },
    { strategy: 'multi-leader' },
    { strategy: 'leaderless', n: 1, r: 1, w: 1 },
  );
  const faults = fc.constantFrom(undefined, undefined, 'lost' as const, 'busy' as const, 'old node' as const);
  const calls = fc.array(randomCall, { minLength: 4, maxLength: 12 });
  const property = fc.property(calls, strategies, faults, async (all, settings, requestedFault) => {
    // Only a single leader tells a conflict from a lost answer. A retry lets later writes of an id pass, with single requests too.
    const fault = settings.strategy === 'single-leader' ? requestedFault : undefined;
    const made = all.filter(({ id }, at) => !fault || all.findIndex((call) => call.id === id) === at);
    const sharing = await played(made, { settings, together: true, fault });
    expect(sharing.shown).toEqual((await played(made, { settings, together: false, fault })).shown);
    shared += sharing.shared;
  });
  await fc.assert(property, { numRuns: 40, seed: 59 });
  expect(shared).toBeGreaterThan(20);
}, 120_000);

it('shares the edits of a single-leader database, and an abort ends only the calls with that signal', async () => {
  const { line, notes } = await opened({});
  const first = await Promise.all(upTo(4).map((n) => notes.put({ _id: `a${n}` })));
  line.asked.length = 0;
  const stop = new AbortController();
  const edits = first.map(({ id, rev }, n) =>
    notes.put({ _id: id, _rev: rev, n }, n % 2 ? { signal: stop.signal } : {}),
  );
  stop.abort('enough');
  expect(await outcomes(edits)).toMatchObject([{ id: 'a0' }, 'enough', { id: 'a2' }, 'enough']);
  expect(line.asked).toEqual(['_bulk_docs']);
});
