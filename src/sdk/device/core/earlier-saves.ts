/**
 * Finds out what has become of an earlier save, so that the next one of its form or draft neither repeats nor omits its changes.
 *
 * Usually the history names its revision. But a history forgets old revisions, and a refused edit keeps only its first parents. The
 * field versions then still tell which writes and counts a version has. Where they are silent too, a save counts unless it was dropped.
 */

import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import {
  createSeenWritePredicate,
  decodeFieldVersions,
  emptyVersionVector,
  type FieldVersionVector,
  type FieldWriteId,
  listNestedVersionVectors,
  listVersionVectorWriteIds,
  pastWritesMax,
  splitFieldWriteId,
  writeIdOfRevision,
} from '../../../core/document/merge/field-versions.ts';
import { isWellFormedTally, runOf } from '../../../core/document/merge/tallies.ts';
import { parseRevisionHistory, type SyncedRevision } from '../../../core/sync/synced-document.ts';
import {
  type DeviceDocumentEntry,
  type DeviceWriteContext,
  deviceEntryLiveLeaves,
  presentRevisionOf,
  type RefusedDocumentVersion,
  refusedVersionsOf,
} from './document-entry.ts';
import { lastStemmedGeneration } from './pulled-documents.ts';

/** The side of a conflict has a `part`: it takes the counts of the other sides, but not their values. */
type Share = 'all' | 'part' | 'none';

/** How many changes of the save the document has. A refused or discarded save has left it. */
export function shareOfSaveIn(entry: DeviceDocumentEntry, save: SyncedRevision, context: DeviceWriteContext): Share {
  const { dropped, history } = entry;
  const rev = revisionWithChangesOf(entry, save.rev);
  if (history.includes(rev)) return 'all';
  const isForgotten = !history || generationOf(rev) <= lastForgottenGeneration(entry, save);
  if (isForgotten && !dropped?.some(([revision]) => revision === rev)) return 'all';
  return shareOfWritesIn(deviceEntryLiveLeaves(entry), writesOfSave(entry, save, context));
}

/** Up to this generation, neither the history nor the field versions need to have a trace of a save that a node has taken. */
function lastForgottenGeneration(entry: DeviceDocumentEntry, save: SyncedRevision): number {
  const vectors = deviceEntryLiveLeaves(entry).flatMap(listVectors);
  const hasAllWrites =
    save.marks &&
    generationOf(save.rev) > 1 &&
    vectors.every(({ past, tally }) => tally || past.length < pastWritesMax);
  const stemmed = hasAllWrites ? 0 : lastStemmedGeneration(parseRevisionHistory(entry.history));
  return Math.max(stemmed, ...vectors.flatMap(({ tally }) => (isWellFormedTally(tally) && tally.folded?.[0]) || []));
}

/** The refused edit whose retry would bring changes of the save back. */
export function findRefusedEditWith(
  entry: DeviceDocumentEntry,
  save: SyncedRevision,
  context: DeviceWriteContext,
): RefusedDocumentVersion | undefined {
  const rev = revisionWithChangesOf(entry, save.rev);
  const edits = refusedVersionsOf(entry).filter(({ base, path }) => path && (!base || entry.history.includes(base)));
  return (
    edits.find(({ path }) => path!.includes(rev)) ??
    edits.find((edit) => shareOfWritesIn([edit], writesOfSave(entry, save, context)) !== 'none')
  );
}

/** Unlike the result of {@link presentRevisionOf}, it may have another content. */
export function revisionWithChangesOf(entry: DeviceDocumentEntry, edit: RevisionId): RevisionId {
  return entry.redone?.find(([former]) => former === edit)?.[1] ?? presentRevisionOf(entry, edit);
}

function writesOfSave(entry: DeviceDocumentEntry, save: SyncedRevision, { digest }: DeviceWriteContext) {
  const rev = revisionWithChangesOf(entry, save.rev);
  const own = writeIdOfRevision(rev, digest);
  // An edit that was made again begins runs of its own.
  if (rev !== save.rev) return [withRun(own)];
  return listWrites(save).filter((write) => splitFieldWriteId(write)[0] === own);
}

function shareOfWritesIn(versions: readonly SyncedRevision[], writes: readonly FieldWriteId[]): Share {
  const seen = writes.filter(createSeenWritePredicate(versions.flatMap(listWrites)));
  if (seen.length === 0) return 'none';
  return seen.length === writes.length ? 'all' : 'part';
}

/** A tally remembers many more edits than the vector beside it. */
function listWrites(version: SyncedRevision): FieldWriteId[] {
  return listVectors(version).flatMap((vector) =>
    isWellFormedTally(vector.tally) ? Object.keys(vector.tally.runs).map(withRun) : listVersionVectorWriteIds(vector),
  );
}

function listVectors({ marks = '' }: SyncedRevision): FieldVersionVector[] {
  return listNestedVersionVectors(decodeFieldVersions(marks) ?? emptyVersionVector);
}

/** The entry of a tally leaves out the run that it has begun itself. */
function withRun(entry: FieldWriteId): FieldWriteId {
  return `${splitFieldWriteId(entry)[0]}~${runOf(entry)}`;
}
