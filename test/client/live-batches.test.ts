/** Live feeds and live queries that get their changes in the batches of `_news`. */

import * as fc from 'fast-check';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { openNode, type TercetNode } from '../../src/node.ts';
import { type Change, type ClientOptions, connect, type Query } from '../../src/sdk/client/client.ts';
import { BatchInbox } from '../../src/sdk/client/live/batch-inbox.ts';
import { rowsAfterPage } from '../../src/sdk/client/live/live-query-rows.ts';
import { readResponseLines } from '../../src/sdk/client/requests/response-lines.ts';
import { CommitNotifyingStore } from '../../src/storage/store/commit-notifying-store.ts';
import { ask } from '../conformance/node-requests.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { collect } from './scene.ts';

interface Card {
  readonly list?: string;
  readonly rank?: unknown;
  readonly n?: number;
}

let node: TercetNode;
beforeAll(async () => {
  node = await openNode({ memory: true, listen: false, logLevel: 'error' });
});
afterEach(() => void vi.restoreAllMocks());
afterAll(() => node.close());

const often = { interval: 2, timeout: 10_000 };

/** A database, and a second client whose requests are counted and whose lines of `_news` can be held back. */
async function openBoard(options: ClientOptions = {}, strategy: 'multi-leader' | 'single-leader' = 'single-leader') {
  const name = `d${crypto.randomUUID()}`;
  const writer = connect(node);
  await writer.createDatabase(name, { strategy });
  const stop = new AbortController();
  const loops: Promise<unknown>[] = [];
  const close = async () => {
    stop.abort();
    await Promise.all(loops);
  };
  onTestFinished(close);
  const line = { requests: [] as string[], news: [] as string[], held: Promise.resolve() };
  const fetch: typeof node.fetch = async (url, init) => {
    const path = new URL(String(url)).pathname.split('/').at(-1)!;
    if (path !== '_news') line.requests.push(path);
    const response = await node.fetch(url, init);
    if (path !== '_news' || !response.ok) return response;
    const lines = readResponseLines(response.body!)[Symbol.asyncIterator]();
    const body = new ReadableStream({
      async pull(controller) {
        const { done, value } = await lines.next();
        await line.held;
        if (done) return controller.close();
        line.news.push(value);
        controller.enqueue(Buffer.from(`${value}\n`));
      },
    });
    return new Response(body, response);
  };
  const tercet = connect({ fetch }, options);
  return {
    name,
    line,
    fetch,
    tercet,
    close,
    call: { signal: stop.signal },
    cards: writer.database<Card>(name),
    seen: tercet.database<Card>(name),
    follow<Item>(items: AsyncIterable<Item>, work?: (item: Item) => unknown): Item[] {
      const got: Item[] = [];
      const loop = async () => {
        for await (const item of items) if (got.push(item)) await work?.(item);
      };
      loops.push(loop());
      return got;
    },
    /** Waits until the connection is open, and forgets the requests so far. */
    async connected() {
      await expect.poll(() => line.news.length, often).toBeGreaterThan(0);
      line.requests.length = 0;
    },
    hold() {
      let release = () => {};
      line.held = new Promise((resolve) => {
        release = resolve;
      });
      return release;
    },
  };
}

const idsOf = (rows: readonly { _id: string }[] | undefined) => rows?.map(({ _id }) => _id).join('');

