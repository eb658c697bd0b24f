/**
 * Paces how often RaftInstance applies committed entries, so that they form batches while writes come in a row. Applying ten
 * entries at once costs little more than applying one, and the response to a write does not wait for it. A lone entry is applied
 * at once, and so is any entry that a caller waits for.
 */

import type { Clock } from '../../../core/runtime/ports.ts';

/** The least time from the beginning of one batch to that of the next. */
const paceMs = 10;

export class LogApplyPacer {
  readonly #clock: Clock;
  readonly #isAwaited: () => boolean;
  #begunAtMs = 0;
  #waiting: { readonly resume: () => void; readonly cancel: () => void } | undefined;

  constructor(clock: Clock, isAwaited: () => boolean) {
    this.#clock = clock;
    this.#isAwaited = isAwaited;
  }

  recordBatchStart(): void {
    this.#begunAtMs = this.#clock.monotonic();
  }

  /** Calls `resume` when the next batch may begin. */
  scheduleNext(resume: () => void): void {
    const leftMs = this.#begunAtMs + paceMs - this.#clock.monotonic();
    if (leftMs < 1 || this.#isAwaited()) resume();
    else this.#waiting = { resume, cancel: this.#clock.after(leftMs, () => this.hurry()) };
  }

  hurry(): void {
    const waiting = this.#waiting;
    this.#waiting = undefined;
    waiting?.cancel();
    waiting?.resume();
  }
}
