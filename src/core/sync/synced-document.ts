/**
 * The format in which the `_sync` endpoint sends a document to an offline-capable device, and in which the device
 * stores it: the revision graph as one text, and the bodies that a reader or a merge needs.
 *
 *     {"id":"tea","history":"3-d<2-c<2-b 2-c<1-a 2-b 1-a","sides":1,"versions":[{"rev":"3-d","body":"{\"cups\":2}"}]}
 *
 * In a history the next revision is the parent, unless `<` names the parents. `!` flags a tombstone. Bodies stay text, so long
 * numbers survive, and a device stores thousands of documents without building their graphs.
 *
 * Invariants:
 * 1. A document is built from a graph that has a leaf. An empty history would tell the device that the document is gone.
 */

import type { AttachmentStub } from '../document/document.ts';
import { findCommonAncestorRevision } from '../document/graph/ancestors.ts';
import { generationOf, type RevisionId } from '../document/graph/revision.ts';
import {
  buildRevisionGraph,
  countRevisionsAboveGeneration,
  emptyRevisionGraph,
  type RevisionGraph,
  type RevisionGraphNode,
} from '../document/graph/revision-graph.ts';
import type { FieldRules } from '../document/merge/field-rules.ts';
import { assert } from '../errors/errors.ts';
import type { StreamCursor } from './change-batches.ts';

export interface SyncedRevision {
  readonly rev: RevisionId;
  /** Canonical JSON. */
  readonly body: string;
  readonly attachments?: readonly AttachmentStub[] | undefined;
  readonly node?: string | undefined;
  readonly user?: string | undefined;
  readonly ms?: number | undefined;
  /** In a database with `fields`: when the edit was made, by the clocks of the nodes. `ms` may be the time of its arrival. */
  readonly madeMs?: number | undefined;
  /** The encoded field versions, where a rule merges. The key is part of the sync protocol and of device storage. */
  readonly marks?: string | undefined;
}

export interface SyncedDocument {
  readonly id: string;
  /** Empty when the document is gone: the node lacks it, or it has left the device's selector. */
  readonly history: string;
  /** The number of live leaves. Their versions come first, beginning with the winner. */
  readonly sides: number;
  readonly versions: readonly SyncedRevision[];
  /** The history leaves out the generations up to this one. In a device's entry, see device/core/partial-entries.ts. */
  readonly cut?: number | undefined;
}

/** A document that the device has asked for by its id comes with these. Nodes of 0.3.0 send none. */
export interface SyncedDocumentRemovalInfo {
  /** The history of a document that is gone: it is outside the selector, or a forgotten deletion. */
  readonly known?: string | undefined;
  /** Whether revisions of it were purged. A node remembers only its latest purges. */
  readonly purged?: 'yes' | 'perhaps' | undefined;
  /** Beside `yes`: the purged revisions, if the node knows them all. Without it, all that the node lacks count as purged. */
  readonly removed?: readonly RevisionId[] | undefined;
}

/** The first line of a response of `_sync`. */
export interface SyncResponseFirstLine {
  /** The rule by which devices merge. The others need the clock of a node, or a person. */
  readonly rule?: 'merge' | 'text' | undefined;
  /** The setting of this name, for a device that has asked with `fields`. */
  readonly fields?: FieldRules | undefined;
  /** The node's time, for such a device. Without it the node is one of 0.4.0, and cannot tell whether there are `fields`. */
  readonly nowMs?: number | undefined;
  /** The later edit wins. So an edit needs a revision of its own, also if somebody else has made the same one earlier. */
  readonly isTimed?: boolean | undefined;
  /** All nodes take a revision with several parents whose id has a key. Only a device that has asked with `fields` is told. */
  readonly takesKeys?: boolean | undefined;
  /** Changes with each purge. */
  readonly purges?: number | undefined;
  /** Tells the database from an earlier one of the same name. */
  readonly instance: string;
  /** The node begins with the first document. The device forgets those that have not come by the end. */
  readonly anew: boolean;
  /** The node's feed does not have the device's position, so the node may lack revisions that the device has. */
  readonly rewound?: boolean;
  /** Takes the place of `rewound` beside `anew`, where devices of 0.3.0 would bring purged documents back. */
  readonly doubted?: boolean;
  /** Says that the node still waits for data which the device saw elsewhere. The device asks again, and takes nothing for lost. */
  readonly lag?: string | undefined;
  /** Deleted documents are left out. So a device that does not know an id cannot conclude that it is free. */
  readonly isPartial?: boolean | undefined;
  /** The node takes deltas in a push. Only a device that has asked for `deltas` is told. */
  readonly deltas?: boolean | undefined;
  /** The oldest version of the request's app that nodes serve, if any is retired. */
  readonly appVersionMin?: number | undefined;
}

