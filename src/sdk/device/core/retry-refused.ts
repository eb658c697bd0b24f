/** Makes an edit that a node has refused or lost unsent again in the browser replica, for the device's `retry`. */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import {
  findRevisionGraphNode,
  isLeafRevision,
  type RevisionGraph,
  unionRevisionGraphs,
} from '../../../core/document/graph/revision-graph.ts';
import { isJsonObject, ownFieldIfJsonObject } from '../../../core/document/json/json-values.ts';
import {
  decodeFieldVersions,
  emptyVersionVector,
  type FieldVersionVector,
  isMovedWrite,
  isUpgradeWrite,
  splitFieldWriteId,
  writeIdOfRevision,
} from '../../../core/document/merge/field-versions.ts';
import { yieldingKindOf } from '../../../core/document/merge/yielding-roots.ts';
import { formatRevisionHistory, parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import { fieldNamesOfPath, pathInside, writableFieldsOf } from './changed-fields.ts';
import { resolveDeviceConflict } from './conflict-resolution.ts';
import {
  type DeviceDocumentEntry,
  type DeviceWriteContext,
  deviceEntryLiveLeaves,
  encodeLeafHistory,
  type RefusedDocumentVersion,
  refusedVersionsOf,
} from './document-entry.ts';
import { withRedone } from './dropped-edits.ts';
import { applyDeviceEdit, type DeviceEditResult, parentRevisionsForEdit } from './edits.ts';
import { setFormerTalliesApart } from './former-tallies.ts';
import { upgradeUnsentEdit } from './old-edits.ts';
import { isShared } from './own-values.ts';
import { mergeDeviceDocumentEntries, reinstateRefusedEdit } from './pulled-documents.ts';
import { dismissRefusedEdit } from './push-offers.ts';

export function retryRefusedEdit(
  entry: DeviceDocumentEntry,
  rev: RevisionId,
  context: DeviceWriteContext,
): DeviceDocumentEntry {
  const refused = refusedVersionsOf(entry).find((each) => each.rev === rev);
  if (!refused) return entry;
  const rest = dismissRefusedEdit(entry, rev);
  const { base, history, missingAttachments: _, path, ...version } = refused;
  // A lost revision keeps its id, so several devices can bring it back without a conflict.
  if (history) {
    const versions = [{ ...version, isOwn: true, isLost: true }];
    const lost = { id: entry.id, history, sides: 0, versions, unsent: [rev] };
    const apart = setFormerTalliesApart(lost, entry.history, context);
    return resolveDeviceConflict(mergeDeviceDocumentEntries(rest, apart), context);
  }
  // A later edit that was retried or continued has brought this one back.
  if (path && findRevisionGraphNode(parseRevisionHistory(entry.history), rev)) return rest;
  const yields = yieldingKindOf(rev);
  // A revision that yields goes on doing so, or its retry would replace the values that it has found.
  if (yields && entry.sides > 0)
    return resolveDeviceConflict(applyDeviceEdit(rest, { ...refused, parents: [], yields }, context).entry, context);
  if (refused.endsAll) return resolveDeviceConflict(redoDeletion(rest, refused, context), context);
  const made = redoRefusedEdit(rest, refused, context);
  const side = deviceEntryLiveLeaves(made.entry).find((each) => each.rev === made.rev);
  return resolveDeviceConflict(side ? upgradeUnsentEdit(made.entry, side, context) : made.entry, context);
}

/** Beside the edits that have arrived since, the tombstone would only end one side, and no rule could let it win by its time. */
function redoDeletion(entry: DeviceDocumentEntry, refused: RefusedDocumentVersion, context: DeviceWriteContext) {
  const graph = parseRevisionHistory(entry.history);
  const base = refused.base && findRevisionGraphNode(graph, refused.base);
  if (!base || isLeafRevision(graph, base.revision)) return redoRefusedEdit(entry, refused, context).entry;
  const alone = { id: entry.id, history: encodeLeafHistory(graph, base), sides: 0, versions: entry.versions };
  const deleted = redoRefusedEdit(alone, refused, context).entry;
  return { ...mergeDeviceDocumentEntries(entry, deleted), cut: entry.cut, isParty: true };
}

function redoRefusedEdit(
  entry: DeviceDocumentEntry,
  refused: RefusedDocumentVersion,
  context: DeviceWriteContext,
): DeviceEditResult {
  const { base, deletedEdit, path, rev } = refused;
  // The next refusal has to list the deleted edit again.
  const edit = deletedEdit && redoRefusedEdit(entry, deletedEdit, context);
  if (edit) return applyDeviceEdit(edit.entry, { ...refused, parents: [edit.rev] }, context);
  const parents = parentsOfRetry(entry, base);
  if (!path || parents[0] !== base) {
    const made = applyDeviceEdit(entry, { ...refused, parents }, { ...context, runs: undefined });
    return { ...made, entry: withRedone(made.entry, [rev], made.rev) };
  }
  const own = new Set(path.map((each) => writeIdOfRevision(each, context.digest)));
  const vector = decodeFieldVersions(refused.marks ?? '') ?? emptyVersionVector;
  const written = listFieldsWrittenBy(own, writableFieldsOf(refused), vector, '');
  // The retry equals its parent, but `latest` has to take its values for written now.
  const knownWrites = written.flatMap((each) => (isShared(each, context) ? [] : { path: fieldNamesOfPath(each) }));
  return applyDeviceEdit(reinstateRefusedEdit(entry, refused), { ...refused, parents: [rev], knownWrites }, context);
}

function listFieldsWrittenBy(
  revisions: ReadonlySet<string>,
  value: unknown,
  vector: FieldVersionVector,
  outer: string,
): string[] {
  return Object.entries(vector.members ?? {}).flatMap(([name, inner]) => {
    const [field, path] = [ownFieldIfJsonObject(value, name), pathInside(outer, name)];
    if (isJsonObject(field)) return listFieldsWrittenBy(revisions, field, inner, path);
    // The removal of an old field follows from the write of its new one (renamed-fields.ts).
    if (inner.heads.some(isMovedWrite) && field === undefined) return [];
    const isWritten = inner.heads.some((head) => !isUpgradeWrite(head) && revisions.has(splitFieldWriteId(head)[0]));
    return isWritten ? [path] : [];
  });
}

/** Goes on without the attachments for which the edit waits. A lost revision cannot keep its id then, so it becomes an edit. */
export function retryWithoutMissingAttachments(
  entry: DeviceDocumentEntry,
  rev: RevisionId,
  context: DeviceWriteContext,
): DeviceDocumentEntry {
  const { refused: all = [] } = entry;
  const waiting = all.find((each) => each.rev === rev);
  if (!waiting?.missingAttachments?.length) return retryRefusedEdit(entry, rev, context);
  const { attachments, history: _, missingAttachments, ...rest } = waiting;
  const kept = attachments?.filter(({ name }) => !missingAttachments.includes(name));
  const edit = { formerAttachments: attachments, ...rest, attachments: kept };
  // Without its lost ancestors, the edit would conflict with the restored version from which it descends.
  const graph = unionRevisionGraphs(parseRevisionHistory(entry.history), lostPathOf(all, edit.base));
  const refused = all.map((each) => (each === waiting ? edit : each));
  return retryRefusedEdit({ ...entry, history: formatRevisionHistory(graph.nodes), refused }, rev, context);
}

/** A revision with its first parents, if the history of a lost version has it. */
function lostPathOf(refused: readonly RefusedDocumentVersion[], revision: RevisionId | undefined): RevisionGraph {
  const path = refused
    .map(({ history = '' }) => history.split(' '))
    .find((each) => revision && each.includes(revision));
  return parseRevisionHistory(path?.slice(path.indexOf(revision!)).join(' ') ?? '');
}

/** A node refuses an edit from before the history that it keeps of a deleted document, so such an edit follows the deletion. */
function parentsOfRetry(entry: DeviceDocumentEntry, base: RevisionId | undefined): readonly RevisionId[] {
  const own = base ? [base] : [];
  if (!entry.history || (base && findRevisionGraphNode(parseRevisionHistory(entry.history), base))) return own;
  return parentRevisionsForEdit(entry, undefined) ?? own;
}
