/**
 * Gives the builder of view and Mango indexes (indexes/index-builder.ts) the changes that an index lacks: every
 * document that changed or was purged since the index was last updated, with its content as of one moment.
 *
 *     index: place 40, 2 purged ─► feed ─► purged since: b │ changed since: c, d, … ─► index: place 90, 3 purged
 *
 * A document that changes while the feed is read is shown as it was. Otherwise a query would miss a document that existed all the time.
 *
 * 1. The feed has every commit that the database has counted before the call, and so every acknowledged write.
 * 2. The feed names only places that the database has counted, so the next feed can continue from there.
 */

import { type FeedChapter, feedChapterAt, isPositionInFeedChapters } from '../../../core/replication/feed-chapters.ts';
import { databaseKeyKinds, sequenceOrBucketOfStoreKey } from '../../store/keys.ts';
import type { StoreEntry } from '../../store/store.ts';
import type { DocumentRevision } from '../model.ts';
import type { LiveDocumentList } from '../reading/live-list.ts';
import {
  closeUnreadStoreScan,
  type DatabaseScanContext,
  readDocument,
  readRevisionListedInFeed,
} from '../reading/reads.ts';
import { type ChangesFeedRecord, decodeChangesFeedRecord } from '../storage/records.ts';
import { purgedDocumentIdsSince, readPurgedDocumentsRecord } from './removed-documents.ts';

const pointReadsMax = 64;

export interface IndexerFeedPosition {
  readonly place: number;
  /** The chapter of the feed to which the place belongs: see replication/feed-chapters.ts. */
  readonly chapter?: string | undefined;
  /** The number of purged documents that the index has taken into account: see removed-documents.ts. */
  readonly purged: number;
}

export interface IndexerFeedChange {
  readonly id: string;
  /** Undefined when the document is deleted or purged. */
  readonly document: DocumentRevision | undefined;
  /** The place of the index after this change and all before it. */
  readonly through: IndexerFeedPosition;
}

export interface IndexerChangesFeed {
  /** Whether the index must be emptied first, because the changes that it missed are no longer known. */
  readonly isAnew: boolean;
  readonly from: number;
  /** The place of the index after the last change. */
  readonly end: IndexerFeedPosition;
  /** Must be read, because it holds a snapshot. */
  readonly changes: AsyncIterable<IndexerFeedChange>;
}

export interface IndexerChangesFeedContext extends DatabaseScanContext {
  readonly chapters: readonly FeedChapter[];
  readonly liveList: LiveDocumentList;
  /** The place of the newest counted change. */
  readonly place: number;
}

export function latestIndexerFeedPosition(context: IndexerChangesFeedContext): IndexerFeedPosition {
  return positionAt(context, context.place, readPurgedDocumentsRecord(context).purged);
}

function positionAt({ chapters }: IndexerChangesFeedContext, place: number, purged: number): IndexerFeedPosition {
  return { place, purged, chapter: feedChapterAt(chapters, place) };
}

/** Whether an index at one place has everything up to another place of the same feed. */
export function hasIndexReachedPosition(index: IndexerFeedPosition | undefined, wanted: IndexerFeedPosition): boolean {
  return index !== undefined && index.place >= wanted.place && index.purged >= wanted.purged;
}

/** @param seen the place of the index; undefined when it is empty */
export function openIndexerChangesFeed(
  context: IndexerChangesFeedContext,
  seen: IndexerFeedPosition | undefined,
): IndexerChangesFeed {
  const { chapters, keys, liveList, place, store } = context;
  const removed = readPurgedDocumentsRecord(context);
  const isOfThisFeed = seen !== undefined && isPositionInFeedChapters(chapters, seen, place);
  const missed = isOfThisFeed ? purgedDocumentIdsSince(removed, seen) : undefined;
  const isAnew = seen !== undefined && missed === undefined;
  const from = seen === undefined || isAnew ? 0 : seen.place;
  // The range has no upper limit, because a document that has just changed may be behind the last counted place.
  const { to } = keys.range(databaseKeyKinds.sequence);
  // An empty index has no rows that a deletion could remove.
  const omitsThrough = seen === undefined || isAnew ? place : 0;
  const entries =
    readFewChanges(context, from) ??
    liveList.scanChanges({ after: from, omitsThrough }) ??
    store.scan({ from: keys.ofNumber(databaseKeyKinds.sequence, from + 1), to });
  if (from > 0 && readPurgedDocumentsRecord(context).forgottenPlace > from) {
    // A deletion was forgotten right before the scan, so the scan lacks it.
    void closeUnreadStoreScan(entries);
    return openIndexerChangesFeed(context, seen);
  }
  const through = (at: number) => positionAt(context, at, removed.purged);
  async function* changes(): AsyncGenerator<IndexerFeedChange> {
    // A purged document that was written again exists now, and comes again at its new place.
    for (const id of new Set(missed)) yield { id, document: documentNow(context, id), through: through(from) };
    for await (const chunk of entries) {
      for (const { key, value } of chunk) {
        const record = decodeChangesFeedRecord(value);
        const at = Math.min(sequenceOrBucketOfStoreKey(key), place);
        yield { id: record.id, document: documentOf(context, record), through: through(at) };
      }
    }
  }
  return { isAnew, from, end: through(place), changes: changes() };
}

/** A scan makes several trips to LevelDB's threads, which a query after a write would wait for. Undefined: the changes need a scan. */
function readFewChanges({ keys, place, store }: IndexerChangesFeedContext, after: number) {
  if (place - after > pointReadsMax) return undefined;
  const entries: StoreEntry[] = [];
  for (let at = after + 1; at <= place; at++) {
    const key = keys.ofNumber(databaseKeyKinds.sequence, at);
    const value = store.get(key);
    // The document has changed again, and may be behind the last counted place.
    if (value === undefined) return undefined;
    entries.push({ key, value });
  }
  return (async function* () {
    yield entries;
  })();
}

/** The document as it was when its entry was read. */
function documentOf(context: DatabaseScanContext, { deleted, id, leaves, winner }: ChangesFeedRecord) {
  if (deleted) return undefined;
  const then = readRevisionListedInFeed(context, id, winner, { conflicts: leaves?.length !== 1 });
  return then?.deleted === false ? then : undefined;
}

function documentNow(context: DatabaseScanContext, id: string): DocumentRevision | undefined {
  const now = readDocument(context, id, { conflicts: true });
  return now.kind === 'found' ? now.document : undefined;
}
