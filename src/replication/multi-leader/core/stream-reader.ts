/**
 * The pure state machine by which a multi-leader node pulls the changes of all databases from another leader.
 * `MultiLeaderReplicationStream` and the simulator drive it. One request is open at the source, however many databases there are:
 *
 *     reader                                      source
 *     updates since my position? ───────────────► waits until a database changes
 *     writes 42 to notes      ◄────────────────── notes ends at 42, with the change after 41; photos ends at 9,000
 *     photos since 200?       ──────────────────►
 *     writes, reads on        ◄────────────────── a batch: 201 to 700
 *
 * The position only says which databases to look at. Each replica has a checkpoint that says how much it has, and that is lost
 * together with the replica. So a reader without a position hears of all databases once, and a replica without a checkpoint compares
 * all revisions once.
 *
 * 1. A database of which the source has told more than is committed here is at work, waits for a slot, or waits for a retry.
 * 2. Results of work for a replica never count for the replica that replaced it.
 * 3. Databases take turns, and each holds only a few batches. The next request for updates waits for none of them.
 * 4. A database without changes or missing documents causes no effect after its first update.
 * 5. A document that a batch has skipped is missing until a recheck finds that the replica has it, or that the source lacks it.
 *    Rechecks run beside the batches, in rounds with growing pauses.
 *
 * Left out: the places of one database (database-copy-state.ts), the source's end (changed-database-list.ts), and revisions (../stream/).
 */

import { assert } from '../../../core/errors/errors.ts';
import type { MultiLeaderCopyProgress, MultiLeaderRevisionCounts } from '../../../core/replication/stream-progress.ts';
import { countMissingDocuments, type MissingDocument } from '../../replicator/core/missing-documents.ts';
import { type BufferedChangeBatch, DatabasePullState, zeroMultiLeaderRevisionCounts } from './database-copy-state.ts';
import type {
  ChangeBatchSizeClass,
  ChangedDatabasesCursor,
  ChangeFeedBatch,
  FeedUpdatesResponse,
  MissingStreamDocuments,
  MultiLeaderStreamCheckpoint,
  MultiLeaderStreamEffect,
  MultiLeaderStreamEvent,
  MultiLeaderStreamPacing,
  MultiLeaderStreamTimer,
  SourceFeedCursor,
} from './stream-model.ts';

export interface MultiLeaderStreamReaderOptions {
  readonly pace: MultiLeaderStreamPacing;
  /** The checkpoint in the replica here; undefined: there is no replica. */
  readonly checkpointOf: (database: string) => MultiLeaderStreamCheckpoint | undefined;
}

type Task<Rows> = { readonly copy: DatabasePullState<Rows> } & (
  | { readonly kind: 'read' | 'write'; readonly holds: ChangeBatchSizeClass }
  | { readonly kind: 'save'; readonly reach: SourceFeedCursor | undefined }
  | { readonly kind: 'recheck' }
);

type TaskResult<Rows> = Extract<MultiLeaderStreamEvent<Rows>, { readonly task: number }>;

export class MultiLeaderStreamReader<Rows> {
  readonly #options: MultiLeaderStreamReaderOptions;
  readonly #copies = new Map<string, DatabasePullState<Rows>>();
  readonly #incomplete = new Set<string>();
  readonly #tasks = new Map<number, Task<Rows>>();
  readonly #batchSlotsUsed: Record<ChangeBatchSizeClass, number> = { carried: 0, short: 0, long: 0 };
  readonly #timers = new Set<MultiLeaderStreamTimer>();
  /** Queues: a set keeps the order in which its items came. */
  readonly #toRead = new Set<DatabasePullState<Rows>>();
  readonly #toRetry = new Set<DatabasePullState<Rows>>();
  readonly #toSaveLater = new Set<DatabasePullState<Rows>>();
  readonly #toSave = new Set<DatabasePullState<Rows>>();
  readonly #toRecheck = new Set<DatabasePullState<Rows>>();
  readonly #withMissing = new Set<DatabasePullState<Rows>>();
  #saves = 0;
  #rechecks = 0;
  /** The rounds of rechecks since nothing was missing. */
  #recheckRounds = 0;
  #lastTask = 0;
  #position: ChangedDatabasesCursor | undefined;
  /** Why the last request for updates failed, and how many failed in a row. */
  #updatesFailure: { readonly reason: string; readonly count: number } | undefined;
  /** Since when the source may have changes of which it has not told. */
  #unsureSince: number | undefined;
  #now: number;
  #effects: MultiLeaderStreamEffect<Rows>[] = [];

  /** @param now milliseconds of a clock that never goes back, as in all methods */
  constructor(options: MultiLeaderStreamReaderOptions, now: number) {
    this.#options = options;
    this.#now = now;
    this.#unsureSince = now;
  }