describe('the inbox of a feed', () => {
  const feed = `${'a'.repeat(16)}_01`;
  const rowsBetween = (log: readonly number[], from: number, to: number) =>
    log.flatMap((id, at) =>
      at >= from && log.lastIndexOf(id, to - 1) === at ? { seq: `${at + 1}-${feed}`, id: `${id}` } : [],
    );

  it('gives the rows of `_changes` from the position of the feed, or nothing after a gap', async () => {
    const place = fc.nat(12);
    const logs = fc.array(fc.nat(4), { minLength: 12, maxLength: 12 });
    await fc.assert(
      fc.property(logs, place, fc.array(fc.tuple(place, place), { maxLength: 4 }), (log, since, ranges) => {
        const inbox = new BatchInbox();
        let end: number | undefined = since;
        for (const range of ranges) {
          const [from, to] = [Math.min(...range), Math.max(...range)];
          inbox.add({ stream: 's', from, to, position: `${to}-${feed}`, changes: rowsBetween(log, from, to) });
          end = end === undefined || from > end ? undefined : Math.max(end, to);
        }
        const merged = inbox.take(`${since}-${feed}`);
        expect(merged?.last_seq).toBe(end === undefined ? undefined : `${end}-${feed}`);
        if (end) expect(merged?.rows).toEqual(rowsBetween(log, since, end));
      }),
      { numRuns: 1_000 },
    );
  });

  it('takes no batch of another replica or chapter, and keeps the places at other replicas', () => {
    const lastAfter = (since: string) => {
      const inbox = new BatchInbox();
      inbox.add({ stream: 's', from: 1, to: 2, position: `2-${feed}`, changes: [] });
      return inbox.take(since)?.last_seq;
    };
    const other = 'b'.repeat(16);
    for (const since of [`1-${other}_01`, `1-${feed}2`, `1-${feed}~c01`, '1-g1AAAA', '1'])
      expect(lastAfter(since)).toBeUndefined();
    expect(lastAfter(`1-${feed}~7-${other}`)).toBe(`2-${feed}~7-${other}`);
  });
});

describe.each(['single-leader', 'multi-leader'] as const)('in a %s database', (strategy) => {
  it('a feed gets the rows of `_changes` without a request, with its checkpoint and session', async () => {
    const { call, cards, connected, follow, line, name, seen, tercet } = await openBoard({}, strategy);
    await cards.put({ _id: 'first', n: 0 });
    const selector = { n: { $gte: 0 } };
    const got = follow(seen.changes({ ...call, live: true, selector, checkpoint: 'worker' }));
    await connected();
    const before = tercet.session;
    for (const n of [1, -1, 2]) await cards.add({ n });
    const expected = await collect(cards.changes({ selector }));
    await expect.poll(() => got, often).toEqual(expected);
    const checkpoint = async () => (await node.fetch(`/${name}/_local/checkpoint-worker`)).json();
    await expect.poll(checkpoint, often).toMatchObject({ since: expected.at(-1)!.seq });
    expect(line.requests).not.toContain('_changes');
    expect(tercet.session).not.toBe(before);
  });

  it('a live query applies edits, moves, insertions and removals without a request', async () => {
    const { call, cards, connected, follow, line, seen } = await openBoard({}, strategy);
    await cards.createIndex(['list', 'rank']);
    await cards.bulk([...'abc'].map((_id, rank) => ({ _id, list: 'open', rank })));
    const results = follow(seen.live({ selector: { list: 'open' }, sort: ['rank'], limit: 4 }, call));
    await expect.poll(() => line.news.length * results.length, often).toBeGreaterThan(0);
    expect(line.requests).toEqual(['_find']);
    await connected();
    const edit = async (id: string, fields: Card, order: string) => {
      const count = results.length;
      await cards.update(id, (now) => ({ ...now, ...fields }));
      await expect.poll(() => results.length, often).toBe(count + 1);
      expect(idsOf(results.at(-1))).toBe(order);
    };
    await cards.put({ _id: 'x', list: 'other', rank: 0, n: 777_777 });
    await edit('b', { n: 1 }, 'abc');
    await edit('a', { rank: 'z' }, 'bca');
    await edit('b', { list: 'done' }, 'ca');
    await edit('d', { list: 'open', rank: 2 }, 'cda');
    await edit('e', { list: 'open', rank: 0 }, 'ecda');
    await edit('f', { list: 'open', rank: 1 }, 'efcd');
    expect(line.requests).toEqual([]);
    expect(line.news.join()).not.toContain('"n":777777');
    await edit('e', { list: 'done' }, 'fcda');
    expect(line.requests).toEqual(['_find']);
    expect(results.at(-1)![1]).toBe(results[0]![2]);
  });
});

it('a live query places new rows as an index with the field `_id` does', async () => {
  const { call, cards, connected, follow, line, seen } = await openBoard();
  await cards.createIndex(['list', '_id']);
  await cards.bulk([...'aB'].map((_id) => ({ _id, list: 'open' })));
  const results = follow(seen.live({ selector: { list: 'open' }, sort: ['_id'] }, call));
  await expect.poll(() => results.length, often).toBe(1);
  await connected();
  await cards.put({ _id: 'C', list: 'open' });
  await expect.poll(() => results.length, often).toBe(2);
  expect([results.map(idsOf), line.requests]).toEqual([['Ba', 'BCa'], []]);
});

