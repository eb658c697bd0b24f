/**
 * Closes the HTTP server's connections that have no open request: after `headerTimeMsMax` if a request's head is due,
 * and otherwise after `keepAliveMs`. Node does this only for a server with a port of its own.
 */

import { failure } from '../../../core/errors/errors.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { Ticker } from '../../../core/runtime/ticker.ts';
import type { ClientConnection } from '../exchange/client-connection.ts';
import type { HttpRequestAndResponse } from '../memory/client-socket.ts';
import { endSocketWithError } from './client-errors.ts';

/** A request that was sent at the last moment which the answer named is still on its way then. */
const lateRequestMs = 1_000;

interface Wait {
  /** The connection's latest request when the timer last looked, what it was doing then, and since when. */
  latest: HttpRequestAndResponse | undefined;
  state: 'answering' | 'idle' | 'head';
  sinceMs: number;
}

export class IdleConnectionTimeouts {
  readonly #clock: Clock;
  readonly #headerTimeMsMax: number;
  readonly #keepAliveMs: number;
  readonly #waits = new Map<ClientConnection, Wait>();
  readonly #ticker: Ticker;

  constructor(clock: Clock, { headerTimeMsMax, keepAliveMs }: Record<'headerTimeMsMax' | 'keepAliveMs', number>) {
    this.#clock = clock;
    this.#headerTimeMsMax = headerTimeMsMax;
    this.#keepAliveMs = keepAliveMs;
    this.#ticker = new Ticker(clock, Math.min(1_000, Math.ceil(headerTimeMsMax / 4)), () => this.#checkTimeouts());
  }

  add(connection: ClientConnection): void {
    this.#waits.set(connection, { latest: undefined, state: 'head', sinceMs: this.#clock.monotonic() });
    connection.once('close', () => this.#waits.delete(connection));
    this.#ticker.start();
  }

  close(): void {
    this.#ticker.close();
  }

  #checkTimeouts(): 'again' | 'done' {
    const nowMs = this.#clock.monotonic();
    const late = [...this.#waits].filter(([connection, wait]) => this.#isLate(connection, wait, nowMs));
    // A node that was paused or overloaded has to read what arrived in time. Two ticks include one poll of all
    // connections.
    if (late.length > 0) setImmediate(() => setImmediate(() => this.#end(late, nowMs)));
    return this.#waits.size > 0 ? 'again' : 'done';
  }

  #end(late: readonly (readonly [ClientConnection, Wait])[], nowMs: number): void {
    for (const [connection, wait] of late) {
      if (!this.#waits.has(connection) || !this.#isLate(connection, wait, nowMs)) continue;
      this.#waits.delete(connection);
      if (wait.state === 'head' && connection.writable)
        endSocketWithError(this.#clock, connection, failure('request_timeout'));
      else connection.destroy();
    }
  }

  #isLate(connection: ClientConnection, wait: Wait, nowMs: number): boolean {
    const { isInHead, latest, open } = connection;
    // The head of the first request is due at once.
    const state = open !== undefined ? 'answering' : isInHead || latest === undefined ? 'head' : 'idle';
    if (state !== wait.state || latest !== wait.latest) Object.assign(wait, { latest, state, sinceMs: nowMs });
    if (state === 'answering') return false;
    return nowMs - wait.sinceMs > (state === 'head' ? this.#headerTimeMsMax : this.#keepAliveMs + lateRequestMs);
  }
}
