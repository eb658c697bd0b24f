/** Sleeps on the node's injected clock, so that tests control the pauses of retry loops in the cluster and in HTTP. */

import type { Clock } from './ports.ts';

/** It cannot be cancelled. */
export function sleepOnClock(clock: Clock, ms: number): Promise<void> {
  return new Promise((resolve) => void clock.after(ms, resolve));
}

/** Ends early when the signal aborts. No timer stays behind. */
export function sleepUnlessAborted(clock: Clock, ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) return resolve();
    const end = () => {
      cancel();
      signal.removeEventListener('abort', end);
      resolve();
    };
    const cancel = clock.after(ms, end);
    signal.addEventListener('abort', end);
  });
}
