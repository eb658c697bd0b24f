import { describe, expect, it } from 'vitest';
import { limits } from '../config.ts';
import { ThreadQueue } from './thread-queue.ts';

describe('The queue of a thread', () => {
  it('takes a question of each of 9,000 devices with one account, in order', async () => {
    const queue = new ThreadQueue();
    const numbers = Array.from({ length: 9_000 }, (_, at) => at);
    const asked: number[] = [];
    await Promise.all(numbers.map((at) => queue.run('ann', async () => asked.push(at))));
    expect(asked).toEqual(numbers);
  });

  it('refuses the tenant whose waiting work is at the limit, and no other', async () => {
    const queue = new ThreadQueue();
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
