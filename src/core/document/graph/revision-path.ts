/**
 * Converts between a revision graph and CouchDB's revision paths (`_revisions`), and finds the revisions that a replica
 * lacks (`_revs_diff`). Nodes and devices call it when they send and store replicated revisions.
 *
 * A path names one parent for each revision, so for a merge it has only the tree parent.
 */

import { assert } from '../../errors/errors.ts';
import type { RevisionPath } from '../document.ts';
import {
  compareRevisions,
  type DigestFunction,
  formatRevisionId,
  generationOf,
  type RevisionId,
  revisionDigestOf,
} from './revision.ts';
import {
  type AddRevisionOutcome,
  type AddRevisionResult,
  addRevision,
  addRevisionBranch,
  buildRevisionGraph,
  hasKnownAncestry,
  indexInRevisionGraph,
  indexOfRevision,
  isLeafRevision,
  isParentOfAnyRevision,
  type RevisionChain,
  type RevisionGraph,
  type RevisionGraphNode,
  revisionGraphNodeOf,
  unionRevisionGraphs,
} from './revision-graph.ts';
import { isDerivedTombstone, looksLikeDerivedTombstone, parentOfDerivedTombstone } from './tree-projection.ts';

/**
 * The path from a revision of the graph back to its oldest ancestor there, by tree parents. It includes the revision's
 * own parent even when that was stemmed. Otherwise a replica that has this parent as a leaf would see the revision as a
 * conflict with it.
 * @param until the path ends at the first of these revisions
 */
export function revisionPathOf(
  graph: RevisionGraph,
  revision: RevisionId,
  until?: ReadonlySet<RevisionId>,
): RevisionPath {
  const { parents } = revisionGraphNodeOf(graph, revision);
  const ids = graph.chain ? digestsInChain(graph.chain, revision, until) : digestsByTreeParents(graph, revision, until);
  if (ids.length === 1 && parents[0] !== undefined) ids.push(revisionDigestOf(parents[0]));
  return { start: generationOf(revision), ids };
}

function digestsInChain(chain: RevisionChain, revision: RevisionId, until: Iterable<RevisionId> = []): string[] {
  const from = chain.indexOf(revision);
  let to = chain.length;
  for (const end of until) {
    const index = chain.indexOf(end);
    if (index >= from) to = Math.min(to, index + 1);
  }
  return chain.digests(from, to);
}

function digestsByTreeParents(
  { nodes }: RevisionGraph,
  revision: RevisionId,
  until?: ReadonlySet<RevisionId>,
): string[] {
  const ids: string[] = [];
  for (let index = indexOfRevision(nodes, revision); index >= 0;) {
    const node = nodes[index]!;
    ids.push(revisionDigestOf(node.revision));
    const parent = until?.has(node.revision) ? undefined : node.parents[0];
    index = parent === undefined ? -1 : indexOfRevision(nodes, parent, index + 1);
  }
  return ids;
}

/** The path back from a derived tombstone. When a merge arrived without its other parents, only their names are known. */
export function derivedTombstonePathOf(
  graph: RevisionGraph,
  tombstone: RevisionId,
  parent: RevisionId,
  until?: ReadonlySet<RevisionId>,
): RevisionPath {
  const isKnown = indexOfRevision(graph.nodes, parent) >= 0;
  const above = isKnown ? revisionPathOf(graph, parent, until).ids : [revisionDigestOf(parent)];
  return { start: generationOf(tombstone), ids: [revisionDigestOf(tombstone), ...above] };
}

/**
 * Joins a revision that was made elsewhere (`new_edits: false`), together with its ancestors, of which only the ids are
 * known. A derived tombstone itself adds nothing. But it may bring the path of a merged parent of which only the name
 * was known. Without this path, ancestors of that parent would be shown as conflicts beside the merge.
 * @param onUnion called when the path can only be joined by comparing all nodes of the graph
 */
