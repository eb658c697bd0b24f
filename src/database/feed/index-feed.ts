/**
 * The changes that an index lacks: every document that changed since the index was last updated, with its content as of
 * one moment.
 *
 *     index: place 40, 2 purged ─► feed ─► purged since: b │ changed since: c, d, … ─► index: place 90, 3 purged
 *
 * A document that changes while the feed is read is shown as it was. Otherwise a query would miss a document that existed all the time.
 *
 * 1. The feed has everything that was committed before the call.
 * 2. The feed names only places that the database has counted, so the next feed can continue from there.
 */

import { type Chapter, chapterAt, isWithin } from '../../replication/chapters.ts';
import { keyKinds, numberOf } from '../../store/keys.ts';
import type { DocumentRevision } from '../model.ts';
import { endScan, type ReadContext, readDocument, readListed } from '../reading/reads.ts';
import { type ChangeRecord, decodeChange } from '../storage/records.ts';
import { readVanished, vanishedSince } from './vanished.ts';

/** The progress of an index through a database's changes. */
export interface IndexedPlace {
  /** The place in the changes feed. */
  readonly place: number;
  /** The chapter of the feed to which the place belongs: see replication/chapters.ts. */
  readonly chapter?: string | undefined;
  /** The number of purged documents that the index has taken into account: see vanished.ts. */
  readonly purged: number;
}

export interface IndexChange {
  readonly id: string;
  /** Undefined when the document is deleted or purged. */
  readonly document: DocumentRevision | undefined;
  /** The place of the index after this change and all before it. */
  readonly through: IndexedPlace;
}

export interface IndexFeed {
  /** Whether the index must be emptied first, because the changes that it missed are no longer known. */
  readonly isAnew: boolean;
  /** The place where the feed begins. */
  readonly from: number;
  /** The place of the index after the last change. */
  readonly end: IndexedPlace;
  /** Must be read, because it holds a snapshot. */
  readonly changes: AsyncIterable<IndexChange>;
}

export interface IndexFeedContext extends ReadContext {
  readonly chapters: readonly Chapter[];
  /** The place of the newest counted change. */
  readonly place: number;
}

export function indexedNow(context: IndexFeedContext): IndexedPlace {
  return placeIn(context, context.place, readVanished(context).purged);
}

function placeIn({ chapters }: IndexFeedContext, place: number, purged: number): IndexedPlace {
  return { place, purged, chapter: chapterAt(chapters, place) };
}

/** Whether an index at one place has everything up to another place of the same feed. */
export function hasReached(index: IndexedPlace | undefined, wanted: IndexedPlace): boolean {
  return index !== undefined && index.place >= wanted.place && index.purged >= wanted.purged;
}

/** @param seen the place of the index; undefined when it is empty */
export function indexFeed(context: IndexFeedContext, seen: IndexedPlace | undefined): IndexFeed {
  const { chapters, keys, place, store } = context;
  const vanished = readVanished(context);
  const isOfThisFeed = seen !== undefined && isWithin(chapters, seen, place);
  const missed = isOfThisFeed ? vanishedSince(vanished, seen) : undefined;
  const isAnew = seen !== undefined && missed === undefined;
  const from = seen === undefined || isAnew ? 0 : seen.place;
  // The range has no upper limit, because a document that has just changed may be behind the last counted place.
  const { to } = keys.range(keyKinds.sequence);
  const entries = store.scan({ from: keys.ofNumber(keyKinds.sequence, from + 1), to });
  if (from > 0 && readVanished(context).forgottenPlace > from) {
    // A deletion was forgotten right before the scan, so the scan lacks it.
    void endScan(entries);
    return indexFeed(context, seen);
  }
  const through = (at: number) => placeIn(context, at, vanished.purged);
  async function* changes(): AsyncGenerator<IndexChange> {
    // A purged document that was written again exists now, and comes again at its new place.
    for (const id of new Set(missed)) yield { id, document: documentNow(context, id), through: through(from) };
    for await (const chunk of entries) {
      for (const { key, value } of chunk) {
        const record = decodeChange(value);
        const at = Math.min(numberOf(key), place);
        yield { id: record.id, document: documentOf(context, record), through: through(at) };
      }
    }
  }
  return { isAnew, from, end: through(place), changes: changes() };
}

/** The document as it was when its entry was read. */
function documentOf(context: ReadContext, { deleted, id, leaves, winner }: ChangeRecord) {
  if (deleted) return undefined;
  const then = readListed(context, id, winner, { conflicts: leaves?.length !== 1 });
  return then?.deleted === false ? then : undefined;
}

function documentNow(context: ReadContext, id: string): DocumentRevision | undefined {
  const now = readDocument(context, id, { conflicts: true });
  return now.kind === 'found' ? now.document : undefined;
}
