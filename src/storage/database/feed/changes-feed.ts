/**
 * Reads the rows of a database's changes feed (`_changes`) for replica-feed.ts. It scans the by-sequence index in order
 * and applies filters and limits. A live feed then continues with every new commit.
 *
 * Each row shows a document's latest change at one moment, and no document of that moment is missing. The document may change again
 * before its content is read. A live feed then leaves the row out, because the document comes again at its new place. A feed that
 * ends shows the document as it was.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { revisionTreeLeavesOf } from '../../../core/document/graph/tree-projection.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { FeedChapter } from '../../../core/replication/feed-chapters.ts';
import {
  type FeedPosition,
  feedPositionsInToken,
  feedResumeSequenceOf,
  formatFeedPosition,
  mergeFeedPositions,
  parseSinceToken,
} from '../../../core/replication/feed-position.ts';
import { queueForNextTimeSlice, type Tenant, yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import { databaseKeyKinds, sequenceOrBucketOfStoreKey } from '../../store/keys.ts';
import type { StoreEntry } from '../../store/store.ts';
import type { ChangeRow, ChangesBatch, ChangesFilter, ChangesQuery, DocumentRevision } from '../model.ts';
import type { LiveDocumentList } from '../reading/live-list.ts';
import {
  closeUnreadStoreScan,
  type DatabaseScanContext,
  iterateOpenRevisions,
  readDocumentHead,
  readRevisionListedInFeed,
} from '../reading/reads.ts';
import { type ChangesFeedRecord, decodeChangesFeedRecord } from '../storage/records.ts';
import { sequencesPerChangeCountBucket } from '../writing/write-batch.ts';
import type { PeerFeedSequenceMapper } from './peer-feed-positions.ts';

/** A batch with this many bytes of documents is passed on, because a slow reader keeps it in memory for long. */
const batchBytesMax = 65_536;
/** The number of documents that a filter function gets in one call, because each call goes to another thread. */
const filteredAtOnce = 100;
const filteredBytesMax = 262_144;
/** A reader so near the end gets its entries by their keys, because a scan goes to another thread and back. */
const pointReadsMax = 64;
/** The chunk of a scan is unpacked when it arrives, outside any time slice. So chunks are small where crowds may read. */
const sharedChunkBytes = 16_384;

export interface ChangesFeedContext extends DatabaseScanContext {
  /** The position of the newest committed change. */
  readonly position: () => FeedPosition;
  /** A commit that the store shows already, although {@link position} does not count it yet. */
  readonly uncounted: () => InFlightCommit | undefined;
  /** The position of a place in the form for readers. */
  readonly positionAt: (place: number) => FeedPosition;
  readonly buckets: ReadonlyMap<number, number>;
  readonly liveList: LiveDocumentList;
  /** Absent in a single-leader database, whose replicas count alike. */
  readonly otherFeeds: PeerFeedSequenceMapper | undefined;
  readonly commits: Pick<CommitNotifier, 'throwIfEnded' | 'next'>;
}

export interface InFlightCommit {
  /** The place of its last change. */
  readonly place: number;
  readonly stored: Promise<void>;
}

export interface ChangesFeedStart {
  readonly place: number;
  /** The places that the reader has reached in the feeds of other replicas, as its token says. */
  readonly others: readonly FeedPosition[];
}

/**
 * @param continued adds the places of this feed that stand for places of former ones
 * @throws TercetError bad_request for a `since` that is no token
 */
export function resolveChangesFeedStart(
  since: string,
  now: FeedPosition,
  chapters: readonly FeedChapter[],
  continued: (named: readonly FeedPosition[]) => readonly FeedPosition[],
): ChangesFeedStart {
  const token = parseSinceToken(since);
  switch (token.kind) {
    case 'beginning':
      return { place: 0, others: [] };
    case 'now':
      return { place: now.place, others: [] };
    case 'position': {
      const named = feedPositionsInToken(token);
      const others = named.filter(({ incarnation }) => incarnation !== now.incarnation);
      return { place: feedResumeSequenceOf(continued(named), now, chapters), others };
    }
    case 'malformed':
      throw failure('bad_request', "Malformed sequence supplied in 'since' parameter.");
  }
}

