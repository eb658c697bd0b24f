/**
 * Stores a document's changed revision graph in a write batch, for apply-writes.ts and conflict resolution. The
 * winner's body goes into the document's head record, so that one read answers a GET, and every other body into a
 * record of its own. When a graph grows or shrinks, another revision may win, and bodies then move.
 */

import { stemRevisionGraph } from '../../../core/document/graph/graph-trimming.ts';
import {
  branchCutoffForRevisionLimit,
  forgetOldMergedBranches,
  keptBranchGenerationsMin,
} from '../../../core/document/graph/old-branches.ts';
import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import {
  findRevisionGraphNode,
  highestGenerationOf,
  isLeafRevision,
  type RevisionGraph,
  type RevisionGraphNode,
  revisionCountOf,
  revisionNodesOf,
  revisionsInGenerations,
  winningLeafOf,
} from '../../../core/document/graph/revision-graph.ts';
import { assert } from '../../../core/errors/errors.ts';
import { removeGraveOfRevivedDocument } from '../leaderless/forgetting.ts';
import { revisionRecordBytes } from '../storage/batch-garbage.ts';
import type { DocumentHead, RevisionBodyRecord } from '../storage/records.ts';
import { stampAfterPurges } from './purge-fence.ts';
import type { WriteBatch } from './write-batch.ts';
import { writeCostWeights } from './write-batch-cost.ts';

interface NewRevision {
  readonly revision: RevisionId;
  readonly record: RevisionBodyRecord;
  readonly fieldVersions?: string | undefined;
  /** A client has made or brought the revision, so it is no copy of another replica. */
  readonly isOfClient?: boolean | undefined;
}

export function storeNewRevision(
  batch: WriteBatch,
  id: string,
  head: DocumentHead | undefined,
  grown: RevisionGraph,
  made: NewRevision,
  settings: { readonly revisionsLimit: number; readonly forgetsBranches?: boolean },
): void {
  const stamp = stampAfterPurges(
    batch,
    id,
    { revision: made.revision, stamp: made.record.stamp },
    made.isOfClient ? grown : undefined,
  );
  const added = stamp === made.record.stamp ? made : { ...made, record: { ...made.record, stamp } };
  // A path can be longer than the limit only when the graph has more nodes than the limit.
  const graph =
    revisionCountOf(grown) > settings.revisionsLimit ? stemRevisionGraph(grown, settings.revisionsLimit) : grown;
  if (added.fieldVersions !== undefined) batch.setFieldVersions(id, added.revision, added.fieldVersions);
  if (head === undefined) {
    const winner = winningLeafOf(graph);
    assert(winner?.revision === added.revision, 'the first revision of a document wins');
    const deleted = winner.deleted;
    const { attachments, body } = added.record;
    batch.setHead(id, { id, sequence: 0, graph, winner: added.revision, deleted, attachments, body, stamp });
    return;
  }
  // The field versions of the parent are about as long.
  if (added.fieldVersions !== undefined) batch.addSupersededBytes(revisionRecordBytes + added.fieldVersions.length);
  if (head.sequence === 0) removeGraveOfRevivedDocument(batch, head);
  if (graph !== grown) recordStemmedRevisions(batch, id, graph, deleteRemovedRevisionBodies(batch, head, grown, graph));
  storeWinnerInDocumentHead(batch, head, graph, added);
  const forgets =
    (settings.forgetsBranches ?? batch.forgetsBranches) && winningLeafOf(graph)?.revision === added.revision;
  if (forgets && roundOf(added.revision) > roundOf(head.winner))
    forgetOldBranches(batch, batch.head(id)!, settings.revisionsLimit);
}

/**
 * Old branches are forgotten once in a round of generations. So the end of an old side has time to reach other replicas,
 * and a document that nobody writes keeps all that it is told: replicas cannot send each other a branch for ever.
 */
function roundOf(winner: RevisionId): number {
  return Math.floor(generationOf(winner) / keptBranchGenerationsMin);
}

