/**
 * Decides when the databases of a node give space back, so that nobody has to ask for it. `Databases` has one queue, and
 * the node starts it. It has no timer while there is nothing to free.
 *
 * **Old bodies** serve merges, undo and `?rev=`, so they stay while the node is within its budget. Above it, the databases
 * with the most are compacted until a quarter of the budget is free. A database is compacted earlier when it has more than
 * an eighth of the budget and more than its documents, so a busy one does not cost the quiet ones their history. The
 * sums come from the counters of the databases.
 *
 * **Attachment contents** go an hour after their last leaf, whatever the budget is (unnamed-contents.ts). A log may still
 * bring an entry that names a content, and each replica sweeps at its own time. Two rules keep such entries valid:
 *
 * 1. A replica sweeps only after it has applied all entries that were acknowledged by the end of the hour.
 * 2. A leader logs a content again if no leaf names it and it is no fresh upload (log/writes/raft-log-write-path.ts).
 *
 * Leaders of older releases break rule 2. A replica that lacks a content then fetches the database (log/damaged-replica-refetcher.ts).
 */

import { TercetError } from '../../../core/errors/errors.ts';
import { BackgroundTask } from '../../../core/runtime/background-task.ts';
import { forEachConcurrently } from '../../../core/runtime/bounded-concurrency.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import { contentReferenceKeyRange, surveysQueuedKey } from '../../store/keys.ts';
import type { StoreOperation } from '../../store/store.ts';
import type { Database } from '../database.ts';
import type { Databases, DatabasesContext } from '../databases.ts';
import { deleteContentReferences } from './content-references.ts';
import { RangeReclaimer } from './range-reclaimer.ts';
import type { PeerLeavesFetcher } from './stemmed-sweep.ts';
import { UnnamedContents } from './unnamed-contents.ts';

export interface CompactionRules {
  /** The bytes of old bodies that all databases may keep together. */
  readonly oldRevisionsBytesMax: number;
  /** Whether every node that may lead a log keeps rule 2. */
  readonly doAllLeadersLogContents: () => Promise<boolean>;
  readonly fetchPeerLeaves?: PeerLeavesFetcher;
}

const databasesAtOnce = 2;
const keptPartOfBudget = 3 / 4;
const databasePartOfBudget = 1 / 8;
/** After a compaction that failed, or that a backup or a switch holds up. */
const retryMs = 60_000;
/** Contents that become due within this time share a round. */
const roundIntervalMs = 600_000;
const barrierRetryMs = 5_000;
/** After the machines were suspended, the hour is over at once, although the entry that names a content is on its way. */
const inFlightMs = 1_000;
const never = Number.POSITIVE_INFINITY;

export class CompactionQueue {
  readonly unnamed: UnnamedContents;
  readonly reclaimer: RangeReclaimer;
  /** No node answers before the start. */
  readonly fetchPeerLeaves: PeerLeavesFetcher = async (...request) => this.#rules?.fetchPeerLeaves?.(...request);
  readonly #context: DatabasesContext;
  readonly #databases: Databases;
  readonly #compacting: BackgroundTask;
  readonly #sweeping: BackgroundTask;
  readonly #namesByNumber = new Map<number, string>();
  /** By name, for the databases that have old bodies. */
  readonly #superseded = new Map<string, number>();
  #supersededBytes = 0;
  /** Undefined until the start. */
  #rules: CompactionRules | undefined;
  #sweepAtMs = never;
  #restsUntilMs = 0;

  constructor(context: DatabasesContext, databases: Databases) {
    const { clock, onBackgroundFailure } = context;
    const onFailure = (cause: unknown) => onBackgroundFailure('compaction', cause);
    const backoff = { firstMs: retryMs, holdsWakes: true };
    const pace = () =>
      this.#sweepAtMs === never ? undefined : { afterMs: Math.max(this.#sweepAtMs - clock.monotonic(), 0) };
    this.#context = context;
    this.#databases = databases;
    this.#compacting = new BackgroundTask({ clock, run: () => this.#compactLargest(), onFailure, backoff });
    this.#sweeping = new BackgroundTask({ clock, run: () => this.#sweepDue(), onFailure, backoff, pace });
    this.reclaimer = new RangeReclaimer(context);
    this.unnamed = new UnnamedContents(clock, (atMs) => this.#sweepAt(atMs));
  }

  /** About what old bodies and contents without a name take on this node, before compression. */
  get reclaimableBytes(): number {
    return this.#supersededBytes + this.unnamed.bytes;
  }

  /** The databases must be open. */
  start(rules: CompactionRules): void {
    this.#databases.follow((name) => {
      if (this.#databases.has(name)) this.#namesByNumber.set(this.#databases.numberOf(name), name);
      this.#count(name);
    });
    this.#databases.onCommit((name) => this.#count(name));
    this.#surveyDataOfEarlierRelease();
    this.#rules = rules;
    this.#compacting.wake();
    this.#sweeping.start();
    this.reclaimer.start();
  }

