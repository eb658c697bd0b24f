/** Wraps the clock of a node's leaderless subsystem, so that its shutdown can cancel all timers at once. */

import type { Clock } from '../../core/runtime/ports.ts';

/** After `close` no callback runs. */
export function createCancellableClock(clock: Clock): { readonly clock: Clock; close(): void } {
  const pendingTimers = new Set<() => void>();
  let isClosed = false;
  return {
    clock: {
      now: () => clock.now(),
      monotonic: () => clock.monotonic(),
      after: (delayMs, callback) => {
        if (isClosed) return () => {};
        const cancel = clock.after(delayMs, () => {
          pendingTimers.delete(cancel);
          callback();
        });
        pendingTimers.add(cancel);
        return () => {
          pendingTimers.delete(cancel);
          cancel();
        };
      },
    },
    close() {
      isClosed = true;
      for (const cancel of pendingTimers) cancel();
      pendingTimers.clear();
    },
  };
}
