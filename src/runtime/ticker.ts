import type { Clock } from './ports.ts';

/**
 * One timer in place of a timer for each request or connection. Every request may start it, and that never postpones a tick.
 * A tick neither waits nor fails; work that does runs on a task (background-task.ts).
 */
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