export async function* readChangesFeed(
  context: ChangesFeedContext,
  query: ChangesQuery,
  start: ChangesFeedStart,
): AsyncIterable<ChangesBatch> {
  const reader = new FeedReader(context, query, start);
  const waitSignal = query.patience ?? query.signal;
  while (query.signal?.aborted !== true) {
    // Checked before reading, because the time limit applies to waiting, not to finding rows that exist.
    const isLastRead = waitSignal?.aborted === true;
    yield* reader.catchUp();
    if (reader.finished || isLastRead || query.live !== true || query.descending === true) return;
    if (context.position().place === reader.place) await context.commits.next(waitSignal, query.tenant);
  }
}

/** The rows after a place that is near the end, read by their keys and without waiting. The caller looks out for a commit in flight. */
export function readRecentChangeRows(
  context: ChangesFeedContext,
  place: number,
  query: Pick<ChangesQuery, 'includeDocuments'>,
): Iterable<ChangeRow> {
  return new FeedReader(context, { ...query, since: '0', style: 'main_only' }, { place, others: [] }).rowsByKeys();
}

type Matches = Extract<ChangesFilter, { readonly kind: 'matcher' }>['matches'];
type FilterFunction = Extract<ChangesFilter, { readonly kind: 'function' }>['passes'];

type Chunks = Iterable<readonly StoreEntry[]> | AsyncIterable<readonly StoreEntry[]>;

async function release(chunks: Chunks): Promise<void> {
  if (Symbol.asyncIterator in chunks) await closeUnreadStoreScan(chunks);
}

/** A row whose leaves the filter function has not checked yet. */
interface Candidate {
  readonly place: number;
  readonly record: ChangesFeedRecord;
  readonly revisions: readonly RevisionId[];
}

class FeedReader {
  /** The last sequence that was read. */
  place: number;
  finished = false;
  readonly #context: ChangesFeedContext;
  readonly #query: ChangesQuery;
  readonly #tokens: SequenceTokenFormatter;
  #left: number;

  constructor(context: ChangesFeedContext, query: ChangesQuery, start: ChangesFeedStart) {
    this.#context = context;
    this.#query = query;
    this.#tokens = new SequenceTokenFormatter(context, start);
    this.#left = query.limit ?? Number.POSITIVE_INFINITY;
    this.place = start.place;
  }