  /** Resolves when no work is left. Retire the databases before waiting for that. */
  async close(): Promise<void> {
    await Promise.all([this.#compacting.close(), this.#sweeping.close(), this.reclaimer.close()]);
  }

  /** Deletes the notes about the records under a number, which belong to no database any more. */
  async forget(number: number): Promise<void> {
    const hadIndex = await deleteContentReferences(this.#context.store, number);
    const deletions = [...this.unnamed.of(number).keys()].flatMap((name) => this.unnamed.remove(number, name));
    this.#namesByNumber.delete(number);
    await this.reclaimer.reclaimLater(hadIndex ? [contentReferenceKeyRange(number)] : [], deletions);
  }

  #surveyDataOfEarlierRelease(): void {
    const { onBackgroundFailure, store } = this.#context;
    if (readUnlessDamaged(() => store.get(surveysQueuedKey)) !== undefined) return;
    const surveys = [...this.#namesByNumber.keys()].map((number) => this.unnamed.add(number, 'survey'));
    const done: StoreOperation = { kind: 'put', key: surveysQueuedKey, value: new Uint8Array(0) };
    // A node with a full disk must start too.
    store.commit([...surveys, done]).catch((cause) => onBackgroundFailure('planning compactions', cause));
  }

  // --- old bodies

  #count(name: string): void {
    const database = this.#databases.has(name) ? this.#databases.get(name) : undefined;
    const bytes = database?.counters.supersededBytes ?? 0;
    const addedBytes = bytes - (this.#superseded.get(name) ?? 0);
    if (addedBytes === 0) return;
    this.#supersededBytes += addedBytes;
    if (bytes === 0) this.#superseded.delete(name);
    else this.#superseded.set(name, bytes);
    if (database !== undefined && (this.#excessBytes() > 0 || this.#hasMoreThanItsPart(database)))
      this.#compacting.wake();
  }

  get #budgetBytes(): number {
    return this.#rules?.oldRevisionsBytesMax ?? never;
  }

  #excessBytes(): number {
    const isOver = this.#supersededBytes > this.#budgetBytes;
    return isOver ? this.#supersededBytes - this.#budgetBytes * keptPartOfBudget : 0;
  }

  #hasMoreThanItsPart({ counters }: Database): boolean {
    return counters.supersededBytes > Math.max(this.#budgetBytes * databasePartOfBudget, counters.bodyBytes);
  }

  async #compactLargest(): Promise<'at_once' | undefined> {
    let excessBytes = this.#excessBytes();
    const due: Database[] = [];
    for (const [name, bytes] of [...this.#superseded].sort((a, b) => b[1] - a[1])) {
      const database = this.#databases.get(name);
      if (excessBytes <= 0 && !this.#hasMoreThanItsPart(database)) continue;
      due.push(database);
      excessBytes -= bytes;
    }
    if (due.length === 0) return undefined;
    let isHeldUp = false;
    await forEachConcurrently(due, databasesAtOnce, async (database) => {
      if (this.#compacting.isClosed || !(await database.compactor.compactBodies())) isHeldUp = true;
    });
    if (isHeldUp) await this.#compacting.pause(retryMs);
    return 'at_once';
  }

  // --- contents

  #sweepAt(dueAtMs: number): void {
    const atMs = Math.max(dueAtMs, this.#restsUntilMs);
    if (atMs >= this.#sweepAtMs) return;
    this.#sweepAtMs = atMs;
    if (this.#rules !== undefined) this.#sweeping.start();
  }

  async #sweepDue(): Promise<void> {
    const { clock } = this.#context;
    const nowMs = clock.monotonic();
    const due = this.unnamed.numbers().filter((number) => this.#firstDueAtMs(number) <= nowMs);
    const round: SweepRound = { nowMs, barriers: new Map(), isBehind: false };
    if (due.length > 0) {
      await this.#sweeping.pause(inFlightMs);
      await this.#databases.exchanged();
      due.sort((a, b) => this.unnamed.bytesOf(b) - this.unnamed.bytesOf(a));
      await forEachConcurrently(due, databasesAtOnce, (number) => this.#sweep(number, round));
      this.#restsUntilMs = round.isBehind ? clock.monotonic() + barrierRetryMs : nowMs + roundIntervalMs;
    }
    this.#sweepAtMs = never;
    for (const number of this.unnamed.numbers()) this.#sweepAt(this.#firstDueAtMs(number));
  }

  #firstDueAtMs(number: number): number {
    let atMs = never;
    for (const { dueAtMs } of this.unnamed.of(number).values()) atMs = Math.min(atMs, dueAtMs);
    return atMs;
  }

  async #sweep(number: number, round: SweepRound): Promise<void> {
    if (this.#sweeping.isClosed) return;
    const name = this.#namesByNumber.get(number);
    if (name === undefined || !this.#databases.has(name) || this.#databases.numberOf(name) !== number) {
      // The records of a database that is gone are swept as a whole, as soon as no backup reads them.
      if (name === undefined) await this.forget(number);
      return;
    }
    const database = this.#databases.get(name);
    if (this.unnamed.of(number).has('survey') && !(await database.compactor.survey())) return;
    if (this.#firstDueAtMs(number) > round.nowMs) return;
    if (!database.isLogged || (await this.#passBarrier(database, round))) await database.compactor.sweep(round.nowMs);
  }

  /** Rule 1. The databases of one log share a barrier. */
  #passBarrier(database: Database, round: SweepRound): Promise<boolean> {
    const pass = async () => {
      if ((await this.#rules?.doAllLeadersLogContents()) !== true) return false;
      try {
        await database.ensureFullCommit();
        return true;
      } catch (error) {
        if (!(error instanceof TercetError)) throw error;
        round.isBehind = true;
        return false;
      }
    };
    const { region } = this.#databases.replication(database.name);
    if (!round.barriers.has(region)) round.barriers.set(region, pass());
    return round.barriers.get(region)!;
  }
}

interface SweepRound {
  readonly nowMs: number;
  /** By the region of a log; undefined is the cluster's log. */
  readonly barriers: Map<string | undefined, Promise<boolean>>;
  /** No leader has confirmed that this node has all entries. */
  isBehind: boolean;
}
