/**
 * Gives revisions their marks (document/merge/marks.ts) within a turn. A revision that is too large for this goes without them. A
 * merge then finds them by its ancestors, in a thread.
 */

import { randomUUID } from 'node:crypto';
import { type Digest, generationOf, type Revision, revisionOf } from '../../document/graph/revision.ts';
import {
  indexOfRevision,
  isInConflict,
  isLeaf,
  nodeOf,
  type RevisionGraph,
} from '../../document/graph/revision-graph.ts';
import { hasDerivedForm } from '../../document/graph/tree-projection.ts';
import { Runs } from '../../document/merge/edit-marks.ts';
import { type Content, markOf } from '../../document/merge/marks.ts';
import { type History, marksOfBrought, marksOfOwn, outlinedMarks } from '../../document/merge/traced-marks.ts';
import type { Stamp } from '../../document/stamp.ts';
import type { ReplicatedRevision } from '../model.ts';
import type { Head } from '../storage/records.ts';
import { recordOf } from '../writing/edited-revision.ts';
import type { Turn } from '../writing/turn.ts';
import { costOf, turnCostMax } from '../writing/turn-cost.ts';

/** The latest revisions of a document that keep an outline through a compaction. */
const outlinesMax = 200;
const markingCostMax = 3 * turnCostMax;
const colon = 58;
/** So many merges in a row are followed back to the edit that they continue. */
const mergesInRowMax = 16;

const runs = new Runs(randomUUID());

/** A revision that is not stored yet, in the graph that has it. */
interface Grown {
  readonly head: Head | undefined;
  readonly graph: RevisionGraph;
  readonly revision: Revision;
  readonly record: Content;
}

export function historyInTurn(turn: Turn, head: Head, digest: Digest): History {
  const contentOf = (revision: Revision) => recordOf(turn, head, revision);
  return { graph: head.graph, digest, contentOf, marksOf: (revision) => turn.marks(head.id, revision) };
}

export function marksOfEdit(turn: Turn, grown: Grown, digest: Digest): string | undefined {
  return withinBudget(turn, grown, digest, (history) => marksOfOwn(history, grown.revision, { digest, runs }));
}

/** The marks of a revision that a client has brought without any. */
export function marksOfArrival(turn: Turn, grown: Grown, digest: Digest): string | undefined {
  if (hasDerivedForm(grown.revision)) return undefined;
  return withinBudget(turn, grown, digest, (history) => marksOfBrought(history, grown.revision, runs));
}

/**
 * The side that merges have made of a revision, while they only gave it the changes of other sides. CouchDB's way to settle a conflict
 * is to write the winner and then to delete the other revisions that were read, which must still work after the first step.
 */
export function continuedSide(turn: Turn, { graph, id }: Head, base: Revision, digest: Digest): Revision | undefined {
  if (!turn.keepsMarks || !isInConflict(graph)) return undefined;
  return graph.leaves.slice(0, mergesInRowMax).find(({ deleted, revision: leaf }) => {
    const steps = generationOf(leaf) - generationOf(base);
    const marks = !deleted && steps > 0 && steps <= mergesInRowMax ? turn.marks(id, leaf) : undefined;
    let next: Revision | undefined = leaf;
    for (let left = steps; left > 0 && next && marks?.includes(markOf(next, digest)) === false; left--)
      next = nodeOf(graph, next)?.parents[0];
    return next === base;
  })?.revision;
}

/** A device's merge writes nothing itself. It keeps the author of the side that it continues, as the merge of a node does. */
export function stampOfSide(
  turn: Turn,
  head: Head | undefined,
  { from, marks, path }: ReplicatedRevision,
  digest: Digest,
): Stamp | undefined {
  if (!head || !from || marks === undefined) return undefined;
  for (const [back, id] of path.ids.slice(0, mergesInRowMax).entries()) {
    const revision = revisionOf(path.start - back, id);
    const stored = back > 0 ? recordOf(turn, head, revision) : undefined;
    if (stored !== undefined || marks.includes(markOf(revision, digest))) return stored?.stamp;
  }
  return undefined;
}

/** Whether a compaction keeps the marks of a revision. */
export function needsMarks(graph: RevisionGraph, revision: Revision): boolean {
  const place = indexOfRevision(graph.nodes, revision);
  return place >= 0 && (place < outlinesMax || isLeaf(graph, revision));
}

/** Puts outlines in the place of contents that a compaction is about to remove. */
export function keepOutlines(turn: Turn, head: Head, revisions: readonly Revision[], digest: Digest): void {
  const history = historyInTurn(turn, head, digest);
  const costMax = turn.cost + markingCostMax;
  for (const revision of revisions) {
    const content = needsMarks(head.graph, revision) && turn.cost < costMax ? history.contentOf(revision) : undefined;
    const cost = content && costOfMarking(content);
    const fits = cost !== undefined && cost < markingCostMax;
    if (fits) turn.spend(cost);
    turn.setMarks(head.id, revision, fits ? outlinedMarks(history, revision) : undefined);
  }
}

/** Work that would read too much has no result, because marks from a part of the history would tell less than none. */
function withinBudget(
  turn: Turn,
  { graph, head, record, revision }: Grown,
  digest: Digest,
  work: (history: History) => string | undefined,
): string | undefined {
  if (!turn.keepsMarks || head === undefined || generationOf(revision) === 1) return undefined;
  const stored = historyInTurn(turn, head, digest);
  let cost = 0;
  const contentOf = (each: Revision) => {
    if (cost > markingCostMax) return undefined;
    const content = each === revision ? record : stored.contentOf(each);
    cost += content === undefined ? 0 : costOfMarking(content);
    return cost > markingCostMax ? undefined : content;
  };
  const marksOf = (each: Revision) => {
    const marks = stored.marksOf(each);
    cost += costOf.document + (marks?.length ?? 0) * costOf.markedByte;
    return marks;
  };
  const marks = work({ graph, digest, contentOf, marksOf });
  turn.spend(Math.min(cost, markingCostMax));
  return cost > markingCostMax ? undefined : marks;
}

/** Each member has a colon. Counting stops when the cost is too high anyway. */
function costOfMarking({ attachments, body }: Content): number {
  let cost = body.length * costOf.markedByte + attachments.length * costOf.markedMember;
  for (let at = body.indexOf(colon); at >= 0 && cost <= markingCostMax; at = body.indexOf(colon, at + 1))
    cost += costOf.markedMember;
  return cost;
}
