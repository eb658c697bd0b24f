/**
 * Polls another node for changes: at once while there are more, otherwise after a pause. A switch of replication
 * strategy uses it to keep the copy of a replica current, and to gather revisions.
 */

import { BackgroundTask, type NextTaskRun } from './background-task.ts';
import type { Clock } from './ports.ts';

const idleMs = 100;
const retryMs = 500;

export interface PollerOptions {
  readonly clock: Clock;
  /** `all`: the step has fetched everything that existed when it began. The signal aborts at `stop`. */
  readonly step: (signal: AbortSignal) => Promise<'all' | 'more'>;
  /** Says for people why a step failed. */
  readonly reasonOf: (error: unknown) => string;
}

export class Poller {
  /** Why the last step failed. Undefined: it did not. */
  failure: string | undefined;
  readonly #task: BackgroundTask;
  /** Callers of {@link catchUp} since the present step began. */
  readonly #waiting: ((hasAll: boolean) => void)[] = [];
  /** Callers from before the present step. */
  readonly #served: ((hasAll: boolean) => void)[] = [];

  constructor({ clock, reasonOf, step }: PollerOptions) {
    this.#task = new BackgroundTask({
      clock,
      run: () => this.#poll(step),
      onFailure: (error) => {
        this.failure = reasonOf(error);
        for (const resolve of this.#served.splice(0)) resolve(false);
      },
      backoff: { firstMs: retryMs },
    });
    // The owner of the step may still be in its constructor.
    queueMicrotask(() => this.#task.wake());
  }

  /** Resolves with true once everything is fetched that existed at the call, and with false at a failure or a stop. */
  catchUp(): Promise<boolean> {
    if (this.#task.isClosed) return Promise.resolve(false);
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
      this.#task.wake();
    });
  }

  /** Resolves when the last step has ended. */
  async stop(): Promise<void> {
    await this.#task.close();
    for (const resolve of [...this.#served, ...this.#waiting]) resolve(false);
  }

  async #poll(step: PollerOptions['step']): Promise<NextTaskRun> {
    this.#served.push(...this.#waiting.splice(0));
    const outcome = await step(this.#task.signal);
    this.failure = undefined;
    if (outcome === 'more') return 'at_once';
    for (const resolve of this.#served.splice(0)) resolve(true);
    return { afterMs: idleMs };
  }
}
