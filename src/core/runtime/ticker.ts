/** One periodic timer for all HTTP requests or connections, in place of one for each, as for idle timeouts. */

import type { Clock } from './ports.ts';

/** Every request may start it, and that never postpones a tick. Work that waits or fails needs a BackgroundTask. */
export class Ticker {
  readonly #clock: Clock;
  readonly #periodMs: number;
  readonly #tick: () => 'again' | 'done';
  #cancel: (() => void) | undefined;
  #isClosed = false;

  constructor(clock: Clock, periodMs: number, tick: () => 'again' | 'done') {
    this.#clock = clock;
    this.#periodMs = periodMs;
    this.#tick = tick;
  }

  /** The first tick comes after one period. Does nothing while a tick is due, or after {@link close}. */
  start(): void {
    if (this.#cancel !== undefined || this.#isClosed) return;
    this.#cancel = this.#clock.after(this.#periodMs, () => {
      this.#cancel = undefined;
      if (this.#tick() === 'again') this.start();
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#cancel?.();
  }
}
