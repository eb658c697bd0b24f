import { rmSync } from 'node:fs';
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterEach, expect, it, vi } from 'vitest';
import type { ReduceInputRow, ViewReducer } from '../../../core/query/built-in-reduces.ts';
import { SortKeyEncoder } from '../../../core/query/sort-key.ts';
import { TextCollationEncoder } from '../../../core/query/text-collation.ts';
import { type IndexLevelDb, openIndexLevelDb } from '../../../storage/store/index-leveldb.ts';
import { loadCollationTable } from './collation.ts';
import { IndexRowCache } from './row-cache.ts';
import type { KeyGroupReduction } from './row-groups.ts';
import { type EmittedViewRow, IndexRowStore } from './row-store.ts';

const sortKeys = new SortKeyEncoder(new TextCollationEncoder(loadCollationTable()));
const byKey = (a: unknown, b: unknown) => Buffer.compare(sortKeys.encode(a), sortKeys.encode(b));

const sum: ViewReducer = {
  name: 'sum',
  reduce: (rows) => rows.reduce((total, { value }) => total + (value as number), 0),
  rereduce: (reductions) => reductions.reduce((total: number, one) => total + (one as number), 0),
};

const closers: (() => Promise<void>)[] = [];
afterEach(async () => {
  for (const close of closers.splice(0)) await close();
});

async function openLevel(): Promise<IndexLevelDb> {
  const directory = await mkdtemp(join(tmpdir(), 'tercet-index-'));
  const level = await openIndexLevelDb(directory);
  closers.push(async () => {
    await level.close();
    rmSync(directory, { recursive: true });
  });
  return level;
}

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = [];
  for await (const item of items) found.push(item);
  return found;
}

/** The expected content of an index, computed from all rows. */
class Model {
  readonly #rows = new Map<string, readonly EmittedViewRow[]>();

  put(id: string, rows: readonly EmittedViewRow[]): void {
    this.#rows.set(id, rows);
  }

