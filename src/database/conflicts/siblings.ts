/**
 * Settles siblings in the turn that makes them, by the rule of a leaderless database (document/merge/resolve.ts). Siblings that cost
 * more than a turn can afford are left to sibling-settler.ts. A leader merges the sides that arrive in the same way.
 */

import { type Digest, generationMax, generationOf, type Revision } from '../../document/graph/revision.ts';
import {
  addRevision,
  isInConflict,
  isLeaf,
  nodeOf,
  type RevisionNode,
} from '../../document/graph/revision-graph.ts';
import { isNestedDeeper } from '../../document/json/nesting.ts';
import { resolveByTime } from '../../document/merge/last-write-wins.ts';
import { planMerge } from '../../document/merge/merge-leaves.ts';
import type { ResolvableLeaf, Settlement } from '../../document/merge/resolve.ts';
import { assert } from '../../errors/errors.ts';
import { unlessLost } from '../../store/changed-on-disk.ts';
import type { EditOutcome } from '../model.ts';
import type { BodyRecord, Head } from '../storage/records.ts';
import { settle } from '../writing/placing.ts';
import type { Turn } from '../writing/turn.ts';
import { costOf, turnCostMax, whileRoom } from '../writing/turn-cost.ts';
import { isDeletion } from './conflict-list.ts';
import { bytesOf } from './merge-sides.ts';
import { historyInTurn } from './turn-marks.ts';

/** A turn that is full may go on up to this cost, to finish its documents. */
const finishingCostMax = 4 * turnCostMax;
/** A merge passes over a value once for each object around it. */
const [plainDepthMax, deepFactor] = [8, 32];

/** A document may gather any number of tombstones, and each of its writes would read them all. */
const deletionsMax = 32;

type Rule = 'merge' | 'last-write-wins';

interface SettleSettings {
  readonly digest: Digest;
  readonly revisionsLimit: number;
}

/**
 * Runs work that joins revisions which belong together, and settles siblings after it. Otherwise, after the first of two
 * revisions, the rule would merge in a branch that the second one ends, and removed content would return to the
 * document.
 */
export function settlingTogether<Result>(turn: Turn, settings: SettleSettings, work: () => Result): Result {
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
  const isSettled = ruleOfSiblings(turn) !== undefined;
  return whileRoom(
    turn,
    arrivals,
    (arrival, before) => isSettled && turn.cost < finishingCostMax && idOf(arrival) === idOf(before),
  );
}

/** Undefined when siblings stay, and in a database that is not leaderless. */
export function ruleOfSiblings(turn: Turn): Rule | undefined {
  const rule = turn.leaderless && turn.rule;
  assert(rule !== 'text', 'a leaderless database has no rule for texts');
  return rule;
}

/** Adds the merge that the rule makes of a document's leaves, if any. Readers see it like any other change. */
export function settleSiblings(turn: Turn, id: string, settings: SettleSettings): void {
  const rule = ruleOfSiblings(turn);
  if (rule === undefined) return;
  if (turn.leaderless?.leavesSiblings(id) === true) return;
  const head = turn.head(id);
  if (head === undefined || sidesOf(head, rule).length < 2) return;
  const resolution = resolveInTurn(turn, head, rule, settings.digest);
  if (resolution === undefined) turn.leaderless?.putOff.add(id);
  else keepResolution(turn, head, resolution, settings);
}

/**
 * Merges the sides that a leader has just joined, before anybody can read them. A side that wins unmerged hides the last write of
 * this node, whose author would then write again without having seen it. conflict-settler.ts does all that is left.
 */
export function mergeArrived(turn: Turn, id: string, settings: SettleSettings): void {
  const head = turn.head(id);
  if (head === undefined || !isInConflict(head.graph)) return;
  const resolution = unlessLost(() => resolveInTurn(turn, head, 'merge', settings.digest));
  if (resolution !== undefined) keepResolution(turn, head, resolution, settings);
}

/** The documents for {@link mergeArrived}. Texts take too long for that. */
export function idsToMerge(turn: Turn, outcomes: readonly EditOutcome[]): Iterable<string> {
  if (turn.leaderless || turn.rule !== 'merge') return [];
  return new Set(outcomes.flatMap(({ id, kind }) => (kind === 'written' && !turn.isDamaged(id) ? id : [])));
}

/** The leaves that the rule looks at. */
export function sidesOf(head: Head, rule: Rule): readonly RevisionNode[] {
  const { leaves } = head.graph;
  // A revision of the last generation cannot have a child. Only a malicious replicator can make such a revision.
  if (leaves.some(({ revision }) => generationOf(revision) >= generationMax)) return [];
  if (leaves.length < 2 || rule === 'last-write-wins') return leaves;
  return leaves[0]!.deleted ? [] : [...leaves.filter(({ deleted }) => !deleted), ...deletionsOf(head)];
}

/** The best leaves that are deletions. */
export function deletionsOf({ graph }: Head): readonly RevisionNode[] {
  return graph.leaves.filter(isDeletion).slice(0, deletionsMax);
}

/** Undefined when the turn cannot afford it. */
function resolveInTurn(turn: Turn, head: Head, rule: Rule, digest: Digest): Settlement | undefined {
  const leaves: ResolvableLeaf[] = [];
  for (const side of sidesOf(head, rule)) {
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
  const neverEnds = turn.leaderless !== undefined;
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
  return (
    !isKnown(revision) && parents.every(isKnown) && parents.filter((each) => isLeaf(graph, each)).length > 1
  );
}

/** Returns whether a merge was added. */
export function keepResolution(
  turn: Turn,
  head: Head,
  resolution: Settlement,
  settings: SettleSettings,
): boolean {
  if (resolution.kind !== 'merged') return false;
  const made = [resolution.revision, ...(resolution.further ?? [])];
  if (!made.every(({ attachments }) => attachments.every((stub) => turn.willNameBlob(stub.blob))))
    return false;
  for (const { attachments, body, deleted, marks, parents, revision, stamp } of made) {
    const before = turn.head(head.id) ?? head;
    const { graph } = addRevision(before.graph, { revision, parents, deleted, stored: true });
    const record = { attachments, body, ...(stamp && { stamp }) };
    settle(turn, head.id, before, graph, { revision, record, marks }, settings);
  }
  return true;
}

export function resolvableLeaf(turn: Turn, head: Head, { deleted, revision }: RevisionNode): ResolvableLeaf {
  const record = revision === head.winner ? head : turn.body(head.id, revision);
  assert(record !== undefined, 'every leaf has a body');
  const { attachments, body, stamp } = record;
  return { revision, deleted, attachments, body, stamp };
}
