/**
 * The changes feed of one replica, as `database.feed`. It names the places of the feed in tokens, and finds out what a token, a device's
 * visit, a session or an index has seen of this replica. The database stores each batch through it, so that no place is named before
 * it is durable.
 */

import { type Chapter, chapterAt, isWithin } from '../../replication/chapters.ts';
import { type FormerFeed, feedWith, presentPlace } from '../../replication/former-feeds.ts';
import {
  formatPosition,
  namedPositions,
  type Position,
  parsePosition,
  resumeFrom,
} from '../../replication/position.ts';
import type { FeedMark } from '../../replication/session-marks.ts';
import type { Visit } from '../../replication/visits.ts';
import type { CommitOptions, Operation } from '../../store/store.ts';
import type { DatabaseContext } from '../context.ts';
import type { Database } from '../database.ts';
import type { ChangesBatch, ChangesQuery } from '../model.ts';
import type { TurnResult } from '../writing/turn.ts';
import { type ChangesContext, type ComingCommit, CommitSignal, changes, pendingAfter, startOf } from './changes.ts';
import { FeedChapters } from './feed-chapters.ts';
import { type FeedPast, readPast } from './feed-past.ts';
import { hasReached, type IndexedPlace, type IndexFeed, indexedNow, indexFeed } from './index-feed.ts';
import { LogChapters } from './log-chapters.ts';
import { OtherFeeds } from './other-feeds.ts';
import { mayShowChange, mayShowPlace } from './shown-changes.ts';
import { readVanished } from './vanished.ts';

export class ReplicaFeed {
  /** The pending index: the number of changes in each span of sequences. */
  readonly buckets: Map<number, number>;
  readonly #context: DatabaseContext;
  readonly #database: Database;
  readonly #incarnation: string;
  readonly #commits = new CommitSignal();
  /** Absent in a database that a log writes, whose replicas count alike. */
  readonly #otherFeeds: OtherFeeds | undefined;
  readonly #chapters: FeedChapters;
  #knownPast: FeedPast | undefined;
  #knownLogChapters: LogChapters | undefined;
  /** How far feeds are copied from a region or into one, by their incarnations. */
  #copied: Map<string, Position & { readonly entry: number }> | undefined;
  /** The batch that is on its way to the disk. */
  #coming: ComingCommit | undefined;

  constructor(context: DatabaseContext, database: Database, buckets: Map<number, number>) {
    this.buckets = buckets;
    this.#context = context;
    this.#database = database;
    this.#incarnation = context.incarnation;
    this.#otherFeeds = context.isLogged === true ? undefined : new OtherFeeds();
    this.#chapters = new FeedChapters(context);
  }

  /** Makes a batch durable, and then tells the readers. @param adopt lets the database count the batch before any reader looks */
  async commit(batch: TurnResult, options: CommitOptions, adopt: (stored: readonly Operation[]) => void) {
    const { lastSequence, logChapter } = this.#database.counters;
    const hasChanges = batch.counters.lastSequence !== lastSequence;
    const chapter = hasChanges ? this.#chapters.next(lastSequence) : undefined;
    const operations = chapter ? [...batch.operations, chapter.operation] : batch.operations;
    const stored = this.#context.store.commit(operations, options);
    if (hasChanges) this.#coming = { place: batch.counters.lastSequence, stored };
    try {
      await stored;
    } finally {
      this.#coming = undefined;
    }
    chapter?.begin();
    if (batch.counters.logChapter !== logChapter) this.#knownLogChapters = undefined;
    for (const [bucket, count] of batch.buckets) this.buckets.set(bucket, count);
    adopt(operations);
    if (hasChanges) this.#commits.committed();
    this.#context.onCommit(hasChanges);
  }

  /** Fails the live readers. */
  end(cause: Error): void {
    this.#commits.end(cause);
  }

