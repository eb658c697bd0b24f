/**
 * Slows down password guessing for password-authenticator.ts: a few failed logins are free, then each one doubles the
 * wait. Failures count per name and address, so that strangers cannot lock a user out.
 *
 *   failures      1–5    6     7     8    …   15 and more
 *   then wait     0      1 s   2 s   4 s  …   5 min
 *
 * An attempt counts as a failure when it begins, and the count is cleared when it succeeds. Otherwise a thousand
 * guesses made at the same moment would all be free. Memory is bounded: the entry with the oldest attempt goes first.
 */

import { createHash } from 'node:crypto';
import { BoundedMap } from '../../core/runtime/bounded-map.ts';
import type { Clock } from '../../core/runtime/ports.ts';

const freeFailures = 5;
const firstDelayMs = 1_000;
const delayMsMax = 300_000;
/** After this time without an attempt, the failures of a name are forgotten. */
const forgetAfterMs = 900_000;
const entriesMax = 10_000;

interface FailedAttempts {
  readonly failures: number;
  readonly lastAt: number;
}

export function createLoginLockout(clock: Clock) {
  const entries = new BoundedMap<string, FailedAttempts>(entriesMax);
  // A guessed name may be as long as a header, so only its digest is kept.
  const keyOf = (name: string, address: string) => createHash('sha256').update(`${address} ${name}`).digest('base64');
  const current = (key: string) => {
    const entry = entries.get(key);
    return entry !== undefined && clock.monotonic() - entry.lastAt < forgetAfterMs ? entry : undefined;
  };
  return {
    /** The time until another attempt is allowed; 0 when it is allowed now. */
    remainingMs(name: string, address: string): number {
      const entry = current(keyOf(name, address));
      if (entry === undefined) return 0;
      return Math.max(0, Math.ceil(entry.lastAt + delayMs(entry.failures) - clock.monotonic()));
    },
    begin(name: string, address: string): void {
      const key = keyOf(name, address);
      const failures = (current(key)?.failures ?? 0) + 1;
      entries.set(key, { failures, lastAt: clock.monotonic() });
    },
    forgive(name: string, address: string): void {
      entries.delete(keyOf(name, address));
    },
    /** Takes back one `begin` whose attempt was refused before its password was checked. */
    withdraw(name: string, address: string): void {
      const key = keyOf(name, address);
      const entry = entries.get(key);
      if (entry === undefined) return;
      if (entry.failures === 1) entries.delete(key);
      else entries.set(key, { ...entry, failures: entry.failures - 1 });
    },
  };
}

function delayMs(failures: number): number {
  if (failures <= freeFailures) return 0;
  return Math.min(delayMsMax, firstDelayMs * 2 ** (failures - freeFailures - 1));
}
