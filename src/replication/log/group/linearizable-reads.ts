/**
 * The read barrier of a Raft group: a linearizable read waits here until its read index is applied on this node. It also tracks
 * how stale the local data may be. RaftGroup calls it for `readBarrier`, `appliedThrough` and `stalenessMs`.
 *
 *     read ─► the core finds the index to reach ─► wait until it is applied here ─► not stale
 *
 * Reads that arrive together become one request, which costs the core one step.
 *
 * A confirmed read says more than its own answer. The state that was applied when the read became ready includes everything that
 * was acknowledged when it began. So the time of its beginning limits how old the data of all later reads here can be, by this
 * node's clock alone. While a caller wants to know that, one read after the other keeps the limit small.
 *
 * An index counts only for the log that it was confirmed for. If a forced membership replaces that log by another one, the read
 * is asked for again, and the age of the data is unknown.
 */

import { failure, type TercetError } from '../../../core/errors/errors.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { runAtEndOfTick } from '../../../core/runtime/tick-end.ts';
import { TimerGroup } from '../../../core/runtime/timer-group.ts';
import type { ReadIndexResult } from './pending-requests.ts';
import type { ConfirmedReadIndex } from './raft-group.ts';

/** The longest pause before a refused read asks again. A new leader ends the pause. */
const retryMs = 100;
/** How often the age of the data is confirmed, and for how long after the last request. */
const confirmMs = 200;
const wantedMs = 10_000;

export interface LinearizableReadBarrierOptions {
  readonly clock: Clock;
  readonly readMsMax: number;
  readonly requestReadIndex: () => Promise<ReadIndexResult>;
  readonly appliedIndex: () => number;
  /** The term in which a membership was last forced. */
  readonly lineage: () => number;
  /** The error for a node on which no leader will ever confirm a read. */
  readonly refusal: () => TercetError | undefined;
  /** Tells the store that a caller now waits for entries whose batch was allowed to wait. */
  readonly hurry: () => void;
}

interface Waiter {
  readonly index: number;
  readonly end: (isApplied: boolean) => void;
}

export class LinearizableReadBarrier {
  readonly #options: LinearizableReadBarrierOptions;
  readonly #waiters = new Set<Waiter>();
  readonly #pauses = new TimerGroup();
  #applyCallbacks: { readonly index: number; readonly callback: () => void }[] = [];
  #awaiting = 0;
  #batchedRequest: Promise<ReadIndexResult> | undefined;
  #fresh: { readonly at: number; readonly lineage: number } | undefined;
  #wantedUntil = 0;
  #isConfirming = false;
  #isClosed = false;

  constructor(options: LinearizableReadBarrierOptions) {
    this.#options = options;
  }

  async barrier(): Promise<ConfirmedReadIndex> {
    const { clock, lineage, readMsMax } = this.#options;
    const deadline = clock.monotonic() + readMsMax;
    while (!this.#isClosed) {
      const refusal = this.#options.refusal();
      if (refusal !== undefined) throw refusal;
      const startedAt = clock.monotonic();
      const startLineage = lineage();
      const result = await this.#requestInBatch(deadline);
      if (result.kind === 'ready') {
        await this.appliedThrough(result.index, Math.max(0, deadline - clock.monotonic()));
        if (lineage() === startLineage) {
          this.#confirm(startedAt, startLineage);
          return { index: result.index, by: result.by };
        }
      }
      if (clock.monotonic() >= deadline) break;
      await this.#pause(retryMs);
    }
    throw failure('service_unavailable', 'No leader confirmed the read in time.');
  }

