/**
 * Keeps sides with equal contents from bothering anybody, in a database without a rule. Each edit of a device has an id of its own,
 * so two people who tick the same item make two sides. Their devices *join* them: a revision with that content follows both.
 *
 *     O ── A ── J        Anna and Ben have both ticked
 *      └── B ──┘
 *
 * Ending B in favour of A would lose Ben's edit if Anna unticks meanwhile. Her edit of A conflicts with J instead.
 *
 * Invariants:
 * 1. The id of a join follows from its sides. A device joins before it edits one of them, so another device's join is an ancestor
 *    of that edit, and cannot undo a deletion.
 * 2. A device joins its own join only to a better side. So each round of joins has fewer makers, and the rounds end.
 */

import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import { buildRevisionGraph, revisionGraphNodeOf } from '../../../core/document/graph/revision-graph.ts';
import { createMergeRevision } from '../../../core/document/merge/conflict-resolution.ts';
import { hasSameTextContent } from '../../../core/document/same-content.ts';
import { parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import {
  type DeviceDocumentEntry,
  type DeviceDocumentVersion,
  type DeviceWriteContext,
  deviceEntryLiveLeaves,
  findRevisionInDeviceEntry,
  liveLeavesKeyOf,
  recordsFieldVersions,
  replaceDeviceEntryGraph,
} from './document-entry.ts';
import { addUnsentMerge, type DeviceEdit } from './edits.ts';
import { toResolvableLeaf } from './history-reader.ts';
import type { DeviceSyncMetadata } from './pages.ts';

type Sides = readonly DeviceDocumentVersion[];

/** The sides that a program is shown, the winner first. Under `fields`, equal numbers may stand for different votes. */
export function distinctSidesOf(entry: DeviceDocumentEntry, { fields }: Pick<DeviceSyncMetadata, 'fields'>): Sides {
  return fields ? deviceEntryLiveLeaves(entry) : groupsOfEqualSides(entry).map(([best]) => best!);
}

/** Joins the equal sides among which this device has one. */
export function joinOwnEqualSides(before: DeviceDocumentEntry, context: DeviceWriteContext): DeviceDocumentEntry {
  const entry = withoutOvertakenJoins(before);
  return groupsToJoin(entry, context)
    .filter((sides) => sides.some(({ isMerge, isOwn }, rank) => isOwn && (!isMerge || rank > 0)))
    .reduce((next, sides) => join(next, sides, context).entry, entry);
}

/** The entry with the joins of the edit's parents, and the edit that follows those (invariant 1). */
export function withJoinedParents(
  before: DeviceDocumentEntry,
  edit: DeviceEdit,
  context: DeviceWriteContext,
): readonly [DeviceDocumentEntry, DeviceEdit] {
  let [entry, { parents }] = [before, edit];
  for (const sides of groupsToJoin(before, context)) {
    const isJoined = (parent: RevisionId) => sides.some(({ rev }) => rev === parent);
    // A program that deletes another side than the shown one resolves a conflict in CouchDB's way.
    if (!(edit.deleted ? parents.includes(sides[0]!.rev) : parents.some(isJoined))) continue;
    const made = join(entry, sides, context);
    entry = made.entry;
    // The first parent of a revision has the highest generation.
    parents = [made.rev, ...parents.filter((each) => !isJoined(each))].sort(
      (a, b) => generationOf(b) - generationOf(a),
    );
  }
  return [entry, { ...edit, parents }];
}

function groupsOfEqualSides(entry: DeviceDocumentEntry): Sides[] {
  const groups: DeviceDocumentVersion[][] = [];
  for (const side of deviceEntryLiveLeaves(entry)) {
    const group = groups.find(([best]) => hasSameTextContent(side, best));
    if (group) group.push(side);
    else groups.push([side]);
  }
  return groups;
}

/** Each rule resolves equal sides in its own way. */
function groupsToJoin(entry: DeviceDocumentEntry, context: DeviceWriteContext): Sides[] {
  const mayJoin = !recordsFieldVersions(context) && !context.isTimed && entry.keptApart !== liveLeavesKeyOf(entry);
  return mayJoin ? groupsOfEqualSides(entry).filter((sides) => sides.length > 1) : [];
}

function join(entry: DeviceDocumentEntry, sides: Sides, context: DeviceWriteContext) {
  const leaves = sides.map(toResolvableLeaf);
  const made = createMergeRevision(leaves, leaves[0]!, undefined, context.digest);
  return made.kind === 'merged'
    ? { entry: addUnsentMerge(entry, made.revision, context), rev: made.revision.revision }
    : { entry, rev: sides[0]!.rev };
}

/** Somebody may have replaced or deleted the sides of a join while it waited to be sent. The join would bring their content back. */
function withoutOvertakenJoins(entry: DeviceDocumentEntry): DeviceDocumentEntry {
  const merges = deviceEntryLiveLeaves(entry).filter(({ isMerge, rev }) => isMerge && entry.unsent?.includes(rev));
  if (merges.length === 0) return entry;
  const graph = parseRevisionHistory(entry.history);
  const isOvertaken = (merge: DeviceDocumentVersion) => {
    const { parents } = revisionGraphNodeOf(graph, merge.rev);
    return (
      parents.every((parent) => hasSameTextContent(merge, findRevisionInDeviceEntry(entry, parent))) &&
      graph.nodes.some((other) => other.revision !== merge.rev && other.parents.some((each) => parents.includes(each)))
    );
  };
  const overtaken = new Set(merges.filter(isOvertaken).map(({ rev }) => rev));
  const rest = graph.nodes.filter(({ revision }) => !overtaken.has(revision));
  return overtaken.size > 0 ? replaceDeviceEntryGraph(entry, buildRevisionGraph(rest)) : entry;
}