  /** Gives all committed changes, and then an empty batch that tells the feed's position. */
  async *catchUp(): AsyncIterable<ChangesBatch> {
    let end = this.#context.position().place;
    const descending = this.#query.descending === true;
    if (this.#left > 0 && this.place < end) {
      let chunks = this.#chunksUpTo(end);
      // An uncounted commit has moved its documents behind `end`. The next one cannot begin before this step ends, so a second scan is exact.
      const commit = this.#context.uncounted();
      if (commit !== undefined) {
        const released = release(chunks);
        end = commit.place;
        chunks = this.#chunksUpTo(end);
        // Only counted places have tokens. The writer gets the error of a failed commit, and the second scan meets the faults of the first.
        await Promise.allSettled([commit.stored, released]);
        if (this.#context.position().place < end) {
          await release(chunks);
          return yield* this.catchUp();
        }
      }
      for await (const entries of chunks) {
        const { filter } = this.#query;
        const batches = filter?.kind === 'function' ? this.#filtered(entries, filter.passes) : this.#batchesOf(entries);
        for await (const rows of batches) {
          if (this.#query.signal?.aborted === true) return;
          // Counting the pending changes takes a while, so the documents are passed on before.
          if (rows.length > 0) yield this.#batch(rows, undefined);
        }
        if (this.#left === 0) break;
      }
      if (!descending && this.#left > 0) this.place = end;
    }
    this.finished = this.#left <= 0;
    // A descending feed cannot be continued, so nothing is pending.
    const pending = descending ? 0 : await countChangesAfter(this.#context, this.place);
    yield this.#batch([], pending);
  }

  *rowsByKeys(): Iterable<ChangeRow> {
    for (const { key, value } of this.#entriesUpTo(this.#context.position().place)) {
      const row = this.#row(sequenceOrBucketOfStoreKey(key), decodeChangesFeedRecord(value));
      if (row !== undefined) yield row;
    }
  }

  #chunksUpTo(end: number): Chunks {
    const { keys, liveList, store } = this.#context;
    const { descending = false, includeDocuments, omitsDeletionsThrough = 0, tenant } = this.#query;
    const listed = liveList.scanChanges({ after: this.place, omitsThrough: omitsDeletionsThrough, through: end });
    if (listed !== undefined) return listed;
    // Scans pace a crowd that reads large documents. Without them it leaves garbage faster than V8 collects it.
    const mayReadByKey = !descending && includeDocuments !== true;
    if (mayReadByKey && end - this.place <= Math.min(pointReadsMax, this.#left)) return [this.#entriesUpTo(end)];
    const keyAfter = (place: number) => keys.ofNumber(databaseKeyKinds.sequence, place + 1);
    return store.scan(keys.range(databaseKeyKinds.sequence, keyAfter(this.place), keyAfter(end)), {
      reverse: descending,
      ...this.#scanLimit(),
      ...(tenant !== undefined && { chunkBytes: sharedChunkBytes }),
    });
  }

  #entriesUpTo(end: number): readonly StoreEntry[] {
    const { keys, store } = this.#context;
    const entries: StoreEntry[] = [];
    for (let place = this.place + 1; place <= end; place++) {
      const key = keys.ofNumber(databaseKeyKinds.sequence, place);
      const value = store.get(key);
      if (value !== undefined) entries.push({ key, value });
    }
    return entries;
  }

  /** Without a filter, no more entries are needed than rows. When a row is left out, the next loop reads more. */
  #scanLimit(): { readonly limit?: number } {
    const unfiltered = this.#query.filter === undefined && this.#query.includeDocuments !== true;
    return unfiltered && Number.isFinite(this.#left) ? { limit: this.#left } : {};
  }

  /** The rows of some entries, in batches of bounded size, because a slow reader holds one batch in memory. */
  async *#batchesOf(entries: readonly StoreEntry[]): AsyncIterable<ChangeRow[]> {
    const { filter, signal, tenant } = this.#query;
    let rows: ChangeRow[] = [];
    let bytes = 0;
    for (const { key, value } of entries) {
      const place = sequenceOrBucketOfStoreKey(key);
      const pause = tenant === undefined ? undefined : yieldIfTimeSliceOver(tenant, signal);
      if (pause !== undefined) await pause;
      if (signal?.aborted === true) break;
      const record = decodeChangesFeedRecord(value);
      const row =
        filter?.kind === 'matcher' ? await this.#matchedRow(place, record, filter.matches) : this.#row(place, record);
      this.place = place;
      if (row === undefined) continue;
      rows.push(row);
      bytes += row.document?.body.byteLength ?? 0;
      this.#left -= 1;
      if (this.#left === 0) break;
      if (bytes < batchBytesMax) continue;
      yield rows;
      rows = [];
      bytes = 0;
    }
    yield rows;
  }

  /** Like {@link #batchesOf}, with a function that decides which leaves a row names. */
  async *#filtered(entries: readonly StoreEntry[], passes: FilterFunction): AsyncIterable<ChangeRow[]> {
    let next = 0;
    while (next < entries.length && this.#left > 0) {
      const candidates: Candidate[] = [];
      const documents: DocumentRevision[] = [];
      let bytes = 0;
      for (; next < entries.length && documents.length < filteredAtOnce && bytes < filteredBytesMax; next++) {
        const { key, value } = entries[next]!;
        const record = decodeChangesFeedRecord(value);
        const leaves = this.#leafDocuments(record);
        candidates.push({
          place: sequenceOrBucketOfStoreKey(key),
          record,
          revisions: leaves.map(({ revision }) => revision),
        });
        for (const leaf of leaves) {
          documents.push(leaf);
          bytes += leaf.body.byteLength;
        }
      }
      const passed = documents.length === 0 ? [] : await passes(documents);
      yield this.#passedRows(candidates, passed);
    }
  }

  #passedRows(candidates: readonly Candidate[], passed: readonly boolean[]): ChangeRow[] {
    const rows: ChangeRow[] = [];
    let at = 0;
    for (const { place, record, revisions: leaves } of candidates) {
      const revisions = leaves.filter(() => passed[at++]);
      this.place = place;
      if (revisions.length === 0) continue;
      const { deleted, id, winner } = record;
      const document = this.#query.includeDocuments === true ? this.#document(id, winner) : undefined;
      if (this.#query.includeDocuments === true && document === undefined) continue;
      rows.push({ sequence: this.#tokens.at(place), id, deleted, revisions, ...(document && { document }) });
      this.#left -= 1;
      if (this.#left === 0) break;
    }
    return rows;
  }

  #leafDocuments(record: ChangesFeedRecord): readonly DocumentRevision[] {
    const { id, winner } = record;
    const listedWinner = this.#document(id, winner)?.revision;
    if (listedWinner === undefined) return [];
    const leaves =
      this.#query.style === 'all_docs' ? [...new Set([listedWinner, ...this.#leaves(record)])] : [listedWinner];
    const opened = [...iterateOpenRevisions(this.#context, id, leaves, { path: true })];
    return opened.flatMap((leaf) => (leaf.kind === 'found' ? [leaf.document] : []));
  }

  async #matchedRow(place: number, record: ChangesFeedRecord, matches: Matches): Promise<ChangeRow | undefined> {
    const document = this.#document(record.id, record.winner);
    if (document === undefined) return undefined;
    const row = this.#row(place, record, document);
    return (await matches(document)) ? row : undefined;
  }

  #row(place: number, record: ChangesFeedRecord, known?: DocumentRevision): ChangeRow | undefined {
    const { filter, includeDocuments, omitsDeletionsThrough = 0, style } = this.#query;
    const { id, deleted, winner } = record;
    if (deleted && place <= omitsDeletionsThrough) return undefined;
    if (filter?.kind === 'ids' && !filter.ids.has(id)) return undefined;
    if (filter?.kind === 'design' && !id.startsWith('_design/')) return undefined;
    const document = includeDocuments === true ? (known ?? this.#document(id, winner)) : undefined;
    if (includeDocuments === true && document === undefined) return undefined;
    const revisions = style === 'all_docs' ? this.#leaves(record) : [winner];
    const sequence = this.#tokens.at(place);
    if (document === undefined) return { sequence, id, deleted, revisions };
    return { sequence, id, deleted, revisions, document };
  }

  #document(id: string, winner: RevisionId): DocumentRevision | undefined {
    const { conflicts = false, live } = this.#query;
    return readRevisionListedInFeed(this.#context, id, winner, { conflicts, skipsReplaced: live === true });
  }

  #leaves(record: ChangesFeedRecord): readonly RevisionId[] {
    if (record.leaves !== undefined) return record.leaves;
    const head = readDocumentHead(this.#context, record.id);
    if (head === undefined) return [record.winner];
    return revisionTreeLeavesOf(head.graph, this.#context.digest).map((leaf) => leaf.revision);
  }

  #batch(rows: readonly ChangeRow[], pending: number | undefined): ChangesBatch {
    // The records of a retired replica are being deleted, and a row whose document is gone would have been left out.
    this.#context.commits.throwIfEnded();
    return { rows, lastSequence: this.#tokens.at(this.place), pending };
  }
}

/** Makes the tokens for one reader. The part about other replicas' feeds rarely changes, so it is built only when it does. */
class SequenceTokenFormatter {
  readonly #positionAt: ChangesFeedContext['positionAt'];
  readonly #otherFeeds: PeerFeedSequenceMapper | undefined;
  readonly #start: ChangesFeedStart;
  /** The text after the own place. It is valid from place `#from` up to, but not including, `#to`. */
  #suffix = '';
  #from = 0;
  #to = Number.POSITIVE_INFINITY;
  #version = 0;

  constructor({ otherFeeds, positionAt }: ChangesFeedContext, start: ChangesFeedStart) {
    this.#positionAt = positionAt;
    this.#otherFeeds = otherFeeds;
    this.#start = start;
    if (otherFeeds !== undefined) this.#to = 0;
  }

  at(place: number): string {
    const feeds = this.#otherFeeds;
    const isCurrent = place >= this.#from && place < this.#to && this.#version === (feeds?.version ?? 0);
    if (!isCurrent && feeds !== undefined) this.#rebuildSuffix(feeds, place);
    return `${formatFeedPosition(this.#positionAt(place))}${this.#suffix}`;
  }

  #rebuildSuffix(feeds: PeerFeedSequenceMapper, place: number): void {
    const others = mergeFeedPositions(feeds.seenAt(place), this.#start.others);
    this.#suffix = others.map((other) => `~${formatFeedPosition(other)}`).join('');
    this.#from = place;
    this.#to = feeds.nextAfter(place);
    this.#version = feeds.version;
  }
}

/** The number of documents whose latest change is after `place`. Whole buckets come from memory, the rest is counted. */
export async function countChangesAfter(
  context: Pick<ChangesFeedContext, 'buckets' | 'keys' | 'position' | 'store'>,
  place: number,
): Promise<number> {
  const { keys, store } = context;
  if (place >= context.position().place) return 0;
  const bucket = Math.floor(place / sequencesPerChangeCountBucket);
  let pending = 0;
  const bucketEnd = Math.floor(context.position().place / sequencesPerChangeCountBucket);
  // Documents that are written again and again leave most buckets of an old feed empty.
  if (bucketEnd - bucket > context.buckets.size)
    for (const [other, count] of context.buckets) pending += other > bucket && other <= bucketEnd ? count : 0;
  else for (let later = bucket + 1; later <= bucketEnd; later++) pending += context.buckets.get(later) ?? 0;
  const range = keys.range(
    databaseKeyKinds.sequence,
    keys.ofNumber(databaseKeyKinds.sequence, place + 1),
    keys.ofNumber(databaseKeyKinds.sequence, (bucket + 1) * sequencesPerChangeCountBucket),
  );
  for await (const entries of store.scan(range, { keysOnly: true })) pending += entries.length;
  return pending;
}

/** The number of entries of the by-sequence index in each {@link sequencesPerChangeCountBucket} sequences, for `pending`. */
export async function readChangeCountsBySequenceBucket(
  context: DatabaseScanContext,
  lastSequence: number,
): Promise<Map<number, number>> {
  const last = Math.floor(lastSequence / sequencesPerChangeCountBucket);
  const few = last < FEW_BUCKETS_MAX ? readUnlessDamaged(() => bucketsThrough(context, last)) : undefined;
  return few ?? scanBuckets(context);
}

/** Up to this many buckets are read faster by their keys than by a scan. */
const FEW_BUCKETS_MAX = 32;

function bucketsThrough({ keys, store }: DatabaseScanContext, last: number): Map<number, number> {
  const buckets = new Map<number, number>();
  for (let bucket = 0; bucket <= last; bucket++) {
    const value = store.get(keys.ofNumber(databaseKeyKinds.bucket, bucket));
    if (value !== undefined) buckets.set(bucket, countIn(value));
  }
  return buckets;
}

function countIn(bucket: Uint8Array): number {
  return new DataView(bucket.buffer, bucket.byteOffset).getUint16(0);
}

async function scanBuckets(context: DatabaseScanContext): Promise<Map<number, number>> {
  const { keys, store } = context;
  const buckets = new Map<number, number>();
  let areLost = false;
  const onLost = () => {
    areLost = true;
  };
  for await (const entries of store.scan(keys.range(databaseKeyKinds.bucket), { onLost })) {
    for (const { key, value } of entries) buckets.set(sequenceOrBucketOfStoreKey(key), countIn(value));
  }
  return areLost ? countBuckets(context) : buckets;
}

async function countBuckets({ keys, store }: DatabaseScanContext): Promise<Map<number, number>> {
  const buckets = new Map<number, number>();
  for await (const entries of store.scan(keys.range(databaseKeyKinds.sequence), { keysOnly: true })) {
    for (const { key } of entries) {
      const bucket = Math.floor(sequenceOrBucketOfStoreKey(key) / sequencesPerChangeCountBucket);
      buckets.set(bucket, (buckets.get(bucket) ?? 0) + 1);
    }
  }
  return buckets;
}

/** Wakes live feeds after a commit, and ends them when their database is deleted. */
export class CommitNotifier {
  readonly #waiters = new Set<() => void>();
  #ended: Error | undefined;

  /**
   * Resolves at the next commit or when the signal aborts. Rejects once {@link end} was called.
   * @param tenant in whose time slice the feed goes on: one commit may wake thousands
   */
  next(signal: AbortSignal | undefined, tenant: Tenant | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const resume = () => {
        signal?.removeEventListener('abort', wake);
        if (this.#ended === undefined) resolve();
        else reject(this.#ended);
      };
      const wake = () => {
        if (!this.#waiters.delete(wake)) return;
        if (tenant === undefined) resume();
        else queueForNextTimeSlice(tenant, resume);
      };
      this.#waiters.add(wake);
      signal?.addEventListener('abort', wake);
      if (signal?.aborted === true || this.#ended !== undefined) wake();
    });
  }

  /** @throws the cause of {@link end} */
  throwIfEnded(): void {
    if (this.#ended !== undefined) throw this.#ended;
  }

  committed(): void {
    for (const waiter of [...this.#waiters]) waiter();
  }

  end(cause: Error): void {
    this.#ended = cause;
    this.committed();
  }
}
