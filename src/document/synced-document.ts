/**
 * A document as it travels to a device and rests there: its graph as one text, and the versions that a reader or a merge needs.
 *
 *     {"id":"tea","history":"3-d<2-c<2-b 2-c<1-a 2-b 1-a","sides":1,"versions":[{"rev":"3-d","body":"{\"cups\":2}"}]}
 *
 * In a history the next revision is the parent, unless `<` names the parents. `!` marks a tombstone. Bodies stay text, so long
 * numbers survive, and a device stores thousands of documents without building their graphs.
 */

import type { AttachmentStub } from './document.ts';
import { generationOf, type Revision } from './graph/revision.ts';
import { emptyGraph, graphOf, type RevisionGraph, type RevisionNode } from './graph/revision-graph.ts';
import { commonAncestor } from './merge/resolve.ts';

/** A revision with its content. */
export interface Version {
  readonly rev: Revision;
  /** Canonical JSON. */
  readonly body: string;
  readonly attachments?: readonly AttachmentStub[] | undefined;
  readonly node?: string | undefined;
  readonly user?: string | undefined;
  readonly ms?: number | undefined;
}

export interface SyncedDocument {
  readonly id: string;
  /** Empty when the document is gone: the node lacks it, or it has left the device's selector. */
  readonly history: string;
  /** The number of live leaves. Their versions come first, beginning with the winner. */
  readonly sides: number;
  readonly versions: readonly Version[];
  /** The history leaves out the generations up to this one. */
  readonly cut?: number | undefined;
}

/** The first line of an answer of `_sync`. */
export interface SyncOpening {
  /** The rule by which devices merge. The others need the clock of a node, or a person. */
  readonly rule?: 'merge' | 'text' | undefined;
  /** Tells the database from an earlier one of the same name. */
  readonly instance: string;
  /** The node begins with the first document. The device forgets those that have not come by the end. */
  readonly anew: boolean;
  /** The node's feed does not have the device's position, so the node may lack edits that the device has sent. */
  readonly rewound?: boolean;
}

/** All changes up to `position` have been sent. The last line of an answer has `end`. */
export interface SyncMark {
  readonly position: string;
  readonly end?: 'all' | 'more' | undefined;
}

export function goneDocument(id: string): SyncedDocument {
  return { id, history: '', sides: 0, versions: [] };
}

/** @param generations the length of the history, unless the document is in conflict */
export function syncedDocument(
  id: string,
  graph: RevisionGraph,
  versionOf: (revision: Revision) => Version | undefined,
  generations = Number.POSITIVE_INFINITY,
): SyncedDocument {
  const sides = sidesOf(graph);
  const versions = [...sides, ...baseOfSides(graph)].flatMap((revision) => versionOf(revision) ?? []);
  const before = generationOf(graph.leaves[0]!.revision) - generations;
  const cut = before > 0 && sides.length < 2 ? before : undefined;
  const nodes = cut ? graph.nodes.filter(({ revision }) => generationOf(revision) > cut) : graph.nodes;
  return { id, history: writeHistory(nodes), sides: sides.length, versions, cut };
}

export function sidesOf({ leaves }: RevisionGraph): Revision[] {
  return leaves.filter(({ deleted }) => !deleted).map(({ revision }) => revision);
}

/** The common ancestor of a conflict, if there is one. */
export function baseOfSides(graph: RevisionGraph): [Revision] | [] {
  const sides = sidesOf(graph);
  const base = sides.length < 2 ? 'none' : commonAncestor(graph, sides);
  return base === 'none' || base === 'stemmed' ? [] : [base];
}

export function writeHistory(nodes: readonly RevisionNode[]): string {
  const words = nodes.map(({ deleted, parents, revision }, at) => {
    const isChain = parents.length < 2 && parents[0] === nodes[at + 1]?.revision;
    return `${deleted ? '!' : ''}${revision}${isChain ? '' : `<${parents.join('<')}`}`;
  });
  return words.join(' ');
}

export function readHistory(history: string): RevisionGraph {
  if (history === '') return emptyGraph;
  const nodes: RevisionNode[] = [];
  for (const word of history.split(' ').reverse()) {
    const [revision, ...named] = word.replace('!', '').split('<');
    const parents = (named.length > 0 ? named : [nodes.at(-1)?.revision]).filter(Boolean) as Revision[];
    nodes.push({ revision: revision as Revision, parents, deleted: word[0] === '!', stored: false });
  }
  return graphOf(nodes.reverse());
}