  #confirm(at: number, lineage: number): void {
    const before = this.#fresh?.lineage === lineage ? this.#fresh.at : at;
    this.#fresh = { at: Math.max(before, at), lineage };
  }

  /**
   * Reads of one tick of the event loop become one request to the core, which is asked after all of them began. The request ends
   * at the deadline of the first read; a later one may ask again.
   */
  #requestInBatch(deadline: number): Promise<ReadIndexResult> {
    this.#batchedRequest ??= new Promise((resolve, reject) => {
      const { requestReadIndex, clock } = this.#options;
      runAtEndOfTick(() => {
        this.#batchedRequest = undefined;
        const timeoutMs = Math.max(0, deadline - clock.monotonic());
        const cancel = clock.after(timeoutMs, () => resolve({ kind: 'refused' }));
        requestReadIndex().then(resolve, reject).finally(cancel);
      });
    });
    return this.#batchedRequest;
  }

  async appliedThrough(index: number, timeoutMs: number): Promise<void> {
    if (index <= this.#options.appliedIndex()) return;
    const done = this.expedite();
    const isApplied = await new Promise<boolean>((resolve) => {
      const waiter: Waiter = { index, end };
      const cancel = this.#options.clock.after(timeoutMs, () => end(false));
      const waiters = this.#waiters;
      function end(outcome: boolean): void {
        cancel();
        waiters.delete(waiter);
        resolve(outcome);
      }
      if (this.#isClosed) end(false);
      else waiters.add(waiter);
    });
    done();
    if (!isApplied) throw failure('service_unavailable', 'This node has not caught up far enough in time.');
  }

  /** Calls back once the entry is applied, or this node does not lead or is closed. The call does not make applying faster. */
  whenAppliedOrDeposed(index: number, callback: () => void): void {
    if (this.#isClosed || index <= this.#options.appliedIndex()) callback();
    else this.#applyCallbacks.push({ index, callback });
  }

  /** Ends the waiting for entries that are still open: the next leader commits or discards them. */
  leadershipLost(): void {
    const open = this.#applyCallbacks;
    this.#applyCallbacks = [];
    for (const { callback } of open) callback();
  }

  /** Makes the group apply entries as soon as it can, until the returned function is called. */
  expedite(): () => void {
    this.#awaiting += 1;
    this.#options.hurry();
    let isOver = false;
    return () => {
      if (!isOver) this.#awaiting -= 1;
      isOver = true;
    };
  }

  get isAwaited(): boolean {
    return this.#awaiting > 0;
  }

  stalenessMs(): number | undefined {
    const now = this.#options.clock.monotonic();
    this.#wantedUntil = now + wantedMs;
    if (!this.#isConfirming) void this.#keepConfirming();
    const fresh = this.#fresh;
    return fresh === undefined || fresh.lineage !== this.#options.lineage() ? undefined : now - fresh.at;
  }

  /** Call this after more entries were applied. */
  applied(): void {
    const index = this.#options.appliedIndex();
    for (const waiter of [...this.#waiters]) if (waiter.index <= index) waiter.end(true);
    if (this.#applyCallbacks.length === 0) return;
    const due = this.#applyCallbacks.filter((each) => each.index <= index);
    this.#applyCallbacks = this.#applyCallbacks.filter((each) => each.index > index);
    for (const { callback } of due) callback();
  }

  /** Makes refused reads ask again now. */
  leaderChanged(): void {
    this.#pauses.fireAll();
  }

  close(): void {
    this.#isClosed = true;
    for (const waiter of [...this.#waiters]) waiter.end(false);
    this.leadershipLost();
    this.leaderChanged();
  }

  async #keepConfirming(): Promise<void> {
    this.#isConfirming = true;
    while (!this.#isClosed && this.#options.clock.monotonic() < this.#wantedUntil) {
      // If a read cannot be confirmed, the last limit stays: the shown age grows, as it should.
      await this.barrier().catch(() => undefined);
      await this.#pause(confirmMs);
    }
    this.#isConfirming = false;
  }

  /** The pause ends early when another node leads, or when the group is closed. */
  #pause(delayMs: number): Promise<void> {
    return this.#isClosed ? Promise.resolve() : this.#pauses.pause(this.#options.clock, delayMs);
  }
}
