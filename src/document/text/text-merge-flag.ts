/**
 * The first merge of a text on each branch is flagged in a revision id. Ids are all that a replicating client is sure to pass on of
 * earlier revisions, so the flag tells of the merge even when the client has dropped the state (text-ancestry.ts).
 */

import type { DigestFunction, Revision } from '../graph/revision.ts';
import type { RevisionGraph } from '../graph/revision-graph.ts';
import { revisionPathOf } from '../graph/revision-path.ts';

/** It ends the digest, whose start chooses the winner. */
const flag = '00000002';

export function digestWithTextMergeFlag(digest: DigestFunction): DigestFunction {
  return (...bytes) => digest(...bytes).slice(0, -flag.length) + flag;
}

export function descendsFromTextMerge(graph: RevisionGraph, revision: Revision): boolean {
  return revisionPathOf(graph, revision).ids.some((id) => id.endsWith(flag));
}
