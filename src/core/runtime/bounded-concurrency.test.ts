import { expect, it } from 'vitest';
import { BoundedTaskGroup, forEachConcurrently } from './bounded-concurrency.ts';

/** Pieces of work that end when the test says so. */
function works() {
  const ends: (() => void)[] = [];
  const work = () => new Promise<void>((resolve) => ends.push(resolve));
  return { ends, work };
}

it('begins as many works as fit, and further ones when others have ended', async () => {
  const side = new BoundedTaskGroup(100);
  const { ends, work } = works();
  for (let n = 0; n < 4; n += 1) await side.begin(25, work);
  const fifth = side.begin(25, work);
  await Promise.resolve();
  expect(ends).toHaveLength(4);
  ends[2]?.();
  await fifth;
  expect(ends).toHaveLength(5);
  for (const end of ends) end();
  await side.allDone();
});

it('takes one work of any size', async () => {
  const side = new BoundedTaskGroup(100);
  const { ends, work } = works();
  await side.begin(1_000, work);
  ends[0]?.();
  await side.allDone();
});

it('begins nothing after a failure, and tells of the first one when all have ended', async () => {
  const side = new BoundedTaskGroup(100);
  const { ends, work } = works();
  expect(side.begin(1, work)).toBeUndefined();
  expect(side.begin(1, () => Promise.reject(new Error('first')))).toBeUndefined();
  expect(side.begin(1, () => Promise.reject(new Error('second')))).toBeUndefined();
  await new Promise((resolve) => setImmediate(resolve));
  expect(() => side.begin(1, work)).toThrow('first');
  const done = side.allDone();
  ends[0]?.();
  await expect(done).rejects.toThrow('first');
});

it('work for many items yields to the event loop, even if it never waits', async () => {
  let done = 0;
  const doneAtNextTick = new Promise<number>((resolve) => setImmediate(() => resolve(done)));
  await forEachConcurrently(Array(5_000).keys(), 64, async () => done++);
  expect(await doneAtNextTick).toBeLessThan(500);
  expect(done).toBe(5_000);
});
