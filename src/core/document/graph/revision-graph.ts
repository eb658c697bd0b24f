/**
 * The revision graph: one document's history as a replica knows it, each revision with its parents. The database,
 * leaderless replicas and devices use it to add revisions, join histories, and find the winner and the conflicts.
 *
 * Two people edit revision A at the same time, on two nodes. Later somebody merges both edits:
 *
 *     A ── B ── D          B and C are leaves in conflict, until D is made from both.
 *      └── C ──┘           D is then the only leaf.
 *
 * A revision never changes, so joining the knowledge of two replicas is a union: commutative, associative, idempotent. A
 * replica may receive revisions in any order, twice or by any route, and still ends with the same graph.
 *
 * Invariants:
 * 1. `nodes` are in falling order of revision, each once; a parent's generation is lower than its child's, so every
 *    node stands before its parents.
 * 2. `leaves` are exactly the nodes that no node names as parent, best first.
 * 3. A node may name a parent that is not a node: it was stemmed. If it arrives again, it is an ancestor, not a leaf.
 * 4. Parents are normalized: the tree parent first, the others without repetition in falling order.
 */

import { assert } from '../../errors/errors.ts';
import { compareRevisions, generationOf, normalizeRevisionParents, type RevisionId } from './revision.ts';
import { compareLeavesByWinnerRule } from './winner.ts';

export interface RevisionGraphNode {
  readonly revision: RevisionId;
  /** The tree parent first. Empty when there is no parent or none is known. */
  readonly parents: readonly RevisionId[];
  /** Whether the revision is a tombstone. Also false when only the id of an ancestor is known. */
  readonly deleted: boolean;
  /** Whether this replica has the revision's body. */
  readonly stored: boolean;
}

export interface RevisionGraph {
  readonly nodes: readonly RevisionGraphNode[];
  /** Best first: the winner, then the other live leaves, then the tombstones. */
  readonly leaves: readonly RevisionGraphNode[];
  /** Present for a history without branches whose `nodes` are decoded only on demand. */
  readonly chain?: RevisionChain;
}

/** The nodes of a graph, for code that looks at a few of them. No index is negative. */
interface RevisionNodeList {
  readonly length: number;
  at(index: number): RevisionGraphNode | undefined;
  slice(from?: number, to?: number): RevisionGraphNode[];
}

/** A history in which each node is the only child of the next one, and one generation above it. */
export interface RevisionChain extends RevisionNodeList {
  /** -1 for a revision that is no node. */
  indexOf(revision: RevisionId): number;
  digests(from: number, to: number): string[];
  /** False only when no digest begins with these hex digits. */
  mayHaveDigestPrefix(hex: string): boolean;
  /** Undefined unless these nodes, newest first, continue the chain. */
  extend(nodes: readonly RevisionGraphNode[]): RevisionGraph | undefined;
  /** Keeps so many of the newest nodes. */
  stem(length: number): RevisionGraph;
}

/** Equals `graph.nodes`, without decoding a whole chain. Code that runs for every edit uses it. */
export function revisionNodesOf(graph: RevisionGraph): RevisionNodeList {
  return graph.chain ?? graph.nodes;
}

export function revisionCountOf(graph: RevisionGraph = emptyRevisionGraph): number {
  return revisionNodesOf(graph).length;
}

export function isInConflict({ leaves }: RevisionGraph): boolean {
  return leaves.length > 1 && leaves.filter(({ deleted }) => !deleted).length > 1;
}

/** For a graph with fewer nodes, remembering a result costs more than computing it again. */
export const largeGraphNodesMin = 32;

/** An edit hands the count on to the next graph, so that a write need not visit every node of a long history. */
const mergedParentCounts = new WeakMap<RevisionGraph, number>();

/** The parents of all merges, without their tree parents. */
export function countMergedParents(graph: RevisionGraph): number {
  if (graph.chain !== undefined) return 0;
  if (graph.nodes.length < largeGraphNodesMin) return countMergedParentsOf(graph.nodes);
  const count = mergedParentCounts.get(graph) ?? countMergedParentsOf(graph.nodes);
  mergedParentCounts.set(graph, count);
  return count;
}

