/** The real clock and timers behind the `Clock` interface. A node gets it in production (wiring/host-machine.ts). */

import type { Clock } from './ports.ts';

/** Node fires a timer at once when its delay is longer than this. */
const timerMsMax = 2 ** 31 - 1;

export const systemClock: Clock = {
  now: () => Date.now(),
  monotonic: () => performance.now(),
  after: (delayMs, callback) => {
    let timer: NodeJS.Timeout;
    const wait = (leftMs: number): void => {
      const isLast = leftMs <= timerMsMax;
      timer = setTimeout(isLast ? callback : () => wait(leftMs - timerMsMax), Math.min(leftMs, timerMsMax));
    };
    wait(delayMs);
    return () => clearTimeout(timer);
  },
};
