/**
 * Places the documents that a device has created *blindly*: before its first sync, or as defaults. Their entries have `blindCut`, so
 * they are not pushed until a node has answered for the id (partial-entries.ts). If the id is free, they go as they are.
 *
 * Law: a blind creation replaces no value that it finds, and a default brings nothing back. So where the id is taken:
 *
 * | The device has                       | The node has        | The device sends                                          |
 * |--------------------------------------|---------------------|-----------------------------------------------------------|
 * | a default that nobody has edited     | anything            | nothing                                                   |
 * | a person's version                   | a deletion          | an edit of that deletion                                  |
 * | a person's version                   | a live document     | a first revision that yields (merge/yielding-roots.ts)    |
 * | a person's deletion of a default     | an unedited default | the deletion of that one                                  |
 * | any other deletion                   | anything            | nothing                                                   |
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { findRevisionGraphNode } from '../../../core/document/graph/revision-graph.ts';
import { isDefaultRevision } from '../../../core/document/merge/yielding-roots.ts';
import { parseRevisionHistory, type SyncedDocument } from '../../../core/sync/synced-document.ts';
import { mergesAsSharedText } from './document-context.ts';
import {
  blindCut,
  clearDeviceEntryRevisions,
  type DeviceDocumentEntry,
  type DeviceDocumentVersion,
  type DeviceWriteContext,
  deviceEntryLiveLeaves,
  encodeLeafHistory,
  isCreatedHere,
  presentRevisionOf,
  recordsFieldVersions,
} from './document-entry.ts';
import { applyDeviceEdit, type DeviceEdit } from './edits.ts';
import { mergeDeviceDocumentEntries } from './pulled-documents.ts';

/** The entry with the revisions that may be joined with those that were `found` under its id. */
export function placeBlindCreation(
  entry: DeviceDocumentEntry,
  found: SyncedDocument,
  context: DeviceWriteContext,
): DeviceDocumentEntry {
  const existing = parseRevisionHistory(found.history);
  const [winner] = existing.leaves;
  if (!winner || !isCreatedHere(entry) || sharesHistory(entry, found, context)) return { ...entry, cut: undefined };
  const redo = (before: DeviceDocumentEntry, version: DeviceDocumentVersion, place: Omit<DeviceEdit, 'body'>) => {
    const { attachments, body, formerRev = version.rev, ms = context.ms } = version;
    return applyDeviceEdit(before, { attachments, body, formerRev, ...place }, { ...context, ms }).entry;
  };
  const empty = clearDeviceEntryRevisions(entry);
  const [atWinner, parents] = [{ ...empty, history: encodeLeafHistory(existing, winner) }, [winner.revision]];
  const yields = entry.unsent?.some(isDefaultRevision) ? 'edited_default' : 'creation';
  if (entry.sides === 0 && yields === 'edited_default' && isDefaultRevision(winner.revision))
    return redo(atWinner, entry.versions[0]!, { parents, deleted: true });
  const sides = deviceEntryLiveLeaves(entry).filter(({ rev }) => !isDefaultRevision(rev));
  return winner.deleted
    ? sides.reduce((before, side) => redo(before, side, { parents }), atWinner)
    : sides.reduce((before, side) => redo(before, side, { parents: [], yields }), empty);
}

/** Adds the blind creation of another replica on this device, as at a sign-in. A repeat changes nothing. */
export function takeOverBlindCreation(
  entry: DeviceDocumentEntry,
  other: DeviceDocumentEntry,
  context: DeviceWriteContext,
): DeviceDocumentEntry {
  if (!entry.history || entry.cut === blindCut) return { ...mergeDeviceDocumentEntries(entry, other), cut: blindCut };
  if (deviceEntryLiveLeaves(other).some(({ rev }) => presentRevisionOf(entry, rev) !== rev)) return entry;
  return mergeDeviceDocumentEntries(entry, placeBlindCreation(other, entry, context));
}

/**
 * A full device cannot store a node's answer for an id, and its edits must not wait for one forever. They go without their times, so
 * no rule lets them replace a value. A default is no edit, and waits.
 */
export function asUnaskedCreation(entry: DeviceDocumentEntry): DeviceDocumentEntry {
  if (entry.cut !== blindCut || entry.unsent?.every(isDefaultRevision)) return entry;
  return { ...entry, cut: undefined, versions: entry.versions.map((version) => ({ ...version, ms: undefined })) };
}

/**
 * A full device pushes without asking, so the node may have its edits. The edits of a default that the node knows are ordinary
 * ones too, unless they would meet other edits without a merge by field: their untouched defaults could then win.
 */
function sharesHistory(entry: DeviceDocumentEntry, found: SyncedDocument, context: DeviceWriteContext): boolean {
  const existing = parseRevisionHistory(found.history);
  const sides = [entry, found].flatMap(deviceEntryLiveLeaves);
  const mergesByField = recordsFieldVersions(context) || mergesAsSharedText(context, sides);
  const mayShareDefault = mergesByField || isDefaultRevision(existing.leaves[0]!.revision);
  const isShared = (revision: RevisionId) =>
    (mayShareDefault || !isDefaultRevision(revision)) && findRevisionGraphNode(existing, revision);
  return parseRevisionHistory(entry.history).nodes.some(({ revision }) => isShared(revision));
}
