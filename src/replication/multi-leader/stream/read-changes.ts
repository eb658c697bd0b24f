/** Reads changes, revisions and attachments from a replica, for the server of the multi-leader replication stream. */

import { generationOf } from '../../../core/document/graph/revision.ts';
import { parseHlcStampAuthor } from '../../../core/document/hlc-stamp.ts';
import { assert, TercetError } from '../../../core/errors/errors.ts';
import { type FeedPosition, formatFeedPosition, parseSinceToken } from '../../../core/replication/feed-position.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { ChangeRow } from '../../../storage/database/model.ts';
import { type RevisionWithHistory, toRevisionWithHistory } from '../../../storage/database/reading/full-revisions.ts';
import type { OpenRevisionsOptions } from '../../../storage/database/reading/reads.ts';
import { isDamagedDataError, readUnlessDamaged } from '../../../storage/store/damaged-values.ts';
import type { RevisionSkippedByReplication } from '../../replicator/replication-endpoint.ts';
import type { ChangeFeedBatch } from '../core/stream-model.ts';
import {
  ChangeRowsEncoder,
  type EncodedChangeRows,
  type LeafRevisionRef,
  type MultiLeaderStreamResponse,
  revisionFetchResponseBytesMax,
} from './codec.ts';

/** The reader decodes so many rows in one step. */
const rowsInPart = 500;
/** A document that would fill more of a batch is only named, because the reader may have it. */
const carriedShareMax = 1 / 4;
/** So is a document with more leaves. Most of them end merged branches, which the reader knows, and each has a long path. */
const carriedLeavesMax = 8;

export interface ChangeFeedBatchReadOptions {
  readonly after: number;
  readonly bytesMax: number;
  /** Bodies come along unless these nodes wrote them. Undefined: no body comes along. */
  readonly bodiesExceptOf: readonly string[] | undefined;
  /** Leaves out the changes of all other documents. */
  readonly ids?: readonly string[] | undefined;
  /** Whether the reader speaks the oldest version. */
  readonly isOldest?: boolean;
}

export interface EncodedChangeBatch {
  readonly batch: ChangeFeedBatch<number>;
  readonly parts: EncodedChangeRows;
  readonly bytes: number;
  readonly hasBodies: boolean;
}

export function feedEndPositionOf(database: Database): FeedPosition {
  return positionOf(database.currentSequence());
}

/** Whether the feed still has everything that it had when it ended there. */
export async function isFeedIntactUpToPosition(database: Database, end: FeedPosition): Promise<boolean> {
  const hasEnd = () => database.feed.readThrough(formatFeedPosition(end)) === end.place;
  // Another node of the region may have shown changes that this one has not applied yet.
  if (end.incarnation === database.incarnation && !hasEnd()) await database.ensureFullCommit();
  return hasEnd();
}

export async function readChangeFeedBatch(
  database: Database,
  options: ChangeFeedBatchReadOptions,
): Promise<EncodedChangeBatch> {
  const { after, bytesMax, ids } = options;
  const end = feedEndPositionOf(database);
  const { lastEntry } = database;
  const writer = new ChangeRowsEncoder(options.isOldest);
  let sequence = '';
  let rowCount = 0;
  let pending = 0;
  const since = formatFeedPosition({ ...end, place: after });
  const only = ids && { filter: { kind: 'ids', ids: new Set(ids) } as const };
  feed: for await (const { lastSequence, rows } of database.changes({ since, style: 'all_docs', ...only })) {
    for (const row of rows) {
      if (writer.bytes >= bytesMax) {
        pending = await database.feed.changesAfter(positionOf(sequence).place);
        break feed;
      }
      const carried = readUnlessDamaged(() => inlineRevisionsOf(database, row, options));
      if (carried === undefined) for (const revision of row.revisions) writer.addReference([row.id, revision]);
      else for (const revision of carried) writer.addRevision(revision);
      sequence = row.sequence;
      rowCount += 1;
      if (rowCount % rowsInPart === 0) writer.endPart();
      const pause = yieldIfTimeSliceOver(`database:${database.name}`);
      if (pause !== undefined) await pause;
    }
    sequence = lastSequence;
  }
  const parts = writer.endPart();
  const reached = positionOf(sequence);
  const entry = pending === 0 ? lastEntry : undefined;
  const reach = {
    place: reached.place,
    sequence,
    entry,
    end: reached.place > end.place ? reached : end,
    purges: database.purgeCursor(),
  };
  const { bytes, hasBodies } = writer;
  const functions = rowCount > 0 && database.hasValidation && { functions: validationDesignsOf(database) };
  return { batch: { after, reach, rows: parts.length, rowCount, pending, ...functions }, parts, bytes, hasBodies };
}