it('a search field makes no other feed read again', async () => {
  const { call, cards, connected, follow, line, seen } = await openBoard();
  await cards.put({ _id: 'a', list: 'open' });
  const got = follow(seen.changes({ ...call, live: true }));
  await connected();
  for (const text of ['o', 'op', 'ope']) {
    line.news.length = 0;
    for await (const _ of seen.live({ selector: { list: { $regex: text } } }, call)) {
      await expect.poll(() => line.news.join(), often).toContain('"subscription":1');
      break;
    }
  }
  await cards.put({ _id: 'b' });
  await expect.poll(() => got.length, often).toBe(2);
  expect(line.requests).toEqual(['_find', '_find', '_find']);
});

it('a live query that begins or ends during edits makes no other one read', async () => {
  const { call, cards, connected, fetch: send, follow, name } = await openBoard();
  await cards.put({ _id: 'a', list: 'open', n: 0 });
  const connections: AbortSignal[] = [];
  const readers: string[] = [];
  let edits = 0;
  const edit = async () => {
    await cards.update('a', (now) => ({ ...now, n: ++edits }));
    await expect.poll(() => steady.results.at(-1)?.[0]?.n, often).toBeGreaterThanOrEqual(edits);
  };
  const fetch: typeof node.fetch = async (url, init) => {
    if (!String(url).includes('/_news')) readers.push(String(init?.body));
    // An edit comes right before the third and the fourth connection.
    else if ([3, 4].includes(connections.push(init!.signal!))) await edit();
    return send(url, init);
  };
  const seen = connect({ fetch }).database<Card>(name);
  const mount = (list: string) => {
    const stop = new AbortController();
    const results = follow(seen.live({ selector: { list } }, { signal: AbortSignal.any([stop.signal, call.signal]) }));
    return { results, stop };
  };
  // Queries that begin together share a connection only on a quick machine.
  const first = mount('first');
  await connected();
  const steady = mount('open');
  const settle = async (count: number) => {
    await expect.poll(() => connections.map(({ aborted }) => aborted).indexOf(false), often).toBe(count - 1);
    await edit();
  };
  await settle(2);
  readers.length = 0;
  const last = mount('last');
  await settle(3);
  first.stop.abort();
  await edit();
  await settle(4);
  expect(readers.filter((body) => body.includes('"open"'))).toEqual([]);

  // The queries end while a connection waits for its successor.
  const brief = mount('brief');
  await expect.poll(() => brief.results.length, often).toBe(1);
  for (const { stop } of [steady, last, brief]) stop.abort();
  await expect.poll(() => connections.every(({ aborted }) => aborted), often).toBe(true);
});

it('a slow loop keeps few batches, and then reads', async () => {
  const { call, cards, connected, follow, line, seen } = await openBoard();
  await cards.put({ _id: 'a' });
  let resume = () => {};
  const paused = new Promise<void>((resolve) => {
    resume = resolve;
  });
  const got = follow(seen.changes({ ...call, live: true }), () => paused);
  await connected();
  for (const _id of 'bcde') {
    await cards.put({ _id, list: 'x'.repeat(100_000) });
    await expect.poll(() => line.news.at(-1), often).toContain(`"id":"${_id}"`);
  }
  resume();
  await expect.poll(() => got.map(({ id }) => id).join(''), often).toBe('abcde');
  expect(line.requests).toContain('_changes');
});

it('a feed reads at its pace however many batches come, because its node may be cut off', async () => {
  const { call, cards, connected, follow, line, seen } = await openBoard();
  await cards.put({ _id: 'a' });
  follow(seen.changes({ ...call, live: true, deadlineMs: 500 }));
  await connected();
  await expect.poll(() => cards.add({}).then(() => line.requests), often).toContain('_changes');
});

it('a live query shows no result without a write that its client has made', async () => {
  const { call, cards, connected, follow, hold, line, seen } = await openBoard();
  await cards.put({ _id: 'a' });
  let release = () => {};
  const results = follow(seen.live({}, call), async (rows) => {
    if (rows.length > 1) return release();
    await connected();
    await cards.put({ _id: 'b' });
    await expect.poll(() => line.news.at(-1), often).toContain('"id":"b"');
    release = hold();
    await seen.put({ _id: 'c' });
  });
  await expect.poll(() => results.map(idsOf), often).toEqual(['a', 'abc']);
});

