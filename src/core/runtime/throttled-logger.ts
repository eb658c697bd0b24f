/** Rate-limits repeated log messages, for background work that runs for each of very many databases. */

import type { Logger } from './logger.ts';
import type { Clock } from './ports.ts';

const linesMax = 20;
const periodMs = 60_000;

/** Writes each message at most twenty times a minute, and says when it begins to leave lines out. Errors are always written. */
export function createThrottledLogger(log: Logger, clock: Pick<Clock, 'monotonic'>): Logger {
  const periods = new Map<string, { readonly endMs: number; lines: number }>();
  const throttled = (level: 'info' | 'warn') => (fields: object, message: string) => {
    const nowMs = clock.monotonic();
    const known = periods.get(message);
    const period = known !== undefined && nowMs < known.endMs ? known : { endMs: nowMs + periodMs, lines: 0 };
    periods.set(message, period);
    period.lines += 1;
    if (period.lines < linesMax) log[level](fields, message);
    if (period.lines === linesMax)
      log[level](fields, `${message} (further such lines are left out for up to a minute)`);
  };
  return { info: throttled('info'), warn: throttled('warn'), error: (fields, message) => log.error(fields, message) };
}