export function addRevisionPath(
  graph: RevisionGraph,
  path: RevisionPath,
  head: { readonly deleted: boolean; readonly stored: boolean },
  digest: DigestFunction,
  onUnion?: () => void,
): AddRevisionResult {
  assert(path.ids.length > 0 && path.start >= path.ids.length, 'a path has one generation for each id');
  const revision = formatRevisionId(path.start, path.ids[0]!);
  if (isDerivedTombstone(graph, revision, digest)) {
    const above = { start: path.start - 1, ids: path.ids.slice(1) };
    const known = { graph, outcome: 'known' } as const;
    return bringsAncestry(graph, path) ? addRevisionPath(graph, above, ancestor, digest, onUnion) : known;
  }
  const unknownPrefix = countUnknown(graph, path);
  if (unknownPrefix.restIsKnown && unknownPrefix.count <= 1) {
    const parents = path.ids.length > 1 ? [formatRevisionId(path.start - 1, path.ids[1]!)] : [];
    const { deleted, stored } = head;
    return addRevision(graph, { revision, parents, deleted, stored });
  }
  if (unknownPrefix.restIsKnown && graph.chain !== undefined) {
    const throughKnown = { start: path.start, ids: path.ids.slice(0, unknownPrefix.count + 1) };
    const longer = graph.chain.extend(revisionPathToNodes(throughKnown, head).slice(0, -1));
    if (longer !== undefined) return { graph: longer, outcome: 'new_leaf' };
  }
  const nodes = revisionPathToNodes(path, head);
  const isShort = unknownPrefix.count <= Math.min(Math.max(graph.nodes.length / 16, branchLengthMin), branchLengthMax);
  const isBranch = (unknownPrefix.restIsKnown || unknownPrefix.count === nodes.length) && isShort;
  if (!isBranch) onUnion?.();
  const joined = isBranch
    ? addRevisionBranch(graph, nodes.slice(0, unknownPrefix.count))
    : unionRevisionGraphs(graph, buildRevisionGraph(nodes));
  return { graph: joined, outcome: outcomeOf(graph, joined, nodes) };
}

/** The revision and its ancestors, newest first. */
export function revisionPathToNodes(
  { ids, start }: RevisionPath,
  head: Pick<RevisionGraphNode, 'deleted' | 'stored'>,
): RevisionGraphNode[] {
  const nodes: RevisionGraphNode[] = [];
  for (let i = ids.length - 1; i >= 0; i--) {
    const parent = nodes.at(-1);
    const parents = parent === undefined ? [] : [parent.revision];
    const { deleted, stored } = i === 0 ? head : ancestor;
    nodes.push({ revision: formatRevisionId(start - i, ids[i]!), parents, deleted, stored });
  }
  return nodes.reverse();
}

const ancestor = { deleted: false, stored: false };
/** A branch that is long for its graph is joined faster by one pass over the graph than by a search for each revision. */
const branchLengthMin = 100;
const branchLengthMax = 10_000;

/** Whether the way back from a derived tombstone's parent is unknown. */
function bringsAncestry(graph: RevisionGraph, { start, ids }: RevisionPath): boolean {
  const parent = ids[1];
  return parent !== undefined && !hasKnownAncestry(graph, formatRevisionId(start - 1, parent));
}

/**
 * The number of ids at the start of a path that are new, and whether the rest of the path agrees with the graph. It
 * compares texts in place, because a path often has a thousand ids of which one is new.
 */
function countUnknown(graph: RevisionGraph, path: RevisionPath): { count: number; restIsKnown: boolean } {
  let count = 0;
  let index = -1;
  while (count < path.ids.length) {
    index = indexInRevisionGraph(graph, formatRevisionId(path.start - count, path.ids[count]!));
    if (index >= 0) break;
    count++;
  }
  if (graph.chain !== undefined && index >= 0) {
    const known = graph.chain.digests(index, index + path.ids.length - count);
    return { count, restIsKnown: path.ids.every((id, at) => at < count || id === known[at - count]) };
  }
  for (let i = count + 1; i < path.ids.length; i++) {
    const parent = graph.nodes[index]?.parents[0];
    if (parent === undefined || !isRevisionOf(parent, path.start - i, path.ids[i]!))
      return { count, restIsKnown: false };
    index = indexOfRevision(graph.nodes, parent, index + 1);
    if (index < 0) return { count, restIsKnown: false };
  }
  return { count, restIsKnown: index >= 0 || path.ids.length === 1 };
}