it('a live query shows no result without its own write while the log still applies that', async () => {
  const { call, cards, connected, follow, line, seen } = await openBoard();
  await cards.put({ _id: 'a' });
  const results = follow(seen.live({}, call));
  await connected();
  await cards.put({ _id: 'b' });
  await expect.poll(() => results.length, often).toBe(2);
  // The clock goes back, so the broadcast gathers the next change until the test ends its timer.
  const { after, monotonic } = systemClock;
  let publish: (() => void) | undefined;
  vi.spyOn(systemClock, 'after').mockImplementation((ms, work) => {
    if (!new Error().stack!.includes('database-broadcast')) return after(ms, work);
    publish = work;
    return () => {};
  });
  const clock = vi.spyOn(systemClock, 'monotonic').mockReturnValue(monotonic() - 10_000);
  await cards.put({ _id: 'c' });
  await expect.poll(() => publish, often).toBeDefined();
  clock.mockRestore();
  const { commit } = CommitNotifyingStore.prototype;
  let apply: (() => void) | undefined;
  const commits = vi.spyOn(CommitNotifyingStore.prototype, 'commit');
  commits.mockImplementation(async function (this: CommitNotifyingStore, ...given) {
    if (new Error().stack!.includes('replica-feed')) await new Promise<void>((resume) => (apply = resume));
    return commit.apply(this, given);
  });
  await seen.put({ _id: 'd' });
  await expect.poll(() => apply, often).toBeDefined();
  publish!();
  await expect.poll(() => line.requests.includes('_find') || results.length > 2, often).toBe(true);
  commits.mockRestore();
  apply!();
  await expect.poll(() => results.map(idsOf), often).toEqual(['a', 'ab', 'abcd']);
});

it('a live query applies no batch with changes that came while the node ran the query', () => {
  const feed = 'a'.repeat(16);
  const start = { seq: `4-${feed}`, through: 5, purges: 0, order: { fields: [], descending: false } };
  const terms = { query: {}, start, session: undefined, limit: 9, rowsOf: () => [] };
  const rows = [{ document: { _id: 'a', _rev: '1-a' }, id: 'a', json: '{}' }];
  const after = (from: number) => {
    const page = { rows: [], last_seq: `6-${feed}` };
    return rowsAfterPage(rows, { ...page, batches: { ...page, from, otherIds: ['a'] } }, terms);
  };
  expect([after(4), after(5)]).toEqual([undefined, []]);
});

it.each(['names', 'nothing'])(
  'a live query works at a node whose `_find` has no `live`, and whose `_news` sends %s',
  async (news) => {
    const { call, cards, follow, name } = await openBoard();
    const fetch: typeof node.fetch = async (url, init) => {
      if (!String(url).includes('/_news')) return node.fetch(String(url).replace(/(live|purges)=true/, ''), init);
      if (news === 'nothing') return Response.json({ error: 'illegal_database_name' }, { status: 400 });
      return node.fetch(url, { ...init, body: JSON.stringify({ databases: [name] }) });
    };
    const results = follow(
      connect({ fetch })
        .database<Card>(name)
        .live({ selector: { list: 'open' } }, call),
    );
    for (const [id, list, ids] of [
      ['a', 'open', 'a'],
      ['b', 'open', 'ab'],
      ['a', 'done', 'b'],
    ] as const) {
      await cards.update(id, () => ({ list }));
      await expect.poll(() => idsOf(results.at(-1)), often).toBe(ids);
    }
    expect(results.at(-1)![0]).toBe(results.at(-2)![1]);
  },
);

it('a live query drops a purged document', async () => {
  const { call, cards, connected, follow, name, seen } = await openBoard();
  const { rev } = await cards.put({ _id: 'a' });
  const results = follow(seen.live({}, call));
  await connected();
  await ask(node, `POST /${name}/_purge`, { a: [rev] });
  await expect.poll(() => results.map(idsOf), often).toEqual(['a', '']);
});

