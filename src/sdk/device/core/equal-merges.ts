/**
 * Replicas merge the same edits in different orders, so a document may get another revision although nobody has written anything.
 * A removal must not fail for that (database/writes.ts).
 */

import { findUnseenFieldWrites } from '../../../core/document/merge/field-merge.ts';
import { decodeFieldVersions, mergeableFieldsOf } from '../../../core/document/merge/field-versions.ts';
import { hasSameTextContent } from '../../../core/document/same-content.ts';
import type { SyncedRevision } from '../../../core/sync/synced-document.ts';
import { type DeviceDocumentEntry, deviceEntryLiveLeaves, findRevisionInDeviceEntry } from './document-entry.ts';
import { toResolvableLeaf } from './history-reader.ts';

/** Whether each side has the content of the seen revision, and no further write. */
export function hasOnlyEditsOf(entry: DeviceDocumentEntry, seenRevision: string | undefined): boolean {
  const seen = findRevisionInDeviceEntry(entry, seenRevision);
  const known = seen && withFieldVersions(seen);
  if (!known) return false;
  return deviceEntryLiveLeaves(entry).every((side) => {
    const own = hasSameTextContent(side, seen) && withFieldVersions(side);
    return own && !findUnseenFieldWrites([known], own);
  });
}

function withFieldVersions(version: SyncedRevision) {
  const vector = decodeFieldVersions(version.marks ?? '');
  return vector && { value: mergeableFieldsOf(toResolvableLeaf(version)), vector, descendsFrom: () => false };
}
