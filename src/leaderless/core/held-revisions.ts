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
  graphOf,
  leavesOf,
  type RevisionGraph,
  union,
} from '../../document/graph/revision-graph.ts';
import { missing, nodesOfPath } from '../../document/graph/revision-path.ts';
import { derivedTombstone } from '../../document/graph/tree-projection.ts';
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

/** The graph that follows from these leaves and their paths. Graphs are joined in pairs, because a busy document has hundreds. */
export function* graphOfHeld(held: readonly HeldRevision[], digest: Digest): Steps<RevisionGraph> {
  const merged = new Set(held.flatMap(({ parents = [] }) => parents.slice(1)));
  const graphs: RevisionGraph[] = [];
  for (const { deleted, parents, path, revision } of held) {
    const nodes = nodesOfPath(path, { deleted, stored: true });
    const parent = nodes[1]?.revision;
    // A merge that is here implies the ends of its branches.
    const isImplied = parent !== undefined && merged.has(parent) && derivedTombstone(parent, digest) === revision;
    const chain = graphOf(isImplied ? nodes.slice(1) : nodes);
    const isMerge = parents !== undefined && parents.length > 1;
    graphs.push(isMerge ? addRevision(chain, { revision, parents, deleted, stored: true }).graph : chain);
    yield;
  }
  for (let at = 0; at + 1 < graphs.length; at += 2) {
    graphs.push(union(graphs[at]!, graphs[at + 1]!));
    graphs.fill(emptyGraph, at, at + 2);
    yield;
  }
  return graphs.at(-1) ?? emptyGraph;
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
  return leavesOf(yield* graphOfHeld([...all.values()], digest)).flatMap((leaf) => all.get(leaf.revision) ?? []);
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