function forgetOldBranches(batch: WriteBatch, head: DocumentHead, revisionsLimit: number): void {
  const { id } = head;
  const horizon = branchCutoffForRevisionLimit(head.graph, revisionsLimit);
  const old = revisionsInGenerations(head.graph, { low: 1, high: horizon });
  if (old.length === 0) return;
  const graph = forgetOldMergedBranches(head.graph, horizon);
  for (const { revision, stored } of old) {
    if (isLeafRevision(graph, revision)) continue;
    if (stored) batch.setBody(id, revision, undefined);
    if (batch.keepsFieldVersions && batch.fieldVersionsOf(id, revision) !== undefined)
      batch.setFieldVersions(id, revision, undefined);
  }
  const forgotten = old.filter(({ revision }) => findRevisionGraphNode(graph, revision) === undefined);
  recordStemmedRevisions(batch, id, graph, forgotten);
  batch.keepSequence(id, { ...head, graph });
}

/** The followers of a single leader send it no leaves, and a tombstone that returns undoes nothing. */
export function recordStemmedRevisions(
  batch: WriteBatch,
  id: string,
  graph: RevisionGraph,
  stemmed: readonly RevisionGraphNode[],
): void {
  if (batch.isSingleLeader) return;
  batch.spend(stemmed.length * writeCostWeights.stemmedRevision);
  const reached = highestGenerationOf(graph);
  for (const { deleted, revision } of stemmed) if (!deleted) batch.stemmed.add({ id, revision, reached });
}

/** Deletes the bodies and field versions of revisions that left the graph, and returns these. The winner's body goes with the head. */
export function deleteRemovedRevisionBodies(
  batch: WriteBatch,
  head: DocumentHead,
  before: RevisionGraph,
  now: RevisionGraph,
): readonly RevisionGraphNode[] {
  // The remaining nodes keep their order, so one pass over both graphs finds the others.
  // Stemming mostly leaves the last of them in its place, and the pass then begins behind it.
  const [all, remaining] = [revisionNodesOf(before), revisionNodesOf(now)];
  const last = remaining.length - 1;
  let kept = last >= 0 && remaining.at(last)?.revision === all.at(last)?.revision ? remaining.length : 0;
  const removed: RevisionGraphNode[] = [];
  for (const node of all.slice(kept)) {
    const { revision, stored } = node;
    if (remaining.at(kept)?.revision === revision) kept += 1;
    else {
      removed.push(node);
      if (stored && revision !== head.winner) batch.setBody(head.id, revision, undefined);
      if (batch.keepsFieldVersions) batch.setFieldVersions(head.id, revision, undefined);
    }
  }
  assert(kept === remaining.length, 'the graph has only lost nodes');
  return removed;
}

/** Moves bodies so that the winner's is in the head, and every other stored one in its own record. */
export function storeWinnerInDocumentHead(
  batch: WriteBatch,
  head: DocumentHead,
  graph: RevisionGraph,
  added: NewRevision | undefined,
): void {
  const { id } = head;
  const winner = winningLeafOf(graph);
  assert(winner !== undefined, 'a document that is left has a leaf');
  const { revision, deleted } = winner;
  let record: RevisionBodyRecord = head;
  if (added !== undefined && revision === added.revision) record = added.record;
  else if (revision !== head.winner) {
    const kept = batch.body(id, revision);
    assert(kept !== undefined, 'every leaf has a body');
    batch.setBody(id, revision, undefined);
    record = kept;
  }
  if (
    added !== undefined &&
    revision !== added.revision &&
    findRevisionGraphNode(graph, added.revision) !== undefined
  ) {
    batch.setBody(id, added.revision, added.record);
  }
  if (revision !== head.winner && findRevisionGraphNode(graph, head.winner)?.stored === true) {
    const { attachments, body, stamp } = head;
    batch.setBody(id, head.winner, { attachments, body, stamp });
  }
  const { attachments, body, stamp } = record;
  const { sequence } = head;
  batch.setHead(id, { id, sequence, graph, winner: revision, deleted, attachments, body, stamp });
}