/** The newest revisions of a graph with one leaf and no merge. */
export function shortenLinearGraph({ leaves, nodes }: RevisionGraph, length: number): RevisionGraph {
  const shorter = { nodes: nodes.slice(0, length), leaves };
  mergedParentCounts.set(shorter, 0);
  return shorter;
}

function countMergedParentsOf(nodes: readonly RevisionGraphNode[]): number {
  return nodes.reduce((sum, { parents }) => sum + Math.max(0, parents.length - 1), 0);
}

/**
 * How a revision joined a graph: as child of a leaf, on a branch of its own, as an ancestor or a completion of known
 * revisions, or not at all because it was known.
 */
export type AddRevisionOutcome = 'new_leaf' | 'new_branch' | 'internal' | 'known';

export interface AddRevisionResult {
  readonly graph: RevisionGraph;
  readonly outcome: AddRevisionOutcome;
}

export const emptyRevisionGraph: RevisionGraph = { nodes: [], leaves: [] };

/** Undefined only for the empty graph. */
export function winningLeafOf(graph: RevisionGraph): RevisionGraphNode | undefined {
  return graph.leaves[0];
}

/** -1 for a revision that is no node. */
export function indexInRevisionGraph(graph: RevisionGraph, revision: RevisionId): number {
  return graph.chain?.indexOf(revision) ?? indexOfRevision(graph.nodes, revision);
}

export function findRevisionGraphNode(graph: RevisionGraph, revision: RevisionId): RevisionGraphNode | undefined {
  const index = indexInRevisionGraph(graph, revision);
  return index < 0 ? undefined : revisionNodesOf(graph).at(index);
}

/** For a revision that the caller has taken from this graph, or has added to it. */
export function revisionGraphNodeOf(graph: RevisionGraph, revision: RevisionId): RevisionGraphNode {
  const node = findRevisionGraphNode(graph, revision);
  assert(node, 'a revision that comes from a graph is in that graph');
  return node;
}

export function hasKnownAncestry(graph: RevisionGraph, revision: RevisionId): boolean {
  const node = findRevisionGraphNode(graph, revision);
  return node !== undefined && (node.parents.length > 0 || generationOf(revision) === 1);
}

export function isLeafRevision(graph: RevisionGraph, revision: RevisionId): boolean {
  const best = graph.leaves[0];
  if (best === undefined || best.revision === revision) return best !== undefined;
  const node = graph.leaves.length === 1 ? undefined : findRevisionGraphNode(graph, revision);
  return node !== undefined && graph.leaves[lowerBound(graph.leaves, node, compareLeavesByWinnerRule)] === node;
}

/** Adds one revision. It keeps the names of parents that the graph does not know; see invariant 3. */
export function addRevision(graph: RevisionGraph, added: RevisionGraphNode): AddRevisionResult {
  const node = normalizedNode(graph, added);
  const longer = graph.chain?.extend([node]);
  if (longer !== undefined) return { graph: longer, outcome: 'new_leaf' };
  const { nodes, leaves } = graph;
  if (nodes.length === 0) return { graph: { nodes: [node], leaves: [node] }, outcome: 'new_leaf' };
  const index = lowerBound(nodes, node, compareByRevision);
  const present = nodes[index];
  if (present?.revision === node.revision) return completeNode(graph, index, node);

  const isAncestor = isParentOfAnyRevision(nodes, index, node.revision);
  const rest = leavesWithout(graph, node.parents);
  const grown = {
    nodes: nodes.toSpliced(index, 0, node),
    leaves: isAncestor ? rest : rest.toSpliced(lowerBound(rest, node, compareLeavesByWinnerRule), 0, node),
  };
  const mergedParentCount = mergedParentCounts.get(graph);
  if (mergedParentCount !== undefined) mergedParentCounts.set(grown, mergedParentCount + countMergedParentsOf([node]));
  if (isAncestor) return { graph: grown, outcome: 'internal' };
  return { graph: grown, outcome: rest === leaves ? 'new_branch' : 'new_leaf' };
}