function validationDesignsOf(database: Database): LeafRevisionRef[] {
  return database.admission.validator.designIds.flatMap((id) => {
    const read = readUnlessDamaged(() => database.read(id));
    return read?.kind === 'found' ? [[id, read.document.revision] as const] : [];
  });
}

/** All leaves of the row, or undefined: a merge and the ends of its branches must arrive together. */
function inlineRevisionsOf(
  database: Database,
  row: ChangeRow,
  { bodiesExceptOf, bytesMax }: ChangeFeedBatchReadOptions,
): readonly RevisionWithHistory[] | undefined {
  if (bodiesExceptOf === undefined || row.revisions.length > carriedLeavesMax) return undefined;
  const isNew = ({ stamp }: Pick<RevisionWithHistory, 'stamp'>) =>
    stamp !== undefined && !bodiesExceptOf.includes(parseHlcStampAuthor(stamp).node);
  const sole = readSoleLeaf(database, row);
  if (sole !== undefined && bodiesExceptOf.length > 0 && !isNew(sole.document)) return undefined;
  // Most documents of an import have a single revision, whose path is known without the revision graph.
  const isFirst = sole !== undefined && generationOf(sole.document.revision) === 1;
  const leaves = isFirst ? [sole] : database.openRevisions(row.id, row.revisions, { latest: true, path: true });
  const carried: RevisionWithHistory[] = [];
  let bytes = 0;
  for (const leaf of leaves) {
    if (leaf.kind === 'missing') continue;
    const revision = toRevisionWithHistory(leaf.document, database.fieldVersionsOf(leaf.document));
    bytes += revision.body.length + (revision.marks?.length ?? 0) + revision.path.ids.length;
    if (bytes > bytesMax * carriedShareMax) return undefined;
    carried.push(revision);
  }
  return bodiesExceptOf.length === 0 || carried.some(isNew) ? carried : undefined;
}

/** Undefined unless the row has one leaf, which is still the live winner. */
function readSoleLeaf(database: Database, { id, revisions }: ChangeRow) {
  const winner = revisions.length === 1 ? database.read(id) : undefined;
  return winner?.kind === 'found' && winner.document.revision === revisions[0] ? winner : undefined;
}

/** Leaves that were purged since the feed named them are left out. */
export async function readRequestedRevisions(
  database: Database,
  leaves: readonly LeafRevisionRef[],
  isOldest: boolean,
): Promise<MultiLeaderStreamResponse<'streamRevisions'>> {
  const last: OpenRevisionsOptions['last'] = {};
  const writer = new ChangeRowsEncoder(isOldest);
  const failed: RevisionSkippedByReplication[] = [];
  let answered = 0;
  for (; answered < leaves.length && writer.bytes < revisionFetchResponseBytesMax; answered += 1) {
    const [id, revision] = leaves[answered]!;
    try {
      for (const leaf of database.openRevisions(id, [revision], { latest: true, path: true, last }))
        if (leaf.kind === 'found')
          writer.addRevision(toRevisionWithHistory(leaf.document, database.fieldVersionsOf(leaf.document)));
    } catch (error) {
      if (!(error instanceof TercetError && isDamagedDataError(error))) throw error;
      failed.push({ id, revision, reason: error.reason });
    }
    const pause = yieldIfTimeSliceOver(`database:${database.name}`);
    if (pause === undefined) continue;
    last.head = undefined;
    await pause;
  }
  return { json: { answered, failed }, parts: writer.endPart() };
}

export async function readAttachmentChunk(
  database: Database,
  blob: string,
  start: number,
): Promise<MultiLeaderStreamResponse<'streamContent'>> {
  const bucket = database.blobs.bucketPartOf(blob);
  if (bucket !== undefined && start < bucket.length) return { json: { bucket }, parts: [] };
  const chunks = database.readBlob(blob, { start, end: start + revisionFetchResponseBytesMax });
  const parts: Uint8Array[] = [];
  try {
    for await (const chunk of chunks) parts.push(chunk);
    return { json: {}, parts };
  } catch (error) {
    // The disk has damaged the content, or its revision was replaced and compacted.
    if (!(error instanceof TercetError && (isDamagedDataError(error) || error.code === 'not_found'))) throw error;
    return { json: { fault: error.reason }, parts: [] };
  }
}

function positionOf(sequence: string): FeedPosition {
  const token = parseSinceToken(sequence);
  assert(token.kind === 'position', 'a feed gives position tokens');
  return token.position;
}
