/**
 * Flags the first merge of a collaborative text on each branch in its revision id. merge-leaves.ts sets the flag and
 * text-ancestry.ts reads it. A replicating client passes on only the ids of earlier revisions, so the flag survives
 * where the Yjs state is dropped.
 */

import type { DigestFunction, RevisionId } from '../graph/revision.ts';
import type { RevisionGraph } from '../graph/revision-graph.ts';
import { revisionPathOf } from '../graph/revision-path.ts';

/** It ends the digest, whose start chooses the winner. */
const flag = '00000002';

export function digestWithTextMergeFlag(digest: DigestFunction): DigestFunction {
  return (...bytes) => digest(...bytes).slice(0, -flag.length) + flag;
}

export function descendsFromTextMerge(graph: RevisionGraph, revision: RevisionId): boolean {
  return revisionPathOf(graph, revision).ids.some((id) => id.endsWith(flag));
}
