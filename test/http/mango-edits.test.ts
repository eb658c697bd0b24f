/** The law: an indexed `_find` gives each document once that matches all the time, however it is edited during the query. */

import * as fc from 'fast-check';
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import { IndexThreadClient } from '../../src/server/indexes/thread-client.ts';
import { startTestApp, type TestApp } from '../conformance/http-app.ts';

let app: TestApp;
let databases = 0;
beforeAll(async () => {
  app = await startTestApp({ hasIndexes: true });
});
afterEach(() => void vi.restoreAllMocks());
afterAll(() => app.close());

/** Only every third document is wanted, so the first page of the index is not enough. */
const ids = Array.from({ length: 18 }, (_, at) => `d${at}`);
const wantedIds = ids.filter((_, at) => at % 3 === 0);
const documentOf = (_id: string, n: number) => ({ _id, n, m: n, wanted: wantedIds.includes(_id) });
const idsOf = (docs: readonly { _id: string }[]) => docs.map(({ _id }) => _id);
const valuesFrom = (min: number) =>
  fc.array(fc.integer({ min, max: 3 }), { minLength: ids.length, maxLength: ids.length });
/** Each matches the values from 0 to 3. */
const selectors = {
  'one range': { n: { $gte: 0 }, wanted: true },
  'several ranges': { n: { $in: [0, 1, 2, 3] }, wanted: true },
  'two indexes': {
    $or: [
      { n: { $in: [0, 1] }, wanted: true },
      { m: { $in: [2, 3] }, wanted: true },
    ],
  },
};

async function fill(values: readonly number[], selector: object) {
  const path = `/db${++databases}`;
  await app.request('PUT', path);
  for (const field of ['n', 'm']) await app.request('POST', `${path}/_index`, { index: { fields: [field] } });
  const save = async (docs: object[]) => (await app.request('POST', `${path}/_bulk_docs`, { docs })).json;
  const saved: { rev: string }[] = await save(ids.map((id, at) => documentOf(id, values[at]!)));
  const ask = () => app.request('POST', `${path}/_find`, { selector, limit: wantedIds.length, allow_fallback: false });
  const find = async () => idsOf((await ask()).json.docs);
  return { ask, find, save, saved };
}

/** Runs `work` when the thread has answered the next read of rows, and before the query gets that answer. */
function afterFirstPage(work: (thread: IndexThreadClient) => Promise<unknown>): void {
  const { request } = IndexThreadClient.prototype;
  const spy = vi.spyOn(IndexThreadClient.prototype, 'request').mockImplementation(async function (
    this: IndexThreadClient,
    ...given
  ) {
    if (!('query' in given[1])) return request.apply(this, given);
    spy.mockRestore();
    const page = await request.apply(this, given);
    await work(this);
    return page;
  });
}

test.each(Object.entries(selectors))(
  'a query of %s gives the documents that still match, each once',
  async (_, selector) => {
    const law = fc.property(valuesFrom(0), valuesFrom(-2), async (before, after) => {
      const { find, save, saved } = await fill(before, selector);
      afterFirstPage(async () => {
        await save(after.map((n, at) => ({ ...documentOf(ids[at]!, n), _rev: saved[at]!.rev, _deleted: n === -2 })));
        // Another query updates the indexes.
        await find();
      });
      expect((await find()).toSorted()).toEqual(wantedIds.filter((id) => after[ids.indexOf(id)]! >= 0).toSorted());
    });
    await fc.assert(law, { numRuns: 10, endOnFailure: true });
  },
);

test('a query goes on behind its last row when its cursor is lost', async () => {
  const { find } = await fill(
    ids.map((_, at) => at),
    selectors['one range'],
  );
  let isInterrupted = false;
  afterFirstPage(async (thread) => {
    isInterrupted = await thread.request(undefined, { kind: 'reopen', interrupts: true });
  });
  expect([await find(), isInterrupted]).toEqual([wantedIds, true]);
});

test.each(Object.entries(selectors))(
  'a query of %s that loses its cursor is right, or is refused because a matching document has changed',
  async (_, selector) => {
    const anyPlaces = fc.subarray([...ids.keys()], { minLength: 1, maxLength: 6 });
    const law = fc.property(valuesFrom(0), valuesFrom(-2), anyPlaces, async (before, after, places) => {
      const { ask, save, saved } = await fill(before, selector);
      const edits = places.map((at) => ({ ...documentOf(ids[at]!, after[at]!), _rev: saved[at]!.rev }));
      afterFirstPage(async (thread) => {
        await save(edits.map((edit) => ({ ...edit, _deleted: edit.n === -2 })));
        await thread.request(undefined, { kind: 'reopen', interrupts: true });
      });
      const { json, status } = await ask();
      if (status === 503) {
        expect(json.reason).toContain('a matching document has changed');
        expect(edits.some(({ n, wanted }) => wanted && n >= 0)).toBe(true);
        return;
      }
      const gone = idsOf(edits.filter(({ n }) => n < 0));
      expect(idsOf(json.docs).toSorted()).toEqual(wantedIds.filter((id) => !gone.includes(id)).toSorted());
    });
    await fc.assert(law, { numRuns: 25, endOnFailure: true });
  },
);

test('a query warns when its index has left out a document whose key is too long', async () => {
  const { ask, save } = await fill(
    ids.map(() => 1),
    selectors['one range'],
  );
  expect((await ask()).json.warning).toBeUndefined();
  await save([{ _id: 'long', n: 'x'.repeat(40_000), wanted: true }]);
  expect((await ask()).json.warning).toMatch(/has left out documents .* too long, such as "long"/);
});