  step(event: MultiLeaderStreamEvent<Rows>, now: number): readonly MultiLeaderStreamEffect<Rows>[] {
    this.#now = now;
    this.#effects = [];
    this.#record(event);
    this.#beginReads();
    this.#beginSaves();
    this.#beginRechecks();
    const { retryMs, saveMs } = this.#options.pace;
    if (this.#toSaveLater.size > 0) this.#scheduleTimer('save', saveMs);
    if (this.#toRetry.size > 0) this.#scheduleTimer('retry', retryMs);
    return this.#effects;
  }

  progress(database: string, now: number): MultiLeaderCopyProgress {
    const copy = this.#copies.get(database);
    const isSure = this.#unsureSince === undefined;
    const confirmed = isSure && copy?.isConfirmed === true ? copy : undefined;
    return {
      read: confirmed?.received?.sequence,
      through: confirmed?.committed?.sequence,
      saved: confirmed?.saved?.sequence,
      pending: isSure ? (copy?.pending ?? 0) : undefined,
      lagMs: now - Math.min(this.#unsureSince ?? now, copy?.behindSince ?? now),
      error: this.#updatesFailure?.reason ?? copy?.error,
      counts: copy?.counts ?? zeroMultiLeaderRevisionCounts,
    };
  }

  /** The databases whose replicas are known to lack something of the source. */
  get incomplete(): ReadonlySet<string> {
    return this.#incomplete;
  }

  countMissing(): number {
    return [...this.#withMissing].reduce((sum, { missing }) => sum + countMissingDocuments(missing), 0);
  }

  /** The missing documents of a database, and how their recheck stands. Undefined: none is missing. */
  missingOf(database: string): MissingStreamDocuments | undefined {
    const copy = this.#copies.get(database);
    if (copy?.missing === undefined) return undefined;
    const isRechecking = copy.isRechecking || this.#toRecheck.has(copy);
    return { missing: copy.missing, isRechecking, recheckFailure: copy.recheckFailure };
  }

  get position(): ChangedDatabasesCursor | undefined {
    return this.#position;
  }

  copyOf(database: string): DatabasePullState<Rows> | undefined {
    return this.#copies.get(database);
  }

  #record(event: MultiLeaderStreamEvent<Rows>): void {
    switch (event.kind) {
      case 'start':
        this.#requestUpdates();
        return;
      case 'woken':
        this.#onTimer(event.timer);
        return;
      case 'news':
        this.#receiveUpdates(event.news);
        return;
      case 'no_news':
        this.#onUpdatesFailed(event.reason);
        return;
      case 'replaced':
        this.#replace(event.database);
        return;
      case 'recheck_wanted':
        this.#queueRecheck(this.#copies.get(event.database));
        return;
      default:
        this.#finish(event);
    }
  }

  #requestUpdates(): void {
    const request = { position: this.#position, mayWait: this.#unsureSince === undefined };
    this.#effects.push({ kind: 'ask', request });
  }

  #onTimer(timer: MultiLeaderStreamTimer): void {
    this.#timers.delete(timer);
    if (timer === 'ask') this.#requestUpdates();
    else if (timer === 'retry') this.#retry(this.#options.pace.batchesMax.short);
    else if (timer === 'recheck') this.#queueRecheckRound();
    else {
      for (const copy of this.#toSaveLater) this.#toSave.add(copy);
      this.#toSaveLater.clear();
    }
  }

  #receiveUpdates({ databases, hasBodies, hasMore, position }: FeedUpdatesResponse<Rows>): void {
    if (this.#updatesFailure !== undefined) this.#retry(this.#toRetry.size);
    if (position.run !== this.#position?.run) this.#unsureSince ??= this.#now;
    this.#updatesFailure = undefined;
    this.#position = position;
    for (const update of databases) {
      const known = this.#copies.get(update.database);
      const copy = known ?? this.#open(update.database);
      if (copy === undefined) continue;
      copy.receiveUpdate(update);
      this.#decide(copy);
      if (known === undefined && !copy.isBehind) this.#notifyReached(copy);
    }
    if (!hasMore) this.#unsureSince = undefined;
    const { longRestMs, restMs } = this.#options.pace;
    if (hasMore || databases.length === 0) this.#requestUpdates();
    else this.#scheduleTimer('ask', hasBodies ? restMs : longRestMs);
  }

  #onUpdatesFailed(reason: string): void {
    const { restMs, retryMs } = this.#options.pace;
    const count = (this.#updatesFailure?.count ?? 0) + 1;
    this.#updatesFailure = { reason, count };
    this.#unsureSince ??= this.#now;
    this.#scheduleTimer('ask', Math.min(retryMs, restMs * count * count));
  }

  #open(database: string): DatabasePullState<Rows> | undefined {
    const checkpoint = this.#options.checkpointOf(database);
    if (checkpoint === undefined) return undefined;
    const copy = new DatabasePullState<Rows>(database, checkpoint);
    this.#copies.set(database, copy);
    return copy;
  }

  #replace(database: string): void {
    const former = this.#copies.get(database);
    if (former !== undefined) {
      this.#abandon(former);
      this.#copies.delete(database);
      this.#incomplete.delete(database);
      for (const queue of [
        this.#toRead,
        this.#toRetry,
        this.#toSaveLater,
        this.#toSave,
        this.#toRecheck,
        this.#withMissing,
      ])
        queue.delete(former);
    }
    // The source may have told of the database before this replica was here, and does not tell again.
    const copy = this.#position && this.#open(database);
    if (copy === undefined) return;
    copy.mustRead = true;
    this.#decide(copy);
  }

  #finish(result: TaskResult<Rows>): void {
    const task = this.#tasks.get(result.task);
    assert(task !== undefined, 'a task has one result');
    this.#tasks.delete(result.task);
    if (task.kind === 'save') this.#saves -= 1;
    else if (task.kind === 'recheck') this.#rechecks -= 1;
    else this.#batchSlotsUsed[task.holds] -= 1;
    const { copy } = task;
    if (this.#copies.get(copy.database) !== copy) return; // Invariant 2.
    if (task.kind === 'read') {
      if (copy.reading !== result.task) return;
      copy.reading = undefined;
    }
    if (task.kind === 'recheck') this.#onRechecked(copy, result);
    else if (result.kind === 'failed') this.#fail(task, result.reason);
    else if (task.kind === 'save') copy.saved = task.reach;
    else if (result.kind === 'read') this.#onBatchRead(copy, result.batch, task.holds);
    else if (result.kind === 'written') this.#onBatchWritten(copy, result.counts, result.skipped);
    this.#decide(copy);
  }

  #onBatchRead(
    copy: DatabasePullState<Rows>,
    batch: ChangeFeedBatch<Rows> | undefined,
    kind: ChangeBatchSizeClass,
  ): void {
    // A source without the database will tell when it gets one.
    if (batch === undefined) copy.error = undefined;
    else this.#receive(copy, { batch, kind });
  }

  #receive(copy: DatabasePullState<Rows>, buffered: BufferedChangeBatch<Rows>): void {
    this.#batchSlotsUsed[buffered.kind] += 1;
    copy.receive(buffered);
    if (copy.batches.length === 1) this.#writeNext(copy);
  }

