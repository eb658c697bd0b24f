/**
 * Makes the revision for a save that brings a deleted document back, for draft-saves.ts. It follows the tombstone, from which it
 * differs in every field. But the person has not chosen those values, so they must not replace concurrent ones. So the revision gets
 * the field versions that the save would have as an edit of the deleted version, and one write of the document itself, which keeps
 * it alive beside other deletions.
 */

import { findRevisionGraphNode } from '../../../core/document/graph/revision-graph.ts';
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
  versionInDeviceEntry,
} from './document-entry.ts';
import type { DeviceEdit, DeviceEditResult } from './edits.ts';
import { applyOwnEdit } from './own-edits.ts';

/** @param deleted the version whose content the edit brings back */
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
  const asEdit = applyOwnEdit(undeleted, { ...edit, parents: [deleted.rev] }, { ...context, ownRevisions: undefined });
  const made = applyOwnEdit(entry, edit, { ...context, runs: undefined });
  const version = versionInDeviceEntry(made.entry, made.rev);
  const fieldVersions = withWriteOfDocument(versionInDeviceEntry(asEdit.entry, asEdit.rev), version, context);
  // A draft's next save must not replace the revision by a plain edit of the tombstone.
  const revived = { ...version, marks: fieldVersions ?? version.marks, draft: undefined };
  const versions = made.entry.versions.map((each) => (each === version ? revived : each));
  const ownWrites = asEdit.entry.ownWrites?.map(
    ([path, write]) => [path, write.rev === asEdit.rev ? { ...write, rev: made.rev } : write] as const,
  );
  return { ...made, entry: { ...made.entry, versions, ownWrites } };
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
