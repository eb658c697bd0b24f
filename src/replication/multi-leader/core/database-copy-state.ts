/**
 * Tracks how far one multi-leader database has been copied from another leader, and what it needs next.
 * `MultiLeaderStreamReader` keeps one for each database of its stream.
 *
 *     the source's feed   ───────┬─────────────┬─────────────┬─────────────┤
 *                              saved       committed      received        end
 *                                              └── batches ──┘
 *
 * 1. The batches follow `committed` and each other without a gap, or begin at the start of the feed.
 * 2. `committed` moves only over a batch that is committed here, so the replica has everything up to it, but for `missing`.
 * 3. A document leaves `missing` only by a recheck in a feed that has all of `committed`, or when the feed is read from its start.
 */

import { assert } from '../../../core/errors/errors.ts';
import type { FeedPosition } from '../../../core/replication/feed-position.ts';
import type { MultiLeaderRevisionCounts } from '../../../core/replication/stream-progress.ts';
import {
  type MissingDocument,
  type MissingDocuments,
  noMissingDocumentsAfter,
  undefinedIfNoneMissing,
  updateMissingDocuments,
} from '../../replicator/core/missing-documents.ts';
import type {
  ChangeBatchSizeClass,
  ChangeFeedBatch,
  DatabaseFeedUpdate,
  MultiLeaderStreamCheckpoint,
  SourceFeedCursor,
} from './stream-model.ts';

export interface BufferedChangeBatch<Rows> {
  readonly batch: ChangeFeedBatch<Rows>;
  readonly kind: ChangeBatchSizeClass;
}

export const zeroMultiLeaderRevisionCounts: MultiLeaderRevisionCounts = {
  checked: 0,
  missing: 0,
  written: 0,
  passedOver: 0,
};

/** A recheck always begins at the start of the feed. */
export const noMissingStreamDocuments = noMissingDocumentsAfter('0');

export class DatabasePullState<Rows> {
  readonly database: string;
  saved: SourceFeedCursor | undefined;
  committed: SourceFeedCursor | undefined;
  /** The first one is being written. */
  batches: readonly BufferedChangeBatch<Rows>[] = [];
  counts: MultiLeaderRevisionCounts;
  /** The documents that were skipped. A checkpoint only counts them, and the first recheck finds their ids again. */
  missing: MissingDocuments | undefined;
  /** Why the last recheck had no result. */
  recheckFailure: string | undefined;
  /** The task that reads the next batch. */
  reading: number | undefined;
  /** The source may have changes after `received`. */
  mustRead = false;
  /** Whether most revisions of the last batch were missing here. */
  wantsBodies = true;
  error: string | undefined;
  behindSince: number | undefined;
  /** The last update, until it is compared with `received`. */
  #update: DatabaseFeedUpdate<Rows> | undefined;
  /** The end of the source's feed, as last heard. */
  #end: FeedPosition | undefined;
  #pendingAfterReceived = 0;
  /** The running recheck: the end of the feed at its beginning, and the documents that batches have skipped since. */
  #recheck: { readonly end: FeedPosition; skipped: MissingDocuments } | undefined;

  constructor(database: string, { passedOver, reach }: MultiLeaderStreamCheckpoint) {
    this.database = database;
    this.saved = reach;
    this.committed = reach;
    this.counts = passedOver === 0 ? zeroMultiLeaderRevisionCounts : { ...zeroMultiLeaderRevisionCounts, passedOver };
    if (passedOver > 0) this.missing = { ...noMissingStreamDocuments, unnamed: passedOver };
  }

  get received(): SourceFeedCursor | undefined {
    return this.batches.at(-1)?.batch.reach ?? this.committed;
  }

  get endPlace(): number | undefined {
    return this.#end?.place;
  }

  get isBehind(): boolean {
    return this.mustRead || this.reading !== undefined || this.batches.length > 0;
  }

  get isRechecking(): boolean {
    return this.#recheck !== undefined;
  }

  /** Whether the last batch was cut off at its size, and came without a fault. */
  get isFarBehind(): boolean {
    return this.#pendingAfterReceived > 0 && this.error === undefined;
  }

  /** Whether `committed` is a place in the feed that the source has now. */
  get isConfirmed(): boolean {
    return this.#end !== undefined && this.committed !== undefined && areComparable(this.committed.end, this.#end);
  }

