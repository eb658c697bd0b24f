/**
 * Hinted handoff: keeps the writes that owners missed (hint-store.ts), and brings them once the owners answer again. The core
 * (leaderless/core/hints.ts) decides how much is kept and when to try; this driver sets the timers and sends the batches.
 *
 *     write, n3 does not answer  ──► keep        hints of one moment in one commit
 *     n3 is due, or heard again  ──► bring       oldest first, a batch at a time, each revision as it has become since
 *     n3 has a batch durable     ──► forget      if it fails, each further try comes later
 */

import { committedOf } from '../../database/leaderless/leaderless.ts';
import { type WholeRevision, wholeDocument } from '../../database/reading/whole-documents.ts';
import { TercetError } from '../../errors/errors.ts';
import { BackgroundTask } from '../../runtime/background-task.ts';
import type { Log } from '../../runtime/log.ts';
import type { Clock, Random } from '../../runtime/ports.ts';
import { atTurnEnd } from '../../runtime/turn-end.ts';
import type { HintBook } from '../core/hints.ts';
import { bytesOf, type Delivery, type DeliveryOutcome } from '../messages/delivery.ts';
import type { ReplicaSet, ReplicaSets } from '../owners/replica-sets.ts';
import type { Hint, HintStore, HintWindows, StoredHint } from './hint-store.ts';

export interface HandoffOptions {
  readonly store: HintStore;
  /** Counts the hints in the store. */
  readonly book: HintBook;
  readonly delivery: Delivery;
  readonly clock: Clock;
  readonly random: Pick<Random, 'next'>;
  readonly log: Log;
  readonly sets: Pick<ReplicaSets, 'byIdentity' | 'hintWindowMsMin' | 'mayBeReplaced' | 'self' | 'successorOf'>;
  /** Whether a node is probably reachable. */
  readonly isThere: (node: string) => boolean;
}

const expiryMs = 60_000;

export class Handoff {
  readonly #options: HandoffOptions;
  /** By owner: cancels the next try. */
  readonly #tries = new Map<string, () => void>();
  readonly #expiry: BackgroundTask;
  #waiting: Hint[] = [];
  #work: Promise<void> = Promise.resolve();