/** Adds new revisions, each the child of the next. It equals a union, without comparing all nodes of a large graph. */
export function addRevisionBranch(
  graph: RevisionGraph,
  [newest, ...ancestors]: readonly RevisionGraphNode[],
): RevisionGraph {
  assert(newest !== undefined, 'a branch has a revision');
  const grown = addRevision(graph, newest).graph;
  const pieces: (readonly RevisionGraphNode[])[] = [];
  let from = 0;
  for (const ancestor of ancestors) {
    const index = lowerBound(grown.nodes, ancestor, compareByRevision);
    pieces.push(grown.nodes.slice(from, index), [ancestor]);
    from = index;
  }
  const nodes = emptyRevisionGraph.nodes.concat(...pieces, grown.nodes.slice(from));
  return { nodes, leaves: leavesWithout(grown, ancestors.at(-1)?.parents ?? []) };
}

/** The knowledge of two replicas together. Returns `a` itself when `b` adds nothing. */
export function unionRevisionGraphs(a: RevisionGraph, b: RevisionGraph): RevisionGraph {
  if (b.nodes.length === 0) return a;
  if (a.nodes.length === 0) return b;
  const nodes: RevisionGraphNode[] = [];
  let hasGrown = false;
  let i = 0;
  let j = 0;
  while (i < a.nodes.length || j < b.nodes.length) {
    const ours = a.nodes[i];
    const theirs = b.nodes[j];
    const order = !ours ? 1 : !theirs ? -1 : compareByRevision(ours, theirs);
    const joined = order < 0 ? ours! : order > 0 ? theirs! : mergedNode(ours!, theirs!);
    if (order <= 0) i++;
    if (order >= 0) j++;
    if (joined !== ours) hasGrown = true;
    nodes.push(joined);
  }
  return hasGrown ? buildRevisionGraph(nodes) : a;
}

/** Makes a graph of nodes that are already in falling order and normalized. One pass finds its leaves. */
export function buildRevisionGraph(nodes: readonly RevisionGraphNode[]): RevisionGraph {
  const named = new Set<RevisionId>();
  const live: RevisionGraphNode[] = [];
  const tombstones: RevisionGraphNode[] = [];
  let soleParentBefore: RevisionId | undefined;
  for (const node of nodes) {
    // In a chain, each node names the next one as its parent. The next one then needs no lookup.
    if (node.revision !== soleParentBefore && !(named.size > 0 && named.has(node.revision))) {
      (node.deleted ? tombstones : live).push(node);
    }
    if (soleParentBefore !== undefined && soleParentBefore !== node.revision) named.add(soleParentBefore);
    soleParentBefore = node.parents.length === 1 ? node.parents[0] : undefined;
    if (node.parents.length > 1) for (const parent of node.parents) named.add(parent);
  }
  return { nodes, leaves: live.concat(tombstones) };
}

const branchesBeside = 16;

/** The index of a revision among nodes in falling order, or -1. It is probably at `hint`, or a little behind. */
export function indexOfRevision(nodes: readonly RevisionGraphNode[], revision: RevisionId, hint = 0): number {
  // Between a revision and its parent stand those of the branches beside them.
  const end = hint === 0 ? 1 : hint + branchesBeside;
  for (let near = hint; near < end; near++) if (nodes[near]?.revision === revision) return near;
  let low = 0;
  let high = nodes.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareRevisions(nodes[middle]!.revision, revision) > 0) low = middle + 1;
    else high = middle;
  }
  return nodes[low]?.revision === revision ? low : -1;
}

/** Only nodes of higher generations can name a revision as parent, and they come before `index`. */
export function isParentOfAnyRevision(
  nodes: readonly RevisionGraphNode[],
  index: number,
  revision: RevisionId,
): boolean {
  if (index === 0) return false;
  // The sides of a conflict often have one generation, so the search leaves that generation out.
  for (let i = countRevisionsAboveGeneration(nodes, generationOf(revision)) - 1; i >= 0; i--) {
    if (nodes[i]!.parents.includes(revision)) return true;
  }
  return false;
}

