/**
 * Takes back the merges of the browser's offline replica that a validation function has refused, for sync/pushing.ts. A merge is
 * nobody's edit, so it does not go to `refused`. The sides come back as a conflict, and stay apart until one of them changes.
 *
 *     O ── A ── M ── E        M is refused        O ── A
 *      └── B ──┘                                   └── B ── E'        E' makes the changes of E on the person's own side
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import {
  buildRevisionGraph,
  findRevisionGraphNode,
  type RevisionGraph,
  type RevisionGraphNode,
} from '../../../core/document/graph/revision-graph.ts';
import { writeIdOfRevision } from '../../../core/document/merge/field-versions.ts';
import { hasSameAttachments } from '../../../core/document/same-content.ts';
import { parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import { contextOfDocument } from './document-context.ts';
import {
  type DeviceDocumentEntry,
  type DeviceWriteContext,
  deviceEntryLiveLeaves,
  findRevisionInDeviceEntry,
  liveLeavesKeyOf,
  replaceDeviceEntryGraph,
  versionInDeviceEntry,
} from './document-entry.ts';
import { withRedone } from './dropped-edits.ts';
import { applyDeviceEdit } from './edits.ts';
import type { DocumentPushOffer } from './push-offers.ts';
import { withReturnedValues } from './returned-values.ts';
import { mergedInto } from './save-merge.ts';

/**
 * The edits stay unsent, so that the next push gets an answer about each of them alone. Undefined when no merge was refused, or
 * when an edit depends on it: the person then has to decide.
 * @param rows the failures of the push. Nodes of 0.4.0 do not name their revisions
 */
export function withdrawRefusedMerges(
  entry: DeviceDocumentEntry,
  offer: DocumentPushOffer,
  rows: readonly { readonly id: string; readonly rev?: string }[],
  context: DeviceWriteContext,
): DeviceDocumentEntry | undefined {
  const refused = new Set(rows.flatMap(({ id, rev }) => (id === offer.id ? rev : [])));
  const accepted = new Set(offer.revisions.flatMap(({ rev }) => (refused.has(rev) ? [] : rev)));
  const [graph, unsent] = [parseRevisionHistory(entry.history), new Set(entry.unsent)];
  const versionOf = (revision: RevisionId | undefined) => findRevisionInDeviceEntry(entry, revision);
  const dependent = new Set<RevisionId>();
  for (const { parents, revision } of graph.nodes.toReversed()) {
    const isRefusedMerge = refused.has(revision) && versionOf(revision)?.isMerge;
    if (isRefusedMerge || (!accepted.has(revision) && parents.some((each) => dependent.has(each))))
      dependent.add(revision);
  }
  const needed = new Set<RevisionId>();
  for (const { parents, revision } of graph.nodes) {
    const version = versionOf(revision);
    const isFreeEdit = version && !version.isMerge && !dependent.has(revision);
    if (!unsent.has(revision) || accepted.has(revision) || isFreeEdit) needed.add(revision);
    if (needed.has(revision)) for (const parent of parents) needed.add(parent);
  }
  const kept = graph.nodes.filter(({ revision }) => needed.has(revision));
  const withdrawn = graph.nodes.filter(({ revision }) => !needed.has(revision));
  if (!withdrawn.some(({ revision }) => refused.has(revision))) return undefined;
  // The side of a conflict takes writes of the others. An edit that is made again would count twice beside it.
  const taken = kept.flatMap(({ revision }) => versionOf(revision)?.marks ?? []).join();
  if (withdrawn.some(({ revision }) => taken.includes(writeIdOfRevision(revision, context.digest)))) return undefined;
  // Once the person has removed a side, only the merge has its votes.
  if (kept.some(({ deleted, revision }) => deleted && unsent.has(revision) && !versionOf(revision)?.isMerge))
    return undefined;
  let next: DeviceDocumentEntry | undefined = replaceDeviceEntryGraph(entry, buildRevisionGraph(kept));
  for (const node of withdrawn.toReversed()) {
    const version = versionOf(node.revision);
    if (next && version && !version.isMerge)
      next = redoEdit(next, { former: entry, edits: editsUpTo(entry, graph, node) }, context);
  }
  return next && { ...next, keptApart: liveLeavesKeyOf(next) };
}

/** An edit and its ancestors after the nearest one that has its version. These are all edits. */
function editsUpTo(entry: DeviceDocumentEntry, graph: RevisionGraph, last: RevisionGraphNode): RevisionGraphNode[] {
  const edits: RevisionGraphNode[] = [];
  for (let node: RevisionGraphNode | undefined = last; node;) {
    edits.push(node);
    const parent: RevisionId | undefined = node.parents[0];
    node = parent && !findRevisionInDeviceEntry(entry, parent) ? findRevisionGraphNode(graph, parent) : undefined;
  }
  return edits;
}

/** Undefined when the edit clashes with the own side, or has changed anything but fields. */
function redoEdit(
  entry: DeviceDocumentEntry,
  { edits, former }: { readonly former: DeviceDocumentEntry; readonly edits: readonly RevisionGraphNode[] },
  context: DeviceWriteContext,
): DeviceDocumentEntry | undefined {
  const node = edits[0]!;
  const edit = versionInDeviceEntry(former, node.revision);
  const seen = findRevisionInDeviceEntry(former, edits.at(-1)!.parents[0]);
  const side = deviceEntryLiveLeaves(entry).find(({ isOwn }) => isOwn);
  if (!side || !seen || node.deleted || node.parents.length > 1) return undefined;
  if (!hasSameAttachments(edit.attachments, seen.attachments)) return undefined;
  const body = mergedInto(
    side.body,
    { seen: seen.body, wanted: edit.body },
    contextOfDocument(context, entry, edit.body),
  );
  if (body === undefined) return undefined;
  const again = withReturnedValues(
    former,
    edits,
    { parents: [side.rev], body, attachments: side.attachments },
    context,
  );
  // A form has to find its saves, or it would count their votes again.
  const made = applyDeviceEdit(entry, again, { ...context, ms: edit.ms ?? context.ms, runs: undefined });
  const formers = edits.map(({ revision }) => revision);
  return withRedone(made.entry, formers, made.rev);
}
