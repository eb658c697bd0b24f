/**
 * Makes the revision for a save that brings a deleted document back, for draft-saves.ts. It differs from the tombstone in every field.
 * But the person has not chosen those values, so they must not replace concurrent ones. So the revision gets the field versions that
 * the save would have as an edit of the deleted version, and one write of the document itself, which keeps it alive beside deletions.
 *
 * A tombstone may have votes that the deleted version lacks, and a node takes them only from a leaf (deleted-counts.ts). So a save with
 * changes then stands beside the tombstone, as an offline edit does. A mere undo always follows it: a validation function would take
 * it for an edit without changes, which keeps no document.
 */

import { findRevisionGraphNode } from '../../../core/document/graph/revision-graph.ts';
import { documentRuleScope } from '../../../core/document/merge/field-rules.ts';
import {
  decodeFieldVersions,
  encodeFieldVersions,
  writeIdOfRevision,
} from '../../../core/document/merge/field-versions.ts';
import { timesAfterEdit, withWriteTimes } from '../../../core/document/merge/write-times.ts';
import { parseRevisionHistory, type SyncedRevision } from '../../../core/sync/synced-document.ts';
import {
  type DeviceDocumentEntry,
  type DeviceDocumentVersion,
  type DeviceWriteContext,
  encodeLeafHistory,
  findRevisionInDeviceEntry,
  versionInDeviceEntry,
} from './document-entry.ts';
import type { DeviceEdit, DeviceEditResult } from './edits.ts';
import { applyOwnEdit } from './own-edits.ts';
import { upgraded } from './upgraded-parents.ts';

/**
 * @param edit follows the tombstone. It names no draft, whose next save would replace the revision by a plain edit
 * @param deleted the version whose content the edit brings back
 */
export function applyRevival(
  entry: DeviceDocumentEntry,
  edit: DeviceEdit,
  deleted: SyncedRevision,
  context: DeviceWriteContext,
): DeviceEditResult {
  const graph = parseRevisionHistory(entry.history);
  // The history may name the version only as the parent of its oldest revision.
  const node = findRevisionGraphNode(graph, deleted.rev);
  const history = node ? encodeLeafHistory(graph, node) : deleted.rev;
  const { ownWrites: earlier } = context.deleted?.get(entry.id) ?? {};
  const undeleted = { id: entry.id, history, sides: 1, versions: [deleted], ownWrites: earlier };
  const beside = { ...edit, parents: [deleted.rev] };
  const asEdit = applyOwnEdit(undeleted, beside, { ...context, ownRevisions: undefined });
  const hasChanges = edit.body !== upgraded(entry.id, deleted, context).body;
  const made =
    hasChanges && mayHaveFurtherCounts(entry, edit.parents[0], context)
      ? applyOwnEdit({ ...entry, versions: [...entry.versions, deleted] }, beside, { ...context, runs: undefined })
      : applyOwnEdit(entry, edit, { ...context, runs: undefined });
  const version = versionInDeviceEntry(made.entry, made.rev);
  const fieldVersions = withWriteOfDocument(versionInDeviceEntry(asEdit.entry, asEdit.rev), version, context);
  const revived = { ...version, marks: fieldVersions ?? version.marks };
  const versions = made.entry.versions.map((each) => (each === version ? revived : each));
  const ownWrites = asEdit.entry.ownWrites?.map(
    ([path, write]) => [path, write.rev === asEdit.rev ? { ...write, rev: made.rev } : write] as const,
  );
  return { ...made, entry: { ...made.entry, versions, ownWrites } };
}

function mayHaveFurtherCounts(entry: DeviceDocumentEntry, tombstone: string | undefined, context: DeviceWriteContext) {
  const version = findRevisionInDeviceEntry(entry, tombstone);
  return documentRuleScope(context.rules).hasTallies && (!version?.isOwn || version.isMerge);
}

function withWriteOfDocument(
  asEdit: SyncedRevision,
  writer: DeviceDocumentVersion,
  { digest, timeOf }: DeviceWriteContext,
): string | undefined {
  const inherited = decodeFieldVersions(asEdit.marks ?? '');
  if (!inherited) return undefined;
  const writeId = writeIdOfRevision(writer.rev, digest);
  const vector = { ...inherited, heads: [writeId] };
  return encodeFieldVersions(
    inherited.times ? withWriteTimes(vector, timesAfterEdit([inherited], writeId, timeOf?.(writer))) : vector,
  );
}
