/**
 * Resolves a document's conflict in the browser's offline replica (the device) by the database's merge rule, after a
 * pull, a draft's save or an import. Nodes use the same function, so a node that merges the same sides makes the same
 * revision.
 *
 * A device merges only conflicts in which it has an edit. The others are the business of the nodes and of their authors, and a
 * thousand devices need not send the same merge.
 */

import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import { isLeafRevision } from '../../../core/document/graph/revision-graph.ts';
import type { MultiParentRevision } from '../../../core/document/merge/conflict-resolution.ts';
import { decodeFieldVersions } from '../../../core/document/merge/field-versions.ts';
import { mergeConflictingLeaves } from '../../../core/document/merge/merge-leaves.ts';
import { hasSameContent } from '../../../core/document/same-content.ts';
import { parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import { contextOfDocument } from './document-context.ts';
import {
  type DeviceDocumentEntry,
  type DeviceDocumentVersion,
  type DeviceWriteContext,
  deviceEntryLiveLeaves,
  findRevisionInDeviceEntry,
  liveLeavesKeyOf,
} from './document-entry.ts';
import { addUnsentMerge, endSide } from './edits.ts';
import { joinOwnEqualSides } from './equal-sides.ts';
import { deviceHistoryReaderOf, toResolvableLeaf } from './history-reader.ts';
import { withoutLateDefaults } from './late-defaults.ts';

export function resolveDeviceConflict(given: DeviceDocumentEntry, ofDatabase: DeviceWriteContext): DeviceDocumentEntry {
  // The pull of a shared text needs no Yjs while there is nothing to merge.
  const hasRivals = given.sides > 1 || given.versions.some(({ endsAll }) => endsAll);
  const context = hasRivals ? contextOfDocument(ofDatabase, given) : ofDatabase;
  const entry = withoutLateDefaults(given, context);
  const { rule, rules } = context;
  if (!rule) return joinOwnEqualSides(entry, context);
  const sides = deviceEntryLiveLeaves(entry);
  // Where nodes merge nothing, only this device can end a late merge of the sides that it has deleted.
  const deletions = entry.versions.filter(({ endsAll, isOwn }) => endsAll && isOwn && sides.length > 0);
  const isConcerned = entry.isParty || [...sides, ...deletions].some(({ isOwn }) => isOwn);
  if (sides.length + deletions.length < 2 || !isConcerned) return entry;
  if (entry.keptApart === liveLeavesKeyOf(entry)) return entry;
  // Only a node can give tallies to field versions that were made without the rules, because it has those of their ancestors.
  const lacksTallies = ({ marks, rev }: DeviceDocumentVersion) =>
    marks && generationOf(rev) > 1 && entry.unsent?.includes(rev) && !decodeFieldVersions(marks)?.times;
  if (rules && sides.some(lacksTallies)) return entry;
  const history = deviceHistoryReaderOf(entry, parseRevisionHistory(entry.history), context);
  const tombstones = deletions
    .filter(({ rev }) => isLeafRevision(history.graph, rev))
    .map((deletion) => ({ ...toResolvableLeaf(deletion), deleted: true }));
  const end = (before: DeviceDocumentEntry, side: RevisionId) => endSide(before, side, context);
  const add = (before: DeviceDocumentEntry, merge: MultiParentRevision) => addUnsentMerge(before, merge, context);
  for (const some of rule === 'merge' || sides.length < 2 ? [sides] : rule.candidateSideSetsToMerge(sides)) {
    const resolution = mergeConflictingLeaves({
      rule,
      history,
      isOfDevice: true,
      leaves: [...some.map(toResolvableLeaf), ...tombstones],
    });
    let next = resolution.kind === 'ended' ? resolution.revisions.reduce(end, entry) : entry;
    const made = resolution.kind === 'merged' ? [resolution.revision, ...(resolution.further ?? [])] : [];
    if (made.some((merge) => isWorthPushing(entry, merge))) next = made.reduce(add, entry);
    if (next !== entry) return resolveDeviceConflict(next, context);
  }
  return entry;
}

/**
 * A merge may give a side nothing but field versions. Under a validation function a node drops those that it cannot confirm, and devices
 * would add them again forever. So only an own edit gets such a merge, and thus gets it once.
 */
function isWorthPushing(entry: DeviceDocumentEntry, merge: MultiParentRevision): boolean {
  if (merge.deleted || merge.parents.length > 1) return true;
  const side = findRevisionInDeviceEntry(entry, merge.parents[0]);
  return side !== undefined && ((side.isOwn && !side.isMerge) || !hasSameContent(toResolvableLeaf(side), merge));
}
