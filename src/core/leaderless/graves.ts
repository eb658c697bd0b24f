/**
 * A grave is what a leaderless replica keeps of a deleted document after it has collected the tombstone: a digest of
 * the id, and the revision graph without contents. Writes, quorum reads and anti-entropy apply the rules here, so that
 * the document does not come back. The grave's tombstones stay in the Merkle tree, so replicas that forget at different
 * times stay equal there. The grave also decides on revisions that arrive later:
 *
 *     grave: 4-d from 3-c from 2-b
 *     arrives 3-c     the tombstone was made from it                                  known, nothing new
 *     arrives 3-x     alive, and not made from 4-d                                    quarantine
 *     arrives 5-e     made from 4-d: the document was written anew                    apply
 *     arrives 3-f     another tombstone: it is dead either way                        apply
 *
 * A replica forgets a document only when all others know that it is deleted. So a live revision that was not made from the
 * tombstone comes from a replica or client that was away for very long. It goes to quarantine.
 *
 * Releases up to 0.5.0 also made graves of documents that had only the derived tombstones of a merge. Nobody has deleted such a
 * document, so its grave keeps no revision out.
 *
 * The grave keeps the tombstones' ancestors for a client that writes the document anew. The new revision is made from the
 * tombstone and carries the path back to its ancestors. Without that path, an old revision that is still somewhere would count
 * as a sibling of the new one.
 */

import type { RevisionPath } from '../document/document.ts';
import { purgeLeafRevisions, stemRevisionGraph } from '../document/graph/graph-trimming.ts';
import { compareRevisions, generationOf, type RevisionId, revisionDigestOf } from '../document/graph/revision.ts';
import {
  buildRevisionGraph,
  findRevisionGraphNode,
  type RevisionGraph,
  type RevisionGraphNode,
  unionRevisionGraphs,
} from '../document/graph/revision-graph.ts';
import { looksLikeDerivedTombstone } from '../document/graph/tree-projection.ts';

export interface DeletedDocumentGrave {
  readonly idDigest: string;
  /** The tombstones with which the document ended. */
  readonly leaves: readonly RevisionId[];
  /** The tombstones and their ancestors, as {@link trimGraphForGrave} shortens them. */
  readonly graph: RevisionGraph;
}

/** Most revisions in a grave, some 4 KB. All tombstones are kept even where there are more. */
export const graveRevisionsMax = 256;

/** The graph of a dead document without contents. Of long paths only the newest part is kept. */
export function trimGraphForGrave(graph: RevisionGraph): RevisionGraph {
  const limit = Math.max(1, Math.floor(graveRevisionsMax / Math.max(1, graph.leaves.length)));
  const { leaves, nodes } = stemRevisionGraph(graph, limit);
  return { nodes: nodes.map(withoutContent), leaves: leaves.map(withoutContent) };
}

export function createDocumentGrave(idDigest: string, graph: RevisionGraph): DeletedDocumentGrave {
  return { idDigest, leaves: graph.leaves.map(({ revision }) => revision), graph };
}

/** A grave of which only the tombstones are known. */
export function revisionGraphFromTombstones(tombstones: readonly RevisionId[]): RevisionGraph {
  const falling = tombstones.toSorted((a, b) => compareRevisions(b, a));
  return buildRevisionGraph(falling.map((revision) => ({ revision, parents: [], deleted: true, stored: false })));
}

/** The union of two graves of one document. Gives `known` itself when the other one adds nothing. */
export function mergeGraveGraphs(known: RevisionGraph, other: RevisionGraph): RevisionGraph {
  const joined = unionRevisionGraphs(known, other);
  if (joined === known) return known;
  const merged = trimGraphForGrave(joined);
  return merged.nodes.length === known.nodes.length && unionRevisionGraphs(known, merged) === known ? known : merged;
}

export interface RevisionAncestry {
  readonly deleted: boolean;
  readonly path: RevisionPath;
  readonly parents?: readonly RevisionId[] | undefined;
}

/** For a revision that the grave does not know; `tombstones` are those of the grave. */
export function decideRevisionQuarantine(
  arrival: RevisionAncestry,
  tombstones: readonly RevisionId[],
): 'apply' | 'quarantine' {
  return arrival.deleted || !hasDeletion(tombstones) || isMadeFrom(arrival, tombstones) ? 'apply' : 'quarantine';
}

/**
 * Removes leaves that graves declare dead from those that replicas hold together. If one live leaf was made from a tombstone,
 * the document was written anew, and all leaves stay.
 */
export function dropResurrectedLeaves<Leaf extends RevisionAncestry>(
  leaves: readonly Leaf[],
  tombstones: readonly RevisionId[],
): readonly Leaf[] {
  if (!hasDeletion(tombstones)) return leaves;
  const isRecreated = leaves.some((leaf) => !leaf.deleted && isMadeFrom(leaf, tombstones));
  return isRecreated ? leaves : leaves.filter((leaf) => leaf.deleted);
}

/** What the grave of another replica means for this replica's document. */
export type RemoteGraveReconciliation =
  /** The document was never deleted, was written anew, or is dead here too. It stays, and its graph takes over the grave's ancestors. */
  | { readonly kind: 'keep'; readonly graph: RevisionGraph }
  /** The document is dead. `live` are the revisions that go to quarantine; it is empty when none is left alive. */
  | { readonly kind: 'bury'; readonly live: readonly RevisionGraphNode[]; readonly grave: RevisionGraph };

export function reconcileWithRemoteGrave(here: RevisionGraph, grave: RevisionGraph): RemoteGraveReconciliation {
  const joined = unionRevisionGraphs(here, grave);
  const live = joined.leaves.filter((leaf) => !leaf.deleted);
  const tombstones = new Set(grave.leaves.map(({ revision }) => revision));
  const hasUnknownTombstone = grave.leaves.some(
    ({ revision }) => !looksLikeDerivedTombstone(revision) && findRevisionGraphNode(here, revision) === undefined,
  );
  const mayLive = !hasDeletion([...tombstones]) || live.some((leaf) => descendsFrom(joined, leaf, tombstones));
  // A replica that knows as much as the grave forgets the document in its own time.
  if (mayLive || (live.length === 0 && !hasUnknownTombstone)) return { kind: 'keep', graph: joined };
  const dead = purgeLeafRevisions(
    joined,
    live.map(({ revision }) => revision),
  );
  return { kind: 'bury', live, grave: trimGraphForGrave(dead) };
}

function hasDeletion(tombstones: readonly RevisionId[]): boolean {
  return !tombstones.every(looksLikeDerivedTombstone);
}

function isMadeFrom({ path, parents = [] }: RevisionAncestry, tombstones: readonly RevisionId[]): boolean {
  return tombstones.some((tombstone) => {
    const back = path.start - generationOf(tombstone);
    return path.ids[back] === revisionDigestOf(tombstone) || parents.includes(tombstone);
  });
}

/** Follows all parents. Children stand before their parents in a graph, so one pass finds all ancestors. */
function descendsFrom(graph: RevisionGraph, leaf: RevisionGraphNode, ancestors: ReadonlySet<RevisionId>): boolean {
  const reached = new Set<RevisionId>(leaf.parents);
  for (const { parents, revision } of graph.nodes) {
    if (reached.has(revision)) for (const parent of parents) reached.add(parent);
  }
  return [...reached].some((revision) => ancestors.has(revision));
}

function withoutContent(node: RevisionGraphNode): RevisionGraphNode {
  return node.stored ? { ...node, stored: false } : node;
}
