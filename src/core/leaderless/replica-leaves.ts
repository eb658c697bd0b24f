/**
 * Joins the leaf revisions that leaderless replicas hold of one document, and finds those that a replica lacks. Quorum
 * reads and read repair use it. A leaf comes with its path to the root, which shows the revisions that it supersedes.
 *
 * Leaves are those that CouchDB's clients see (document/graph/tree-projection.ts). A path names one parent of each revision, so the
 * branch of a merge's other parent ends in a derived tombstone.
 */

import type { RevisionPath } from '../document/document.ts';
import type { DigestFunction, RevisionId } from '../document/graph/revision.ts';
import {
  addRevision,
  buildRevisionGraph,
  emptyRevisionGraph,
  type RevisionGraph,
  unionRevisionGraphs,
} from '../document/graph/revision-graph.ts';
import { revisionPathToNodes, revisionsMissingFromGraph } from '../document/graph/revision-path.ts';
import { derivedTombstoneIdOf } from '../document/graph/tree-projection.ts';
import { compareLeavesByWinnerRule } from '../document/graph/winner.ts';
import type { PausableComputation } from './pausable-work.ts';

/** A revision with the data that joins it into a graph. Types that extend this add bodies and attachments. */
export interface RevisionWithPath {
  readonly revision: RevisionId;
  readonly deleted: boolean;
  /** From the revision back to its oldest known ancestor. */
  readonly path: RevisionPath;
  /** All parents of a merge, the parent in the tree first. A path names only that one. */
  readonly parents?: readonly RevisionId[] | undefined;
}

/** The graph that follows from these leaves and their paths. Graphs are joined in pairs, because a busy document has hundreds. */
export function* buildRevisionGraphFromLeaves(
  held: readonly RevisionWithPath[],
  digest: DigestFunction,
): PausableComputation<RevisionGraph> {
  const merged = new Set(held.flatMap(({ parents = [] }) => parents.slice(1)));
  const graphs: RevisionGraph[] = [];
  for (const { deleted, parents, path, revision } of held) {
    const nodes = revisionPathToNodes(path, { deleted, stored: true });
    const parent = nodes[1]?.revision;
    // A merge that is here implies the ends of its branches.
    const isImplied = parent !== undefined && merged.has(parent) && derivedTombstoneIdOf(parent, digest) === revision;
    const chain = buildRevisionGraph(isImplied ? nodes.slice(1) : nodes);
    const isMerge = parents !== undefined && parents.length > 1;
    graphs.push(isMerge ? addRevision(chain, { revision, parents, deleted, stored: true }).graph : chain);
    yield;
  }
  for (let at = 0; at + 1 < graphs.length; at += 2) {
    graphs.push(unionRevisionGraphs(graphs[at]!, graphs[at + 1]!));
    graphs.fill(emptyRevisionGraph, at, at + 2);
    yield;
  }
  return graphs.at(-1) ?? emptyRevisionGraph;
}

/**
 * The leaves that remain when replicas join what they hold, best first: the winner, the other live leaves, the tombstones. No
 * leaf supersedes another.
 */
export function* unionReplicaLeaves<Leaf extends RevisionWithPath>(
  leavesByReplica: readonly (readonly Leaf[])[],
  digest: DigestFunction,
): PausableComputation<readonly Leaf[]> {
  // The leaves of a single replica need no union.
  if (leavesByReplica.length === 1) return leavesByReplica[0]!.toSorted(compareLeavesByWinnerRule);
  const all = new Map(leavesByReplica.flat().map((held) => [held.revision, held] as const));
  return (yield* buildRevisionGraphFromLeaves([...all.values()], digest)).leaves.flatMap(
    (leaf) => all.get(leaf.revision) ?? [],
  );
}

/** Those of `leaves` that a replica with the leaves `held` lacks. */
export function* findLeavesMissingOnReplica<Leaf extends RevisionWithPath>(
  leaves: readonly Leaf[],
  held: readonly RevisionWithPath[],
  digest: DigestFunction,
): PausableComputation<readonly Leaf[]> {
  const revisions = leaves.map((leaf) => leaf.revision);
  const missingRevisions = new Set(
    revisionsMissingFromGraph(yield* buildRevisionGraphFromLeaves(held, digest), revisions, digest).missing,
  );
  return leaves.filter((leaf) => missingRevisions.has(leaf.revision));
}
