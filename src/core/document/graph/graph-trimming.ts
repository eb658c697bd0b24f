/**
 * Shrinks a document's revision graph, for the write path of a database and for devices. Stemming forgets distant
 * ancestors, a purge removes leaves as if they had never existed, and compaction forgets bodies. A union with a replica
 * that still has the removed parts brings them back; database/writing/purge.ts prevents that for a purge.
 *
 * The children of a stemmed node still name it (invariant 3 of revision-graph.ts), so that the last forgotten ancestor
 * does not count as a conflict when it arrives again.
 */

import { generationOf, type RevisionId } from './revision.ts';
import {
  buildRevisionGraph,
  countMergedParents,
  indexOfRevision,
  isLeafRevision,
  type RevisionGraph,
  type RevisionGraphNode,
  shortenLinearGraph,
} from './revision-graph.ts';

/** Keeps the nearest `limit` revisions of every leaf, including itself. All leaves stay. */
export function stemRevisionGraph(graph: RevisionGraph, limit: number): RevisionGraph {
  if (graph.chain !== undefined) return graph.chain.length > limit ? graph.chain.stem(limit) : graph;
  const newest = graph.nodes[0];
  if (newest === undefined || graph.nodes.length <= limit) return graph;
  // Each step back lowers the generation, so a graph with few generations has no revision that is far away.
  const oldest = graph.nodes.at(-1)!;
  if (generationOf(newest.revision) - generationOf(oldest.revision) < limit) return graph;
  if (graph.leaves.length === 1 && countMergedParents(graph) === 0) return shortenLinearGraph(graph, limit);
  // The distance to the nearest leaf, counted from 0. Children come before their parents, so one pass is enough.
  const { nodes } = graph;
  const distances = new Uint32Array(nodes.length);
  let found = -1;
  const kept = nodes.filter((node, index) => {
    const distance = distances[index]!;
    for (const parent of node.parents) {
      // Branches that run side by side have their parents side by side too.
      if (nodes[found]?.revision !== parent) found = indexOfRevision(nodes, parent, Math.max(found, index) + 1);
      if (found >= 0 && (distances[found] === 0 || distance + 1 < distances[found]!)) distances[found] = distance + 1;
    }
    return distance < limit;
  });
  return kept.length === graph.nodes.length ? graph : { nodes: kept, leaves: graph.leaves };
}

/** The graph without the named leaves and without the ancestors that only they had. Other revisions are ignored. */
export function purgeLeafRevisions(graph: RevisionGraph, revisions: Iterable<RevisionId>): RevisionGraph {
  const purged = new Set([...revisions].filter((revision) => isLeafRevision(graph, revision)));
  if (purged.size === 0) return graph;
  const needed = new Set<RevisionId>();
  for (const leaf of graph.leaves) if (!purged.has(leaf.revision)) needed.add(leaf.revision);
  const kept = graph.nodes.filter((node) => {
    if (!needed.has(node.revision)) return false;
    for (const parent of node.parents) needed.add(parent);
    return true;
  });
  return buildRevisionGraph(kept);
}

/** Leaves, and the nodes that `keep` selects, keep their bodies. */
export function flagRevisionBodiesCompacted(
  graph: RevisionGraph,
  keep: (node: RevisionGraphNode) => boolean,
): RevisionGraph {
  let changed = false;
  const nodes = graph.nodes.map((node) => {
    if (!node.stored || isLeafRevision(graph, node.revision) || keep(node)) return node;
    changed = true;
    return { ...node, stored: false };
  });
  return changed ? { nodes, leaves: graph.leaves } : graph;
}
