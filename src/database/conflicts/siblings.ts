/**
 * Settles siblings in the turn that makes them, by the rule of a leaderless database (document/merge/resolve.ts). Siblings that cost
 * more than a turn can afford are left to sibling-settler.ts.
 */

import { type Digest, generationMax, generationOf } from '../../document/graph/revision.ts';
import { addRevision, type RevisionNode } from '../../document/graph/revision-graph.ts';
import { isNestedDeeper } from '../../document/json/nesting.ts';
import { mergeBase } from '../../document/merge/merge-base.ts';
import { type Resolution, type ResolvableLeaf, resolve } from '../../document/merge/resolve.ts';
import { assert } from '../../errors.ts';
import type { BodyRecord, Head } from '../storage/records.ts';
import { recordOf } from '../writing/edited-revision.ts';
import { settle } from '../writing/placing.ts';
import type { Turn } from '../writing/turn.ts';
import { costOf, turnCostMax, whileRoom } from '../writing/turn-cost.ts';
import { bytesOf } from './merge-sides.ts';

/** A turn that is full may go on up to this cost, to finish its documents. */
const finishingCostMax = 4 * turnCostMax;
/** A merge passes over a value once for each object around it. */
const [plainDepthMax, deepFactor] = [8, 32];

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
  const isSettled = (turn.leaderless?.resolver ?? 'siblings') !== 'siblings';
  return whileRoom(
    turn,
    arrivals,
    (arrival, before) => isSettled && turn.cost < finishingCostMax && idOf(arrival) === idOf(before),
  );
}

/** Adds the merge that the rule makes of a document's leaves, if any. Readers see it like any other change. */
export function settleSiblings(turn: Turn, id: string, settings: SettleSettings): void {
  const rule = turn.leaderless?.resolver;
  if (rule === undefined || rule === 'siblings') return;
  if (turn.leaderless?.leavesSiblings(id) === true) return;
  const head = turn.head(id);
  if (head === undefined || sidesOf(head, rule).length < 2) return;
  const resolution = resolveInTurn(turn, head, rule, settings.digest);
  if (resolution === undefined) turn.leaderless?.putOff.add(id);
  else keepResolution(turn, head, resolution, settings);
}

/** The leaves that the rule looks at. */
export function sidesOf({ graph: { leaves } }: Head, rule: Rule): readonly RevisionNode[] {
  // A revision of the last generation cannot have a child. Only a malicious replicator can make such a revision.
  if (leaves.some(({ revision }) => generationOf(revision) >= generationMax)) return [];
  return rule === 'merge' ? leaves.filter(({ deleted }) => !deleted) : leaves;
}

/** Undefined when the turn cannot afford it. */
function resolveInTurn(turn: Turn, head: Head, rule: Rule, digest: Digest): Resolution | undefined {
  const leaves: ResolvableLeaf[] = [];
  for (const side of sidesOf(head, rule)) {
    if (turn.cost >= finishingCostMax) return undefined;
    leaves.push(resolvableLeaf(turn, head, side));
  }
  if (rule !== 'merge') return resolve(rule, { leaves, base: { kind: 'none' } }, digest);
  const live = leaves.map(({ revision }) => revision);
  const base = mergeBase(head.graph, live, (revision) => recordOf(turn, head, revision), undefined);
  const cost = costOfMerge(base.kind === 'known' ? [base, ...leaves] : leaves, finishingCostMax - turn.cost);
  if (cost === undefined) return undefined;
  turn.spend(cost);
  return resolve(rule, { leaves, base }, digest);
}

/** Undefined when it is more than `costMax`. A merge looks for each member of each content in all the other ones. */
function costOfMerge(contents: readonly BodyRecord[], costMax: number): number | undefined {
  let cost = 0;
  for (const content of contents) {
    const plain = bytesOf(content) * costOf.mergedByte * contents.length;
    cost += plain <= costMax && isNestedDeeper(content.body, plainDepthMax) ? plain * deepFactor : plain;
    if (cost > costMax) return undefined;
  }
  return cost;
}

/** Returns whether a merge was added. */
export function keepResolution(
  turn: Turn,
  head: Head,
  resolution: Resolution,
  settings: SettleSettings,
): boolean {
  if (resolution.kind !== 'merged') return false;
  const { attachments, body, deleted, parents, revision, stamp } = resolution.revision;
  if (!attachments.every((stub) => turn.willNameBlob(stub.blob))) return false;
  const { graph } = addRevision(head.graph, { revision, parents, deleted, stored: true });
  const record = { attachments, body, ...(stamp && { stamp }) };
  settle(turn, head.id, head, graph, { revision, record }, settings);
  return true;
}

export function resolvableLeaf(turn: Turn, head: Head, { deleted, revision }: RevisionNode): ResolvableLeaf {
  const record = revision === head.winner ? head : turn.body(head.id, revision);
  assert(record !== undefined, 'every leaf has a body');
  const { attachments, body, stamp } = record;
  return { revision, deleted, attachments, body, stamp };
}
