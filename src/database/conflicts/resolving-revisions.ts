/** Adds the revisions that a rule has made of a conflict to a batch of writes, for siblings.ts and background-resolver.ts. */

import type { Revision } from '../../document/graph/revision.ts';
import { addRevision, isLeaf, nodeOf } from '../../document/graph/revision-graph.ts';
import { derivedTombstone } from '../../document/graph/tree-projection.ts';
import type { MergeRevision, Settlement } from '../../document/merge/resolve.ts';
import type { Head } from '../storage/records.ts';
import type { ApplySettings } from '../writing/apply.ts';
import { settle } from '../writing/placing.ts';
import type { Turn } from '../writing/turn.ts';
import { whileRoom } from '../writing/turn-cost.ts';

const tombstone = { deleted: true, attachments: [], body: new TextEncoder().encode('{}'), stamp: undefined };

/** Returns whether the document has changed. */
export function storeResolution(turn: Turn, id: string, result: Settlement, settings: ApplySettings): boolean {
  if (result.kind === 'ended') {
    // The document stays on the list of conflicts with the leaves that do not fit into this batch.
    for (const parent of whileRoom(turn, result.revisions)) {
      const revision = derivedTombstone(parent, settings.digest);
      add(turn, id, { ...tombstone, revision, parents: [parent] }, settings);
    }
    return true;
  }
  if (result.kind !== 'merged') return false;
  const made = [result.revision, ...(result.further ?? [])];
  if (!made.every(({ attachments }) => attachments.every(({ blob }) => turn.willNameBlob(blob)))) return false;
  for (const revision of made) add(turn, id, revision, settings);
  return true;
}

function add(turn: Turn, id: string, made: MergeRevision, settings: ApplySettings): void {
  const { attachments, body, deleted, marks, parents, revision, stamp } = made;
  const head = turn.head(id)!;
  const { graph } = addRevision(head.graph, { revision, parents, deleted, stored: true });
  const record = { attachments, body, ...(stamp && { stamp }) };
  settle(turn, id, head, graph, { revision, record, marks }, settings);
}

/**
 * Whether a merge is worth storing although the leaves have changed since it began. It is then like the merge of a replica that knew
 * less. If all such merges were dropped, a document that changes faster than a thread answers would gather ever more sides.
 */
export function isStillUseful({ graph }: Head, settlement: Settlement): boolean {
  if (settlement.kind !== 'merged' || settlement.revision.deleted) return false;
  const { further = [], revision: first } = settlement;
  const { revision } = first;
  // A merge may take two steps on one side.
  if (further.some((step) => step.parents[0] !== revision)) return false;
  const parents = [...first.parents, ...further.flatMap((step) => step.parents.slice(1))];
  const isKnown = (each: Revision) => nodeOf(graph, each) !== undefined;
  return !isKnown(revision) && parents.every(isKnown) && parents.filter((each) => isLeaf(graph, each)).length > 1;
}