function isRevisionOf(revision: RevisionId, generation: number, digest: string): boolean {
  return generationOf(revision) === generation && revisionDigestOf(revision) === digest;
}

function outcomeOf(
  before: RevisionGraph,
  after: RevisionGraph,
  path: readonly RevisionGraphNode[],
): AddRevisionOutcome {
  if (after === before) return 'known';
  const { revision } = path[0]!;
  const index = indexOfRevision(after.nodes, revision);
  if (indexOfRevision(before.nodes, revision) >= 0 || isParentOfAnyRevision(after.nodes, index, revision))
    return 'internal';
  if (before.nodes.length === 0) return 'new_leaf';
  return path.some((node) => isLeafRevision(before, node.revision)) ? 'new_leaf' : 'new_branch';
}

/** Best first. A leaf gives itself, and a revision that the graph lacks gives none. */
export function descendantLeavesOf(graph: RevisionGraph, revision: RevisionId): readonly RevisionGraphNode[] {
  if (graph.leaves[0]?.revision === revision) return [graph.leaves[0]];
  const start = indexInRevisionGraph(graph, revision);
  if (start < 0) return [];
  if (graph.leaves.length === 1) return graph.leaves;
  if (isLeafRevision(graph, revision)) return [graph.nodes[start]!];
  const descendants = new Set<RevisionId>([revision]);
  for (let i = start - 1; i >= 0; i--) {
    const node = graph.nodes[i]!;
    if (node.parents.some((parent) => descendants.has(parent))) descendants.add(node.revision);
  }
  return graph.leaves.filter((leaf) => descendants.has(leaf.revision));
}

export interface MissingRevisions {
  readonly missing: readonly RevisionId[];
  /** Leaves here with a lower generation than a missing revision. The missing revisions may have been made from them. */
  readonly possibleAncestors: readonly RevisionId[];
}

function isKnownTombstone(graph: RevisionGraph, revision: RevisionId, digest: DigestFunction): boolean {
  const parent = parentOfDerivedTombstone(graph, revision, digest);
  return parent !== undefined && indexOfRevision(graph.nodes, parent) >= 0;
}

/** The revisions that are not in the graph (`_revs_diff`). A derived tombstone counts as known when the graph shows it. */
export function revisionsMissingFromGraph(
  graph: RevisionGraph,
  revisions: readonly RevisionId[],
  digest: DigestFunction,
): MissingRevisions {
  const missing = [...new Set(revisions)].filter(
    (revision) => indexInRevisionGraph(graph, revision) < 0 && !isKnownTombstone(graph, revision, digest),
  );
  if (missing.length === 0) return { missing: [], possibleAncestors: [] };
  const highest = generationOf(missing.reduce((a, b) => (compareRevisions(a, b) >= 0 ? a : b)));
  const possible = graph.leaves.filter((leaf) => generationOf(leaf.revision) < highest);
  return { missing, possibleAncestors: possible.map((leaf) => leaf.revision) };
}

/**
 * The derived tombstones among these that are known here without the way back from the branch that they end. A replica that knows a
 * merged parent by name alone sends such a tombstone. Ancestors of that parent are shown as conflicts until another replica tells
 * the way back.
 */
export function tombstonesMissingAncestry(
  graph: RevisionGraph,
  revisions: readonly RevisionId[],
  digest: DigestFunction,
): readonly RevisionId[] {
  return revisions.filter((revision) => {
    if (!looksLikeDerivedTombstone(revision)) return false;
    const here = graph.nodes[indexOfRevision(graph.nodes, revision)];
    if (here?.deleted === false) return false;
    const parent = here?.parents[0] ?? parentOfDerivedTombstone(graph, revision, digest);
    const isHere = parent !== undefined && indexOfRevision(graph.nodes, parent) >= 0;
    return isHere && !hasKnownAncestry(graph, parent);
  });
}
