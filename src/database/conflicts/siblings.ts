/** Settles siblings in the turn that makes them, by the rule of a leaderless database (document/merge/resolve.ts). */

import { type Digest, generationMax, generationOf, type Revision } from '../../document/graph/revision.ts';
import { addRevision, nodeOf, type RevisionNode } from '../../document/graph/revision-graph.ts';
import { mergeBase } from '../../document/merge/merge-base.ts';
import { type MergeBase, type ResolvableLeaf, resolve } from '../../document/merge/resolve.ts';
import { textRule } from '../../document/text/text-rule.ts';
import { assert } from '../../errors.ts';
import type { Head } from '../storage/records.ts';
import { settle } from '../writing/placing.ts';
import type { Turn } from '../writing/turn.ts';
import { whileRoom } from '../writing/turn-cost.ts';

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
  return whileRoom(turn, arrivals, (arrival, before) => isSettled && idOf(arrival) === idOf(before));
}

/** Adds the merge that the rule makes of a document's leaves, if any. Readers see it like any other change. */
export function settleSiblings(turn: Turn, id: string, settings: SettleSettings): void {
  const rule = turn.leaderless?.resolver;
  if (rule === undefined || rule === 'siblings') return;
  if (turn.leaderless?.leavesSiblings(id) === true) return;
  const head = turn.head(id);
  if (head === undefined || head.graph.leaves.length < 2) return;
  // A revision of the last generation cannot have a child. Only a malicious replicator can make such a revision.
  if (head.graph.leaves.some(({ revision }) => generationOf(revision) >= generationMax)) return;
  const leaves = head.graph.leaves.map((leaf) => resolvableLeaf(turn, head, leaf));
  const live = head.graph.leaves.filter((leaf) => !leaf.deleted).map((leaf) => leaf.revision);
  const base: MergeBase = rule === 'merge' ? baseOf(turn, head, live) : { kind: 'none' };
  const resolution = resolve(rule, { leaves, base }, settings.digest);
  if (resolution.kind !== 'merged') return;
  const { attachments, body, deleted, parents, revision, stamp } = resolution.revision;
  if (!attachments.every((stub) => turn.willNameBlob(stub.blob))) return;
  const { graph } = addRevision(head.graph, { revision, parents, deleted, stored: true });
  const record = { attachments, body, ...(stamp && { stamp }) };
  settle(turn, id, head, graph, { revision, record }, settings);
}

export function resolvableLeaf(turn: Turn, head: Head, { deleted, revision }: RevisionNode): ResolvableLeaf {
  const record = revision === head.winner ? head : turn.body(head.id, revision);
  assert(record !== undefined, 'every leaf has a body');
  const { attachments, body, stamp } = record;
  return { revision, deleted, attachments, body, stamp };
}

/** The common ancestor of these live leaves. */
function baseOf(turn: Turn, head: Head, live: readonly Revision[]): MergeBase {
  const { graph, id, winner } = head;
  const recordOf = (revision: Revision) => {
    if (revision === winner) return head;
    return nodeOf(graph, revision)?.stored === true ? turn.body(id, revision) : undefined;
  };
  return mergeBase(graph, live, recordOf, textRule);
}