  rows(): ReduceInputRow[] {
    const listed = [...this.#rows].flatMap(([id, rows]) => rows.map((row) => ({ id, ...row })));
    return listed
      .sort(
        (a, b) =>
          byKey(a.key, b.key) ||
          Buffer.compare(Buffer.from(a.id), Buffer.from(b.id)) ||
          (a.value as number) - (b.value as number),
      )
      .map(({ id, key, value }) => ({ id, key, value }));
  }

  groups(rows: readonly ReduceInputRow[], level: number | undefined): KeyGroupReduction[] {
    const groups: { name: unknown; key: unknown; value: number }[] = [];
    for (const { key, value } of rows) {
      const name = level === 0 ? null : Array.isArray(key) && level !== undefined ? key.slice(0, level) : key;
      const last = groups.at(-1);
      if (last !== undefined && byKey(last.name, name) === 0) last.value += value as number;
      else groups.push({ name, key, value: value as number });
    }
    return groups.map(({ key, value }) => ({ key, value }));
  }
}

const part = fc.constantFrom<unknown>('a', 'A', 'á', 'b', '가', '나', '中', '', '10', null, true, 0, -1.5, 7);
const key = fc.oneof(part, fc.array(part, { maxLength: 3 }));
const rows = fc.array(fc.record({ key, value: fc.integer({ min: 0, max: 99 }) }), { maxLength: 3 });
const id = fc.oneof(
  fc.integer({ min: 0, max: 400 }).map((n) => `d${n}`),
  fc.constantFrom('a', 'a\0', 'a\0b', 'ab'),
);
const change = fc.array(fc.record({ id, rows }), { minLength: 1, maxLength: 300 });
const step = fc.record({ change, isReopened: fc.boolean(), isRefreshed: fc.boolean() });

it('says what all rows together say, after any history', async () => {
  const level = await openLevel();
  let number = 0;
  await fc.assert(
    fc.property(fc.array(step, { minLength: 1, maxLength: 5 }), async (steps) => {
      number += 1;
      let index = await IndexRowStore.open<number>(level, number, sortKeys);
      const model = new Model();
      for (const [at, { change, isRefreshed, isReopened }] of steps.entries()) {
        const latest = new Map(change.map((one) => [one.id, one]));
        await index.apply([...latest.values()], at);
        for (const one of latest.values()) model.put(one.id, one.rows);
        if (isRefreshed) await index.refresh(sum, 100);
        if (isReopened) index = await IndexRowStore.open<number>(level, number, sortKeys);
        const expected = model.rows();
        const full = index.keys.rows;
        const texts = await all(index.rows(full, { descending: false }));
        expect(texts.map((text) => JSON.parse(text))).toEqual(expected);
        expect(index.rowCount).toBe(expected.length);
        expect(index.header).toBe(at);
        for (const depth of [0, 1, 2, undefined]) {
          const groups = model.groups(expected, depth);
          const asked = { level: depth, reducer: sum };
          expect(await all(index.groups(full, { ...asked, descending: false }))).toEqual(groups);
          const back = await all(index.groups(full, { ...asked, descending: true }));
          expect(back.map(({ value }) => value)).toEqual(groups.map(({ value }) => value).reverse());
        }
        const skip = expected.length >> 1;
        expect(await all(index.rows(full, { descending: false, skip }))).toEqual(texts.slice(skip));
        expect(await all(index.rows(full, { descending: true, skip }))).toEqual(texts.toReversed().slice(skip));
        const middle = expected[Math.floor(expected.length / 2)];
        if (middle === undefined) continue;
        const from = index.keys.boundOf(middle, { behind: false });
        const before = { ...full, to: from };
        const rest = { ...full, from };
        const left = expected.slice(
          expected.findIndex((row) => row.id === middle.id && byKey(row.key, middle.key) === 0),
        );
        expect(await index.count(rest)).toBe(left.length);
        expect(await all(index.rows(rest, { descending: false, skip: 65 }))).toHaveLength(
          Math.max(0, left.length - 65),
        );
        expect(await all(index.rows(before, { descending: true, skip: 65 }))).toHaveLength(
          Math.max(0, expected.length - left.length - 65),
        );
        expect(await all(index.groups(rest, { descending: false, level: undefined, reducer: sum }))).toEqual(
          model.groups(left, undefined),
        );
        expect(await index.count(before)).toBe(expected.length - left.length);
      }
      await index.clear();
      expect(await all(index.rows(index.keys.rows, { descending: false }))).toEqual([]);
    }),
    { numRuns: 40 },
  );
});

it('keeps the last rows of a document that a batch has twice', async () => {
  const index = await IndexRowStore.open<number>(await openLevel(), 1, sortKeys);
  const emitted = (...keys: number[]) => ({ id: 'a', rows: keys.map((one) => ({ key: one, value: 1 })) });
  await index.apply([emitted(1, 2), emitted(3)], 1);
  const texts = await all(index.rows(index.keys.rows, { descending: false }));
  expect(texts.map((text) => JSON.parse(text))).toEqual([{ id: 'a', key: 3, value: 1 }]);
  expect(index.rowCount).toBe(1);
});

it('gives the same short pages and counts through its cache, also after changes and with little capacity', async () => {
  const level = await openLevel();
  let [number, pages] = [0, 0];
  const query = fc.record({
    key,
    end: fc.option(fc.record({ key, id })),
    descending: fc.boolean(),
    limit: fc.nat(150),
  });
  const steps = fc.array(fc.tuple(change, fc.array(query)), { minLength: 2, maxLength: 8 });
  const property = fc.property(steps, fc.constantFrom(10_000, 40_000, 1e6), async (history, bytesMax) => {
    const index = await IndexRowStore.open<number>(level, ++number, sortKeys, new IndexRowCache(bytesMax));
    await index.apply(await fc.sample(fc.record({ id, rows }), { numRuns: 300, seed: number }), 0);
    for (const [changed, queries] of history) {
      await index.apply(changed, 0);
      for (const asked of queries) {
        const { descending, end } = asked;
        const range = index.keys.rangeOf({ descending, inclusiveEnd: true, start: asked, ...(end && { end }) });
        const expected = await all(index.rows(range, asked));
        const page = await index.shortPage(range, asked);
        expect(await index.count(range)).toBe(expected.length);
        if (page === undefined) continue;
        pages += 1;
        expect(page).toEqual(expected.slice(0, asked.limit));
      }
    }
  });
  await fc.assert(property, { numRuns: 60 });
  expect(pages).toBeGreaterThan(50);
});

it('reads a page from memory after its rows have changed, also while its range keeps growing', async () => {
  const level = await openLevel();
  const index = await IndexRowStore.open<number>(level, 1, sortKeys);
  const scan = vi.spyOn(level, 'scan');
  for (let at = 0; at < 500; at++) {
    await index.apply([{ id: `d${at}`, rows: [{ key: at, value: 0 }] }], at);
    const page = await index.shortPage(index.keys.rows, { descending: true, limit: 2 });
    expect(page?.map((text) => JSON.parse(text).key)).toEqual(at === 0 ? [0] : [at, at - 1]);
  }
  expect(scan).toHaveBeenCalledTimes(4);
  await index.clear();
  expect(await index.shortPage(index.keys.rows, { descending: true, limit: 2 })).toEqual([]);
});
