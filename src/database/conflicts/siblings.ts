/**
 * Resolves a conflict in the batch of writes that makes it, where the policy says so (conflict-policy.ts). The code that applies
 * edits and arriving revisions calls this. A conflict that costs more than a batch can afford is left to background-resolver.ts.
 */

import type { Digest, Revision } from '../../document/graph/revision.ts';
import { isInConflict } from '../../document/graph/revision-graph.ts';
import { isNestedDeeper } from '../../document/json/nesting.ts';
import { resolveByTime } from '../../document/merge/last-write-wins.ts';
import { planMerge } from '../../document/merge/merge-leaves.ts';
import type { ResolvableLeaf, Settlement } from '../../document/merge/resolve.ts';
import { unlessLost } from '../../store/changed-on-disk.ts';
import type { EditOutcome } from '../model.ts';
import type { BodyRecord, Head } from '../storage/records.ts';
import type { ApplySettings } from '../writing/apply.ts';
import type { Turn } from '../writing/turn.ts';
import { costOf, turnCostMax, whileRoom } from '../writing/turn-cost.ts';
import type { ConflictPolicy } from './conflict-policy.ts';
import { chooseAllSides, resolvableLeaf } from './conflict-sides.ts';
import { bytesOf } from './merge-sides.ts';
import { storeResolution } from './resolving-revisions.ts';
import { historyInTurn } from './turn-marks.ts';

/** A turn that is full may go on up to this cost, to finish its documents. */
const finishingCostMax = 4 * turnCostMax;
/** A merge passes over a value once for each object around it. */
const [plainDepthMax, deepFactor] = [8, 32];

/**
 * Runs work that joins revisions which belong together, and settles siblings after it. Otherwise, after the first of two
 * revisions, the rule would merge in a branch that the second one ends, and removed content would return to the
 * document.
 */
export function settlingTogether<Result>(turn: Turn, settings: ApplySettings, work: () => Result): Result {
  const { leaderless } = turn;
  if (leaderless === undefined) return work();
  const { result, unsettled } = leaderless.withSiblingsLeft(work);
  for (const id of unsettled) settleSiblings(turn, id, settings);
  return result;
}

/**
 * The first of the revisions that fit into a turn. Where a rule settles siblings, those of one document stay together; see
 * {@link settlingTogether}.
 */
export function togetherWhileRoom<Arrival>(
  turn: Turn,
  arrivals: Iterable<Arrival>,
  idOf: (arrival: Arrival) => string,
): Iterable<Arrival> {
  const isSettled = turn.policy?.inWrite === 'all';
  return whileRoom(
    turn,
    arrivals,
    (arrival, before) => isSettled && turn.cost < finishingCostMax && idOf(arrival) === idOf(before),
  );
}

/** Adds the merge that the rule makes of a document's leaves, if any. Readers see it like any other change. */
export function settleSiblings(turn: Turn, id: string, settings: ApplySettings): void {
  const { leaderless, policy } = turn;
  if (policy?.inWrite !== 'all' || leaderless?.leavesSiblings(id) === true) return;
  const head = turn.head(id);
  if (head === undefined || chooseAllSides(head, policy.rule).length < 2) return;
  const resolution = resolveInTurn(turn, head, policy, settings.digest);
  if (resolution === undefined) leaderless?.putOff.add(id);
  else storeResolution(turn, id, resolution, settings);
}

/**
 * Merges the sides that a leader has just joined, before anybody can read them. A side that wins unmerged hides the last write of
 * this node, whose author would then write again without having seen it. The background does all that is left.
 */
export function mergeArrived(turn: Turn, id: string, settings: ApplySettings): void {
  const [head, policy] = [turn.head(id), turn.policy];
  if (policy === undefined || head === undefined || !isInConflict(head.graph)) return;
  const resolution = unlessLost(() => resolveInTurn(turn, head, policy, settings.digest));
  if (resolution?.kind === 'merged') storeResolution(turn, id, resolution, settings);
}

/** The documents for {@link mergeArrived}. */
export function idsToMerge(turn: Turn, outcomes: readonly EditOutcome[]): Iterable<string> {
  if (turn.policy?.inWrite !== 'arrivals') return [];
  return new Set(outcomes.flatMap(({ id, kind }) => (kind === 'written' && !turn.isDamaged(id) ? id : [])));
}

/** Undefined when the turn cannot afford it. */
function resolveInTurn(turn: Turn, head: Head, policy: ConflictPolicy, digest: Digest): Settlement | undefined {
  const { joinsAllSides: neverEnds, rule } = policy;
  const leaves: ResolvableLeaf[] = [];
  for (const side of chooseAllSides(head, rule)) {
    if (turn.cost >= finishingCostMax) return undefined;
    leaves.push(resolvableLeaf(turn, head, side));
  }
  if (rule !== 'merge') return resolveByTime(leaves, digest);
  const costLeft = finishingCostMax - turn.cost;
  const stored = historyInTurn(turn, head, digest);
  let cost = costOfMerge(leaves, costLeft);
  const contentOf = (revision: Revision) => {
    const leaf = leaves.find((each) => each.revision === revision);
    if (leaf !== undefined || cost > costLeft) return leaf;
    const ancestor = stored.contentOf(revision);
    cost += costOf.document + (ancestor ? costOfMerge([ancestor], costLeft) * leaves.length : 0);
    return cost > costLeft ? undefined : ancestor;
  };
  const marksOf = (revision: Revision) => {
    const marks = cost > costLeft ? undefined : stored.marksOf(revision);
    cost += costOf.document + (marks?.length ?? 0) * costOf.markedByte;
    return marks;
  };
  if (cost > costLeft) return undefined;
  const merge = planMerge({ rule, leaves, neverEnds, history: { ...stored, contentOf, marksOf } });
  turn.spend(Math.min(cost, costLeft));
  return cost > costLeft ? undefined : merge();
}

/** Counts no further than beyond `costMax`. A merge looks for each member of each content in all the other ones. */
function costOfMerge(contents: readonly BodyRecord[], costMax: number): number {
  let cost = 0;
  for (const content of contents) {
    const plain = bytesOf(content) * costOf.mergedByte * contents.length;
    cost += plain <= costMax && isNestedDeeper(content.body, plainDepthMax) ? plain * deepFactor : plain;
    if (cost > costMax) break;
  }
  return cost;
}
