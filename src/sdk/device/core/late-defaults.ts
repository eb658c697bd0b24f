/**
 * Takes back a default whose id somebody has used, after a node had answered that it was free (blind-creations.ts).
 * conflict-resolution.ts calls it for every document of which the device has news.
 */

import { purgeLeafRevisions } from '../../../core/document/graph/graph-trimming.ts';
import { looksLikeDerivedTombstone } from '../../../core/document/graph/tree-projection.ts';
import { isDefaultRevision, supersededDefaultsAmong } from '../../../core/document/merge/yielding-roots.ts';
import { parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import {
  type DeviceDocumentEntry,
  type DeviceWriteContext,
  deviceEntryLiveLeaves,
  replaceDeviceEntryGraph,
} from './document-entry.ts';
import { applyDeviceEdit, endSide } from './edits.ts';

export function withoutLateDefaults(entry: DeviceDocumentEntry, context: DeviceWriteContext): DeviceDocumentEntry {
  const sides = deviceEntryLiveLeaves(entry);
  const live = sides.map(({ rev }) => rev);
  if (!live.some(isDefaultRevision) || !sides.some(({ isOwn }) => isOwn)) return entry;
  const graph = parseRevisionHistory(entry.history);
  const unsent = live.filter((revision) => isDefaultRevision(revision) && entry.unsent?.includes(revision));
  if (unsent.length > 0 && unsent.length < graph.leaves.length)
    return replaceDeviceEntryGraph(entry, purgeLeafRevisions(graph, unsent));
  const ended = supersededDefaultsAmong(live).reduce((before, side) => endSide(before, side, context), entry);
  const wasDeleted = graph.leaves.some(({ deleted, revision }) => deleted && !looksLikeDerivedTombstone(revision));
  if (!wasDeleted || !isDefaultRevision(live[0]!)) return ended;
  // This deletion is nobody's edit either, so it must be earlier than all of them.
  return applyDeviceEdit(ended, { parents: [live[0]!], body: '{}', deleted: true }, { ...context, ms: 0 }).entry;
}
