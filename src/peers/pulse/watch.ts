/**
 * Notices that the pulse of a peer has stopped (pulse.ts).
 *
 * 1. Silence is counted in this node's own looks, so a pause of this process counts once, however long it was.
 * 2. Any byte from the peer ends a silence, so a packet that one connection lost is no alarm.
 * 3. A peer that has been silent lately, on a loaded machine or a poor line, gets three times as long.
 */

import type { Clock } from '../../runtime/ports.ts';
import { pulseMs } from './pulse.ts';

/** More than the 200 ms after which TCP sends a lost packet again. */
const silentLooksMin = 7;
/** The first looks only learn the line. */
const learningLooks = 20;
const patienceFactor = 3;
/** A silence counts half after 35 seconds. */
const fading = 0.999;
const lostAfterLooks = 200;

export interface PulseWatchOptions {
  readonly clock: Clock;
  /** A number that changes whenever bytes arrive from the peer. */
  readonly bytesHeard: () => number;
  /** Called once for each silence that is too long. */
  readonly onStopped: () => void;
  /** Called when the watch has ended, because the connection is of no use any more. */
  readonly onLost: () => void;
}

/** Returns a function that ends the watch. */
export function watchPulse({ bytesHeard, clock, onLost, onStopped }: PulseWatchOptions): () => void {
  let [bytes, heardLooks, silentLooks, longest] = [bytesHeard(), 0, 0, 0];
  let cancel = clock.after(pulseMs, look);
  function look(): void {
    const before = bytes;
    bytes = bytesHeard();
    if (bytes === before) silentLooks += 1;
    else {
      longest = Math.max(longest * fading, silentLooks);
      heardLooks += 1;
      silentLooks = 0;
    }
    if (silentLooks < lostAfterLooks) cancel = clock.after(pulseMs, look);
    else onLost();
    const patience = Math.max(silentLooksMin, Math.ceil(patienceFactor * longest));
    if (heardLooks >= learningLooks && silentLooks === patience) onStopped();
  }
  return () => cancel();
}
