/**
 * The first merge of a text on each branch is flagged in a revision id. Ids are all that a replicating client is sure to pass on of
 * earlier revisions, so the flag tells of the merge even when the client has dropped the state (text-ancestry.ts).
 */

import type { Digest, Revision } from '../graph/revision.ts';
import type { RevisionGraph } from '../graph/revision-graph.ts';
import { pathOf } from '../graph/revision-path.ts';

/** It ends the digest, whose start chooses the winner. */
const flag = '00000002';

export function flagging(digest: Digest): Digest {
  return (...bytes) => digest(...bytes).slice(0, -flag.length) + flag;
}

export function followsTextMerge(graph: RevisionGraph, revision: Revision): boolean {
  return pathOf(graph, revision).ids.some((id) => id.endsWith(flag));
}
