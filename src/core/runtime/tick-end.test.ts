import { setImmediate as nextTick } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { uncaughtErrorsDuring } from '../../../test/support/uncaught-errors.ts';
import { runAtEndOfTick } from './tick-end.ts';

it('What work makes, and what its promises lead to, is done at the same end of a tick, in order', async () => {
  const done: string[] = [];
  runAtEndOfTick(() => {
    done.push('edits gathered');
    setImmediate(() => done.push('the next tick'));
    void Promise.resolve()
      .then(() => Promise.resolve())
      .then(() => runAtEndOfTick(() => done.push('answered')));
    runAtEndOfTick(() => done.push('proposed'));
  });
  runAtEndOfTick(() => done.push('reads gathered'));
  expect(done).toEqual([]);
  await nextTick();
  await nextTick();
  expect(done).toEqual(['edits gathered', 'reads gathered', 'proposed', 'answered', 'the next tick']);
});

it('Work that throws keeps no other from being done', async () => {
  const done: string[] = [];
  const uncaught = await uncaughtErrorsDuring(async () => {
    runAtEndOfTick(() => {
      runAtEndOfTick(() => done.push('made by it'));
      throw new Error('a defect');
    });
    runAtEndOfTick(() => done.push('beside it'));
    runAtEndOfTick(() => {
      throw new Error('another one');
    });
    await nextTick();
    await nextTick();
  });
  expect(uncaught).toEqual([new Error('a defect'), new Error('another one')]);
  expect(done).toEqual(['beside it', 'made by it']);
  runAtEndOfTick(() => done.push('later'));
  await nextTick();
  expect(done).toContain('later');
});

it('Work without end lets the events of the next tick come', async () => {
  let steps = 0;
  let isOver = false;
  const step = () => {
    steps += 1;
    if (!isOver && steps < 1_000) runAtEndOfTick(step);
  };
  runAtEndOfTick(step);
  await nextTick();
  await nextTick();
  isOver = true;
  expect(steps).toBeGreaterThan(1);
  expect(steps).toBeLessThan(1_000);
});
