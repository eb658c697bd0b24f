/**
 * The steps by which the browser's offline replica pushes a document's unsent edits to a node, for sync/pushing.ts:
 * they are frozen, offered, and then acknowledged or refused. Every unsent leaf is offered, also one that has lost
 * against another device's. The person may go on editing meanwhile, so an answer counts only for the offered revisions.
 */

import type { RevisionPath } from '../../../core/document/document.ts';
import { formatRevisionId, type RevisionId, revisionDigestOf } from '../../../core/document/graph/revision.ts';
import {
  buildRevisionGraph,
  findRevisionGraphNode,
  type RevisionGraph,
  type RevisionGraphNode,
  revisionGraphNodeOf,
} from '../../../core/document/graph/revision-graph.ts';
import { revisionPathOf } from '../../../core/document/graph/revision-path.ts';
import { looksLikeDerivedTombstone } from '../../../core/document/graph/tree-projection.ts';
import { wasMadeUnderFieldRules } from '../../../core/document/merge/field-rule-flags.ts';
import type { PushedDelta } from '../../../core/sync/pushed-delta.ts';
import { parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import {
  type DeviceDocumentEntry,
  type DeviceDocumentVersion,
  editDeletedBy,
  encodeLeafHistory,
  findRevisionInDeviceEntry,
  flagDeviceEntryUnconfirmed,
  type RefusedDocumentVersion,
  replaceDeviceEntryGraph,
  requeueLostRevisions,
  unsentRevisionsToPush,
} from './document-entry.ts';
import { droppedWith } from './dropped-edits.ts';

export interface DocumentPushOfferRevision extends DeviceDocumentVersion, RevisionGraphNode {
  readonly path: RevisionPath;
  /** Goes in place of the content. The path then ends before its base; see push-deltas.ts. */
  readonly delta?: PushedDelta;
}

export interface DocumentPushOffer {
  readonly id: string;
  readonly unsent: readonly RevisionId[];
  readonly revisions: readonly DocumentPushOfferRevision[];
}

export type PushRefusal = Pick<RefusedDocumentVersion, 'error' | 'reason'>;

/** Keeps a draft's next save, and new rules of fields, from replacing a revision. The result must be stored before the offer leaves. */
export function freezeDraftRevisions(entry: DeviceDocumentEntry): DeviceDocumentEntry {
  if (isFrozen(entry)) return entry;
  return {
    ...entry,
    versions: entry.versions.map((version) => ({ ...version, draft: undefined, unoffered: undefined })),
  };
}

export function isFrozen(entry: DeviceDocumentEntry): boolean {
  return !entry.versions.some(({ draft, unoffered }) => draft || unoffered);
}

export function buildDocumentPushOffer(entry: DeviceDocumentEntry): DocumentPushOffer {
  const graph = parseRevisionHistory(entry.history);
  const hasDeletedAll =
    entry.sides === 0 && entry.versions.some(({ endsAll, rev }) => endsAll && entry.unsent?.includes(rev));
  const revisions = unsentRevisionsToPush(graph, entry).map((node) => ({
    // Only a tombstone is offered again after its version has gone.
    ...(findRevisionInDeviceEntry(entry, node.revision) ?? { rev: node.revision, body: '{}' }),
    ...node,
    path: pathWithBase(graph, node.revision),
    ...(hasDeletedAll && { keeps: undefined }),
  }));
  return {
    id: entry.id,
    unsent: entry.unsent ?? [],
    revisions: revisions.filter(({ deleted, rev }) => deleted || findRevisionInDeviceEntry(entry, rev)),
  };
}

/** The replica may have dropped the revision from which its edits come. The node must still learn of it, for example if it is purged. */
function pathWithBase(graph: RevisionGraph, revision: RevisionId): RevisionPath {
  const { ids, start } = revisionPathOf(graph, revision);
  const base = findRevisionGraphNode(graph, formatRevisionId(start - ids.length + 1, ids.at(-1)!))?.parents[0];
  return { start, ids: base ? [...ids, revisionDigestOf(base)] : ids };
}

export function applyPushAcknowledgement(
  entry: DeviceDocumentEntry,
  offer: Pick<DocumentPushOffer, 'unsent'>,
): DeviceDocumentEntry {
  const offered = new Set(offer.unsent);
  const unsent = entry.unsent?.filter((revision) => !offered.has(revision));
  return replaceDeviceEntryGraph({ ...entry, unsent }, parseRevisionHistory(entry.history));
}

/** Takes the unsent revisions out of the graph, and keeps their leaves in `refused`. */
export function applyPushRefusal(
  entry: DeviceDocumentEntry,
  offer: DocumentPushOffer,
  { error, reason }: PushRefusal,
): DeviceDocumentEntry {
  const own = new Set(offer.unsent);
  // While others edit the document, their batches add merges during every push. Those go with the edit.
  const isLaterMerge = (revision: RevisionId) =>
    !own.has(revision) && entry.unsent?.includes(revision) && findRevisionInDeviceEntry(entry, revision)?.isMerge;
  // A later edit may have removed the cause. It is offered next.
  if (String(entry.unsent?.filter((revision) => !isLaterMerge(revision))) !== String(offer.unsent)) return entry;
  const graph = buildRevisionGraph(
    parseRevisionHistory(entry.history).nodes.filter(({ revision }) => !isLaterMerge(revision)),
  );
  const refused = entry.refused?.filter(({ rev }) => !own.has(rev)) ?? [];
  const asRefused = (version: DeviceDocumentVersion): RefusedDocumentVersion => {
    const node = revisionGraphNodeOf(graph, version.rev);
    const { deleted } = node;
    let base: RevisionId | undefined = version.rev;
    const path: RevisionId[] = [];
    for (; base && own.has(base); base = findRevisionGraphNode(graph, base)?.parents[0]) path.push(base);
    // Only the field versions know of a value that several edits have changed and changed back.
    // And only the path shows a node that a text comes from a purged revision, which the device has offered again.
    const tellsMore = version.marks !== undefined || 'yjs' in JSON.parse(version.body);
    const needsPath = path.some(wasMadeUnderFieldRules) || (path.length > 1 && tellsMore);
    const edit = editDeletedBy(entry, node);
    return {
      ...version,
      deleted,
      base,
      error,
      reason,
      path: !deleted && needsPath ? path : undefined,
      ...(version.isLost && { history: encodeLeafHistory(graph, node) }),
      ...(edit && !edit.isLost && { deletedEdit: asRefused(edit) }),
    };
  };
  for (const { revision } of graph.leaves) {
    const version = findRevisionInDeviceEntry(entry, revision);
    if (version && own.has(revision) && !looksLikeDerivedTombstone(revision)) refused.push(asRefused(version));
  }
  return discardUnsentRevisions({ ...entry, refused });
}

/** The entry as a node has it. The node has to confirm that, because the unsent revisions may have come from lost ones. */
export function discardUnsentRevisions(entry: DeviceDocumentEntry): DeviceDocumentEntry {
  const own = new Set(entry.unsent);
  // A side that is no longer this device's own is not merged here again, which would only be refused again.
  const versions = entry.versions.map((version) => ({ ...version, isOwn: false }));
  const { nodes } = parseRevisionHistory(entry.history);
  const gone = nodes.filter(({ revision }) => own.has(revision));
  const next = { ...entry, dropped: droppedWith(entry, gone), versions, isParty: undefined };
  const rest = buildRevisionGraph(nodes.filter(({ revision }) => !own.has(revision)));
  return replaceDeviceEntryGraph(flagDeviceEntryUnconfirmed(next), rest);
}

/**
 * Offers revisions once more, because the node that took them may have failed before it passed them on. The end of a side is left
 * out: the next node may lack the side that has its content; see lost-revisions.ts.
 */
export function requeuePushedRevisions(
  entry: DeviceDocumentEntry,
  revisions: readonly RevisionId[],
): DeviceDocumentEntry {
  const again = revisions.filter((revision) => !looksLikeDerivedTombstone(revision));
  return replaceDeviceEntryGraph(requeueLostRevisions(entry, again), parseRevisionHistory(entry.history));
}

/** A deletion and the edit that it has deleted go together. */
export function dismissRefusedEdit(entry: DeviceDocumentEntry, rev: string): DeviceDocumentEntry {
  return { ...entry, refused: entry.refused?.filter((each) => each.rev !== rev && each.deletedEdit?.rev !== rev) };
}
