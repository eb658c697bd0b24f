import type { Clock } from './ports.ts';

/**
 * Resolves after `ms` milliseconds by the clock. Callers that may need to end the wait earlier use `clock.after`, which
 * can be cancelled.
 */
export function pause(clock: Clock, ms: number): Promise<void> {
  return new Promise((resolve) => void clock.after(ms, resolve));
}

/** Waits for the work, but at most `ms`. It leaves no timer behind, which would keep the process alive. */
export function waitAtMost(clock: Clock, ms: number, work: Promise<unknown>): Promise<void> {
  return new Promise((resolve, reject) => {
    const cancel = clock.after(ms, resolve);
    work.finally(cancel).then(() => resolve(), reject);
  });
}
