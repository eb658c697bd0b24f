/**
 * Spaces out the requests that the replications of a node send to a server which limits their rate, for `RequestRetrier`.
 *
 * As in TCP, a refusal halves the rate and each answer adds a little to it. So the rate stays near a fixed limit, does not collapse when a
 * server refuses at random, and soon grows without bound when the limit is gone. Requests start in the order in which they came.
 */

import type { Clock } from '../../core/runtime/ports.ts';

/** Requests per second. From `unlimited` on, requests are not spaced. */
const rates = { first: 20, min: 0.1, step: 0.25, unlimited: 500 } as const;

export class RequestPacer {
  readonly #clock: Clock;
  readonly #waiting = new Set<() => void>();
  #rate = Number.POSITIVE_INFINITY;
  #startedAt = Number.NEGATIVE_INFINITY;
  #slowedAt = Number.NEGATIVE_INFINITY;
  #pause = { until: Number.NEGATIVE_INFINITY, reason: '' };
  #cancelTimer: (() => void) | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The present pause that the server has asked for. Its end is in monotonic time. */
  get pause(): { readonly until: number; readonly reason: string } | undefined {
    return this.#pause.until > this.#clock.monotonic() ? this.#pause : undefined;
  }

  /** Resolves when the request may start, or when the signal aborts. */
  admit(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const start = () => {
        this.#waiting.delete(start);
        signal.removeEventListener('abort', start);
        if (this.#waiting.size === 0) this.#cancelTimer?.();
        resolve();
      };
      if (signal.aborted) return resolve();
      signal.addEventListener('abort', start);
      this.#waiting.add(start);
      this.#startDue();
    });
  }

  slowDown(refused: { readonly sentAt: number; readonly pauseMs: number; readonly reason: string }): void {
    const now = this.#clock.monotonic();
    const until = now + refused.pauseMs;
    if (until > this.#pause.until) this.#pause = { until, reason: refused.reason };
    // Requests that were under way together are refused together, and count once.
    if (refused.sentAt <= this.#slowedAt) return;
    this.#slowedAt = now;
    this.#rate = Number.isFinite(this.#rate) ? Math.max(this.#rate / 2, rates.min) : rates.first;
  }

  speedUp(): void {
    this.#rate = this.#rate < rates.unlimited ? this.#rate + rates.step : Number.POSITIVE_INFINITY;
    this.#startDue();
  }

  #startDue(): void {
    this.#cancelTimer?.();
    for (const start of this.#waiting) {
      const now = this.#clock.monotonic();
      const leftMs = Math.max(this.#pause.until, this.#startedAt + 1_000 / this.#rate) - now;
      if (leftMs > 0) {
        this.#cancelTimer = this.#clock.after(Math.ceil(leftMs), () => this.#startDue());
        return;
      }
      this.#startedAt = now;
      start();
    }
  }
}
