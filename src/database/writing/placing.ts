/**
 * Puts bodies into their places: the winner's into the head, so that one read answers a GET, and every other stored
 * revision's into a record of its own. When a graph grows or shrinks, another revision may win, and bodies then move.
 */

import { stem } from '../../document/graph/graph-trimming.ts';
import { horizonOf, recentGenerations, withoutOldBranches } from '../../document/graph/old-branches.ts';
import { generationOf, type Revision } from '../../document/graph/revision.ts';
import { countAbove, isLeaf, nodeOf, type RevisionGraph, winnerOf } from '../../document/graph/revision-graph.ts';
import { assert } from '../../errors/errors.ts';
import { exhume } from '../leaderless/forgetting.ts';
import type { BodyRecord, Head } from '../storage/records.ts';
import type { Turn } from './turn.ts';

/** A new revision, with its body, attachments, stamp and marks. */
interface Arrival {
  readonly revision: Revision;
  readonly record: BodyRecord;
  readonly marks?: string | undefined;
}

/** Stores a document's grown graph. */
export function settle(
  turn: Turn,
  id: string,
  head: Head | undefined,
  grown: RevisionGraph,
  arrival: Arrival,
  settings: { readonly revisionsLimit: number; readonly forgetsBranches?: boolean },
): void {
  // A path can be longer than the limit only when the graph has more nodes than the limit.
  const graph = grown.nodes.length > settings.revisionsLimit ? stem(grown, settings.revisionsLimit) : grown;
  if (arrival.marks !== undefined) turn.setMarks(id, arrival.revision, arrival.marks);
  if (head === undefined) {
    const winner = winnerOf(graph);
    assert(winner?.revision === arrival.revision, 'the first revision of a document wins');
    const deleted = winner.deleted;
    const { attachments, body, stamp } = arrival.record;
    turn.setHead(id, { id, sequence: 0, graph, winner: arrival.revision, deleted, attachments, body, stamp });
    return;
  }
  if (head.sequence === 0) exhume(turn, head);
  if (graph !== grown) forgetBodies(turn, head, grown, graph);
  placeWinner(turn, head, graph, arrival);
  const forgets = (settings.forgetsBranches ?? turn.forgetsBranches) && winnerOf(graph)?.revision === arrival.revision;
  if (forgets && roundOf(arrival.revision) > roundOf(head.winner))
    forgetOldBranches(turn, turn.head(id)!, settings.revisionsLimit);
}

/**
 * Old branches are forgotten once in a round of generations. So the end of an old side has time to reach other replicas,
 * and a document that nobody writes keeps all that it is told: replicas cannot send each other a branch for ever.
 */
function roundOf(winner: Revision): number {
  return Math.floor(generationOf(winner) / recentGenerations);
}

function forgetOldBranches(turn: Turn, head: Head, revisionsLimit: number): void {
  const { id } = head;
  const horizon = horizonOf(head.graph, revisionsLimit);
  const old = head.graph.nodes.slice(countAbove(head.graph.nodes, horizon));
  if (old.length === 0) return;
  const graph = withoutOldBranches(head.graph, horizon);
  for (const { revision, stored } of old) {
    if (isLeaf(graph, revision)) continue;
    if (stored) turn.setBody(id, revision, undefined);
    if (turn.keepsMarks && turn.marks(id, revision) !== undefined) turn.setMarks(id, revision, undefined);
  }
  turn.keepSequence(id, { ...head, graph });
}

/**
 * Deletes the bodies and marks of revisions that are no longer in the graph. The winner's body is in the head, so it goes
 * with that.
 */
export function forgetBodies(turn: Turn, head: Head, before: RevisionGraph, now: RevisionGraph): void {
  // The remaining nodes keep their order, so one pass over both graphs finds the others.
  let kept = 0;
  for (const { stored, revision } of before.nodes) {
    if (now.nodes[kept]?.revision === revision) kept += 1;
    else {
      if (stored && revision !== head.winner) turn.setBody(head.id, revision, undefined);
      if (turn.keepsMarks) turn.setMarks(head.id, revision, undefined);
    }
  }
  assert(kept === now.nodes.length, 'the graph has only lost nodes');
}

/** Moves bodies so that the winner's is in the head, and every other stored one in its own record. */
export function placeWinner(turn: Turn, head: Head, graph: RevisionGraph, arrival: Arrival | undefined): void {
  const { id } = head;
  const winner = winnerOf(graph);
  assert(winner !== undefined, 'a document that is left has a leaf');
  const { revision, deleted } = winner;
  let record: BodyRecord = head;
  if (arrival !== undefined && revision === arrival.revision) record = arrival.record;
  else if (revision !== head.winner) {
    const kept = turn.body(id, revision);
    assert(kept !== undefined, 'every leaf has a body');
    turn.setBody(id, revision, undefined);
    record = kept;
  }
  if (arrival !== undefined && revision !== arrival.revision && nodeOf(graph, arrival.revision) !== undefined) {
    turn.setBody(id, arrival.revision, arrival.record);
  }
  if (revision !== head.winner && nodeOf(graph, head.winner)?.stored === true) {
    const { attachments, body, stamp } = head;
    turn.setBody(id, head.winner, { attachments, body, stamp });
  }
  const { attachments, body, stamp } = record;
  const { sequence } = head;
  turn.setHead(id, { id, sequence, graph, winner: revision, deleted, attachments, body, stamp });
}
