/**
 * Finds out what has become of an earlier save, so that the next one of its form or draft neither repeats nor omits its changes.
 *
 * Usually the history names its revision. But a history forgets old revisions, and a refused edit keeps only its first parents. The
 * field versions then still tell which writes and counts a version has.
 */

import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import {
  createSeenWritePredicate,
  decodeFieldVersions,
  emptyVersionVector,
  type FieldWriteId,
  listNestedVersionVectors,
  listVersionVectorWriteIds,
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
  const { history, refused = [] } = entry;
  const rev = revisionWithChangesOf(entry, save.rev);
  if (history.includes(rev)) return 'all';
  if (history && save.marks) return shareOfWritesIn(deviceEntryLiveLeaves(entry), writesOfSave(entry, save, context));
  const isForgotten = !history || generationOf(rev) <= lastStemmedGeneration(parseRevisionHistory(history));
  const mayBeRefused = refused.some(({ path }) => !path || path.includes(rev));
  return isForgotten && !mayBeRefused ? 'all' : 'none';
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
function listWrites({ marks = '' }: SyncedRevision): FieldWriteId[] {
  return listNestedVersionVectors(decodeFieldVersions(marks) ?? emptyVersionVector).flatMap((vector) =>
    isWellFormedTally(vector.tally) ? Object.keys(vector.tally.runs).map(withRun) : listVersionVectorWriteIds(vector),
  );
}

/** The entry of a tally leaves out the run that it has begun itself. */
function withRun(entry: FieldWriteId): FieldWriteId {
  return `${splitFieldWriteId(entry)[0]}~${runOf(entry)}`;
}
