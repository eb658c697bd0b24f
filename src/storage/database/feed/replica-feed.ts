/**
 * The changes feed of one replica, which HTTP, replication and indexes use as `database.feed`. It formats the sequence
 * tokens of the feed, and finds out how much of this replica a token, an offline device, a client session or an index
 * has seen. `Database` stores each batch through it, so that no sequence is named before it is durable.
 */

import { type FeedChapter, feedChapterAt, isPositionInFeedChapters } from '../../../core/replication/feed-chapters.ts';
import {
  type FeedPosition,
  feedPositionsInToken,
  feedResumeSequenceOf,
  formatFeedPosition,
  parseSinceToken,
} from '../../../core/replication/feed-position.ts';
import {
  findPreSwitchFeed,
  type PreSwitchFeed,
  translatePreSwitchFeedPosition,
} from '../../../core/replication/pre-switch-feeds.ts';
import type { SessionFeedPosition } from '../../../core/replication/session-positions.ts';
import type { DeviceReplicaVisit } from '../../../core/sync/device-visits.ts';
import type { StoreCommitOptions, StoreOperation } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import type { Database } from '../database.ts';
import type { ChangeRow, ChangesBatch, ChangesQuery } from '../model.ts';
import type { CommitReadyWriteBatch } from '../writing/write-batch.ts';
import { mayReadersSeeDocumentChange, mayReadersSeeSequence } from './change-visibility.ts';
import {
  type ChangesFeedContext,
  CommitNotifier,
  countChangesAfter,
  type InFlightCommit,
  readChangesFeed,
  readRecentChangeRows,
  resolveChangesFeedStart,
} from './changes-feed.ts';
import { ReplicaFeedChapters } from './feed-chapters.ts';
import {
  hasIndexReachedPosition,
  type IndexerChangesFeed,
  type IndexerFeedPosition,
  latestIndexerFeedPosition,
  openIndexerChangesFeed,
} from './index-feed.ts';
import { LeaderTermFeedChapters } from './log-chapters.ts';
import { PeerFeedSequenceMapper } from './peer-feed-positions.ts';
import { type PreSwitchFeedHistory, readPreSwitchFeedHistory } from './pre-switch-history.ts';
import { readPurgedDocumentsRecord } from './removed-documents.ts';

export class ReplicaChangesFeed {
  /** The pending index: the number of changes in each span of sequences. */
  readonly buckets: Map<number, number>;
  /** From this time of the monotonic clock on, subscribers wait for the next change, so its commit is not delayed. */
  awaitedFromMs: number | undefined;
  readonly #context: ServerDatabaseContext;
  readonly #database: Database;
  readonly #incarnation: string;
  readonly #commits = new CommitNotifier();
  /** Absent in a database that a log writes, whose replicas count alike. */
  readonly #peerFeeds: PeerFeedSequenceMapper | undefined;
  readonly #chapters: ReplicaFeedChapters;
  #cachedPreSwitchHistory: PreSwitchFeedHistory | undefined;
  #cachedLogChapters: LeaderTermFeedChapters | undefined;
  /** How far feeds are copied from a region or into one, by their incarnations. */
  #copied: Map<string, FeedPosition & { readonly entry: number }> | undefined;
  #inFlight: InFlightCommit | undefined;

  constructor(context: ServerDatabaseContext, database: Database, buckets: Map<number, number>) {
    this.buckets = buckets;
    this.#context = context;
    this.#database = database;
    this.#incarnation = context.incarnation;
    this.#peerFeeds = context.isLogged === true ? undefined : new PeerFeedSequenceMapper();
    this.#chapters = new ReplicaFeedChapters(context);
  }

  /** Makes a batch durable, and then tells the readers. @param adopt lets the database count the batch before any reader looks */
  async commit(
    batch: CommitReadyWriteBatch,
    options: StoreCommitOptions,
    adopt: (stored: readonly StoreOperation[]) => void,
  ) {
    const { lastSequence, logChapter, purgeSequence } = this.#database.counters;
    const hasChanges = batch.counters.lastSequence !== lastSequence;
    const chapter = hasChanges ? this.#chapters.next(lastSequence) : undefined;
    const operations = chapter ? [...batch.operations, chapter.operation] : batch.operations;
    const { clock, store } = this.#context;
    const isAwaited = hasChanges && this.awaitedFromMs !== undefined && this.awaitedFromMs <= clock.monotonic();
    const stored = store.commit(operations, isAwaited ? {} : options);
    if (hasChanges) this.#inFlight = { place: batch.counters.lastSequence, stored };
    try {
      await stored;
    } finally {
      this.#inFlight = undefined;
    }
    chapter?.begin();
    if (batch.counters.logChapter !== logChapter) this.#cachedLogChapters = undefined;
    for (const [bucket, count] of batch.buckets) {
      if (count === 0) this.buckets.delete(bucket);
      else this.buckets.set(bucket, count);
    }
    adopt(operations);
    if (hasChanges) this.#commits.committed();
    // A replica passes a purge on even if it had nothing to remove.
    this.#context.onCommit(hasChanges || batch.counters.purgeSequence !== purgeSequence, batch.unlistedIds);
  }

