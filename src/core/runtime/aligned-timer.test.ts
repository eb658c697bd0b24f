import { expect, it } from 'vitest';
import { TestClock } from '../../../test/support/test-clock.ts';
import { scheduleAlignedTimer } from './aligned-timer.ts';

it.each([
  [130, 250],
  [250, 500],
  [249, 500],
])('calls work that is set at %d ms at %d ms', (setAt, dueAt) => {
  const clock = new TestClock();
  const calls: number[] = [];
  clock.pass(setAt);
  scheduleAlignedTimer(clock, 250, () => calls.push(clock.monotonic()));
  clock.pass(1_000);
  expect(calls).toEqual([dueAt]);
});
