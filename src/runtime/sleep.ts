import type { Clock } from './ports.ts';

/**
 * Resolves after `ms` milliseconds by the clock. Callers that may need to end the wait earlier use `clock.after`, which
 * can be cancelled.
 */
export function sleepOnClock(clock: Clock, ms: number): Promise<void> {
  return new Promise((resolve) => void clock.after(ms, resolve));
}
