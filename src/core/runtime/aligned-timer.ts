/**
 * A timer that fires at multiples of its period, for heartbeats and periodic background tasks. Waking a sleeping
 * process costs more than most of that work, so the work of each second, half second and quarter second shares four
 * wake-ups, and their packets.
 */

import type { Clock } from './ports.ts';

/** Timers count whole milliseconds and may fire a little early. The beat that one was set for must not be the next one again. */
const earlyMsMax = 2;

/** Calls back once, at the next multiple of `periodMs`. Returns a function that cancels it. */
export function scheduleAlignedTimer(clock: Clock, periodMs: number, callback: () => void): () => void {
  const leftMs = periodMs - (clock.monotonic() % periodMs);
  return clock.after(Math.ceil(leftMs > earlyMsMax ? leftMs : leftMs + periodMs), callback);
}
