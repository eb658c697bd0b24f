/**
 * The copy of one database within a stream: how far it is, and what it needs next.
 *
 *     the source's feed   ───────┬─────────────┬─────────────┬─────────────┤
 *                              saved       committed      received        end
 *                                              └── batches ──┘
 *
 * 1. The batches follow `committed` and each other without a gap, or begin at the start of the feed.
 * 2. `committed` moves only over a batch that is committed here, so the replica has everything up to it.
 */

import { assert } from '../../errors/errors.ts';
import type { Position } from '../../replication/position.ts';
import type { Tally } from '../../replication/stream-progress.ts';
import type { Batch, BatchKind, DatabaseNews, Reach, StreamCheckpoint } from './stream-model.ts';

export interface HeldBatch<Rows> {
  readonly batch: Batch<Rows>;
  readonly kind: BatchKind;
}

export const emptyTally: Tally = { checked: 0, missing: 0, written: 0, passedOver: 0 };

export class Copy<Rows> {
  readonly database: string;
  saved: Reach | undefined;
  committed: Reach | undefined;
  /** The first one is being written. */
  batches: readonly HeldBatch<Rows>[] = [];
  tally: Tally;
  /** The task that reads the next batch. */
  reading: number | undefined;
  /** The source may have changes after `received`. */
  mustRead = false;
  /** Whether most revisions of the last batch were missing here. */
  wantsBodies = true;
  error: string | undefined;
  behindSince: number | undefined;
  /** The last news, until it is compared with `received`. */
  #news: DatabaseNews<Rows> | undefined;
  /** The end of the source's feed, as last heard. */
  #end: Position | undefined;
  #pendingAfterReceived = 0;

  constructor(database: string, { passedOver, reach }: StreamCheckpoint) {
    this.database = database;
    this.saved = reach;
    this.committed = reach;
    this.tally = passedOver === 0 ? emptyTally : { ...emptyTally, passedOver };
  }

  get received(): Reach | undefined {
    return this.batches.at(-1)?.batch.reach ?? this.committed;
  }

  get isBehind(): boolean {
    return this.mustRead || this.reading !== undefined || this.batches.length > 0;
  }

  /** Whether the last batch was cut off at its size, and came without a fault. */
  get isFarBehind(): boolean {
    return this.#pendingAfterReceived > 0 && this.error === undefined;
  }

  /** Whether `committed` is a place in the feed that the source has now. */
  get isConfirmed(): boolean {
    return this.#end !== undefined && this.committed !== undefined && countAlike(this.committed.end, this.#end);
  }

  get pending(): number {
    if (!this.isBehind || this.#end === undefined) return 0;
    const known = this.received?.end;
    const unread = this.#end.place - (known?.incarnation === this.#end.incarnation ? known.place : 0);
    const held = this.batches.reduce((sum, { batch }) => sum + batch.rowCount, 0);
    return held + this.#pendingAfterReceived + Math.max(0, unread);
  }

  hear(news: DatabaseNews<Rows>): void {
    this.#news = news;
    this.#end = news.end;
  }

  /**
   * Compares the last news with the changes that were received. Returns its batch if that continues them (invariant 1). News waits
   * while a batch is being read, because that batch may be older than the news.
   */
  takeNews(): Batch<Rows> | undefined {
    if (this.#news === undefined || this.reading !== undefined) return undefined;
    const { batch, end } = this.#news;
    this.#news = undefined;
    if (isAtEnd(this.received, end)) return undefined;
    this.mustRead = true;
    return batch !== undefined && continues(batch, this.received) ? batch : undefined;
  }

  receive(held: HeldBatch<Rows>): void {
    const { after, pending, reach } = held.batch;
    assert(after <= (this.received?.place ?? 0), 'batches leave no gap (1)');
    this.batches = [...this.batches, held];
    this.mustRead = reach.place < reach.end.place;
    this.#end = this.#news?.end ?? reach.end;
    this.#pendingAfterReceived = pending;
  }

  /** The first batch is committed here. */
  commit({ checked, missing, passedOver, written }: Tally): void {
    const [first, ...rest] = this.batches;
    assert(first !== undefined, 'only a received batch is written (2)');
    const before = this.tally;
    this.batches = rest;
    this.committed = first.batch.reach;
    if (checked > 0) this.wantsBodies = 2 * missing >= checked;
    this.tally = {
      checked: before.checked + checked,
      missing: before.missing + missing,
      written: before.written + written,
      // A feed that is read from its start offers all revisions again.
      passedOver: (first.batch.after === 0 ? 0 : before.passedOver) + passedOver,
    };
  }

  /** Goes back to `committed`. */
  abandon(): void {
    for (const { batch } of this.batches) this.#pendingAfterReceived += batch.rowCount;
    this.batches = [];
    this.reading = undefined;
  }
}

function isAtEnd(reach: Reach | undefined, end: Position): boolean {
  if (reach === undefined) return end.place === 0;
  return countAlike(reach.end, end) && reach.place === end.place && reach.end.place === end.place;
}

function continues({ after, reach }: Batch<unknown>, received: Reach | undefined): boolean {
  if (received === undefined || received.place === 0) return after === 0;
  const isLater = countAlike(received.end, reach.end) && received.end.place <= reach.end.place;
  return isLater && after <= received.place && received.place < reach.place;
}

/** Only the source can compare places of different chapters. */
function countAlike(one: Position, other: Position): boolean {
  return one.incarnation === other.incarnation && one.chapter === other.chapter && one.logChapter === other.logChapter;
}
