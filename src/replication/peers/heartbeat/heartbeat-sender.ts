/**
 * Lets a busy leader send heartbeats to its peers from a worker thread, over connections of their own, so that
 * followers can tell a blocked leader from a dead one. The peer transport tells it of each write.
 *
 *     a long request holds the leader    its messages stop, heartbeats go on    followers wait for the election timeout
 *     its machine loses power            both stop                              followers elect after 0.35 s (heartbeat-monitor.ts)
 *
 * These heartbeats only shorten a wait. Where they are missing, as from an idle leader, the election timeout decides.
 */

import type { Logger } from '../../../core/runtime/logger.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { WorkerThread } from '../../../core/runtime/thread.ts';
import type { TlsConnectOptionsSource } from '../../../core/runtime/tls-certificates.ts';

export const heartbeatThreadIntervalMs = 50;
/** A busy node renews the lease of the thread this often. */
export const heartbeatRenewalIntervalMs = 1_000;
/** A node is busy after two spans of `heartbeatRenewalIntervalMs` in a row with this many writes. */
const busyWritesMin = 10;

/** A handshake request with its proof, so that the thread needs no secret. */
export interface HeartbeatTarget {
  readonly peer: string;
  readonly url: string;
  /** The IP address at which the stream has reached the peer. Lookups of the thread would escape the limits of dns-lookups.ts. */
  readonly address: string;
  readonly headers: Readonly<Record<string, string>>;
}

export interface HeartbeatThreadRequest {
  readonly dials: readonly HeartbeatTarget[];
  /** See {@link TlsConnectOptionsSource}. */
  readonly authorities: Uint8Array | undefined;
}

export interface HeartbeatSenderOptions {
  readonly clock: Clock;
  readonly log: Logger;
  readonly tlsOptions?: TlsConnectOptionsSource | undefined;
  readonly dials: () => readonly HeartbeatTarget[];
}

export class HeartbeatSender {
  readonly #options: HeartbeatSenderOptions;
  readonly #thread = new WorkerThread<HeartbeatThreadRequest>({
    module: new URL('./heartbeat-thread', import.meta.url),
    data: undefined,
    heapMegabytesMax: 64,
  });
  #sinceMs = Number.NEGATIVE_INFINITY;
  #writes = 0;
  #wasBusy = false;
  #isOver = false;

  constructor(options: HeartbeatSenderOptions) {
    this.#options = options;
  }

  recordLeaderWrite(): void {
    this.#writes += 1;
    const nowMs = this.#options.clock.monotonic();
    const spans = (nowMs - this.#sinceMs) / heartbeatRenewalIntervalMs;
    if (spans < 1) return;
    const isBusy = spans < 2 && this.#writes >= busyWritesMin;
    if (isBusy && this.#wasBusy) this.#renew();
    this.#wasBusy = isBusy;
    this.#sinceMs = nowMs;
    this.#writes = 0;
  }

  close(): Promise<void> {
    this.#isOver = true;
    return this.#thread.close();
  }

  #renew(): void {
    const { log, tlsOptions } = this.#options;
    const dials = this.#isOver ? [] : this.#options.dials();
    if (dials.length === 0) return;
    this.#thread.request({ dials, authorities: tlsOptions?.().authorities }).catch((error: unknown) => {
      if (!this.#isOver) log.warn({ err: error }, 'no heartbeat: peers notice a power loss of this node later');
      this.#isOver = true;
    });
  }
}
