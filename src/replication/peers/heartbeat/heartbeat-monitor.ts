/**
 * A failure detector: notices that the heartbeats of a busy leader (heartbeat-sender.ts) have stopped, so that
 * followers can elect early. PeerAcceptor runs one for each heartbeat connection.
 *
 * 1. Silence is counted in this node's own checks, so a pause of this process counts once, however long it was.
 * 2. Any byte from the peer ends a silence, so a packet that one connection lost is no alarm.
 * 3. A peer that has been silent lately, on a loaded machine or a poor network, gets three times as long.
 */

import type { Clock } from '../../../core/runtime/ports.ts';
import { heartbeatThreadIntervalMs } from './heartbeat-sender.ts';

/** More than the 200 ms after which TCP sends a lost packet again. */
const silentChecksMin = 7;
/** The first checks only learn the usual gaps. */
const learningChecks = 20;
const timeoutFactor = 3;
/** A silence counts half after 35 seconds. */
const decay = 0.999;
const lostAfterChecks = 200;

export interface HeartbeatMonitorOptions {
  readonly clock: Clock;
  /** A number that changes whenever bytes arrive from the peer. */
  readonly bytesReceived: () => number;
  /** Called once for each silence that is too long. */
  readonly onStopped: () => void;
  /** Called when the watch has ended, because the connection is of no use any more. */
  readonly onLost: () => void;
}

/** Returns a function that ends the watch. */
export function monitorPeerHeartbeat({ bytesReceived, clock, onLost, onStopped }: HeartbeatMonitorOptions): () => void {
  let [bytes, liveChecks, silentChecks, longest] = [bytesReceived(), 0, 0, 0];
  let cancel = clock.after(heartbeatThreadIntervalMs, check);
  function check(): void {
    const before = bytes;
    bytes = bytesReceived();
    if (bytes === before) silentChecks += 1;
    else {
      longest = Math.max(longest * decay, silentChecks);
      liveChecks += 1;
      silentChecks = 0;
    }
    if (silentChecks < lostAfterChecks) cancel = clock.after(heartbeatThreadIntervalMs, check);
    else onLost();
    const timeoutChecks = Math.max(silentChecksMin, Math.ceil(timeoutFactor * longest));
    if (liveChecks >= learningChecks && silentChecks === timeoutChecks) onStopped();
  }
  return () => cancel();
}
