import { setImmediate } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { TestClock } from '../../../test/support/test-clock.ts';
import { createMemoryObjectStore } from '../../storage/objects/memory-object-store.ts';
import { BucketConnection } from './bucket-connection.ts';

test('a store that ignores the signal, as a hanging mount does, fails the probe and gets no request until it answers', async () => {
  const clock = new TestClock();
  const connection = new BucketConnection(createMemoryObjectStore(), clock, () => {});
  let answer = () => {};
  const read = vi.fn(async () => 'owner');
  read.mockReturnValueOnce(
    new Promise((resolve) => {
      answer = () => resolve('late');
    }),
  );
  const probe = connection.probeRead(read);
  clock.jump(4_000);
  await expect(probe).rejects.toThrow('has not answered within 4 s');
  await expect(connection.probeRead(read)).rejects.toThrow('has not answered');
  await expect(connection.watched.get('object')).rejects.toThrow('has not answered');
  expect(read).toHaveBeenCalledTimes(1);

  answer();
  await setImmediate();
  expect([await connection.probeRead(read), connection.outage]).toEqual(['owner', undefined]);
});
