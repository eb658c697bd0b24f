import { expect, it } from 'vitest';
import { TestClock } from '../../../test/support/test-clock.ts';
import { Ticker } from './ticker.ts';

it('ticks once a period however often it is started, rests when it is done, and never ticks after its close', () => {
  const clock = new TestClock();
  const ticks: number[] = [];
  const ticker = new Ticker(clock, 10, () => (ticks.push(clock.monotonic()) === 2 ? 'done' : 'again'));
  ticker.start();
  clock.pass(5);
  ticker.start();
  clock.pass(95);
  expect(ticks).toEqual([10, 20]);
  ticker.start();
  clock.pass(15);
  ticker.close();
  ticker.start();
  clock.pass(100);
  expect(ticks).toEqual([10, 20, 110]);
});
