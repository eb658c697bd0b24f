/**
 * Remembers the edits that have left a document's history: refused, discarded and lost ones. A history also forgets edits that a node
 * has, when it grows long or the document leaves the selector. Only this record lets earlier-saves.ts tell the two apart.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import {
  findRevisionGraphNode,
  type RevisionGraph,
  type RevisionGraphNode,
} from '../../../core/document/graph/revision-graph.ts';

export interface DroppedEdits {
  /** Children come before their parents. */
  readonly dropped?: readonly (readonly [revision: RevisionId, ...parents: RevisionId[]])[] | undefined;
  /** The latest edits that were made again, each with the revision that has its changes now. */
  readonly redone?: readonly (readonly [former: RevisionId, present: RevisionId])[] | undefined;
}

/** As many as a history has. */
const editsMax = 1_000;

export function droppedWith({ dropped = [] }: DroppedEdits, nodes: readonly RevisionGraphNode[]) {
  return [...nodes.map(({ parents, revision }) => [revision, ...parents] as const), ...dropped].slice(0, editsMax);
}

/** A revision that returns brings the changes of all its ancestors, although its path names only first parents. */
export function droppedOutside(entry: DroppedEdits, graph: RevisionGraph): DroppedEdits['dropped'] {
  const returned = withDroppedAncestors(entry, (revision) => findRevisionGraphNode(graph, revision));
  const rest = entry.dropped?.filter(([revision]) => !returned.has(revision));
  return rest?.length ? rest : undefined;
}

/**
 * Records that `present` has the changes of these edits, and of their dropped ancestors. It has to be made without `runs`, so that its
 * id alone finds its writes in field versions.
 */
export function withRedone<Entry extends DroppedEdits>(
  entry: Entry,
  edits: readonly RevisionId[],
  present: RevisionId,
): Entry {
  const formers = new Set([...edits, ...withDroppedAncestors(entry, (revision) => edits.includes(revision))]);
  const earlier = (entry.redone ?? []).map(([former, now]) => [former, formers.has(now) ? present : now] as const);
  const redone = [...[...formers].map((former) => [former, present] as const), ...earlier].slice(0, editsMax);
  return { ...entry, redone };
}

/** The dropped revisions that are wanted, and the dropped ancestors of these. */
export function withDroppedAncestors({ dropped = [] }: DroppedEdits, isWanted: (revision: RevisionId) => unknown) {
  const [found, parents] = [new Set<RevisionId>(), new Set<RevisionId>()];
  for (const [revision, ...named] of dropped) {
    if (!parents.has(revision) && !isWanted(revision)) continue;
    found.add(revision);
    for (const parent of named) parents.add(parent);
  }
  return found;
}
