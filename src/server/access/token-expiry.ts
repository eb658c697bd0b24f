/** Ends a changes feed or a live editor's connection once its JWT has expired, so a provider can block a person. */

import type { Clock } from '../../core/runtime/ports.ts';
import type { Principal } from '../../replication/services/node-services.ts';

/** Some tokens last only a minute, and their connections should not be renewed that often. */
const graceMs = 5 * 60_000;

/** Calls back when a connection of this person has to end. Returns a function that cancels, or nothing without a token. */
export function callAfterTokenExpiry(clock: Clock, { untilMs }: Principal, end: () => void): (() => void) | undefined {
  if (untilMs === undefined) return undefined;
  return clock.after(Math.max(0, untilMs + graceMs - clock.now()), end);
}
