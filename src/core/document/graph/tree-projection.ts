/**
 * Shows a document's revision graph as the revision tree that CouchDB's clients expect. Reads, changes feeds and
 * replication use it. In a tree, a merge revision has only one parent:
 *
 *     graph:  A ── B ── D        tree:  A ── B ── D
 *              └── C ──┘                 └── C ── tombstone
 *
 * D stays under its first parent. The branch of every other parent is shown with a derived tombstone at its end. Without
 * it, C would be a conflict there for ever. The tombstone is not stored: its id follows from C alone, so every node
 * shows the same one.
 *
 * Its digest starts with sixteen zeros; a real digest does so with a probability of 1 in 2^64. So a derived tombstone is
 * recognised without the graph, and it loses to every leaf of its generation: the tree's winner is always the graph's. A
 * node that does not know D yet stores it as an ordinary tombstone, which is also correct.
 */

import { type DigestFunction, formatRevisionId, generationOf, type RevisionId } from './revision.ts';
import { countMergedParents, countRevisionsAboveGeneration, type RevisionGraph } from './revision-graph.ts';
import { compareLeavesByWinnerRule } from './winner.ts';

export interface RevisionTreeLeaf {
  readonly revision: RevisionId;
  readonly deleted: boolean;
  /** The merged parent whose branch this derived tombstone ends. It is the tombstone's tree parent. */
  readonly derivedFrom?: RevisionId;
}

const derivedPrefix = '0'.repeat(16);
const encoder = new TextEncoder();

export function derivedTombstoneIdOf(parent: RevisionId, digest: DigestFunction): RevisionId {
  const tail = digest(encoder.encode(`merged\n${parent}`)).slice(0, 32 - derivedPrefix.length);
  return formatRevisionId(generationOf(parent) + 1, derivedPrefix + tail);
}

export function looksLikeDerivedTombstone(revision: RevisionId): boolean {
  return revision.startsWith(derivedPrefix, revision.indexOf('-') + 1);
}

/** Best first. */
export function revisionTreeLeavesOf(graph: RevisionGraph, digest: DigestFunction): readonly RevisionTreeLeaf[] {
  if (countMergedParents(graph) === 0) return graph.leaves;
  const merged = new Map<RevisionId, RevisionId>();
  for (const { parents } of graph.nodes) {
    if (parents.length > 1)
      for (const [tombstone, parent] of tombstonesOfMerge(parents, digest)) merged.set(parent, tombstone);
  }
  for (const node of graph.nodes) merged.delete(node.parents[0]!);
  const leaves: RevisionTreeLeaf[] = [...graph.leaves];
  const listed = new Set(leaves.map((leaf) => leaf.revision));
  for (const [parent, revision] of merged) {
    if (!listed.has(revision)) leaves.push({ revision, deleted: true, derivedFrom: parent });
  }
  return leaves.sort(compareLeavesByWinnerRule);
}

/** Whether {@link revisionTreeLeavesOf} may give more than `count` leaves. This is much cheaper, because it computes no ids of tombstones. */
export function mayExceedLeafCount(graph: RevisionGraph, count: number): boolean {
  return graph.leaves.length + countMergedParents(graph) > count;
}

export function isDerivedTombstone(graph: RevisionGraph, revision: RevisionId, digest: DigestFunction): boolean {
  return parentOfDerivedTombstone(graph, revision, digest) !== undefined;
}

/** The parent whose branch this derived tombstone ends; undefined when the graph derives no such tombstone. */
export function parentOfDerivedTombstone(
  graph: RevisionGraph,
  revision: RevisionId,
  digest: DigestFunction,
): RevisionId | undefined {
  if (!looksLikeDerivedTombstone(revision)) return undefined;
  // A merge has at least the tombstone's generation, and mostly not much more.
  for (let index = countRevisionsAboveGeneration(graph.nodes, generationOf(revision) - 1) - 1; index >= 0; index--) {
    const { parents } = graph.nodes[index]!;
    const parent = parents.length > 1 ? tombstonesOfMerge(parents, digest).get(revision) : undefined;
    if (parent !== undefined) return parent;
  }
  return undefined;
}

/** A replication asks for each tombstone of a merge, which may have thousands. Their ids are computed once. */
const tombstonesByParents = new WeakMap<readonly RevisionId[], ReadonlyMap<RevisionId, RevisionId>>();

/** The parents of a merge other than its first, by their derived tombstones. */
function tombstonesOfMerge(
  parents: readonly RevisionId[],
  digest: DigestFunction,
): ReadonlyMap<RevisionId, RevisionId> {
  let tombstones = tombstonesByParents.get(parents);
  if (tombstones === undefined) {
    tombstones = new Map(parents.slice(1).map((parent) => [derivedTombstoneIdOf(parent, digest), parent]));
    tombstonesByParents.set(parents, tombstones);
  }
  return tombstones;
}