  #writeNext(copy: DatabasePullState<Rows>): void {
    const [next] = copy.batches;
    if (next === undefined) return;
    const task = this.#begin({ kind: 'write', copy, holds: next.kind });
    const purgesAfter = copy.committed?.purges;
    this.#effects.push({ kind: 'write', task, database: copy.database, batch: next.batch, purgesAfter });
  }

  #onBatchWritten(
    copy: DatabasePullState<Rows>,
    counts: MultiLeaderRevisionCounts,
    skipped: readonly MissingDocument[],
  ): void {
    copy.commit(counts, skipped);
    if (copy.error !== undefined && !this.#toRetry.has(copy)) {
      copy.error = undefined;
      // Many databases fail for one cause, such as a full disk. Few of them try again, until some succeed.
      this.#retry(2);
    }
    if (copy.committed?.place !== 0) this.#toSaveLater.add(copy);
    this.#notifyReached(copy);
    this.#writeNext(copy);
  }

  /** A recheck that fails does not hold up the batches. The next round repeats it. */
  #onRechecked(copy: DatabasePullState<Rows>, result: TaskResult<Rows>): void {
    const before = countMissingDocuments(copy.missing);
    if (result.kind === 'rechecked') copy.finishRecheck(result);
    else if (result.kind === 'failed') copy.failRecheck(result.reason);
    if (countMissingDocuments(copy.missing) === before) return;
    this.#toSaveLater.add(copy);
    this.#notifyReached(copy);
  }

  #notifyReached({ committed, database, missing }: DatabasePullState<Rows>): void {
    if (committed === undefined || committed.place === 0 || missing !== undefined) return;
    this.#effects.push({ kind: 'reached', database, sequence: committed.sequence, entry: committed.entry });
  }

  #fail({ copy, kind }: Task<Rows>, reason: string): void {
    if (kind === 'write') this.#abandon(copy);
    copy.error = reason;
    this.#toRetry.add(copy);
  }

  /** The task that writes the first batch gives the slot of that one back. */
  #abandon(copy: DatabasePullState<Rows>): void {
    for (const { kind } of copy.batches.slice(1)) this.#batchSlotsUsed[kind] -= 1;
    copy.abandon();
  }

  #retry(count: number): void {
    let left = count;
    for (const copy of this.#toRetry) {
      if (left-- === 0) return;
      this.#toRetry.delete(copy);
      this.#decide(copy);
    }
  }

  /** Decides what follows for one database (invariant 1). */
  #decide(copy: DatabasePullState<Rows>): void {
    const { batchesMax, batchesOfOneMax } = this.#options.pace;
    const hasFailed = this.#toRetry.has(copy);
    const mayReceive = () => !hasFailed && copy.reading === undefined && copy.batches.length < batchesOfOneMax;
    copy.mustRead ||= hasFailed;
    const batch = copy.takeUpdateBatch();
    if (batch !== undefined && mayReceive() && this.#batchSlotsUsed.carried < batchesMax.carried)
      this.#receive(copy, { batch, kind: 'carried' });
    if (copy.mustRead && mayReceive()) this.#toRead.add(copy);
    else this.#toRead.delete(copy);
    copy.behindSince = copy.isBehind ? (copy.behindSince ?? this.#unsureSince ?? this.#now) : undefined;
    if (copy.isBehind || copy.missing !== undefined) this.#incomplete.add(copy.database);
    else this.#incomplete.delete(copy.database);
    if (copy.missing !== undefined) this.#withMissing.add(copy);
    else for (const set of [this.#withMissing, this.#toRecheck]) set.delete(copy);
  }

  #beginReads(): void {
    const { batchesMax } = this.#options.pace;
    if (this.#updatesFailure !== undefined) return;
    for (const copy of this.#toRead) {
      const size = copy.isFarBehind && this.#batchSlotsUsed.long < batchesMax.long ? 'long' : 'short';
      if (this.#batchSlotsUsed[size] >= batchesMax[size]) return;
      this.#toRead.delete(copy);
      // A database holds one short batch at most, and asks again when its next batch is written (invariant 3).
      if (size === 'short' && copy.batches.some(({ kind }) => kind === size)) continue;
      this.#batchSlotsUsed[size] += 1;
      const task = this.#begin({ kind: 'read', copy, holds: size });
      copy.reading = task;
      copy.mustRead = false;
      const { database, received: since, wantsBodies } = copy;
      this.#effects.push({ kind: 'read', task, request: { database, since, size, wantsBodies } });
    }
  }

  #beginSaves(): void {
    for (const copy of this.#toSave) {
      if (this.#saves >= this.#options.pace.savesMax) return;
      this.#toSave.delete(copy);
      this.#saves += 1;
      const { committed: reach, database, missing } = copy;
      const task = this.#begin({ kind: 'save', copy, reach });
      this.#effects.push({
        kind: 'save',
        task,
        database,
        checkpoint: { reach, passedOver: countMissingDocuments(missing) },
      });
    }
  }

  #queueRecheckRound(): void {
    this.#recheckRounds += 1;
    // A recheck reads to the end of the feed, and would copy a large backlog a second time.
    for (const copy of this.#withMissing) if (!copy.isFarBehind) this.#queueRecheck(copy);
  }

  #queueRecheck(copy: DatabasePullState<Rows> | undefined): void {
    if (copy?.missing !== undefined && !copy.isRechecking) this.#toRecheck.add(copy);
  }

  /** The pause before a round begins when the last round has ended (invariant 5). */
  #beginRechecks(): void {
    const {
      recheckBackOff: { firstMs, maxMs },
      rechecksMax,
    } = this.#options.pace;
    if (this.#withMissing.size === 0) this.#recheckRounds = 0;
    else if (this.#toRecheck.size + this.#rechecks === 0)
      this.#scheduleTimer('recheck', Math.min(maxMs, firstMs * 2 ** this.#recheckRounds));
    for (const copy of this.#toRecheck) {
      if (this.#updatesFailure !== undefined || this.#rechecks >= rechecksMax) return;
      this.#toRecheck.delete(copy);
      this.#rechecks += 1;
      const task = this.#begin({ kind: 'recheck', copy });
      this.#effects.push({ kind: 'recheck', task, database: copy.database, ids: copy.beginRecheck() });
    }
  }

  #begin(task: Task<Rows>): number {
    this.#lastTask += 1;
    this.#tasks.set(this.#lastTask, task);
    return this.#lastTask;
  }

  #scheduleTimer(timer: MultiLeaderStreamTimer, delayMs: number): void {
    if (this.#timers.has(timer)) return;
    this.#timers.add(timer);
    this.#effects.push({ kind: 'wake', timer, delayMs });
  }
}
