/**
 * Decides when a node stores the edits of a collaboratively edited text, for `LiveDocument`: after a pause in typing,
 * or every few seconds while people go on.
 *
 *     typing  ▪▪▪ ▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪ ▪▪
 *     stored                       ↑                 ↑
 *
 * All nodes that have the document open know its changes. Usually only one of them writes: a node that comes
 * later in their order waits longer, and finds the changes stored by then.
 */

import type { Clock } from '../../core/runtime/ports.ts';
import type { LiveEditingLimits } from './limits.ts';

const retriesDoubledMax = 4;

export interface AutosaveSchedulerContext {
  readonly clock: Clock;
  readonly limits: LiveEditingLimits;
  /** The number of nodes that store the document before this one does. */
  readonly rank: () => number;
  /** Stores the present state. */
  readonly save: () => Promise<void>;
  /** Called when there is nothing left to store. */
  readonly onStored: () => void;
  readonly onFailure: (error: unknown) => void;
}

export class AutosaveScheduler {
  readonly #context: AutosaveSchedulerContext;
  /** When the oldest change came that is not stored, and when the newest one did. */
  #waiting: { readonly sinceMs: number; lastMs: number } | undefined;
  #running: Promise<boolean> | undefined;
  #failures = 0;
  #isClosed = false;
  #cancel: (() => void) | undefined;

  constructor(context: AutosaveSchedulerContext) {
    this.#context = context;
  }

  /** Whether everything is stored. */
  get isDone(): boolean {
    return this.#waiting === undefined && this.#running === undefined;
  }

  get isFailing(): boolean {
    return this.#failures > 0;
  }

  changed(): void {
    if (this.#isClosed) return;
    const now = this.#context.clock.monotonic();
    if (this.#waiting === undefined) this.#waiting = { sinceMs: now, lastMs: now };
    else this.#waiting.lastMs = now;
    if (this.#running === undefined) this.#wait();
  }

  /** Another node has stored changes: all of them, or only the earlier ones. */
  storedElsewhere(what: 'everything' | 'earlier changes'): void {
    if (this.#running !== undefined) return;
    this.#forget();
    if (what === 'everything') this.#context.onStored();
    else this.changed();
  }

  /** The order of the nodes has changed. */
  reschedule(): void {
    this.#stop();
    if (this.#running === undefined) this.#wait();
  }

  /** Makes one attempt without waiting for a pause or for other nodes. Returns whether the changes from before the call are stored. */
  async saveNow(): Promise<boolean> {
    await this.#running;
    // An attempt that another caller has begun meanwhile has these changes, too.
    return this.#running ?? (this.#waiting === undefined ? !this.#isClosed : this.#run());
  }

  close(): void {
    this.#isClosed = true;
    this.#forget();
  }

  #forget(): void {
    this.#stop();
    this.#waiting = undefined;
  }

  #wait(): void {
    if (this.#cancel !== undefined || this.#waiting === undefined) return;
    const leftMs = this.#dueMs(this.#waiting) - this.#context.clock.monotonic();
    this.#cancel = this.#context.clock.after(Math.max(0, leftMs), () => {
      this.#cancel = undefined;
      this.#saveIfDue();
    });
  }

  #dueMs({ lastMs, sinceMs }: { readonly sinceMs: number; readonly lastMs: number }): number {
    const { limits, rank } = this.#context;
    const retryMs = this.#failures === 0 ? 0 : limits.pauseMs * 2 ** Math.min(this.#failures, retriesDoubledMax);
    return Math.min(lastMs + limits.pauseMs, sinceMs + limits.waitMsMax) + rank() * limits.takeoverDelayMs + retryMs;
  }

  #saveIfDue(): void {
    if (this.#waiting === undefined) return;
    if (this.#dueMs(this.#waiting) > this.#context.clock.monotonic()) this.#wait();
    else void this.#run();
  }

  #run(): Promise<boolean> {
    this.#forget();
    this.#running = this.#save().finally(() => {
      this.#running = undefined;
      if (this.#waiting === undefined) this.#context.onStored();
      else this.#wait();
    });
    return this.#running;
  }

  async #save(): Promise<boolean> {
    try {
      await this.#context.save();
      this.#failures = 0;
      return !this.#isClosed;
    } catch (error) {
      this.#failures += 1;
      // The changes are still only in memory.
      this.changed();
      this.#context.onFailure(error);
      return false;
    }
  }

  #stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }
}
