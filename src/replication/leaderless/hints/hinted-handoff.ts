/**
 * Hinted handoff for leaderless databases: a quorum write hands over the revisions that an owner missed, and this driver
 * stores them and delivers them once the owner answers again. core/leaderless/hint-scheduler.ts decides how much is kept and when to try.
 *
 *     write, n3 does not answer  ──► keep        hints of one tick in one commit
 *     n3 is due, or heard again  ──► bring       oldest first, a batch at a time, each revision as it has become since
 *     n3 has a batch durable     ──► forget      if it fails, each further try comes later
 */

import { TercetError } from '../../../core/errors/errors.ts';
import type { HintDeliveryScheduler } from '../../../core/leaderless/hint-scheduler.ts';
import { BackgroundTask } from '../../../core/runtime/background-task.ts';
import type { Logger } from '../../../core/runtime/logger.ts';
import type { Clock, RandomSource } from '../../../core/runtime/ports.ts';
import { runAtEndOfTick } from '../../../core/runtime/tick-end.ts';
import { leaderlessReadContextOf } from '../../../storage/database/leaderless/leaderless-replica.ts';
import {
  type RevisionWithHistory,
  readLeafRevisionsWithHistory,
} from '../../../storage/database/reading/full-revisions.ts';
import {
  estimateRevisionWireBytes,
  type ReplicaRevisionSender,
  type RevisionDeliveryOutcome,
} from '../messages/revision-sender.ts';
import type { LeaderlessReplicaSet, LeaderlessReplicaSetRegistry } from '../owners/replica-sets.ts';
import type { HandoffHint, HintRetentionWindows, HintStore, StoredHandoffHint } from './hint-store.ts';

export interface HintedHandoffOptions {
  readonly store: HintStore;
  /** Counts the hints in the store. */
  readonly scheduler: HintDeliveryScheduler;
  readonly delivery: ReplicaRevisionSender;
  readonly clock: Clock;
  readonly random: Pick<RandomSource, 'next'>;
  readonly log: Logger;
  readonly sets: Pick<
    LeaderlessReplicaSetRegistry,
    'byIdentity' | 'hintWindowMsMin' | 'mayBeReplaced' | 'self' | 'successorOf'
  >;
  readonly isReachable: (node: string) => boolean;
}

const expiryIntervalMs = 60_000;
/** The hints of a deleted database may be of any age, so all hints are read this often. */
const fullExpiryIntervalMs = 3_600_000;

