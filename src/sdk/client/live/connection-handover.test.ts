import { expect, it, onTestFinished, vi } from 'vitest';
import { ConnectionHandover } from './connection-handover.ts';

it('a connection goes on for a moment after the first line of its successor, and ends if that one fails', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const handover = new ConnectionHandover();
  const signals: AbortSignal[] = [];
  const open = (failure?: Error) => {
    const lines = handover.open(new AbortController().signal, async function* (signal) {
      if (failure) throw failure;
      yield signals.push(signal);
    });
    return lines[Symbol.asyncIterator]().next();
  };
  await open();
  const second = open();
  await vi.advanceTimersByTimeAsync(0);
  expect(signals.map(({ aborted }) => aborted)).toEqual([false, false]);
  await vi.advanceTimersByTimeAsync(100);
  await second;
  expect(signals.map(({ aborted }) => aborted)).toEqual([true, false]);
  await expect(open(new Error('refused'))).rejects.toThrow('refused');
  expect(signals[1]!.aborted).toBe(true);
});