  /** Fails the live readers. */
  end(cause: Error): void {
    this.#commits.end(cause);
  }

  changes(query: ChangesQuery): AsyncIterable<ChangesBatch> {
    this.#database.mustExist();
    const continued = (named: readonly FeedPosition[]) => this.#continued(named);
    const start = resolveChangesFeedStart(query.since, this.#position(), this.#chapters.all, continued);
    return readChangesFeed(this.#changesContext(), query, start);
  }

  /** See {@link readRecentChangeRows}. */
  recentRows(after: number, query: Pick<ChangesQuery, 'includeDocuments'>): Iterable<ChangeRow> {
    this.#database.mustExist();
    return readRecentChangeRows(this.#changesContext(), after, query);
  }

  #changesContext(): ChangesFeedContext {
    const { digest, keys, store } = this.#context;
    return {
      digest,
      keys,
      store,
      position: () => this.#position(),
      uncounted: () => this.#uncounted(),
      positionAt: (place) => this.#positionAt(place),
      buckets: this.buckets,
      liveList: this.#database.liveList,
      otherFeeds: this.#peerFeeds,
      commits: this.#commits,
    };
  }

  currentSequence(): string {
    const position = this.#position();
    return formatFeedPosition(position, this.#peerFeeds?.seenAt(position.place));
  }

  /** The token of a place in this feed, such as that of an index. */
  sequenceAt(place: number): string {
    return formatFeedPosition(this.#positionAt(place));
  }

  /** The place up to which a reader with this token has read this feed; undefined when the token names only other feeds. */
  readThrough(sequence: string): number | undefined {
    const named = this.#continued(feedPositionsInToken(parseSinceToken(sequence)));
    if (!named.some(({ incarnation }) => incarnation === this.#incarnation)) return undefined;
    return feedResumeSequenceOf(named, this.#position(), this.#chapters.all);
  }

  /** Whether the reader of a former feed would miss a deletion, because this replica has forgotten it. */
  hasForgottenAfter(sequence: string): boolean {
    const [position] = feedPositionsInToken(parseSinceToken(sequence));
    const place = position && translatePreSwitchFeedPosition(this.#preSwitchHistory.feeds, position);
    return place !== undefined && place < readPurgedDocumentsRecord(this.#context).forgottenPlace;
  }

  /** Whether a reader of this feed would miss a deletion, because its tombstone is purged or forgotten. */
  lacksDeletionAfter(sequence: string): boolean {
    const place = this.readThrough(sequence);
    return place !== undefined && place < readPurgedDocumentsRecord(this.#context).forgottenPlace;
  }

  /** Leaves out the places that were given again, and adds those here at which the readers of former feeds go on. */
  #continued(given: readonly FeedPosition[]): readonly FeedPosition[] {
    const { incarnation } = this.#context;
    const named = given.filter((position) => !this.#hasRewritten(position));
    const former = named.filter((position) => position.incarnation !== incarnation);
    const places = former.flatMap(
      (position) => translatePreSwitchFeedPosition(this.#preSwitchHistory.feeds, position) ?? [],
    );
    return [...named, ...places.map((place) => ({ incarnation, place }))];
  }

  /** This feed has the places of its former bases, and their chapters too. */
  #hasRewritten(position: FeedPosition): boolean {
    const isBase = ({ end, incarnation }: PreSwitchFeed) => end !== undefined && incarnation === position.incarnation;
    const hasPlaces = position.incarnation === this.#incarnation || this.#preSwitchHistory.feeds.some(isBase);
    return hasPlaces && this.#logChapters.hasRewritten(position);
  }

  get #logChapters(): LeaderTermFeedChapters {
    this.#cachedLogChapters ??= LeaderTermFeedChapters.read(this.#context, this.#database.counters.logChapter);
    return this.#cachedLogChapters;
  }

  get #preSwitchHistory(): PreSwitchFeedHistory {
    this.#cachedPreSwitchHistory ??= readPreSwitchFeedHistory(this.#context);
    return this.#cachedPreSwitchHistory;
  }

  /** The incarnation under which this feed began. Switches of the strategy keep it, and so the indexes. */
  get firstIncarnation(): string {
    return this.#preSwitchHistory.first ?? this.#incarnation;
  }

  /** The feed that this one continues since the last switch, with the same changes at the same places. */
  get baseFeed(): PreSwitchFeed | undefined {
    return this.#preSwitchHistory.feeds[0];
  }

  /** The chapters that tokens name. */
  get chapters(): readonly FeedChapter[] {
    return this.#chapters.all;
  }

  /** Stands for everything that can be read now. */
  visit(): DeviceReplicaVisit {
    return this.#chapters.visit(this.#incarnation, this.visiblePosition().through);
  }

  /** Whether the data of a visit to this feed may be missing, because the replica lags behind or was put back from a copy. */
  mayLack(visit: DeviceReplicaVisit): boolean {
    return visit.place > this.visiblePosition().through || this.#chapters.hasRewritten(visit);
  }

  /**
   * Records that everything up to this sequence of another replica's feed is durable here. The own place is read within
   * a batch, because writes can be read a moment before they are counted.
   * @param entry the entry of the other region's log that the sequence includes
   */
  async hasCaughtUpWith(sequence: string, entry = 0): Promise<void> {
    const feeds = this.#peerFeeds;
    const named = feedPositionsInToken(parseSinceToken(sequence));
    if (named[0] !== undefined && (feeds === undefined || entry > 0)) {
      this.#copied ??= new Map();
      this.#copied.set(named[0].incarnation, { ...named[0], entry });
    }
    if (feeds === undefined) return;
    const others = named.filter(({ incarnation }) => incarnation !== this.#incarnation);
    await this.#database.submitPastGate(() => {
      for (const position of others) feeds.record(this.#database.place, position);
    });
  }

  /** Whether the data of a session position is known to be here. In a region, only the leader knows that of other feeds. */
  hasReached({ chapter, feed, kind, through }: SessionFeedPosition): boolean {
    const isFormer = feed !== this.#incarnation && kind === 'place';
    if (isFormer && findPreSwitchFeed(this.#preSwitchHistory.feeds, { incarnation: feed, place: through, chapter }))
      return true;
    if (chapter !== undefined) {
      const position = { incarnation: feed, place: through, chapter };
      if (feed === this.#incarnation)
        return isPositionInFeedChapters(this.#chapters.all, position, this.#database.place);
      const copied = this.#copied?.get(feed);
      return this.#peerFeeds?.includes(position) ?? (copied?.chapter === chapter && through <= copied.place);
    }
    if (feed === this.#incarnation)
      return through <= (kind === 'place' ? this.#database.place : (this.#database.lastEntry ?? 0));
    const tracked = kind === 'place' ? this.#peerFeeds?.reachedIn(feed) : undefined;
    return through <= (tracked ?? this.#copied?.get(feed)?.[kind] ?? 0);
  }

  /** The session position of everything that can be read now. Writes can be read a moment before they are counted. */
  visiblePosition(): SessionFeedPosition {
    const through = this.#uncounted()?.place ?? this.#database.place;
    return { kind: 'place', feed: this.#incarnation, through };
  }

  #uncounted(): InFlightCommit | undefined {
    return this.#inFlight && mayReadersSeeSequence(this.#context, this.#inFlight.place) ? this.#inFlight : undefined;
  }

  mayHaveChangedSince(id: string, place: number): boolean {
    return (
      (this.#inFlight?.place ?? this.#database.place) > place && mayReadersSeeDocumentChange(this.#context, id, place)
    );
  }

  /** The place of an index that lacks nothing. */
  indexedNow(): IndexerFeedPosition {
    this.#database.mustExist();
    return latestIndexerFeedPosition(this.#indexFeedContext());
  }

  /** Whether an index at this place lacks nothing. */
  hasAll(indexed: IndexerFeedPosition | undefined): boolean {
    const seen = indexed && this.#inPresentFeed(indexed);
    const context = this.#indexFeedContext();
    const isOfFeed = seen !== undefined && isPositionInFeedChapters(context.chapters, seen, context.place);
    return isOfFeed && hasIndexReachedPosition(seen, latestIndexerFeedPosition(context));
  }

  /** The changes that an index lacks. @param seen the place of the index; undefined when it is empty */
  indexFeed(seen: IndexerFeedPosition | undefined): IndexerChangesFeed {
    this.#database.mustExist();
    return openIndexerChangesFeed(this.#indexFeedContext(), seen && this.#inPresentFeed(seen));
  }

  /** An index may have been updated last in a chapter of a former base. */
  #inPresentFeed(seen: IndexerFeedPosition): IndexerFeedPosition {
    const isOfBase = ({ chapters, end }: PreSwitchFeed) =>
      end !== undefined && isPositionInFeedChapters(chapters, seen, end);
    return this.#preSwitchHistory.feeds.some(isOfBase) ? { ...seen, chapter: undefined } : seen;
  }

  #indexFeedContext() {
    const { liveList, place } = this.#database;
    const { digest, keys, store } = this.#context;
    return { digest, keys, store, chapters: this.#chapters.all, liveList, place };
  }

  changesAfter(place: number): Promise<number> {
    this.#database.mustExist();
    return countChangesAfter(this.#changesContext(), place);
  }

  #position(): FeedPosition {
    return this.#positionAt(this.#database.place);
  }

  #positionAt(place: number): FeedPosition {
    const { incarnation } = this.#context;
    return this.#context.isLogged === true
      ? { incarnation, place, logChapter: this.#logChapters.at(place) }
      : { incarnation, place, chapter: feedChapterAt(this.#chapters.all, place) };
  }
}
