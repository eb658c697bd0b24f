/**
 * Leaves of one document as replicas send them to each other, and their union. A leaf comes with its path back to the root, so
 * its receiver knows which revisions it supersedes, without their bodies.
 *
 * Leaves are those that CouchDB's clients see (document/graph/tree-projection.ts). A path names one parent of each revision, so the
 * branch of a merge's other parent ends in a derived tombstone.
 */

import type { RevisionPath } from '../../document/document.ts';
import type { Digest, Revision } from '../../document/graph/revision.ts';
import {
  addRevision,
  emptyGraph,
  leavesOf,
  type RevisionGraph,
} from '../../document/graph/revision-graph.ts';
import { addPath, missing } from '../../document/graph/revision-path.ts';
import { compareLeaves } from '../../document/graph/winner.ts';
import type { Steps } from './steps.ts';

/** A revision with the data that joins it into a graph. Types that extend this add bodies and attachments. */
export interface HeldRevision {
  readonly revision: Revision;
  readonly deleted: boolean;
  /** From the revision back to its oldest known ancestor. */
  readonly path: RevisionPath;
  /** All parents of a merge, the parent in the tree first. A path names only that one. */
  readonly parents?: readonly Revision[] | undefined;
}

/** The graph that follows from these leaves and their paths. */
export function* graphOfHeld(held: readonly HeldRevision[], digest: Digest): Steps<RevisionGraph> {
  let graph = emptyGraph;
  for (const { deleted, parents, path, revision } of held) {
    graph = addPath(graph, path, { deleted, stored: true }, digest).graph;
    if (parents !== undefined && parents.length > 1)
      graph = addRevision(graph, { revision, parents, deleted, stored: true }).graph;
    yield;
  }
  return graph;
}

/**
 * The leaves that remain when replicas join what they hold, best first: the winner, the other live leaves, the tombstones. No
 * leaf supersedes another.
 */
export function* unionOfHeld<Held extends HeldRevision>(
  answers: readonly (readonly Held[])[],
  digest: Digest,
): Steps<readonly Held[]> {
  // The leaves of a single replica need no union.
  if (answers.length === 1) return answers[0]!.toSorted(compareLeaves);
  const all = new Map(answers.flat().map((held) => [held.revision, held] as const));
  return leavesOf(yield* graphOfHeld([...all.values()], digest)).flatMap(
    (leaf) => all.get(leaf.revision) ?? [],
  );
}

/** Those of `leaves` that a replica with the leaves `held` lacks. */
export function* lackingOf<Held extends HeldRevision>(
  leaves: readonly Held[],
  held: readonly HeldRevision[],
  digest: Digest,
): Steps<readonly Held[]> {
  const revisions = leaves.map((leaf) => leaf.revision);
  const lacking = new Set(missing(yield* graphOfHeld(held, digest), revisions, digest).missing);
  return leaves.filter((leaf) => lacking.has(leaf.revision));
}
