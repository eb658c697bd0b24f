/**
 * Joins a document that the browser's offline replica has pulled from a node with the local entry, for pulled-batch.ts.
 * It is a union of revision graphs, so a node that lags takes nothing away. A short history that does not reach the
 * device's own would look like a conflict: the entry then becomes stale, and waits for the full history.
 */

import { attachmentKeyOf } from '../../../core/document/attachment-values.ts';
import type { AttachmentStub } from '../../../core/document/document.ts';
import { revisionWithAncestors } from '../../../core/document/graph/ancestors.ts';
import { purgeLeafRevisions } from '../../../core/document/graph/graph-trimming.ts';
import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import {
  findRevisionGraphNode,
  isLeafRevision,
  type RevisionGraph,
  unionRevisionGraphs,
} from '../../../core/document/graph/revision-graph.ts';
import { hasSameTextContent } from '../../../core/document/same-content.ts';
import { assert } from '../../../core/errors/errors.ts';
import { liveLeafRevisionsOf, parseRevisionHistory, type SyncedDocument } from '../../../core/sync/synced-document.ts';
import { resolveDeviceConflict } from './conflict-resolution.ts';
import {
  clearDeviceEntryRevisions,
  type DeviceDocumentEntry,
  type DeviceDocumentVersion,
  type DeviceWriteContext,
  deviceEntryLiveLeaves,
  findRevisionInDeviceEntry,
  hasUnsentRevisions,
  presentRevisionOf,
  type RefusedDocumentVersion,
  replaceDeviceEntryGraph,
} from './document-entry.ts';

/** @param source only an answer by id tells why the node lacks a revision */
export function applyPulledDocument(
  entry: DeviceDocumentEntry,
  pulled: SyncedDocument,
  context: DeviceWriteContext,
  source: 'answer' | 'feed' = 'answer',
): DeviceDocumentEntry {
  const { cut, history } = pulled;
  if (history === '') return hasUnsentRevisions(entry) ? { ...entry, isStale: true } : clearDeviceEntryRevisions(entry);
  if (entry.sequence === undefined && entry.history === '') return pulled;
  const theirs = parseRevisionHistory(history);
  const joined = unionRevisionGraphs(parseRevisionHistory(entry.history), theirs);
  const unknownThere = liveLeafRevisionsOf(joined).filter(
    (side) => !findRevisionGraphNode(theirs, side) && !entry.unsent?.includes(side),
  );
  const outOfReach = unknownThere.filter((side) => generationOf(side) <= (cut ?? lastStemmedGeneration(theirs)));
  const hasGap = () =>
    theirs.nodes.some(({ parents }) => parents.some((parent) => !findRevisionGraphNode(joined, parent)));
  if (cut && (outOfReach.length > 0 || hasGap())) return { ...entry, isStale: true };
  // The log of a single-leader database takes a merge first, and the ends of its sides afterwards.
  const isThere = (revision: RevisionId) =>
    findRevisionGraphNode(theirs, revision) &&
    !findRevisionGraphNode(joined, revision)?.parents.some((parent) => isLeafRevision(theirs, parent));
  const next = {
    ...entry,
    versions: joinedVersions(entry, pulled, theirs, context),
    unsent: entry.unsent?.filter((revision) => !isThere(revision)),
    refused: entry.refused
      ?.filter((edit) => !findRevisionGraphNode(theirs, edit.rev) && !hasReturnedUnderAnotherId(edit, pulled, context))
      .map((edit) => withReturnedAttachments(edit, pulled)),
    isStale: cut ? entry.isStale : undefined,
  };
  const known = replaceDeviceEntryGraph(next, purgeLeafRevisions(joined, outOfReach));
  // The node may have purged such a side, and a merge would bring its content back.
  const hasDoubtedSide = known.sides > 1 && deviceEntryLiveLeaves(known).some(({ rev }) => unknownThere.includes(rev));
  if (hasDoubtedSide && source === 'feed') return { ...known, isStale: true };
  const isOver = known.sides < 2 && pulled.sides < 2 && unknownThere.length === 0 && !hasUnsentRevisions(known);
  return resolveDeviceConflict(isOver ? { ...known, isParty: undefined } : known, context);
}

/** Somebody may make a lost version again, as by attaching its lost photo. Under `fields`, equal numbers may stand for different votes. */
function hasReturnedUnderAnotherId(
  edit: RefusedDocumentVersion,
  pulled: SyncedDocument,
  { rules }: DeviceWriteContext,
) {
  if (!edit.history || edit.deleted || rules) return false;
  return deviceEntryLiveLeaves(pulled).some((side) => hasSameTextContent(edit, side));
}

