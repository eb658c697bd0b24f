/**
 * Runs recurring background work of a node, such as repair or key renewal: when something wakes it, at a regular pace,
 * or again after a failure. A part that is such work extends the class, and any other part holds a task.
 *
 * 1. Two runs never go on at once.
 * 2. A wake begins a run at once. Any number of wakes during a run give exactly one more run after it.
 * 3. A run may say when the next one is due. Otherwise the pace does, and a task without a pace waits for a wake and has no timer.
 * 4. Every failure is reported. With a backoff, the retry waits twice as long after each failure in a row. Without one, the pace goes on.
 * 5. `idle()` resolves when no run is going on or due at once.
 * 6. After `close()` no run begins and no timer is left. The signal tells the present run, and `close()` waits for its end.
 */

import { scheduleAlignedTimer } from './aligned-timer.ts';
import type { Clock } from './ports.ts';
import { TimerGroup } from './timer-group.ts';

/** `beatMs`: at the next multiple of this period, together with the node's other work (aligned-timer.ts). */
export type NextTaskRun = 'at_once' | { readonly afterMs: number } | { readonly beatMs: number };

export interface RetryBackoff {
  readonly firstMs: number;
  /** By default `firstMs`, so all retries wait equally long. */
  readonly maxMs?: number;
  /** A wake waits for the retry, as an exception to rule 2. This is for work that is woken often and fails at a high cost. */
  readonly holdsWakes?: boolean;
}

interface BackgroundTaskOptions {
  readonly clock: Clock;
  readonly run: () => Promise<NextTaskRun | undefined> | Promise<void> | NextTaskRun | void;
  readonly onFailure: (error: unknown) => void;
  readonly pace?: NextTaskRun | (() => NextTaskRun | undefined);
  readonly backoff?: RetryBackoff;
}

export class BackgroundTask {
  readonly #options: BackgroundTaskOptions;
  readonly #closing = new AbortController();
  readonly #pauses = new TimerGroup();
  readonly #idleWaiters: (() => void)[] = [];
  #cancelTimer: (() => void) | undefined;
  #isRunning = false;
  #isWoken = false;
  #failuresInRow = 0;

  constructor(options: BackgroundTaskOptions) {
    this.#options = options;
  }

  /** Aborts when the task closes. */
  get signal(): AbortSignal {
    return this.#closing.signal;
  }

  get isClosed(): boolean {
    return this.#closing.signal.aborted;
  }

  /** Lets the first run wait for the pace. A task that should run at once begins with {@link wake}. */
  start(): void {
    if (!this.#isRunning) this.#schedule(this.#pace());
  }

  wake(): void {
    this.#wakeFor('at_once');
  }

  /** Wakes the task from a timer, so the run begins outside of the caller, and the wakes of one tick share it. */
  wakeSoon(): void {
    this.#wakeFor({ afterMs: 0 });
  }

  /** A wait within a run. Closing the task ends it early. */
  async pause(delayMs: number): Promise<void> {
    if (!this.isClosed) await this.#pauses.pause(this.#options.clock, delayMs);
  }

  async idle(): Promise<void> {
    if (this.#isRunning) await new Promise<void>((resolve) => this.#idleWaiters.push(resolve));
  }

  /** Never rejects. A part whose run may wait for a peer need not wait for the result. */
  close(): Promise<void> {
    this.#closing.abort();
    this.#cancelTimer?.();
    this.#pauses.fireAll();
    return this.idle();
  }

  #pace(): NextTaskRun | undefined {
    const { pace } = this.#options;
    return typeof pace === 'function' ? pace() : pace;
  }

  get #holdsWakes(): boolean {
    return this.#failuresInRow > 0 && this.#options.backoff?.holdsWakes === true;
  }

  #wakeFor(next: NextTaskRun): void {
    if (this.#isRunning) this.#isWoken = true;
    else if (!this.#holdsWakes) this.#schedule(next);
  }

  #schedule(next: NextTaskRun | undefined): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    if (next === undefined || this.isClosed) return;
    const { clock } = this.#options;
    const begin = () => this.#schedule('at_once');
    if (next === 'at_once') void this.#run();
    else if ('beatMs' in next) this.#cancelTimer = scheduleAlignedTimer(clock, next.beatMs, begin);
    else this.#cancelTimer = clock.after(next.afterMs, begin);
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    this.#isWoken = false;
    const requestedNext = await this.#attempt();
    this.#isRunning = false;
    this.#schedule(this.#isWoken && !this.#holdsWakes ? 'at_once' : (requestedNext ?? this.#pace()));
    if (!this.#isRunning) for (const resolve of this.#idleWaiters.splice(0)) resolve();
  }

  async #attempt(): Promise<NextTaskRun | undefined> {
    const { backoff, onFailure, run } = this.#options;
    try {
      const requestedNext = await run();
      this.#failuresInRow = 0;
      return requestedNext ?? undefined;
    } catch (error) {
      onFailure(error);
      if (backoff === undefined) return undefined;
      const { firstMs, maxMs = firstMs } = backoff;
      return { afterMs: Math.min(firstMs * 2 ** this.#failuresInRow++, maxMs) };
    }
  }
}
