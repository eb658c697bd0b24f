/** Reads a replica for another leader: batches of its feed, single revisions, and contents of attachments. */

import type { Database } from '../../database/database.ts';
import type { ChangeRow, OpenRevision } from '../../database/model.ts';
import type { OpenOptions } from '../../database/reading/reads.ts';
import { type WholeRevision, wholeRevision } from '../../database/reading/whole-documents.ts';
import { generationOf } from '../../document/graph/revision.ts';
import { authorOf } from '../../document/stamp.ts';
import { assert, TercetError } from '../../errors/errors.ts';
import { formatPosition, type Position, parsePosition } from '../../replication/position.ts';
import type { Refusal } from '../../replicator/endpoint.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import { isLost, unlessLost } from '../../store/changed-on-disk.ts';
import type { Batch } from '../core/stream-model.ts';
import { type Answer, fetchedBytesMax, type NamedLeaf, type Rows, RowsWriter } from './codec.ts';

/** The reader decodes so many rows in one step. */
const rowsInPart = 500;
/** A document that would fill more of a batch is only named, because the reader may have it. */
const carriedShareMax = 1 / 4;
/** So is a document with more leaves. Most of them end merged branches, which the reader knows, and each has a long path. */
const carriedLeavesMax = 8;

export interface BatchWish {
  readonly after: number;
  readonly bytesMax: number;
  /** Bodies come along unless these nodes wrote them. Undefined: no body comes along. */
  readonly bodiesExceptOf: readonly string[] | undefined;
  /** Leaves out the changes of all other documents. */
  readonly ids?: readonly string[] | undefined;
  /** Whether the reader speaks the oldest version. */
  readonly isOldest?: boolean;
}

export interface ReadBatch {
  readonly batch: Batch<number>;
  readonly parts: Rows;
  readonly bytes: number;
  readonly hasBodies: boolean;
}

export function endOf(database: Database): Position {
  return positionOf(database.currentSequence());
}

/** Whether the feed still has everything that it had when it ended there. */
export async function confirms(database: Database, end: Position): Promise<boolean> {
  const hasEnd = () => database.feed.readThrough(formatPosition(end)) === end.place;
  // Another node of the region may have shown changes that this one has not applied yet.
  if (end.incarnation === database.incarnation && !hasEnd()) await database.ensureFullCommit();
  return hasEnd();
}

export async function readBatch(database: Database, wish: BatchWish): Promise<ReadBatch> {
  const { after, bytesMax, ids } = wish;
  const end = endOf(database);
  const { lastEntry } = database;
  const writer = new RowsWriter(wish.isOldest);
  let sequence = '';
  let rowCount = 0;
  let pending = 0;
  const since = formatPosition({ ...end, place: after });
  const only = ids && { filter: { kind: 'ids', ids: new Set(ids) } as const };
  feed: for await (const { lastSequence, rows } of database.changes({ since, style: 'all_docs', ...only })) {
    for (const row of rows) {
      if (writer.bytes >= bytesMax) {
        pending = await database.feed.changesAfter(positionOf(sequence).place);
        break feed;
      }
      const carried = unlessLost(() => carriedOf(database, row, wish));
      if (carried === undefined) for (const revision of row.revisions) writer.name([row.id, revision]);
      else for (const revision of carried) writer.carry(revision);
      sequence = row.sequence;
      rowCount += 1;
      if (rowCount % rowsInPart === 0) writer.endPart();
      const pause = yieldIfDue(`database:${database.name}`);
      if (pause !== undefined) await pause;
    }
    sequence = lastSequence;
  }
  const parts = writer.endPart();
  const reached = positionOf(sequence);
  const entry = pending === 0 ? lastEntry : undefined;
  const reach = { place: reached.place, sequence, entry, end: reached.place > end.place ? reached : end };
  const { bytes, hasBodies } = writer;
  const functions = rowCount > 0 && database.hasValidation && { functions: functionsOf(database) };
  return {
    batch: { after, reach, rows: parts.length, rowCount, pending, ...functions },
    parts,
    bytes,
    hasBodies,
  };
}

function functionsOf(database: Database): NamedLeaf[] {
  return database.admission.validation.designIds.flatMap((id) => {
    const read = unlessLost(() => database.read(id));
    return read?.kind === 'found' ? [[id, read.document.revision] as const] : [];
  });
}

/** All leaves of the row, or undefined: a merge and the ends of its branches must arrive together. */
function carriedOf(
  database: Database,
  row: ChangeRow,
  { bodiesExceptOf, bytesMax }: BatchWish,
): readonly WholeRevision[] | undefined {
  if (bodiesExceptOf === undefined || row.revisions.length > carriedLeavesMax) return undefined;
  const carried: WholeRevision[] = [];
  let bytes = 0;
  for (const leaf of leavesOf(database, row)) {
    if (leaf.kind === 'missing') continue;
    const revision = wholeRevision(leaf.document, database.marksOf(leaf.document));
    bytes += revision.body.length + (revision.marks?.length ?? 0) + revision.path.ids.length;
    if (bytes > bytesMax * carriedShareMax) return undefined;
    carried.push(revision);
  }
  const isNew = ({ stamp }: WholeRevision) => stamp !== undefined && !bodiesExceptOf.includes(authorOf(stamp).node);
  return bodiesExceptOf.length === 0 || carried.some(isNew) ? carried : undefined;
}

function leavesOf(database: Database, { id, revisions }: ChangeRow): Iterable<OpenRevision> {
  // Most documents of an import have a single revision, whose path is known without the revision graph.
  const first = revisions.length === 1 && generationOf(revisions[0]!) === 1 ? database.read(id) : undefined;
  if (first?.kind === 'found' && first.document.revision === revisions[0]) return [first];
  return database.openRevisions(id, revisions, { latest: true, path: true });
}

/** Leaves that were purged since the feed named them are left out. */
export async function readRevisions(
  database: Database,
  leaves: readonly NamedLeaf[],
  isOldest: boolean,
): Promise<Answer<'streamRevisions'>> {
  const last: OpenOptions['last'] = {};
  const writer = new RowsWriter(isOldest);
  const failed: Refusal[] = [];
  let answered = 0;
  for (; answered < leaves.length && writer.bytes < fetchedBytesMax; answered += 1) {
    const [id, revision] = leaves[answered]!;
    try {
      for (const leaf of database.openRevisions(id, [revision], { latest: true, path: true, last }))
        if (leaf.kind === 'found') writer.carry(wholeRevision(leaf.document, database.marksOf(leaf.document)));
    } catch (error) {
      if (!(error instanceof TercetError && isLost(error))) throw error;
      failed.push({ id, revision, reason: error.reason });
    }
    const pause = yieldIfDue(`database:${database.name}`);
    if (pause === undefined) continue;
    last.head = undefined;
    await pause;
  }
  return { json: { answered, failed }, parts: writer.endPart() };
}

export async function readContent(database: Database, blob: string, start: number): Promise<Answer<'streamContent'>> {
  const chunks = database.readBlob(blob, { start, end: start + fetchedBytesMax });
  const parts: Uint8Array[] = [];
  try {
    for await (const chunk of chunks) parts.push(chunk);
    return { json: {}, parts };
  } catch (error) {
    // The disk has damaged the content, or its revision was replaced and compacted.
    if (!(error instanceof TercetError && (isLost(error) || error.code === 'not_found'))) throw error;
    return { json: { fault: error.reason }, parts: [] };
  }
}

function positionOf(sequence: string): Position {
  const token = parsePosition(sequence);
  assert(token.kind === 'position', 'a feed gives position tokens');
  return token.position;
}