  changes(query: ChangesQuery): AsyncIterable<ChangesBatch> {
    this.#database.mustExist();
    const continued = (named: readonly Position[]) => this.#continued(named);
    const start = startOf(query.since, this.#position(), this.#chapters.all, continued);
    return changes(this.#changesContext(), query, start);
  }

  #changesContext(): ChangesContext {
    const { digest, keys, store } = this.#context;
    return {
      digest,
      keys,
      store,
      position: () => this.#position(),
      uncounted: () => this.#uncounted(),
      positionAt: (place) => this.#positionAt(place),
      buckets: this.buckets,
      otherFeeds: this.#otherFeeds,
      commits: this.#commits,
    };
  }

  currentSequence(): string {
    const position = this.#position();
    return formatPosition(position, this.#otherFeeds?.seenAt(position.place));
  }

  /** The token of a place in this feed, such as that of an index. */
  sequenceAt(place: number): string {
    return formatPosition(this.#positionAt(place));
  }

  /** The place up to which a reader with this token has read this feed; undefined when the token names only other feeds. */
  readThrough(sequence: string): number | undefined {
    const named = this.#continued(namedPositions(parsePosition(sequence)));
    if (!named.some(({ incarnation }) => incarnation === this.#incarnation)) return undefined;
    return resumeFrom(named, this.#position(), this.#chapters.all);
  }

  /** Whether the reader of a former feed would miss a deletion, because this replica has forgotten it. */
  hasForgottenAfter(sequence: string): boolean {
    const [position] = namedPositions(parsePosition(sequence));
    const place = position && presentPlace(this.#past.feeds, position);
    return place !== undefined && place < readVanished(this.#context).forgottenPlace;
  }

  /** Leaves out the places that were given again, and adds those here at which the readers of former feeds go on. */
  #continued(told: readonly Position[]): readonly Position[] {
    const { incarnation } = this.#context;
    const named = told.filter((position) => !this.#hasRewritten(position));
    const former = named.filter((position) => position.incarnation !== incarnation);
    const places = former.flatMap((position) => presentPlace(this.#past.feeds, position) ?? []);
    return [...named, ...places.map((place) => ({ incarnation, place }))];
  }

  /** This feed has the places of its former bases, and their chapters too. */
  #hasRewritten(position: Position): boolean {
    const isBase = ({ end, incarnation }: FormerFeed) => end !== undefined && incarnation === position.incarnation;
    const hasPlaces = position.incarnation === this.#incarnation || this.#past.feeds.some(isBase);
    return hasPlaces && this.#logChapters.hasRewritten(position);
  }

  get #logChapters(): LogChapters {
    this.#knownLogChapters ??= LogChapters.read(this.#context, this.#database.counters.logChapter);
    return this.#knownLogChapters;
  }

  get #past(): FeedPast {
    this.#knownPast ??= readPast(this.#context);
    return this.#knownPast;
  }

  /** The incarnation under which this feed began. Switches of the strategy keep it, and so the indexes. */
  get firstIncarnation(): string {
    return this.#past.first ?? this.#incarnation;
  }

  /** The feed that this one continues since the last switch, with the same changes at the same places. */
  get baseFeed(): FormerFeed | undefined {
    return this.#past.feeds[0];
  }

  /** The chapters that tokens name. */
  get chapters(): readonly Chapter[] {
    return this.#chapters.all;
  }

  /** Stands for everything that can be read now. */
  visit(): Visit {
    return this.#chapters.visit(this.#incarnation, this.visibleMark().through);
  }

  /** Whether the data of a visit to this feed may be missing, because the replica lags behind or was put back from a copy. */
  mayLack(visit: Visit): boolean {
    return visit.place > this.visibleMark().through || this.#chapters.hasRewritten(visit);
  }

  /**
   * Records that everything up to this sequence of another replica's feed is durable here. The own place is read within
   * a turn, because writes can be read a moment before they are counted.
   * @param entry the entry of the other region's log that the sequence includes
   */
  async hasCaughtUpWith(sequence: string, entry = 0): Promise<void> {
    const feeds = this.#otherFeeds;
    const named = namedPositions(parsePosition(sequence));
    if (named[0] !== undefined && (feeds === undefined || entry > 0)) {
      this.#copied ??= new Map();
      this.#copied.set(named[0].incarnation, { ...named[0], entry });
    }
    if (feeds === undefined) return;
    const others = named.filter(({ incarnation }) => incarnation !== this.#incarnation);
    await this.#database.submitPastGate(() => {
      for (const position of others) feeds.note(this.#database.place, position);
    });
  }

  /** Whether the data of a mark is known to be here. In a region, only the leader knows that of other feeds. */
  hasReached({ chapter, feed, kind, through }: FeedMark): boolean {
    const isFormer = feed !== this.#incarnation && kind === 'place';
    if (isFormer && feedWith(this.#past.feeds, { incarnation: feed, place: through, chapter })) return true;
    if (chapter !== undefined) {
      const position = { incarnation: feed, place: through, chapter };
      if (feed === this.#incarnation) return isWithin(this.#chapters.all, position, this.#database.place);
      const copied = this.#copied?.get(feed);
      return this.#otherFeeds?.includes(position) ?? (copied?.chapter === chapter && through <= copied.place);
    }
    if (feed === this.#incarnation)
      return through <= (kind === 'place' ? this.#database.place : (this.#database.lastEntry ?? 0));
    const noted = kind === 'place' ? this.#otherFeeds?.reachedIn(feed) : undefined;
    return through <= (noted ?? this.#copied?.get(feed)?.[kind] ?? 0);
  }

  /** The mark of everything that can be read now. Writes can be read a moment before they are counted. */
  visibleMark(): FeedMark {
    const through = this.#uncounted()?.place ?? this.#database.place;
    return { kind: 'place', feed: this.#incarnation, through };
  }

  #uncounted(): ComingCommit | undefined {
    return this.#coming && mayShowPlace(this.#context, this.#coming.place) ? this.#coming : undefined;
  }

  mayHaveChangedSince(id: string, place: number): boolean {
    return (this.#coming?.place ?? this.#database.place) > place && mayShowChange(this.#context, id, place);
  }

  /** The place of an index that lacks nothing. */
  indexedNow(): IndexedPlace {
    this.#database.mustExist();
    return indexedNow(this.#indexFeedContext());
  }

  /** Whether an index at this place lacks nothing. */
  hasAll(indexed: IndexedPlace | undefined): boolean {
    const seen = indexed && this.#inPresentFeed(indexed);
    const context = this.#indexFeedContext();
    const isOfFeed = seen !== undefined && isWithin(context.chapters, seen, context.place);
    return isOfFeed && hasReached(seen, indexedNow(context));
  }

  /** The changes that an index lacks. @param seen the place of the index; undefined when it is empty */
  indexFeed(seen: IndexedPlace | undefined): IndexFeed {
    this.#database.mustExist();
    return indexFeed(this.#indexFeedContext(), seen && this.#inPresentFeed(seen));
  }

  /** An index may have been updated last in a chapter of a former base. */
  #inPresentFeed(seen: IndexedPlace): IndexedPlace {
    const isOfBase = ({ chapters, end }: FormerFeed) => end !== undefined && isWithin(chapters, seen, end);
    return this.#past.feeds.some(isOfBase) ? { ...seen, chapter: undefined } : seen;
  }

  #indexFeedContext() {
    return { ...this.#context, chapters: this.#chapters.all, place: this.#database.place };
  }

  /** The number of documents that have changed since a place of the feed. */
  changesAfter(place: number): Promise<number> {
    this.#database.mustExist();
    return pendingAfter(this.#changesContext(), place);
  }

  #position(): Position {
    return this.#positionAt(this.#database.place);
  }

  #positionAt(place: number): Position {
    const { incarnation } = this.#context;
    return this.#context.isLogged === true
      ? { incarnation, place, logChapter: this.#logChapters.at(place) }
      : { incarnation, place, chapter: chapterAt(this.#chapters.all, place) };
  }
}