/** All changes up to `position` have been sent. The last line of a response has `end`. */
export interface SyncCheckpointLine {
  readonly position: string;
  readonly end?: 'all' | 'more' | undefined;
  /** For a device that has asked for `deltas` and now lacks nothing. It may go on with the batches of this stream. */
  readonly cursor?: StreamCursor | undefined;
}

export function removedSyncedDocument(id: string): SyncedDocument {
  return { id, history: '', sides: 0, versions: [] };
}

/**
 * @param generations how far the history goes back from the oldest side
 * @param horizon see graph/old-branches.ts. A device counts on a history without gaps, so it gets only leaves from below
 */
export function buildSyncedDocument(
  id: string,
  graph: RevisionGraph,
  versionOf: (revision: RevisionId) => SyncedRevision | undefined,
  generations = Number.POSITIVE_INFINITY,
  horizon = 0,
): SyncedDocument {
  const winner = graph.leaves[0];
  assert(winner !== undefined, 'synced document invariant 1: the graph has a leaf');
  const sides = liveLeafRevisionsOf(graph);
  const versions = [...sides, ...conflictAncestorOf(graph)].flatMap((revision) => versionOf(revision) ?? []);
  const before = generationOf(sides.at(-1) ?? winner.revision) - generations;
  const cut = before > horizon ? before : undefined;
  const above = countRevisionsAboveGeneration(graph.nodes, cut ?? horizon);
  const oldSides = graph.leaves.filter(({ deleted, revision }) => !deleted && generationOf(revision) <= horizon);
  const nodes = graph.nodes.slice(0, above).concat(oldSides);
  return { id, history: formatRevisionHistory(nodes), sides: sides.length, versions, cut };
}

export function liveLeafRevisionsOf({ leaves }: RevisionGraph): RevisionId[] {
  return leaves.filter(({ deleted }) => !deleted).map(({ revision }) => revision);
}

export function conflictAncestorOf(graph: RevisionGraph): [RevisionId] | [] {
  const sides = liveLeafRevisionsOf(graph);
  const base = sides.length < 2 ? 'none' : findCommonAncestorRevision(graph, sides);
  return base === 'none' || base === 'stemmed' ? [] : [base];
}

export function formatRevisionHistory(nodes: readonly RevisionGraphNode[]): string {
  const tokens = nodes.map(({ deleted, parents, revision }, at) => {
    const isChain = parents.length < 2 && parents[0] === nodes[at + 1]?.revision;
    return `${deleted ? '!' : ''}${revision}${isChain ? '' : `<${parents.join('<')}`}`;
  });
  return tokens.join(' ');
}

/** One change of a document reads its history several times. */
let lastRead = { history: '', graph: emptyRevisionGraph };

export function parseRevisionHistory(history: string): RevisionGraph {
  if (history === '') return emptyRevisionGraph;
  if (history === lastRead.history) return lastRead.graph;
  const nodes: RevisionGraphNode[] = [];
  for (const token of history.split(' ').reverse()) {
    const [revision, ...named] = token.replace('!', '').split('<');
    const parents = (named.length > 0 ? named : [nodes.at(-1)?.revision]).filter(Boolean) as RevisionId[];
    nodes.push({ revision: revision as RevisionId, parents, deleted: token[0] === '!', stored: false });
  }
  lastRead = { history, graph: buildRevisionGraph(nodes.reverse()) };
  return lastRead.graph;
}
