/** Finds ancestors in a document's revision graph, for conflict explanations, text merges and device sync. */

import { generationOf, type RevisionId } from './revision.ts';
import type { RevisionGraph } from './revision-graph.ts';

/** The latest common ancestor, following all parents of merges. `stemmed`: the history that would tell is forgotten. */
export function findCommonAncestorRevision(
  graph: RevisionGraph,
  revisions: readonly RevisionId[],
): RevisionId | 'none' | 'stemmed' {
  // One pass from the newest revision to the oldest. Each side has a bit, which a revision hands on to its parents.
  const reached = new Map<RevisionId, bigint>();
  const reach = (revision: RevisionId, sides: bigint) => reached.set(revision, (reached.get(revision) ?? 0n) | sides);
  let all = 0n;
  for (const revision of revisions) {
    reach(revision, all + 1n);
    all = 2n * all + 1n;
  }
  for (const { parents, revision } of graph.nodes) {
    const sides = reached.get(revision);
    if (sides === all) return revision;
    if (sides === undefined) continue;
    // A revision stays in the map if the history before it is not known.
    if (parents.length > 0 || generationOf(revision) === 1) reached.delete(revision);
    for (const parent of parents) reach(parent, sides);
  }
  return reached.size > 0 ? 'stemmed' : 'none';
}

export function revisionWithAncestors({ nodes }: RevisionGraph, revision: RevisionId): ReadonlySet<RevisionId> {
  const wanted = new Set([revision]);
  const known = new Set<RevisionId>();
  for (const node of nodes) {
    if (!wanted.has(node.revision)) continue;
    known.add(node.revision);
    for (const parent of node.parents) wanted.add(parent);
  }
  return known;
}