it('a feed with exact numbers gets them unrounded', async () => {
  const { call, cards, connected, follow, name, seen } = await openBoard({ exactNumbers: true });
  await cards.put({ _id: 'a' });
  const got = follow(seen.changes({ ...call, live: true }));
  await connected();
  await node.fetch(`/${name}/b`, { method: 'PUT', body: '{"n":12345678901234567890}' });
  await expect.poll(() => got[1]?.document?.n, often).toMatchObject({ text: '12345678901234567890' });
});

it('keeps its laws under random edits, indexes and delays', async () => {
  const queries = [
    {},
    { limit: 2 },
    { selector: { list: 'open' } },
    { selector: { rank: { $gt: 0 } }, limit: 3 },
    { selector: { list: 'open' }, sort: ['rank'], limit: 2 },
    { sort: [{ rank: 'desc' }], limit: 3 },
    { sort: ['rank'] },
    { selector: { list: { $ne: 'done' } }, sort: [{ _id: 'desc' }], limit: 2 },
    { selector: { list: 'open' }, skip: 1 },
    { selector: { list: 'open' }, fields: ['n'] },
    { selector: { list: 'open' }, conflicts: true },
  ] as Query<Card>[];
  const id = fc.constantFrom(...'abcDEF');
  const list = fc.constantFrom('open', 'open', 'done');
  const rank = fc.constantFrom(0, 1, 1, 2, 10, 'a', 'B', 'c', null, [1], undefined, 1, 2, 'é');
  const edit = fc.record({ kind: fc.constant('edit'), id, fields: fc.record({ list, rank }, { requiredKeys: [] }) });
  const other = fc.record({ kind: fc.constantFrom('remove', 'conflict', 'index', 'hold'), id });
  const steps = fc.array(fc.oneof({ arbitrary: edit, weight: 4 }, other), { minLength: 20, maxLength: 20 });
  await fc.assert(
    fc.property(steps, async (script) => {
      const { call, cards, close, connected, follow, hold, name, seen } = await openBoard();
      for (const fields of [['list', 'rank'], ['rank', 'n'], ['rank']]) await cards.createIndex(fields);
      await cards.bulk([...'aD'].map((_id) => ({ _id, list: 'open', rank: 1, n: 0 })));
      const results = queries.map((query) => follow(seen.live(query, call)));
      const feed = follow(seen.changes({ ...call, live: true, since: 'now' }));
      const since = (await collect(cards.changes())).at(-1)!.seq;
      const found = queries.map((): string[] => []);
      const changes = new Map<string, Change<Card>>();
      const record = async () => {
        for (const [at, query] of queries.entries()) found[at]!.push(JSON.stringify(await collect(cards.find(query))));
        for await (const change of cards.changes({ since })) changes.set(change.seq, change);
      };
      const settle = () =>
        expect
          .poll(() => results.map((each) => JSON.stringify(each.at(-1))), often)
          .toEqual(found.map((each) => each.at(-1)));
      await record();
      await connected();
      let release: (() => void) | undefined;
      for (const [n, step] of script.entries()) {
        if (step.kind === 'edit') await cards.update(step.id, (now) => ({ ...now, ...step.fields, n }) as Card);
        else if (step.kind === 'remove') await cards.get(step.id).then((now) => now && cards.remove({ ...now }));
        else if (step.kind === 'index') await cards.createIndex(['list']);
        else if (step.kind === 'conflict') {
          const docs = [{ _id: step.id, _rev: `1-${`${n}`.padStart(32, '0')}`, list: 'open', rank: 2 }];
          await ask(node, `POST /${name}/_bulk_docs`, { docs, new_edits: false });
        } else release = release ? void release() : hold();
        await record();
        if (!release) await settle();
      }
      release?.();
      await settle();
      const latest = await collect(cards.changes({ since }));
      await expect.poll(() => feed, often).toEqual(expect.arrayContaining(latest));
      await close();
      for (const [at, each] of results.entries())
        expect(found[at]).toEqual(expect.arrayContaining(each.map((rows) => JSON.stringify(rows))));
      expect(feed).toEqual([...changes.values()].filter(({ seq }) => feed.some((change) => change.seq === seq)));
    }),
    { numRuns: sizeOfRun(2, 40), endOnFailure: true },
  );
}, 120_000);