export class HintedHandoff {
  readonly #options: HintedHandoffOptions;
  /** By owner: cancels the next try. */
  readonly #retryTimers = new Map<string, () => void>();
  readonly #expiry: BackgroundTask;
  #waiting: HandoffHint[] = [];
  #work: Promise<void> = Promise.resolve();
  #fullExpiryAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: HintedHandoffOptions) {
    this.#options = options;
    this.#expiry = new BackgroundTask({
      clock: options.clock,
      run: () => this.#expire(),
      onFailure: (error) => this.#report(error),
      pace: { afterMs: expiryIntervalMs },
    });
  }

  /** Schedules deliveries, also of hints from before a restart. */
  start(): void {
    for (const owner of this.#options.scheduler.backlogs().keys()) this.#scheduleDelivery(owner);
    this.#expiry.start();
  }

  async close(): Promise<void> {
    const expiring = this.#expiry.close();
    for (const cancel of this.#retryTimers.values()) cancel();
    void this.#runInBackground(() => this.#flushWaiting());
    await Promise.all([expiring, this.#work]);
  }

  /** Stores the hints at the end of the tick, in one commit with others. No write waits for this. */
  enqueueHints(owner: string, set: LeaderlessReplicaSet, revisions: readonly RevisionWithHistory[]): void {
    // The store closes next. Anti-entropy brings the owner a write that was still open.
    if (this.#expiry.isClosed) return;
    if (this.#waiting.length === 0) runAtEndOfTick(() => void this.#runInBackground(() => this.#flushWaiting()));
    for (const { id, revision } of revisions) this.#waiting.push(createHandoffHint(owner, set, id, revision));
  }

  /** Stores hints and resolves once they are durable, for a caller that counts them as copies. @throws TercetError */
  async storeHints(hints: readonly HandoffHint[]): Promise<'stored' | 'refused'> {
    const kept = await this.#options.store.add(hints);
    for (const { owner } of hints) this.#scheduleDelivery(owner);
    return kept;
  }

  /** Schedules a delivery at once, since the node is reachable again. */
  onOwnerReturned(owner: string): void {
    this.#options.scheduler.onOwnerReturned(owner);
    this.#scheduleDelivery(owner);
  }

  async #flushWaiting(): Promise<void> {
    const hints = this.#waiting;
    this.#waiting = [];
    if (hints.length > 0) await this.storeHints(hints);
  }

  async #expire(): Promise<void> {
    const { clock, store } = this.#options;
    const nowMs = clock.monotonic();
    if (nowMs < this.#fullExpiryAtMs) return store.expire(this.#windows());
    await store.expire({ ...this.#windows(), windowMsMin: Number.NEGATIVE_INFINITY });
    this.#fullExpiryAtMs = nowMs + fullExpiryIntervalMs;
  }

  #windows(): HintRetentionWindows {
    const { sets } = this.#options;
    return {
      windowMsOf: (identity) => sets.byIdentity(identity)?.settings.hintWindowMs,
      windowMsMin: sets.hintWindowMsMin,
    };
  }

  #scheduleDelivery(owner: string): void {
    const { scheduler, clock } = this.#options;
    const dueMs = scheduler.dueAt(owner);
    this.#retryTimers.get(owner)?.();
    this.#retryTimers.delete(owner);
    if (dueMs === undefined || this.#expiry.isClosed) return;
    const delayMs = Math.max(0, dueMs - clock.monotonic());
    this.#retryTimers.set(
      owner,
      clock.after(delayMs, () => this.#deliver(owner)),
    );
  }

  #deliver(owner: string): void {
    const { scheduler, clock, isReachable } = this.#options;
    if (!scheduler.begin(owner, clock.monotonic())) return this.#scheduleDelivery(owner);
    void this.#runInBackground(async () => {
      try {
        await this.#moveToSuccessor(owner);
        if (isReachable(owner)) await this.#deliverAll(owner);
        else scheduler.failed(owner, this.#backoffTiming());
      } catch (error) {
        scheduler.failed(owner, this.#backoffTiming());
        throw error;
      }
    }).finally(() => this.#scheduleDelivery(owner));
  }

  /** If the owner's successor is this node, the hints are dropped: it has the revisions already. */
  async #moveToSuccessor(owner: string): Promise<void> {
    const { sets, store } = this.#options;
    const successorOf = ({ identity }: Pick<HandoffHint, 'identity'>) => sets.successorOf(identity, owner);
    if (!sets.mayBeReplaced(owner)) return;
    for await (const hints of store.ofOwner(owner)) {
      const moving = hints.filter((hint) => successorOf(hint) !== undefined);
      const others = moving
        .map((hint): HandoffHint => ({ ...hint, owner: successorOf(hint) ?? owner }))
        .filter((hint) => hint.owner !== sets.self);
      // Hints for which there is no space stay under the old owner, and the next try moves them.
      if (others.length > 0 && (await this.storeHints(others)) === 'refused') return;
      await store.remove(moving, 'handed_on');
    }
  }

  /** Expects a batch under way in the scheduler, and keeps one under way at every `await`. */
  async #deliverAll(owner: string): Promise<void> {
    const { scheduler, clock, store } = this.#options;
    let isAny = false;
    for await (const hints of store.ofOwner(owner)) {
      let left = hints;
      while (left.length > 0) {
        const taken = this.#expiry.isClosed ? 0 : await this.#deliverBatch(owner, left);
        if (taken === 0) return scheduler.failed(owner, this.#backoffTiming());
        left = left.slice(taken);
        isAny = true;
        scheduler.delivered(owner);
        if (!scheduler.begin(owner, clock.monotonic())) return;
      }
    }
    // Hints that were stored meanwhile are due at once. If the store has no hint although the scheduler counts some,
    // the next try waits.
    if (isAny) scheduler.delivered(owner);
    else scheduler.failed(owner, this.#backoffTiming());
  }

  /** Sends the oldest of these hints as one batch. Resolves with how many hints are done; 0: the owner did not take them. */
  async #deliverBatch(owner: string, hints: readonly StoredHandoffHint[]): Promise<number> {
    const { scheduler, delivery, sets, store } = this.#options;
    const windows = this.#windows();
    const loaded: (readonly RevisionWithHistory[])[] = [];
    const taken = scheduler.batchLength(this.#loadAndMeasure(hints, windows, loaded));
    const batch = hints.slice(0, taken);
    await store.removeInvalid(batch, windows);
    const identities = new Set(batch.map((hint) => hint.identity));
    const outcomes = await Promise.all(
      [...identities].map(async (identity) => {
        const its = batch.filter((hint) => hint.identity === identity);
        const set = sets.byIdentity(identity);
        const revisions = loaded.flatMap((its, at) => (batch[at]?.identity === identity ? its : []));
        const kind = await new Promise<RevisionDeliveryOutcome>((resolve) => {
          if (set === undefined || revisions.length === 0) resolve('durable');
          // The request names the owner it is for, because the sender of a hint may be no owner itself.
          else delivery.send({ to: owner, set, revisions, owner }, resolve);
        });
        if (kind !== 'durable' && kind !== 'rejected') return false;
        await store.remove(its, kind === 'durable' ? 'delivered' : 'discarded');
        return true;
      }),
    );
    return outcomes.every((isDone) => isDone) ? taken : 0;
  }

  /** Loads the present form of each hinted revision, one hint after the other. The consumer stops when its batch is full. */
  *#loadAndMeasure(
    hints: readonly StoredHandoffHint[],
    windows: HintRetentionWindows,
    loaded: (readonly RevisionWithHistory[])[],
  ): Iterable<number> {
    const { sets, store } = this.#options;
    const seen = new Set<string>();
    for (const hint of hints) {
      const set = store.dropReasonOf(hint, windows) === undefined ? sets.byIdentity(hint.identity) : undefined;
      const found =
        set === undefined
          ? []
          : readLeafRevisionsWithHistory(leaderlessReadContextOf(set.database), hint.id, [hint.revision]);
      // Several hints of one document often lead to the same revision by now.
      const unseen = found.filter(({ revision }) => !seen.has(`${hint.identity} ${hint.id} ${revision}`));
      for (const { revision } of unseen) seen.add(`${hint.identity} ${hint.id} ${revision}`);
      loaded.push(unseen);
      yield estimateRevisionWireBytes(unseen);
    }
  }

  #backoffTiming() {
    const { clock, random } = this.#options;
    return { nowMs: clock.monotonic(), random: random.next() };
  }

  #runInBackground(work: () => Promise<void>): Promise<void> {
    const guarded = work().catch((error: unknown) => this.#report(error));
    this.#work = Promise.all([this.#work, guarded]).then(() => undefined);
    return guarded;
  }

  #report(error: unknown): void {
    const level = error instanceof TercetError ? 'warn' : 'error';
    this.#options.log[level]({ err: error }, 'hints for other nodes cannot be kept or brought');
  }
}

export function createHandoffHint(
  owner: string,
  { database, identity }: Pick<LeaderlessReplicaSet, 'database' | 'identity'>,
  id: string,
  revision: string,
): HandoffHint {
  return { owner, database: database.name, identity, id, revision };
}
