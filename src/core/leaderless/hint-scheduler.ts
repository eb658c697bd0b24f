/**
 * The pure rules of hinted handoff in leaderless databases: how much is kept for owners that were away, for how long,
 * and when to try the next delivery. `HintStore` and `HintedHandoff` ask it.
 *
 *     n2 is away          kept for n2: a 2-x, b 1-y, c 4-z       oldest first
 *     n2 is due           begin: a batch of them                 one batch at a time
 *     n2 has them         delivered: removed, next batch is due  only n2 itself can say so
 *     n2 fails            the next try comes later               the delay doubles, with jitter
 *
 * Where the quorum is strict, no promise depends on a hint alone. Read repair and anti-entropy replace a hint that was
 * dropped, because it was too old or there was no more space. So the scheduler is bounded, and says when it is full.
 *
 * Ages are measured by wall clocks, because hints outlive the process. A clock that jumps drops hints early or late, which is
 * harmless for the reason above. The limit in bytes holds in any case.
 *
 * Invariants:
 * 1. The bytes of all hints never exceed the limit.
 * 2. At most one batch for an owner is under way.
 * 3. Each owner with hints has a time for the next try, or a batch under way: no hint is forgotten.
 *
 * Left out: the hints themselves, their order and their storage. The scheduler only counts them, and the hint store
 * reports each one that it adds or removes.
 */

import { assert } from '../errors/errors.ts';
import { countItemsInNextBatch, type ReplicaMessageBatchLimits, replicaMessageBatchBytesMax } from './batches.ts';

export interface HintOwnerAndBytes {
  /** Name of the node that missed the write. */
  readonly owner: string;
  readonly bytes: number;
}

export interface HintedHandoffLimits {
  /** Most bytes of all owners' hints together. */
  readonly bytesMax: number;
  /** Limits of one batch; its items are hints. */
  readonly batch: ReplicaMessageBatchLimits;
  /** Delay after the first failure; each further failure doubles it. */
  readonly backOffMsMin: number;
  readonly backOffMsMax: number;
}

export const defaultHintedHandoffLimits: HintedHandoffLimits = {
  bytesMax: 256 * 1_048_576,
  batch: { itemsMax: 500, bytesMax: replicaMessageBatchBytesMax },
  backOffMsMin: 500,
  backOffMsMax: 60_000,
};

export interface HintBacklog {
  readonly hints: number;
  readonly bytes: number;
  /** Number of tries that failed since the last success. */
  readonly failures: number;
}

interface OwnerBacklog {
  hints: number;
  bytes: number;
  failures: number;
  isUnderWay: boolean;
  /** Monotonic milliseconds. */
  notBeforeMs: number;
}

/** When something happens: monotonic milliseconds, and a number that is uniform in [0, 1). */
export interface HintSchedulerNowAndRandom {
  readonly nowMs: number;
  readonly random: number;
}

export class HintDeliveryScheduler {
  readonly #limits: HintedHandoffLimits;
  readonly #backlogs = new Map<string, OwnerBacklog>();
  #bytes = 0;

  constructor(limits: HintedHandoffLimits) {
    this.#limits = limits;
  }

