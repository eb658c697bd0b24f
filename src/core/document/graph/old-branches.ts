/**
 * Prunes old merged branches from the revision graph of a busy document. Nodes and devices call it when they store a
 * revision. Where conflicts are resolved automatically, many writers keep leaving merged branches, each ending in a
 * derived tombstone that replicas store and compare. Stemming never removes a leaf, so merged branches are kept only
 * above a generation, the *horizon*:
 *
 *     before   A ── B ── D ┊ E ── G ── H          after   A ── B ── D ┊ E ── G ── H
 *               ├── C ──┘  ┊  └── F ──┘                               ┊  └── F ──┘
 *               └── X ── end
 *
 * Below the horizon, only the paths that CouchDB would keep are left: those from real leaves, along tree parents. They keep
 * their ids alone. With a content, A would pass for the base of X if X came back, and X for an edit that nobody has seen.
 *
 * A client that was away for longer may bring a forgotten side back as a conflict, as it does with a stemmed ancestor.
 */

import { generationOf } from './revision.ts';
import { type RevisionGraph, type RevisionGraphNode, revisionNodesOf } from './revision-graph.ts';
import { looksLikeDerivedTombstone } from './tree-projection.ts';

/** Branches of so many generations are remembered even where thousands have written at once. */
export const keptBranchGenerationsMin = 32;

/** The horizon: the highest generation behind the newest `count` revisions; 0 when there is none. It never falls while a document grows. */
export function branchCutoffForRevisionLimit(graph: RevisionGraph, count: number): number {
  const last = revisionNodesOf(graph).at(count - 1);
  if (last === undefined) return 0;
  const recent = generationOf(graph.leaves[0]!.revision) - keptBranchGenerationsMin;
  return Math.max(0, Math.min(generationOf(last.revision) - 1, recent));
}

export function forgetOldMergedBranches(graph: RevisionGraph, horizon: number): RevisionGraph {
  const isRecent = ({ revision }: RevisionGraphNode) => generationOf(revision) > horizon;
  const leaves = graph.leaves.filter(
    (leaf) => isRecent(leaf) || !leaf.deleted || !looksLikeDerivedTombstone(leaf.revision),
  );
  const isLeaf = new Set(leaves.map((leaf) => leaf.revision));
  const onPaths = new Set([...isLeaf].filter((leaf) => !looksLikeDerivedTombstone(leaf)));
  const nodes: RevisionGraphNode[] = [];
  for (const node of graph.nodes) {
    const { parents, revision } = node;
    const isOnPath = onPaths.has(revision);
    if (isOnPath && parents[0]) onPaths.add(parents[0]);
    if (isRecent(node) || isLeaf.has(revision)) nodes.push(node);
    else if (isOnPath) nodes.push({ ...node, parents: parents.slice(0, 1), stored: false });
  }
  return { nodes, leaves };
}