  constructor(options: HandoffOptions) {
    this.#options = options;
    this.#expiry = new BackgroundTask({
      clock: options.clock,
      run: () => options.store.expire(this.#windows()),
      onFailure: (error) => this.#report(error),
      pace: { afterMs: expiryMs },
    });
  }

  /** Schedules deliveries, also of hints from before a restart. */
  start(): void {
    for (const owner of this.#options.book.backlogs().keys()) this.#tryWhenDue(owner);
    this.#expiry.start();
  }

  async close(): Promise<void> {
    const expiring = this.#expiry.close();
    for (const cancel of this.#tries.values()) cancel();
    void this.#guarded(() => this.#keepWaiting());
    await Promise.all([expiring, this.#work]);
  }

  /** Stores the hints a moment later, in one commit with others. No write waits for this. */
  keep(owner: string, set: ReplicaSet, revisions: readonly WholeRevision[]): void {
    // The store closes next. Anti-entropy brings the owner a write that was still open.
    if (this.#expiry.isClosed) return;
    if (this.#waiting.length === 0) atTurnEnd(() => void this.#guarded(() => this.#keepWaiting()));
    for (const { id, revision } of revisions) this.#waiting.push(hintFor(owner, set, id, revision));
  }

  /** Stores hints and resolves once they are durable, for a caller that counts them as copies. @throws TercetError */
  async keepNow(hints: readonly Hint[]): Promise<'stored' | 'refused'> {
    const kept = await this.#options.store.add(hints);
    for (const { owner } of hints) this.#tryWhenDue(owner);
    return kept;
  }

  /** Schedules a delivery at once, since the node is reachable again. */
  back(owner: string): void {
    this.#options.book.ownerIsBack(owner);
    this.#tryWhenDue(owner);
  }

  async #keepWaiting(): Promise<void> {
    const hints = this.#waiting;
    this.#waiting = [];
    if (hints.length > 0) await this.keepNow(hints);
  }

  #windows(): HintWindows {
    const { sets } = this.#options;
    return {
      windowMsOf: (identity) => sets.byIdentity(identity)?.settings.hintWindowMs,
      windowMsMin: sets.hintWindowMsMin,
    };
  }

  #tryWhenDue(owner: string): void {
    const { book, clock } = this.#options;
    const dueMs = book.dueAt(owner);
    this.#tries.get(owner)?.();
    this.#tries.delete(owner);
    if (dueMs === undefined || this.#expiry.isClosed) return;
    const delayMs = Math.max(0, dueMs - clock.monotonic());
    this.#tries.set(
      owner,
      clock.after(delayMs, () => this.#bring(owner)),
    );
  }

  #bring(owner: string): void {
    const { book, clock, isThere } = this.#options;
    if (!book.begin(owner, clock.monotonic())) return this.#tryWhenDue(owner);
    void this.#guarded(async () => {
      try {
        await this.#handOn(owner);
        if (isThere(owner)) await this.#bringAll(owner);
        else book.failed(owner, this.#moment());
      } catch (error) {
        book.failed(owner, this.#moment());
        throw error;
      }
    }).finally(() => this.#tryWhenDue(owner));
  }

  /**
   * Moves hints to the node that took the owner's place. If that is this node, they are dropped: it has the revisions already.
   */
  async #handOn(owner: string): Promise<void> {
    const { sets, store } = this.#options;
    const successorOf = ({ identity }: Pick<Hint, 'identity'>) => sets.successorOf(identity, owner);
    if (!sets.mayBeReplaced(owner)) return;
    for await (const hints of store.ofOwner(owner)) {
      const moving = hints.filter((hint) => successorOf(hint) !== undefined);
      const others = moving
        .map((hint): Hint => ({ ...hint, owner: successorOf(hint) ?? owner }))
        .filter((hint) => hint.owner !== sets.self);
      // Hints for which there is no room stay under the old owner, and the next try moves them.
      if (others.length > 0 && (await this.keepNow(others)) === 'refused') return;
      await store.remove(moving, 'handed_on');
    }
  }

  /** Expects a batch under way in the book, and keeps one under way at every `await`. */
  async #bringAll(owner: string): Promise<void> {
    const { book, clock, store } = this.#options;
    let isAny = false;
    for await (const hints of store.ofOwner(owner)) {
      let left = hints;
      while (left.length > 0) {
        const taken = this.#expiry.isClosed ? 0 : await this.#bringBatch(owner, left);
        if (taken === 0) return book.failed(owner, this.#moment());
        left = left.slice(taken);
        isAny = true;
        book.delivered(owner);
        if (!book.begin(owner, clock.monotonic())) return;
      }
    }
    // Hints that were stored meanwhile are due at once. If the store has no hint although the book counts some, the next try
    // waits.
    if (isAny) book.delivered(owner);
    else book.failed(owner, this.#moment());
  }

  /** Sends the oldest of these hints as one batch. Resolves with how many hints are done; 0: the owner did not take them. */
  async #bringBatch(owner: string, hints: readonly StoredHint[]): Promise<number> {
    const { book, delivery, sets, store } = this.#options;
    const windows = this.#windows();
    const loaded: (readonly WholeRevision[])[] = [];
    const taken = book.batchLength(this.#sizes(hints, windows, loaded));
    const batch = hints.slice(0, taken);
    await store.removeEnded(batch, windows);
    const identities = new Set(batch.map((hint) => hint.identity));
    const outcomes = await Promise.all(
      [...identities].map(async (identity) => {
        const its = batch.filter((hint) => hint.identity === identity);
        const set = sets.byIdentity(identity);
        const revisions = loaded.flatMap((its, at) => (batch[at]?.identity === identity ? its : []));
        const kind = await new Promise<DeliveryOutcome>((resolve) => {
          if (set === undefined || revisions.length === 0) resolve('durable');
          // The parcel names the owner it is for, because the sender of a hint may be no owner itself.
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
  *#sizes(hints: readonly StoredHint[], windows: HintWindows, loaded: (readonly WholeRevision[])[]): Iterable<number> {
    const { sets, store } = this.#options;
    const seen = new Set<string>();
    for (const hint of hints) {
      const set = store.endOf(hint, windows) === undefined ? sets.byIdentity(hint.identity) : undefined;
      const found = set === undefined ? [] : wholeDocument(committedOf(set.database), hint.id, [hint.revision]);
      // Several hints of one document often lead to the same revision by now.
      const news = found.filter(({ revision }) => !seen.has(`${hint.identity} ${hint.id} ${revision}`));
      for (const { revision } of news) seen.add(`${hint.identity} ${hint.id} ${revision}`);
      loaded.push(news);
      yield bytesOf(news);
    }
  }

  #moment() {
    const { clock, random } = this.#options;
    return { nowMs: clock.monotonic(), random: random.next() };
  }

  /** Runs work in the background and logs its errors for the operator. */
  #guarded(work: () => Promise<void>): Promise<void> {
    const guarded = work().catch((error: unknown) => this.#report(error));
    this.#work = Promise.all([this.#work, guarded]).then(() => undefined);
    return guarded;
  }

  #report(error: unknown): void {
    const level = error instanceof TercetError ? 'warn' : 'error';
    this.#options.log[level]({ err: error }, 'hints for other nodes cannot be kept or brought');
  }
}

export function hintFor(
  owner: string,
  { database, identity }: Pick<ReplicaSet, 'database' | 'identity'>,
  id: string,
  revision: string,
): Hint {
  return { owner, database: database.name, identity, id, revision };
}