  /** `full`: they do not all fit, and none is kept. The first try waits a little, because the owner has just failed. */
  reserve(hints: readonly HintOwnerAndBytes[], timing: HintSchedulerNowAndRandom): 'kept' | 'full' {
    const bytes = hints.reduce((sum, hint) => sum + hint.bytes, 0);
    if (this.#bytes + bytes > this.#limits.bytesMax) return 'full'; // Invariant 1.
    for (const hint of hints) this.#count(hint, this.#nextAttemptAtMs(0, timing));
    return 'kept';
  }

  /** Counts a hint from before the start of the process, even beyond the limit. Its first try is due at once. */
  countExisting(hint: HintOwnerAndBytes): void {
    this.#count(hint, 0);
  }

  /** Uncounts hints that were delivered, have expired or are void. */
  removed(hints: readonly HintOwnerAndBytes[]): void {
    for (const { owner, bytes } of hints) {
      const backlog = this.#backlogs.get(owner);
      assert(backlog !== undefined && backlog.hints > 0, 'a hint that is removed was counted before');
      backlog.hints -= 1;
      backlog.bytes -= bytes;
      this.#bytes -= bytes;
      if (backlog.hints === 0 && !backlog.isUnderWay) this.#backlogs.delete(owner);
    }
  }

  /** Begins a batch if the owner is due. The batch is under way until {@link delivered} or {@link failed} ends it. */
  begin(owner: string, nowMs: number): boolean {
    const backlog = this.#backlogs.get(owner);
    if (backlog === undefined || backlog.hints === 0 || backlog.isUnderWay || nowMs < backlog.notBeforeMs) return false;
    backlog.isUnderWay = true; // Invariant 2.
    return true;
  }

  /** How many hints of these sizes, oldest first, are one batch; see {@link countItemsInNextBatch}. */
  batchLength(sizes: Iterable<number>): number {
    return countItemsInNextBatch(sizes, this.#limits.batch);
  }

  /** Ends a batch that reached its owner, or that had nothing to bring. The remaining hints are due at once. */
  delivered(owner: string): void {
    this.#end(owner, (backlog) => {
      backlog.failures = 0;
      backlog.notBeforeMs = 0;
    });
  }

  /** Ends a batch that did not reach its owner. */
  failed(owner: string, timing: HintSchedulerNowAndRandom): void {
    this.#end(owner, (backlog) => {
      backlog.notBeforeMs = this.#nextAttemptAtMs(backlog.failures, timing);
      backlog.failures += 1;
    });
  }

  /** Makes the owner's hints due at once, since it answers again. */
  onOwnerReturned(owner: string): void {
    const backlog = this.#backlogs.get(owner);
    if (backlog === undefined) return;
    backlog.failures = 0;
    backlog.notBeforeMs = 0;
  }

  /** When {@link begin} will succeed, in monotonic milliseconds. Undefined: there are no hints, or a batch is under way. */
  dueAt(owner: string): number | undefined {
    const backlog = this.#backlogs.get(owner);
    return backlog === undefined || backlog.isUnderWay ? undefined : backlog.notBeforeMs;
  }

  /** By owner. Owners without hints are left out. */
  backlogs(): ReadonlyMap<string, HintBacklog> {
    const pending = [...this.#backlogs].filter(([, { hints }]) => hints > 0);
    return new Map(pending.map(([owner, { bytes, failures, hints }]) => [owner, { bytes, failures, hints }]));
  }

  #count({ bytes, owner }: HintOwnerAndBytes, notBeforeMs: number): void {
    const none = { hints: 0, bytes: 0, failures: 0, isUnderWay: false, notBeforeMs };
    const backlog = this.#backlogs.get(owner) ?? none;
    this.#backlogs.set(owner, backlog);
    backlog.hints += 1;
    backlog.bytes += bytes;
    this.#bytes += bytes;
  }

  #end(owner: string, update: (backlog: OwnerBacklog) => void): void {
    const backlog = this.#backlogs.get(owner);
    assert(backlog?.isUnderWay === true, 'a batch that ends was begun');
    backlog.isUnderWay = false;
    update(backlog);
    if (backlog.hints === 0) this.#backlogs.delete(owner);
  }

  #nextAttemptAtMs(failures: number, { nowMs, random }: HintSchedulerNowAndRandom): number {
    const { backOffMsMax, backOffMsMin } = this.#limits;
    return nowMs + Math.min(backOffMsMax, backOffMsMin * 2 ** Math.min(failures, 30)) * (0.5 + random / 2);
  }
}

/** Takes wall-clock milliseconds; `windowMs` is how long the database keeps hints. A clock that went back expires none. */
export function isHintExpired(keptAtMs: number, windowMs: number, nowMs: number): boolean {
  return nowMs - keptAtMs > windowMs;
}
