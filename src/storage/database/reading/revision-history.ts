/** Reads a document's revision graph with parents, authors and times, for the HTTP endpoint that shows its history. */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { isLeafRevision, type RevisionGraphNode } from '../../../core/document/graph/revision-graph.ts';
import type { HlcStamp } from '../../../core/document/hlc-stamp.ts';
import { type DocumentReadContext, readDocumentHead, readRevisionBody } from './reads.ts';

/** A stamp is stored with its body. Earlier revisions go without theirs, so that one request cannot hold up the node. */
const readBytesMax = 16_000_000;

export interface DocumentRevisionHistory {
  readonly winner: RevisionId;
  /** The number of all revisions in the graph. */
  readonly count: number;
  /** Each stands before its parents. */
  readonly revisions: readonly (RevisionGraphNode & {
    readonly isLeaf: boolean;
    readonly stamp: HlcStamp | undefined;
  })[];
}

/** The latest `limit` revisions, also of a deleted document. Undefined when the document is unknown. */
export function readRevisionHistory(
  context: DocumentReadContext,
  id: string,
  limit: number,
): DocumentRevisionHistory | undefined {
  const head = readDocumentHead(context, id);
  if (head === undefined) return undefined;
  const { graph, winner } = head;
  let bytes = 0;
  const revisions = graph.nodes.slice(0, limit).map((node) => {
    const kept = bytes < readBytesMax ? readRevisionBody(context, head, node.revision) : undefined;
    bytes += kept?.body.length ?? 0;
    return { ...node, isLeaf: isLeafRevision(graph, node.revision), stamp: kept?.stamp };
  });
  return { winner, count: graph.nodes.length, revisions };
}
