/**
 * The way of an edit to a node: it is sealed, offered, and then taken or refused. Every unsent leaf is offered, also one that
 * has lost against another device's. The person may go on editing meanwhile, so an answer counts only for the offered revisions.
 */

import type { RevisionPath } from '../../document/document.ts';
import type { Revision } from '../../document/graph/revision.ts';
import { graphOf, nodeOf, type RevisionNode } from '../../document/graph/revision-graph.ts';
import { pathOf } from '../../document/graph/revision-path.ts';
import { hasDerivedForm } from '../../document/graph/tree-projection.ts';
import { readHistory } from '../../document/synced-document.ts';
import {
  doubted,
  type Entry,
  type HeldVersion,
  historyOfLeaf,
  type RefusedVersion,
  revisionsToSend,
  versionIn,
  withGraph,
  withLost,
} from './entry.ts';

export interface OfferedRevision extends HeldVersion, RevisionNode {
  readonly path: RevisionPath;
}

export interface Offer {
  readonly id: string;
  readonly unsent: readonly Revision[];
  readonly revisions: readonly OfferedRevision[];
}

export type Refusal = Pick<RefusedVersion, 'error' | 'reason'>;

/** This must be stored before the offer leaves. */
export function sealed(entry: Entry): Entry {
  if (!entry.versions.some(({ draft }) => draft)) return entry;
  return { ...entry, versions: entry.versions.map((version) => ({ ...version, draft: undefined })) };
}

export function offerOf(entry: Entry): Offer {
  const graph = readHistory(entry.history);
  const revisions = revisionsToSend(graph, entry).map((node) => ({
    // Only a tombstone is offered again after its version has gone.
    ...(versionIn(entry, node.revision) ?? { rev: node.revision, body: '{}' }),
    ...node,
    path: pathOf(graph, node.revision),
  }));
  return {
    id: entry.id,
    unsent: entry.unsent ?? [],
    revisions: revisions.filter(({ deleted, rev }) => deleted || versionIn(entry, rev)),
  };
}

export function taken(entry: Entry, offer: Offer): Entry {
  const offered = new Set(offer.unsent);
  const unsent = entry.unsent?.filter((revision) => !offered.has(revision));
  return withGraph({ ...entry, unsent }, readHistory(entry.history));
}

/** Takes the unsent revisions out of the graph, and keeps their leaves aside. */
export function refuse(entry: Entry, offer: Offer, { error, reason }: Refusal): Entry {
  // A later edit may have mended the cause. It is offered next.
  if (String(entry.unsent) !== String(offer.unsent)) return entry;
  const graph = readHistory(entry.history);
  const own = new Set(entry.unsent);
  const refused = entry.refused?.filter(({ rev }) => !own.has(rev)) ?? [];
  for (const leaf of graph.leaves) {
    const { deleted, revision } = leaf;
    const version = versionIn(entry, revision);
    if (!version || !own.has(revision) || hasDerivedForm(revision)) continue;
    let base: Revision | undefined = revision;
    while (base && own.has(base)) base = nodeOf(graph, base)?.parents[0];
    refused.push({
      ...version,
      deleted,
      base,
      error,
      reason,
      ...(version.isLost && { history: historyOfLeaf(graph, leaf) }),
    });
  }
  return withoutUnsent({ ...entry, refused });
}

/** The entry as a node has it. The node has to confirm that, because the unsent revisions may have come from lost ones. */
export function withoutUnsent(entry: Entry): Entry {
  const own = new Set(entry.unsent);
  // A side that is no longer this device's own is not merged here again, which would only be refused again.
  const versions = entry.versions.map((version) => ({ ...version, isOwn: false }));
  const rest = graphOf(readHistory(entry.history).nodes.filter(({ revision }) => !own.has(revision)));
  return withGraph(doubted({ ...entry, versions, isParty: undefined }), rest);
}

/** Offers revisions once more, because the node that took them may have failed before it passed them on. */
export function unsentAgain(entry: Entry, revisions: readonly Revision[]): Entry {
  return withGraph(withLost(entry, revisions), readHistory(entry.history));
}

export function dismissed(entry: Entry, rev: string): Entry {
  return { ...entry, refused: entry.refused?.filter((each) => each.rev !== rev) };
}
