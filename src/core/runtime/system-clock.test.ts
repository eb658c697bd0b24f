import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { systemClock } from './system-clock.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const yearMs = 365 * 24 * 3_600_000;

it('calls back after a wait that is longer than a timer can be', () => {
  const callback = vi.fn();
  systemClock.after(yearMs, callback);
  vi.advanceTimersByTime(yearMs - 1);
  expect(callback).not.toHaveBeenCalled();
  vi.advanceTimersByTime(1);
  expect(callback).toHaveBeenCalledTimes(1);
});

it('cancels a long wait at any time', () => {
  const callback = vi.fn();
  const cancel = systemClock.after(yearMs, callback);
  vi.advanceTimersByTime(yearMs / 2);
  cancel();
  vi.advanceTimersByTime(yearMs);
  expect(callback).not.toHaveBeenCalled();
});
