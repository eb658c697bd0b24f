/** The law: a key that the store has is never said to be missing. */

import { setImmediate as nextTick } from 'node:timers/promises';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { KeyExistenceFilter } from './key-existence-filter.ts';
import { DatabaseKeyBuilder, databaseKeyKinds, databaseKeyRange } from './keys.ts';
import { createMemoryStore } from './memory-store.ts';
import type { StoreKeyRange, StoreOperation } from './store.ts';

const headKey = (database: number, id: number) =>
  new DatabaseKeyBuilder(database).ofText(databaseKeyKinds.head, `${id}`);
const heads = (database: number) => new DatabaseKeyBuilder(database).range(databaseKeyKinds.head);
const ids = (from: number, count: number) => Array.from({ length: count }, (_, at) => from + at);
const puts = (database: number, some: readonly number[]) =>
  some.map((id): StoreOperation => ({ kind: 'put', key: headKey(database, id), value: Uint8Array.of(1) }));

function watchedStore(bytesMax?: number) {
  const store = createMemoryStore();
  let scans = 0;
  async function* slowly<Chunk>(chunks: AsyncIterable<Chunk>) {
    scans += 1;
    try {
      for await (const chunk of chunks) yield await nextTick(chunk);
    } finally {
      scans -= 1;
    }
  }
  const scan = (range: StoreKeyRange) => slowly(store.scan(range, { chunkBytes: 200 }));
  const known = new KeyExistenceFilter({ scan, ...(bytesMax && { bytesMax }) });
  const write = (operations: readonly StoreOperation[]) => {
    known.beforeWrite(operations);
    return store.commit(operations);
  };
  const learn = async (database: number, count: number) => {
    known.learn(heads(database), count);
    await write([]);
    do await nextTick();
    while (scans > 0);
  };
  return { store, known, write, learn };
}

test('never misses a key, whatever is written, deleted, learned or forgotten meanwhile', async () => {
  const step = fc.record({
    kind: fc.constantFrom('put', 'put', 'delete', 'learn', 'learn', 'wait', 'wait', 'forget'),
    database: fc.nat(1),
    some: fc.tuple(fc.nat(150), fc.nat(50)).map(([from, count]) => ids(from, count)),
  });
  let answered = 0;
  const law = fc.property(fc.array(step, { size: 'medium' }), async (steps) => {
    const { known, write } = watchedStore(1_500);
    const model = [new Set<number>(), new Set<number>()];
    for (const { database, kind, some } of steps) {
      const present = model[database]!;
      if (kind === 'learn') known.learn(heads(database), present.size);
      if (kind === 'forget') known.forget(databaseKeyRange(database));
      if (kind === 'wait') for (const _ of some.slice(0, 8)) await nextTick();
      if (kind === 'put') await write(puts(database, some));
      if (kind === 'delete') await write(some.map((id) => ({ kind, key: headKey(database, id) })));
      if (kind === 'put') for (const id of some) present.add(id);
      if (kind === 'delete') for (const id of some) present.delete(id);
      expect([...present].filter((id) => known.isCertainlyAbsent(headKey(database, id)))).toEqual([]);
      if (known.isCertainlyAbsent(headKey(database, 999))) answered += 1;
    }
    await known.close();
  });
  await fc.assert(law, { numRuns: 40 });
  expect(answered).toBeGreaterThan(0);
});

test('trusts no scan that finds fewer keys than were counted, or a damaged one', async () => {
  const { known, learn, store, write } = watchedStore();
  for (const database of [0, 1, 2]) await write(puts(database, ids(0, 20)));
  store.corrupt(headKey(2, 7));
  for (const [database, count] of [20, 21, 20].entries()) await learn(database, count);
  expect([0, 1, 2].map((database) => known.isCertainlyAbsent(headKey(database, 99)))).toEqual([true, false, false]);
});

test('the range that was learned first is evicted', async () => {
  const { known, learn, write } = watchedStore(1_024);
  const areKnown = () => [0, 1].map((database) => known.isCertainlyAbsent(headKey(database, 999)));
  for (const database of [0, 1]) await learn(database, 0);
  expect(areKnown()).toEqual([true, true]);
  await write(puts(1, ids(0, 150)));
  expect(areKnown()).toEqual([false, true]);
  await write(puts(1, ids(150, 150)));
  expect(areKnown()).toEqual([false, false]);
});
