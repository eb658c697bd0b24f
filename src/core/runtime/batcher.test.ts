import { setImmediate } from 'node:timers/promises';
import { afterEach, expect, it, vi } from 'vitest';
import { uncaughtErrorsDuring } from '../../../test/support/uncaught-errors.ts';
import { Batcher } from './batcher.ts';

afterEach(() => {
  vi.useRealTimers();
});

it('items of one tick leave at its end, in batches by name, none of them too large', async () => {
  const sent: string[] = [];
  const batcher = new Batcher<string, number>({
    itemsMax: 3,
    bytesMax: 100,
    send: (common, items) => sent.push(`${common}: ${items.join(' ')}`),
  });
  for (const [item, name] of ['x', 'y', 'x', 'x', 'x'].entries()) batcher.add(name, name, item, 1);
  batcher.add('z', 'z', 5, 99);
  batcher.add('z', 'z', 6, 1);
  batcher.add('z', 'z', 7, 200);
  batcher.add('z', 'z', 8, 0);
  expect(sent).toEqual([]);
  await setImmediate();
  expect(sent.splice(0)).toEqual(['x: 0 2 3', 'y: 1', 'x: 4', 'z: 5 6', 'z: 7', 'z: 8']);
  batcher.add('x', 'x', 9, 1);
  await setImmediate();
  expect(sent).toEqual(['x: 9']);
});

it('a group that cannot be sent keeps none of the others from being sent, and what it threw is not swallowed', async () => {
  const sent: string[] = [];
  const batcher = new Batcher<string, number>({
    itemsMax: 2,
    bytesMax: 100,
    send: (common, items) => {
      if (common === 'broken') throw new Error(`${common}: ${items.join(' ')}`);
      sent.push(`${common}: ${items.join(' ')}`);
    },
  });
  const names = ['x', 'broken', 'broken', 'x', 'y', 'broken', 'z'];
  const uncaught = await uncaughtErrorsDuring(async () => {
    for (const [item, name] of names.entries()) batcher.add(name, name, item, 1);
    await setImmediate();
    await setImmediate();
  });
  expect(uncaught).toEqual([new Error('broken: 1 2'), new Error('broken: 5')]);
  expect(sent.splice(0)).toEqual(['x: 0 3', 'y: 4', 'z: 6']);
  batcher.add('x', 'x', 7, 1);
  await setImmediate();
  expect(sent).toEqual(['x: 7']);
});
