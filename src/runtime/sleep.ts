/** Sleeps on the node's injected clock, so that tests control the pauses of retry loops in the cluster and in HTTP. */

import type { Clock } from './ports.ts';

/** It cannot be cancelled. A caller that may need that uses `clock.after`. */
export function sleepOnClock(clock: Clock, ms: number): Promise<void> {
  return new Promise((resolve) => void clock.after(ms, resolve));
}
