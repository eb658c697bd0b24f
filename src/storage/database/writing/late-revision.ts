/**
 * Joins a revision that a deposed leader acknowledged, and that is recovered from the end of its log only after a
 * failover. The write path of single-leader databases (log/writes/raft-log-write-path.ts) calls it.
 *
 * If nobody has written since, the revision continues from the leaf that it was made from, and the document has its
 * write again. Otherwise the revision was overtaken, and the document must continue to show the write that was
 * acknowledged since:
 *
 *     1-a ── 2-c             2-c was acknowledged by the new leader
 *      └──── 2-f ── 3-t      2-f comes late; by the rule of winners it would win, and its author could go on from it
 *
 * So it is joined together with a tombstone that has its body and attachments, 3-t. No tombstone wins over a live leaf,
 * so 2-c stays the revision to write on. A client that still holds 2-f gets a conflict, like every client that was
 * overtaken. The tombstone's id follows from the revision that it ends. So bringing a revision twice, or from two disks,
 * changes nothing.
 *
 * In a database with `fields`, every edit has to count. There the revision stays a side and is merged, like the edit of a device.
 */

import {
  generationOf,
  type RevisionId,
  revisionDigestOf,
  revisionGenerationMax,
} from '../../../core/document/graph/revision.ts';
import {
  emptyRevisionGraph,
  findRevisionGraphNode,
  isLeafRevision,
  type RevisionGraph,
  winningLeafOf,
} from '../../../core/document/graph/revision-graph.ts';
import { assert } from '../../../core/errors/errors.ts';
import type { EditOutcome, ReplicatedRevision } from '../model.ts';
import { applyReplicatedRevision, type RevisionWriteSettings } from './apply-writes.ts';
import { overtakenRevisionTombstoneId, readRevisionBodyInBatch } from './edited-revision.ts';
import type { WriteBatch } from './write-batch.ts';

/** With this header a node tells that the revisions of its request are late. */
export const deposedLeaderRevisionsHeader = 'tercet-late';

export interface DeposedLeaderRevisionOutcome {
  readonly outcome: EditOutcome;
  /** The tombstone that keeps the content of an overtaken revision; undefined when it was not overtaken. */
  readonly keptBy: ReplicatedRevision | undefined;
}

export function applyDeposedLeaderRevision(
  batch: WriteBatch,
  arrival: ReplicatedRevision,
  settings: RevisionWriteSettings,
): DeposedLeaderRevisionOutcome {
  const before = batch.head(arrival.id)?.graph ?? emptyRevisionGraph;
  const outcome = applyReplicatedRevision(batch, arrival, settings);
  const after = batch.head(arrival.id)?.graph ?? emptyRevisionGraph;
  const isOvertaken =
    outcome.kind === 'written' && batch.fieldRules === undefined && wasOvertaken(before, after, arrival.revision);
  // A revision of the last generation cannot have a child. Only a malicious replicator can make such a revision.
  if (!isOvertaken || generationOf(arrival.revision) >= revisionGenerationMax) return { outcome, keptBy: undefined };
  const keptBy = tombstoneOn(batch, arrival, settings);
  const closed = applyReplicatedRevision(batch, keptBy, settings);
  return closed.kind === 'failed' ? { outcome: closed, keptBy: undefined } : { outcome, keptBy };
}

/** Whether a live revision is new and starts a branch, or displaces a winner from which it was not made. */
function wasOvertaken(before: RevisionGraph, after: RevisionGraph, revision: RevisionId): boolean {
  const winner = winningLeafOf(before);
  if (winner === undefined || isLeafRevision(before, revision) || !isLeafRevision(after, revision)) return false;
  if (findRevisionGraphNode(after, revision)?.deleted !== false) return false;
  const isNewBranch = after.leaves.length > before.leaves.length;
  return isNewBranch || (winningLeafOf(after)?.revision === revision && isLeafRevision(after, winner.revision));
}

function tombstoneOn(
  batch: WriteBatch,
  arrival: ReplicatedRevision,
  { digest }: RevisionWriteSettings,
): ReplicatedRevision {
  const { id, revision, path, body } = arrival;
  const head = batch.head(id);
  const record = head === undefined ? undefined : readRevisionBodyInBatch(batch, head, revision);
  assert(record !== undefined, 'what has just arrived has a body');
  const tombstone = overtakenRevisionTombstoneId(revision, { body, attachments: record.attachments }, digest);
  const ids = [revisionDigestOf(tombstone), ...path.ids];
  return {
    ...arrival,
    parents: undefined,
    marks: undefined,
    revision: tombstone,
    path: { start: path.start + 1, ids },
    deleted: true,
  };
}
