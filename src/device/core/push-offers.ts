/**
 * The steps by which the browser's offline replica pushes a document's unsent edits to a node, for sync/pushing.ts:
 * they are frozen, offered, and then acknowledged or refused. Every unsent leaf is offered, also one that has lost
 * against another device's. The person may go on editing meanwhile, so an answer counts only for the offered revisions.
 */

import type { RevisionPath } from '../../document/document.ts';
import type { Revision } from '../../document/graph/revision.ts';
import { buildRevisionGraph, findRevisionNode, type RevisionNode } from '../../document/graph/revision-graph.ts';
import { revisionPathOf } from '../../document/graph/revision-path.ts';
import { looksLikeDerivedTombstone } from '../../document/graph/tree-projection.ts';
import { parseRevisionHistory } from '../../document/synced-document.ts';
import {
  type DeviceDocumentEntry,
  type DeviceDocumentVersion,
  encodeLeafHistory,
  findDocumentVersion,
  flagEntryUnconfirmed,
  type RefusedDocumentVersion,
  replaceRevisionGraph,
  requeueLostRevisions,
  revisionsToSend,
} from './document-entry.ts';

export interface PushOfferRevision extends DeviceDocumentVersion, RevisionNode {
  readonly path: RevisionPath;
}

export interface PushOffer {
  readonly id: string;
  readonly unsent: readonly Revision[];
  readonly revisions: readonly PushOfferRevision[];
}

export type PushRefusal = Pick<RefusedDocumentVersion, 'error' | 'reason'>;

/** Keeps a draft's next save from replacing a revision. The result must be stored before the offer leaves. */
export function freezeDraftRevisions(entry: DeviceDocumentEntry): DeviceDocumentEntry {
  if (!entry.versions.some(({ draft }) => draft)) return entry;
  return { ...entry, versions: entry.versions.map((version) => ({ ...version, draft: undefined })) };
}

export function buildPushOffer(entry: DeviceDocumentEntry): PushOffer {
  const graph = parseRevisionHistory(entry.history);
  const revisions = revisionsToSend(graph, entry).map((node) => ({
    // Only a tombstone is offered again after its version has gone.
    ...(findDocumentVersion(entry, node.revision) ?? { rev: node.revision, body: '{}' }),
    ...node,
    path: revisionPathOf(graph, node.revision),
  }));
  return {
    id: entry.id,
    unsent: entry.unsent ?? [],
    revisions: revisions.filter(({ deleted, rev }) => deleted || findDocumentVersion(entry, rev)),
  };
}

export function applyPushAcknowledgement(entry: DeviceDocumentEntry, offer: PushOffer): DeviceDocumentEntry {
  const offered = new Set(offer.unsent);
  const unsent = entry.unsent?.filter((revision) => !offered.has(revision));
  return replaceRevisionGraph({ ...entry, unsent }, parseRevisionHistory(entry.history));
}

/** Takes the unsent revisions out of the graph, and keeps their leaves in `refused`. */
export function applyPushRefusal(
  entry: DeviceDocumentEntry,
  offer: PushOffer,
  { error, reason }: PushRefusal,
): DeviceDocumentEntry {
  // A later edit may have removed the cause. It is offered next.
  if (String(entry.unsent) !== String(offer.unsent)) return entry;
  const graph = parseRevisionHistory(entry.history);
  const own = new Set(entry.unsent);
  const refused = entry.refused?.filter(({ rev }) => !own.has(rev)) ?? [];
  for (const leaf of graph.leaves) {
    const { deleted, revision } = leaf;
    const version = findDocumentVersion(entry, revision);
    if (!version || !own.has(revision) || looksLikeDerivedTombstone(revision)) continue;
    let base: Revision | undefined = revision;
    while (base && own.has(base)) base = findRevisionNode(graph, base)?.parents[0];
    refused.push({
      ...version,
      deleted,
      base,
      error,
      reason,
      ...(version.isLost && { history: encodeLeafHistory(graph, leaf) }),
    });
  }
  return discardUnsentRevisions({ ...entry, refused });
}

/** The entry as a node has it. The node has to confirm that, because the unsent revisions may have come from lost ones. */
export function discardUnsentRevisions(entry: DeviceDocumentEntry): DeviceDocumentEntry {
  const own = new Set(entry.unsent);
  // A side that is no longer this device's own is not merged here again, which would only be refused again.
  const versions = entry.versions.map((version) => ({ ...version, isOwn: false }));
  const rest = buildRevisionGraph(
    parseRevisionHistory(entry.history).nodes.filter(({ revision }) => !own.has(revision)),
  );
  return replaceRevisionGraph(flagEntryUnconfirmed({ ...entry, versions, isParty: undefined }), rest);
}

/** Offers revisions once more, because the node that took them may have failed before it passed them on. */
export function requeuePushedRevisions(
  entry: DeviceDocumentEntry,
  revisions: readonly Revision[],
): DeviceDocumentEntry {
  return replaceRevisionGraph(requeueLostRevisions(entry, revisions), parseRevisionHistory(entry.history));
}

export function dismissRefusedVersion(entry: DeviceDocumentEntry, rev: string): DeviceDocumentEntry {
  return { ...entry, refused: entry.refused?.filter((each) => each.rev !== rev) };
}