/** A refused edit may go without the attachments that nobody had. Once the node shows one again, a retry must not delete it. */
function withReturnedAttachments(refused: RefusedDocumentVersion, pulled: SyncedDocument): RefusedDocumentVersion {
  const { attachments = [], formerAttachments, missingAttachments } = refused;
  if (!formerAttachments && !missingAttachments) return refused;
  const shown = new Set(
    deviceEntryLiveLeaves(pulled)
      .flatMap((side) => side.attachments ?? [])
      .map(({ blob }) => blob),
  );
  const presentOf = (stub: AttachmentStub) =>
    shown.has(stub.blob) ? stub : attachments.filter(({ name }) => name === stub.name);
  const isMissing = (name: string) => attachments.some((stub) => stub.name === name && !shown.has(stub.blob));
  return {
    ...refused,
    attachments: formerAttachments?.flatMap(presentOf) ?? attachments,
    missingAttachments: missingAttachments?.filter(isMissing),
  };
}

/** The generations that the node has forgotten. An old leaf that it does not name is among the winner's ancestors. */
export function lastStemmedGeneration(graph: RevisionGraph): number {
  const [winner] = graph.leaves;
  assert(winner, 'only a history with revisions can be stemmed');
  const known = revisionWithAncestors(graph, winner.revision);
  return generationOf(graph.nodes.findLast(({ revision }) => known.has(revision))!.revision) - 1;
}

function joinedVersions(
  entry: DeviceDocumentEntry,
  { versions }: SyncedDocument,
  theirs: RevisionGraph,
  { rules }: DeviceWriteContext,
): DeviceDocumentVersion[] {
  // A node knows an attachment by a digest that it computes itself. With this digest the content need not be sent again.
  const stubs = new Map(
    versions.flatMap(({ attachments = [] }) => attachments.map((stub) => [attachmentKeyOf(stub), stub])),
  );
  const held = entry.versions.map((own) => {
    const ofNode = versions.find(({ rev }) => rev === own.rev);
    // Under rules, a node completes the field versions of an edit that was made without them.
    const { madeMs, marks } = (rules && ofNode) ?? own;
    return {
      ...own,
      madeMs,
      marks: marks ?? own.marks,
      draft: findRevisionGraphNode(theirs, own.rev) ? undefined : own.draft,
      attachments: ofNode?.attachments ?? own.attachments?.map((stub) => stubs.get(attachmentKeyOf(stub)) ?? stub),
    };
  });
  return [...held, ...versions.filter(({ rev }) => !findRevisionInDeviceEntry(entry, rev))];
}

/**
 * Makes a refused edit with a path unsent again, so that another edit can follow it. Its content may have other people's counts
 * from a merge, or some that a node has already. An edit of its base would count them twice, and miss a value that has returned.
 */
export function reinstateRefusedEdit(
  entry: DeviceDocumentEntry,
  {
    attachments,
    base,
    body,
    formerAttachments = attachments,
    marks,
    path,
    rev,
  }: Omit<RefusedDocumentVersion, 'deleted' | 'error' | 'reason'>,
): DeviceDocumentEntry {
  assert(path, 'only a refused edit with a path is made unsent again');
  const versions = [{ rev, body, marks, attachments: formerAttachments, isOwn: true }];
  const other = { id: entry.id, history: `${path.join(' ')}<${base ?? ''}`, sides: 0, versions, unsent: path };
  return { ...mergeDeviceDocumentEntries({ ...entry, refused: [] }, other), refused: entry.refused, cut: entry.cut };
}

/** Joins an entry of another replica on this device. Its unsent revisions stay unsent, unless they are known here. */
export function mergeDeviceDocumentEntries(
  entry: DeviceDocumentEntry,
  other: DeviceDocumentEntry,
): DeviceDocumentEntry {
  const ours = parseRevisionHistory(entry.history);
  const isNew = (revision: RevisionId) =>
    !findRevisionGraphNode(ours, presentRevisionOf(entry, revision)) &&
    !entry.refused?.some(({ rev }) => rev === revision);
  const theirs = parseRevisionHistory(other.history);
  const next = {
    ...entry,
    // Nodes may have had these revisions, so they must not be made again on top of a deletion.
    cut: entry.cut && 1,
    versions: [...other.versions, ...entry.versions],
    ownWrites: other.ownWrites ? [...new Map([...other.ownWrites, ...(entry.ownWrites ?? [])])] : entry.ownWrites,
    unsent: [...(entry.unsent ?? []), ...(other.unsent?.filter(isNew) ?? [])],
    refused: [...(entry.refused ?? []), ...(other.refused?.filter(({ rev }) => isNew(rev)) ?? [])],
  };
  return replaceDeviceEntryGraph(
    next,
    theirs.leaves.some(({ revision }) => isNew(revision)) ? unionRevisionGraphs(ours, theirs) : ours,
  );
}
