import { performance } from 'node:perf_hooks';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { limits } from '../config/config.ts';
import { FairThreadQueue } from './fair-thread-queue.ts';

describe('The queue of a thread', () => {
  it('takes a request of each of 9,000 devices with one account, in order', async () => {
    const queue = new FairThreadQueue();
    const numbers = Array.from({ length: 9_000 }, (_, at) => at);
    const asked: number[] = [];
    await Promise.all(numbers.map((at) => queue.run('ann', async () => asked.push(at))));
    expect(asked).toEqual(numbers);
  });

  it('lets several requests in a row wait for one call of a user with many slow databases', async () => {
    let now = performance.now();
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => now);
    onTestFinished(() => clock.mockRestore());
    const queue = new FairThreadQueue();
    const answered: string[] = [];
    let thread = Promise.resolve();
    const run = (database: string, requester: string, tookMs: number) => {
      const ask = () => {
        thread = thread.then(async () => {
          await new Promise(setImmediate);
          now += tookMs;
          answered.push(requester);
        });
        return thread;
      };
      return queue.run(database, ask, { requester });
    };
    const slow = ['a', 'b', 'c', 'd'].map((database) => run(database, 'eve', 5_000));
    for (let request = 0; request < 3; request++) await run('small', 'ann', 1);
    now += 1_000;
    await Promise.all(slow);
    expect(answered).toEqual(['eve', 'ann', 'ann', 'ann', 'eve', 'eve', 'eve']);
  });

  it('takes the requests of one user in 2,000 databases', async () => {
    const queue = new FairThreadQueue();
    const numbers = Array.from({ length: 2_000 }, (_, at) => at);
    const asked = numbers.map((at) => queue.run(`db${at}`, async () => at, { requester: 'ann' }));
    expect(await Promise.all(asked)).toEqual(numbers);
  });

  it('refuses the tenant whose waiting work is at the limit, and no other', async () => {
    const queue = new FairThreadQueue();
    let resolve = (): void => undefined;
    const promise = new Promise<void>((given) => {
      resolve = given;
    });
    const first = queue.run('ann', () => promise, { bytes: limits.threadQueueBytesMax });
    await expect(queue.run('ann', async () => 1)).rejects.toThrow('threadQueueBytesMax');
    expect(await queue.run('bob', async () => 2)).toBe(2);
    resolve();
    await first;
    expect(await queue.run('ann', async () => 3)).toBe(3);
  });
});