export function countRevisionsAboveGeneration(nodes: readonly RevisionGraphNode[], generation: number): number {
  return lowerBound(nodes, generation, (node) => generation - generationOf(node.revision));
}

/** Both generations are included. */
export function revisionsInGenerations(
  graph: RevisionGraph,
  { high, low }: { readonly low: number; readonly high: number },
): readonly RevisionGraphNode[] {
  const countAbove = (generation: number) =>
    graph.chain
      ? Math.max(0, generationOf(graph.leaves[0]!.revision) - generation)
      : countRevisionsAboveGeneration(graph.nodes, generation);
  return revisionNodesOf(graph).slice(countAbove(high), countAbove(low - 1));
}

function compareByRevision(a: RevisionGraphNode, b: RevisionGraphNode): number {
  return compareRevisions(b.revision, a.revision);
}

function lowerBound<Value>(
  sorted: readonly RevisionGraphNode[],
  value: Value,
  compare: (node: RevisionGraphNode, value: Value) => number,
): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compare(sorted[middle]!, value) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

function completeNode(graph: RevisionGraph, index: number, node: RevisionGraphNode): AddRevisionResult {
  const present = graph.nodes[index]!;
  const merged = mergedNode(present, node);
  if (merged === present) return { graph, outcome: 'known' };
  return { graph: buildRevisionGraph(graph.nodes.with(index, merged)), outcome: 'internal' };
}

/** The leaves except those among `parents`; the same array when none of them was a leaf. */
function leavesWithout(graph: RevisionGraph, parents: readonly RevisionId[]): readonly RevisionGraphNode[] {
  let leaves = graph.leaves;
  for (const parent of parents) {
    const node = leaves[0]?.revision === parent ? leaves[0] : findRevisionGraphNode(graph, parent);
    if (node === undefined) continue;
    const index = lowerBound(leaves, node, compareLeavesByWinnerRule);
    if (leaves[index] === node) leaves = leaves.toSpliced(index, 1);
  }
  return leaves;
}

/**
 * The knowledge of two replicas about one revision. Both have the same facts, except that one may have fewer: only an
 * ancestor's id, or only the tree parent. Each field is joined by a commutative operation, so the order of arrival does
 * not matter. If two systems name different tree parents, the higher one becomes the tree parent and the other stays a
 * parent.
 */
function mergedNode(a: RevisionGraphNode, b: RevisionGraphNode): RevisionGraphNode {
  if (a === b) return a;
  const parents = mergedParents(a.parents, b.parents);
  const deleted = a.deleted || b.deleted;
  const stored = a.stored || b.stored;
  if (parents === a.parents && deleted === a.deleted && stored === a.stored) return a;
  return { revision: a.revision, parents, deleted, stored };
}

function mergedParents(a: readonly RevisionId[], b: readonly RevisionId[]): readonly RevisionId[] {
  if (b.every((parent, i) => parent === a[i])) return a;
  if (a.length === 0) return b;
  const first = compareRevisions(a[0]!, b[0]!) >= 0 ? a[0]! : b[0]!;
  const merged = normalizeRevisionParents([first, ...a, ...b]);
  return merged.length === a.length && merged.every((parent, i) => parent === a[i]) ? a : merged;
}

function normalizedNode(
  graph: RevisionGraph,
  { deleted, parents: named, revision, stored }: RevisionGraphNode,
): RevisionGraphNode {
  const parents = normalizeRevisionParents(named).map((parent) => {
    assert(Number.parseInt(parent, 10) < Number.parseInt(revision, 10), "a parent's generation is lower");
    // The caller's string may be a slice of a long request, which a cached graph would keep in memory.
    return findRevisionGraphNode(graph, parent)?.revision ?? parent;
  });
  return { revision, parents, deleted, stored };
}

export function highestGenerationOf(graph: RevisionGraph): number {
  const newest = revisionNodesOf(graph).at(0);
  return newest === undefined ? 0 : generationOf(newest.revision);
}