  get pending(): number {
    if (!this.isBehind || this.#end === undefined) return 0;
    const known = this.received?.end;
    const unread = this.#end.place - (known?.incarnation === this.#end.incarnation ? known.place : 0);
    const buffered = this.batches.reduce((sum, { batch }) => sum + batch.rowCount, 0);
    return buffered + this.#pendingAfterReceived + Math.max(0, unread);
  }

  receiveUpdate(update: DatabaseFeedUpdate<Rows>): void {
    this.#update = update;
    this.#end = update.end;
  }

  /**
   * Compares the last update with the changes that were received. Returns its batch if that continues them (invariant
   * 1). An update waits while a batch is being read, because that batch may be older than the update.
   */
  takeUpdateBatch(): ChangeFeedBatch<Rows> | undefined {
    if (this.#update === undefined || this.reading !== undefined) return undefined;
    const { batch, end, purges } = this.#update;
    this.#update = undefined;
    if (isAtEnd(this.received, end) && purges === this.received?.purges) return undefined;
    this.mustRead = true;
    return batch !== undefined && continues(batch, this.received) ? batch : undefined;
  }

  receive(buffered: BufferedChangeBatch<Rows>): void {
    const { after, pending, reach } = buffered.batch;
    assert(after <= (this.received?.place ?? 0), 'batches leave no gap (1)');
    this.batches = [...this.batches, buffered];
    this.mustRead = reach.place < reach.end.place;
    this.#end = this.#update?.end ?? reach.end;
    this.#pendingAfterReceived = pending;
  }

  /** The first batch is committed here. */
  commit(
    { checked, missing, passedOver, written }: MultiLeaderRevisionCounts,
    skipped: readonly MissingDocument[],
  ): void {
    const [first, ...rest] = this.batches;
    assert(first !== undefined, 'only a received batch is written (2)');
    const before = this.counts;
    this.batches = rest;
    this.committed = first.batch.reach;
    if (checked > 0) this.wantsBodies = 2 * missing >= checked;
    this.counts = {
      checked: before.checked + checked,
      missing: before.missing + missing,
      written: before.written + written,
      passedOver: before.passedOver + passedOver,
    };
    // A feed that is read from its start offers all revisions again.
    if (first.batch.after === 0) this.missing = undefined;
    if (skipped.length === 0) return;
    this.missing = updateMissingDocuments(this.missing ?? noMissingStreamDocuments, { skipped });
    if (this.#recheck !== undefined) this.#recheck.skipped = updateMissingDocuments(this.#recheck.skipped, { skipped });
  }

  /** Returns the ids to look at; undefined: all, because some missing documents have no name. */
  beginRecheck(): readonly string[] | undefined {
    assert(this.committed !== undefined && this.missing !== undefined, 'a recheck follows a skipped document');
    this.#recheck = { end: this.committed.end, skipped: noMissingStreamDocuments };
    return this.missing.unnamed === 0 ? this.missing.documents.map(({ id }) => id) : undefined;
  }

  finishRecheck({ end, missing }: { readonly end: FeedPosition; readonly missing: MissingDocuments }): void {
    assert(this.#recheck !== undefined, 'only a recheck that has begun ends');
    const { end: before, skipped } = this.#recheck;
    // An emptied node does not offer the documents, although its region may have them (invariant 3).
    if (!areComparable(before, end) || end.place < before.place)
      return this.failRecheck('the feed of the peer has changed');
    const found = { ...missing, unnamed: missing.unnamed + skipped.unnamed };
    this.missing = undefinedIfNoneMissing(updateMissingDocuments(found, { skipped: skipped.documents }));
    this.#recheck = undefined;
    this.recheckFailure = undefined;
  }

  failRecheck(reason: string): void {
    this.#recheck = undefined;
    this.recheckFailure = reason;
  }

  /** Goes back to `committed`. */
  abandon(): void {
    for (const { batch } of this.batches) this.#pendingAfterReceived += batch.rowCount;
    this.batches = [];
    this.reading = undefined;
  }
}

function isAtEnd(cursor: SourceFeedCursor | undefined, end: FeedPosition): boolean {
  if (cursor === undefined) return end.place === 0;
  return areComparable(cursor.end, end) && cursor.place === end.place && cursor.end.place === end.place;
}

function continues({ after, reach }: ChangeFeedBatch<unknown>, received: SourceFeedCursor | undefined): boolean {
  if (received === undefined || received.place === 0) return after === 0;
  const isLater = areComparable(received.end, reach.end) && received.end.place <= reach.end.place;
  return isLater && after <= received.place && received.place < reach.place;
}

/** Only the source can compare places of different chapters. */
function areComparable(one: FeedPosition, other: FeedPosition): boolean {
  return one.incarnation === other.incarnation && one.chapter === other.chapter && one.logChapter === other.logChapter;
}
