import { setImmediate as nextTick } from 'node:timers/promises';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { LevelDbIteratorGate } from './leveldb-iterator-gate.ts';

test('no iterator is open while LevelDB may flush a write that it lacks, and everybody gets a turn', async () => {
  const counts = fc.record({ writes: fc.nat(6), readers: fc.nat(3), compactions: fc.nat(2) });
  await fc.assert(
    fc.property(fc.scheduler(), counts, async (scheduler, { compactions, readers, writes }) => {
      const gate = new LevelDbIteratorGate();
      const pause = () => scheduler.schedule(Promise.resolve());
      // The worst LevelDB: it shows a write as late, and flushes it as early, as it may.
      const level = { begun: 0, shown: 0, compactions: 0, iterators: new Set<{ readonly shows: number }>() };
      const check = () => {
        const flushed = level.compactions > 0 ? level.begun : level.begun - 1;
        for (const { shows } of level.iterators) expect(shows).toBeGreaterThanOrEqual(flushed);
      };
      const during = async (begin: () => void, end: () => void) => {
        begin();
        check();
        await pause();
        end();
      };
      const write = () =>
        gate.write(() =>
          during(
            () => level.begun++,
            () => level.shown++,
          ),
        );
      const compact = () =>
        gate.compact(() =>
          during(
            () => level.compactions++,
            () => level.compactions--,
          ),
        );
      const read = async () => {
        while (gate.blockingWrite !== undefined) await gate.blockingWrite;
        const iterator = { shows: level.shown };
        const unregister = gate.register(() => {});
        await during(
          () => level.iterators.add(iterator),
          () => level.iterators.delete(iterator),
        );
        unregister();
      };
      const repeat = async (count: number, step: () => Promise<void>) => {
        for (let done = 0; done < count; done += 1) await pause().then(step);
      };
      const all = Promise.all([
        repeat(writes, write),
        ...Array.from({ length: compactions }, () => repeat(2, compact)),
        ...Array.from({ length: readers }, () => repeat(3, read)),
      ]);
      await scheduler.waitFor(all);
    }),
    { numRuns: 300 },
  );
});

test('a write waits for no iterator that shows the write before it', async () => {
  const gate = new LevelDbIteratorGate();
  let [releases, writes] = [0, 0];
  const write = () => gate.write(async () => void writes++);
  const unregister = gate.register(() => releases++);
  await write();
  expect({ releases, writes }).toEqual({ releases: 1, writes: 1 });
  const second = write();
  await nextTick();
  expect(writes).toBe(1);
  gate.register(() => {});
  unregister();
  await second;
  expect(writes).toBe(2);
});
