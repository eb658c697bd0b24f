/**
 * Joins a revision that was acknowledged long ago and arrives only now, from the end of a deposed leader's log.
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
 */

import type { Revision } from '../../document/graph/revision.ts';
import { digestOf, generationMax, generationOf } from '../../document/graph/revision.ts';
import type { RevisionGraph } from '../../document/graph/revision-graph.ts';
import { emptyGraph, isLeaf, nodeOf, winnerOf } from '../../document/graph/revision-graph.ts';
import { assert } from '../../errors/errors.ts';
import type { EditOutcome, ReplicatedRevision } from '../model.ts';
import { type ApplySettings, applyReplicated } from './apply.ts';
import { endOfOvertaken, recordOf } from './edited-revision.ts';
import type { Turn } from './turn.ts';

/** With this header a node tells that the revisions of its request are late. */
export const lateHeader = 'tercet-late';

export interface LateOutcome {
  readonly outcome: EditOutcome;
  /** The tombstone that keeps the content of an overtaken revision; undefined when it was not overtaken. */
  readonly keptBy: ReplicatedRevision | undefined;
}

export function applyLate(turn: Turn, arrival: ReplicatedRevision, settings: ApplySettings): LateOutcome {
  const before = turn.head(arrival.id)?.graph ?? emptyGraph;
  const outcome = applyReplicated(turn, arrival, settings);
  const after = turn.head(arrival.id)?.graph ?? emptyGraph;
  const isOvertaken = outcome.kind === 'written' && wasOvertaken(before, after, arrival.revision);
  // A revision of the last generation cannot have a child. Only a malicious replicator can make such a revision.
  if (!isOvertaken || generationOf(arrival.revision) >= generationMax) return { outcome, keptBy: undefined };
  const keptBy = tombstoneOn(turn, arrival, settings);
  const closed = applyReplicated(turn, keptBy, settings);
  return closed.kind === 'failed' ? { outcome: closed, keptBy: undefined } : { outcome, keptBy };
}

/** Whether a live revision is new and starts a branch, or displaces a winner from which it was not made. */
function wasOvertaken(before: RevisionGraph, after: RevisionGraph, revision: Revision): boolean {
  const winner = winnerOf(before);
  if (winner === undefined || isLeaf(before, revision) || !isLeaf(after, revision)) return false;
  if (nodeOf(after, revision)?.deleted !== false) return false;
  const isNewBranch = after.leaves.length > before.leaves.length;
  return isNewBranch || (winnerOf(after)?.revision === revision && isLeaf(after, winner.revision));
}

function tombstoneOn(turn: Turn, arrival: ReplicatedRevision, { digest }: ApplySettings): ReplicatedRevision {
  const { id, revision, path, body } = arrival;
  const head = turn.head(id);
  const record = head === undefined ? undefined : recordOf(turn, head, revision);
  assert(record !== undefined, 'what has just arrived has a body');
  const tombstone = endOfOvertaken(revision, { body, attachments: record.attachments }, digest);
  const ids = [digestOf(tombstone), ...path.ids];
  return {
    ...arrival,
    parents: undefined,
    marks: undefined,
    revision: tombstone,
    path: { start: path.start + 1, ids },
    deleted: true,
  };
}
