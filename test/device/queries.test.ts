/** The law of a device's queries: whatever indexes exist, the result is that of a scan. Work is counted in calls of `upgrade`. */

import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { parseFieldPath, valueAtFieldPath } from '../../src/core/document/json/field-paths.ts';
import { compareCodeUnits } from '../../src/core/query/code-units.ts';
import { compareCollated } from '../../src/core/query/collation.ts';
import { compileSelectorCondition } from '../../src/core/query/conditions.ts';
import { compileRegex } from '../../src/core/query/regex.ts';
import { openNode } from '../../src/node.ts';
import type { Doc, ListOptions, Query } from '../../src/sdk/client/types/client-types.ts';
import { type DatabaseOptions, memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { collect, upTo } from '../client/scene.ts';
import { sizeOfRun } from '../runner/cases.ts';

type Body = Record<string, unknown>;
type Row = Doc<Body>;

function tab(options: DatabaseOptions<Body> = {}, storage = memoryStorage()) {
  const device = openDevice([], { storage });
  onTestFinished(() => device.close());
  return { device, storage, cards: device.database<Body>('cards', options) };
}

/** Keeps all results of a live query. */
function follow(results: AsyncIterable<readonly Row[]>): (readonly Row[])[] {
  const seen: (readonly Row[])[] = [];
  void (async () => {
    for await (const result of results) seen.push(result);
  })();
  return seen;
}

const matcherOf = (selector: object = {}) =>
  compileSelectorCondition(selector, { path: [], negated: false, compileRegex });

function scan(all: readonly Row[], { after, limit, selector, sort = [] }: Query<Body>) {
  const named = sort.flatMap((field): unknown[][] =>
    typeof field === 'string' ? [[field, 'asc']] : Object.entries(field),
  );
  const order = [...named, ['_id', named.at(-1)?.[1]]] as [string, string][];
  const paths = order.map(([name]) => parseFieldPath(name));
  const keyOf = (row: Row) => paths.map((path) => valueAtFieldPath(row, path));
  const compare = (a: unknown[], b: unknown[]) =>
    order.reduce((found, [name, direction], at) => {
      const ascending = name === '_id' ? compareCodeUnits(String(a[at]), String(b[at])) : compareCollated(a[at], b[at]);
      return found || (direction === 'desc' ? -ascending : ascending);
    }, 0);
  const hasNoAlternative = JSON.stringify(selector) === '{"$or":[]}';
  const documents = (hasNoAlternative ? [] : all)
    .filter(matcherOf(selector))
    .map((row) => [keyOf(row), row] as const)
    .filter(([key]) => !key.includes(undefined) && !(after && compare(key, JSON.parse(after)) <= 0))
    .sort(([a], [b]) => compare(a, b))
    .slice(0, limit)
    .map(([, row]) => row);
  const last = documents[limit! - 1];
  return { documents, next: last && JSON.stringify(keyOf(last)) };
}

function list(all: readonly Row[], { descending, endKey, inclusiveEnd = true, limit, skip, startKey }: ListOptions) {
  const compare = (a: string, b: string) => (descending ? -1 : 1) * compareCodeUnits(a, b);
  return all
    .filter(({ _id }) => startKey === undefined || compare(_id, startKey) >= 0)
    .filter(({ _id }) => endKey === undefined || compare(_id, endKey) < 0 || (inclusiveEnd && _id === endKey))
    .sort((a, b) => compare(a._id, b._id))
    .slice(skip)
    .slice(0, limit);
}

const ids = ['a', 'a\uff01', 'a\u{1f600}', 'ab', 'B', 'b', '\u00fc', 'u\u0308', ...upTo(16).map((n) => `c${n}`)];
const id = fc.constantFrom(...ids);
const text = fc.constantFrom('', 'a', 'A', 'ab', 'a\u0301', 'a\uffffb', 'B', '\u00fc', 'u\u0308', '차', 'huge');
const number = fc.constantFrom(-1, 0, 1, 2, 2.5, 2 ** 53, 1e21);
const common = fc.constantFrom<unknown>(1, 2, 'a');
const primitive = fc.oneof({ arbitrary: common, weight: 4 }, text, number, fc.constantFrom(null, true, false));
const value = fc.oneof(
  { arbitrary: primitive, weight: 6 },
  fc.array(primitive, { maxLength: 2 }),
  fc.record({ x: primitive, y: primitive }, { requiredKeys: [], noNullPrototype: true }),
);
const mostly = <Value>(given: fc.Arbitrary<Value>) => fc.option(given, { nil: undefined, freq: 8 });
const sometimes = <Value>(given: fc.Arbitrary<Value>) => fc.option(given, { nil: undefined, freq: 2 });
const body = fc.record({ a: mostly(value), b: mostly(value), c: mostly(fc.record({ x: value })) });
const field = fc.constantFrom('a', 'a', 'a', 'b', 'b', 'b', 'c.x', 'c.x', 'a.0', 'a.x', 'made', '_id', '_rev');
const operator = <Argument>(names: string, argument: fc.Arbitrary<Argument>) =>
  fc.tuple(fc.constantFrom(...names.split(' ')), argument).map(([name, given]) => ({ [name]: given }));
const comparison = operator('$eq $ne $lt $lte $gt $gte', value);
const condition = fc.oneof(
  { arbitrary: common, weight: 5 },
  { arbitrary: comparison, weight: 4 },
  { arbitrary: operator('$in $in $nin $all', fc.array(value, { maxLength: 4 })), weight: 3 },
  value,
  fc.record({ $gte: primitive, $lt: primitive }),
  fc.oneof(
    operator('$exists', fc.boolean()),
    operator('$type', fc.constantFrom('null', 'boolean', 'number', 'string', 'array', 'object')),
    operator('$size', fc.nat(2)),
    operator('$mod', fc.constant([2, 0])),
  ),
  fc.oneof(operator('$beginsWith', text), operator('$regex', fc.constantFrom('(?i)^a', 'b$'))),
  operator('$elemMatch $allMatch $keyMapMatch $not', comparison),
);
const byId = fc.oneof(id, operator('$lt $gte $beginsWith', id), operator('$in', fc.array(id)));
const { selector } = fc.letrec<{ selector: object }>((tie) => ({
  selector: fc.oneof(
    { maxDepth: 2 },
    { arbitrary: fc.dictionary(field, condition, { maxKeys: 2 }), weight: 10 },
    { arbitrary: fc.record({ _id: byId, a: condition }, { requiredKeys: ['_id'] }), weight: 2 },
    { arbitrary: operator('$and $or $or $nor', fc.array(tie('selector'), { maxLength: 2 })), weight: 3 },
    operator('$not', tie('selector')),
    operator('$keyMapMatch', fc.constant({ $eq: 'b' })),
  ),
}));
const direction = fc.tuple(field, fc.constantFrom('asc', 'desc')).map(([name, way]) => ({ [name]: way }));
const limit = sometimes(fc.constantFrom(0, 1, 2, 3, 3, 5, 2.5, -1));
const query = fc.record({
  selector: mostly(selector),
  sort: mostly(fc.array(fc.oneof(field, direction), { maxLength: 2 })),
  limit,
}) as fc.Arbitrary<Query<Body>>;
const listing = fc.record(
  { startKey: id, endKey: id, inclusiveEnd: fc.boolean(), descending: fc.boolean(), skip: fc.nat(3), limit: fc.nat(5) },
  { requiredKeys: [] },
);
const edits = (minLength: number) => fc.array(fc.tuple(id, mostly(body)), { minLength, maxLength: minLength + 2 });
const step = fc.oneof(
  { arbitrary: fc.record({ kind: fc.constantFrom('write', 'other tab'), edits: edits(1) }), weight: 8 },
  fc.record({ kind: fc.constant('write'), edits: edits(30) }),
  { arbitrary: fc.record({ kind: fc.constant('conflict'), id, body, digit: fc.nat(9) }), weight: 2 },
  fc.record({ kind: fc.constant('index'), fields: fc.array(field, { maxLength: 3 }) }),
  fc.record({ kind: fc.constantFrom('empty', 'upgrade', 'upgrade') }),
);

const upgrade = (row: Row): Row => ({ ...row, made: row.b, ...(row.a === 'huge' && { a: Number.POSITIVE_INFINITY }) });

it('find, live and all give what a scan gives, through writes, conflicts, other tabs and a replica that is emptied', async () => {
  const scenario = fc.record({
    first: edits(40),
    view: fc.option(selector, { nil: undefined, freq: 2 }).map((each) => each && { $or: [each, { a: 1 }] }),
    queries: fc.array(query, { minLength: 12, maxLength: 12 }),
    steps: fc.array(fc.tuple(step, listing), { minLength: 5, maxLength: 8 }),
  });
  const property = fc.property(scenario, async ({ first, queries, steps, view }) => {
    const { cards, device, storage } = tab();
    const other = tab({}, storage).device;
    const shown = device.database<Body>('cards', { ...(view && { selector: view }) });
    async function write(to: typeof cards, changes: typeof first) {
      await to.unsentEdits();
      const documents = [...new Map(changes)].map(async ([_id, fields]) => {
        const _rev = (await to.get(_id))?._rev;
        return { _id, ...(_rev && { _rev }), ...(fields ?? { _deleted: true }) };
      });
      await to.bulk(await Promise.all(documents));
    }
    await write(cards, first);
    const lives = queries.map((each) => follow(shown.live(each)));
    for (const [next, options] of steps) {
      if ('edits' in next) await write(next.kind === 'write' ? cards : other.database('cards'), next.edits);
      else if ('fields' in next) await shown.createIndex(next.fields);
      else if ('id' in next)
        await cards.adopt([{ ...next.body, _id: next.id, _rev: `1-${`${next.digit}`.repeat(32)}` }]);
      else if (next.kind === 'upgrade') device.database('cards', { upgrade });
      else await other.database('cards').forget();
      // This call reads what other tabs have written.
      await cards.unsentEdits();
      const stored = await Promise.all(ids.map((each) => cards.get(each)));
      const all = stored.filter((row) => row !== undefined).filter(matcherOf(view));
      expect(await collect(shown.all(options))).toEqual(list(all, options));
      for (const each of queries) {
        const asked = { ...each, limit: each.limit ?? 200 };
        const page = await shown.find(asked).page();
        expect(page).toEqual(scan(all, asked));
        const following = { ...asked, after: page.next };
        if (page.next) expect(await shown.find(following).page()).toEqual(scan(all, following));
      }
      await expect
        .poll(() => lives.map((results) => results.at(-1)), { interval: 1 })
        .toEqual(queries.map((each) => scan(all, each).documents));
    }
    await Promise.all([device.close(), other.close()]);
  });
  // Shrinking so large a case takes minutes.
  await fc.assert(property, { numRuns: sizeOfRun(20, 300), endOnFailure: true });
});

it('a first query, which has no index and no parsed documents, gives what a scan gives', async () => {
  // The collation ignores the control character.
  const word = fc.constantFrom('a', 'a', 'A', 'a b', 'a\u0001', '', '"a":"a"', 1, ['a'], { a: 'a' });
  const bodies = fc.array(fc.oneof(body, fc.dictionary(fc.constantFrom('a', 'b'), word)), { minLength: 10 });
  const byWords = fc.record({ selector: fc.dictionary(fc.constantFrom('a', 'b'), word) }) as typeof query;
  const property = fc.property(bodies, fc.oneof(query, byWords), async (documents, asked) => {
    const { cards, device } = tab();
    const written = await cards.bulk(documents);
    const all = await Promise.all(written.map(({ id }) => cards.get(id)));
    expect(await collect(cards.find(asked))).toEqual(scan(all as Row[], asked).documents);
    await device.close();
  });
  await fc.assert(property, { numRuns: sizeOfRun(300, 5_000) });
});

describe('among 3,000 cards', () => {
  const card = (n: number) => ({ _id: `card${1_000 + n}`, type: 'card', col: n % 3, order: (n * 7) % 3_000, votes: 0 });
  const column = { selector: { type: 'card', col: 1 }, sort: ['order'], limit: 5 };
  const vote = (now: Row | undefined) => ({ ...now, votes: 1 });

  async function board() {
    const work = { parsed: 0, compared: 0, fails: false };
    const counting = (row: Row): Row => {
      if (work.fails) throw new Error('a fault of the app');
      work.parsed += 1;
      // The rows keep this object, so each test of a selector on it counts.
      const probe = Object.defineProperty({}, 'n', { get: () => ++work.compared, enumerable: true });
      return { ...row, probe };
    };
    const { cards } = tab({ upgrade: counting });
    await cards.bulk(upTo(3_000).map(card));
    async function workOf(run: () => Promise<unknown>) {
      Object.assign(work, { parsed: 0, compared: 0 });
      await run();
      return Math.max(work.parsed, work.compared);
    }
    /** The work of a query falls when its index is built. */
    const untilIndexed = (run: () => Promise<unknown>, workMax = 20) =>
      expect.poll(() => workOf(run)).toBeLessThan(workMax);
    return { cards, untilIndexed, work, workOf };
  }

  it('a query by id, equality or range looks at about as many documents as it gives', async () => {
    const { cards, untilIndexed, workOf } = await board();
    const probed = (asked: Query<Body>) =>
      cards.find({ ...asked, selector: { 'probe.n': { $exists: true }, ...asked.selector } }).page();
    expect(await workOf(() => probed({ selector: { _id: { $in: ['card1001', 'card1002'] } } }))).toBe(4);
    expect(await workOf(() => collect(cards.all({ startKey: 'card2', limit: 5 })))).toBeLessThan(20);
    for (const asked of [
      column,
      { ...column, after: '[2000,"card1000"]' },
      { ...column, sort: [{ order: 'desc' }], after: '[1000,"card1000"]' },
      { ...column, selector: { col: { $in: [0, 2] } } },
      { ...column, selector: { $or: [{ col: 0 }, { col: 2 }] } },
      { selector: { order: { $gte: 100, $lt: 105 } } },
      { selector: { col: 2 }, limit: 5 },
      { selector: { order: { $gte: 10 } }, limit: 5 },
    ] as const) {
      await untilIndexed(() => probed(asked));
      await cards.update('card1001', (now) => ({ ...now, votes: Number(now?.votes) + 1 }));
      expect(await workOf(() => probed(asked)), JSON.stringify(asked)).toBeLessThan(20);
    }
  });

  it('gives the same rows when it leaves a wide range for the index of the order, or an index for a scan', async () => {
    const { cards } = tab();
    await cards.bulk(upTo(3_000).map(card));
    const bound = fc.nat(3_000);
    const wide = fc.record({
      selector: fc.record(
        {
          type: fc.constant('card'),
          col: fc.constant({ $in: [0, 2] }),
          order: fc.oneof(operator('$gt $lt', bound), operator('$mod', fc.constant([97, 1]))),
          _id: fc.oneof(operator('$regex', fc.constantFrom('77$', '^card39')), fc.constant({ $gt: 'card25' })),
        },
        { requiredKeys: [] },
      ),
      sort: fc.constantFrom([], ['order'], [{ order: 'desc' }], ['col', { order: 'desc' }], [{ _id: 'desc' }]),
      limit: fc.constantFrom(1, 20, 100),
    }) as fc.Arbitrary<Query<Body>>;
    const all = new Map((await collect(cards.all())).map((row) => [row._id, row]));
    const property = fc.property(wide, fc.nat(2_999), bound, async (asked, n, order) => {
      all.set(card(n)._id, (await cards.update(card(n)._id, (now) => ({ ...now, order })))!);
      const page = await cards.find(asked).page();
      expect(page).toEqual(scan([...all.values()], asked));
      const following = { ...asked, after: page.next };
      expect(await cards.find(following).page()).toEqual(scan([...all.values()], following));
    });
    await fc.assert(property, { numRuns: 40 });
  });

  /** Asks for so many indexes that are all different, and empty. */
  async function askInShapes(cards: ReturnType<typeof tab>['cards'], count: number) {
    for (const n of upTo(count)) await cards.find({ selector: { [`order.${n}`]: 1 } }).page();
  }

  it('createIndex does the work ahead, and its index outlasts those that queries make', async () => {
    const { cards, untilIndexed, workOf } = await board();
    await cards.createIndex(['col', 'type', 'order']);
    expect(await workOf(() => cards.find(column).page())).toBe(5);
    const made = { selector: { 'probe.n': 0 } };
    await cards.createIndex(['probe.n', 'type']);
    await untilIndexed(() => cards.find(made).page(), 50);
    await askInShapes(cards, 120);
    expect(await workOf(() => cards.find({ ...made, sort: ['type'] }).page())).toBeLessThan(50);
    expect(await workOf(() => cards.find(made).page())).toBeGreaterThanOrEqual(3_000);
  });

  it('with more kinds of queries than indexes, the others scan until an index falls out of use', async () => {
    const { cards, untilIndexed, workOf } = await board();
    const probed = { selector: { 'probe.n': { $exists: true }, col: 1 }, sort: ['order'], limit: 5 };
    const ask = () => cards.find(probed).page();
    const expected = await ask();
    await untilIndexed(ask);
    await askInShapes(cards, 20);
    expect(await workOf(ask)).toBeLessThan(20);
    const late = () => cards.find({ ...probed, selector: { ...probed.selector, type: 'card' } }).page();
    expect((await late()).next).toEqual(expected.next);
    expect(await workOf(late)).toBe(3_000);
    for (const _ of upTo(100)) await ask();
    await untilIndexed(late);
  });

  it('a query scans while its index is not built, and the build holds no process', async () => {
    const { cards, workOf } = await board();
    const ask = () => cards.find({ ...column, selector: { 'probe.n': { $exists: true }, col: 1 } }).page();
    vi.useFakeTimers({ toFake: ['setTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    // A spy would put the fake timer back after the test.
    const [fake, timers] = [setTimeout, vi.fn(setTimeout)];
    Object.assign(globalThis, { setTimeout: timers });
    const first = await ask().finally(() => Object.assign(globalThis, { setTimeout: fake }));
    // The device has no node, and waits a while before it tries to sync again.
    const ofBuild = timers.mock.results.filter((_, at) => timers.mock.calls[at]![1] === undefined);
    expect(ofBuild.map(({ value }) => value.hasRef())).toEqual([false]);
    expect(await workOf(ask)).toBe(3_000);
    await vi.advanceTimersByTimeAsync(1_000);
    expect(await workOf(ask)).toBeLessThan(20);
    expect((await ask()).next).toBe(first.next);
  });

  it('a long query needs no timer, which a hidden tab delays and a test may fake', async () => {
    const { cards } = tab({
      upgrade(row) {
        // This document uses up a time slice.
        if (row._id === 'card2000') for (const end = performance.now() + 12; performance.now() < end;);
        return row;
      },
    });
    await cards.bulk(upTo(3_000).map(card));
    vi.useFakeTimers({ toFake: ['setTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    expect(await collect(cards.find(column))).toHaveLength(5);
  });

  it('a live query keeps its unchanged rows, is silent about other edits, and survives a program that changes its rows', async () => {
    const { cards, workOf } = await board();
    const [results, twin] = [follow(cards.live(column)), follow(cards.live(column))];
    await expect.poll(() => [results.length, twin.length]).toEqual([1, 1]);
    const before = [...results[0]!];
    const expected = before.map(({ _id }) => _id);
    Object.assign(before[1]!, { col: 2, order: -1, _rev: 'mine' });
    (results[0] as Row[]).reverse();
    const work = await workOf(async () => {
      await cards.update('card3000', vote);
      await cards.update(expected[0]!, vote);
      await expect.poll(() => [results.length, twin.length]).toEqual([2, 2]);
    });
    expect(work).toBeLessThan(20);
    expect(results[1]!.map((row, at) => row === before[at])).toEqual([false, true, true, true, true]);
    for (const rows of [twin[1]!, await collect(cards.find(column))])
      expect(rows).toMatchObject(expected.map((_id) => ({ _id, col: 1 })));
  });

  it('writes during the build of an index are in it, and the page has the thread meanwhile', async () => {
    const all = new Map(upTo(3_000).map((n) => [card(n)._id, card(n).order]));
    let during: Promise<unknown> | undefined;
    let parsed = 0;
    let parsedAtPause = 0;
    const { cards } = tab({
      upgrade(row) {
        // These documents use up a time slice each. The first pause may end before a timer is due, so they lie in different steps.
        if (++parsed % 600 === 0 && parsed < 3_000) for (const end = performance.now() + 12; performance.now() < end;);
        if (parsed !== 100) return row;
        setTimeout(() => (parsedAtPause = parsed));
        during = Promise.all(
          ['card1000', 'card3999'].map((_id) => {
            all.set(_id, -1);
            return cards.update(_id, (now) => ({ ...now, order: -1 }));
          }),
        );
        return row;
      },
    });
    await cards.bulk(upTo(3_000).map(card));
    const results = follow(cards.live({ sort: ['order'] }));
    await expect.poll(() => during !== undefined).toBe(true);
    await during;
    const expected = [...all].sort(([, a], [, b]) => a - b).map(([_id]) => _id);
    await expect.poll(() => results.at(-1)?.map(({ _id }) => _id)).toEqual(expected);
    expect((await collect(cards.find({ sort: ['order'] }))).map(({ _id }) => _id)).toEqual(expected);
    expect(parsedAtPause).toBeLessThan(3_000);
  });

  it('an upgrade that throws fails its query, and spoils no index', async () => {
    const { cards, work } = await board();
    await cards.find(column).page();
    await cards.update('card1001', (now) => ({ ...now, order: -1 }));
    work.fails = true;
    await expect(cards.find(column).page()).rejects.toThrow('a fault of the app');
    work.fails = false;
    expect((await cards.find(column).page()).documents[0]).toMatchObject({ _id: 'card1001', order: -1 });
  });
});

it('an index from before a first sync is built after it, and has long numbers as a program reads them', async () => {
  const node = await openNode({ memory: true, listen: false });
  onTestFinished(() => node.close());
  const numbers = ['9007199254740993', '9007199254740992', '1e300', '123456789012345678901234567890', ...upTo(1_200)];
  const body = `{"docs":[${numbers.map((n, at) => `{"_id":"n${at}","n":${n}}`)}]}`;
  await node.fetch('/cards', { method: 'PUT' });
  await node.fetch('/cards/_bulk_docs', { method: 'POST', headers: { 'content-type': 'application/json' }, body });
  let connect = () => {};
  const connected = new Promise<void>((resolve) => (connect = resolve));
  const device = openDevice('http://localhost', {
    storage: memoryStorage(),
    fetch: (url, init) => connected.then(() => node.fetch(url, init)),
  });
  onTestFinished(() => device.close());
  const parsed = new Set<string>();
  const cards = device.database<Body>('cards', { upgrade: (row) => (parsed.add(row._id) ? row : row) });
  await cards.createIndex(['n']);
  connect();
  await expect.poll(() => parsed.size).toBe(numbers.length);
  const found = await collect(cards.find({ selector: { n: { $gte: 2 ** 53 } }, sort: ['n'] }));
  expect(found.map(({ _id }) => _id)).toEqual(['n0', 'n1', 'n3', 'n2']);
});

it('createIndex tells onFault of fields that it cannot index, and the program goes on', async () => {
  const faults: unknown[] = [];
  const device = openDevice([], { storage: memoryStorage(), onFault: (fault) => faults.push(fault) });
  onTestFinished(() => device.close());
  for (const fields of [[], [{ year: 'desc' }], ['a..b'], { index: { fields: ['year'] } }])
    await device.database('cards').createIndex(fields as never);
  expect(faults).toContainEqual(expect.objectContaining({ reason: 'Invalid field name: a..b' }));
});
