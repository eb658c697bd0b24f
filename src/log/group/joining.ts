/**
 * How a leader takes in a node with a new disk. It goes one step further each time the node asks:
 *
 *     not a member ─► learner ─► … catches up … ─► voter ─► its old disk is removed
 *     not a member ─► witness ─► its old disk is removed
 *
 * The node becomes the kind of member that it was with its old disk. The old disk is removed only when the new one has
 * everything. The core allows one change at a time, each by a majority of the members that count at that moment. So a disk that
 * the majority needs is not removed, and without a majority there is no leader to remove it.
 *
 * A node without an old disk is taken in only if the group expects it: the leader's `--peers` names it, or a forced membership
 * left it behind. Any other node waits until an operator adds it.
 */

import type { NodeId } from '../../replication/strategy.ts';
import type { Joining } from './calls.ts';
import { nameOf } from './node-id.ts';
import type { Member, MemberKind } from './raft/entry.ts';
import type { MembershipOutcome } from './raft/events.ts';
import { lastIndex } from './raft/log.ts';
import { membershipOf } from './raft/log-changes.ts';
import { type MembershipChange, memberOf } from './raft/membership.ts';
import type { LeaderRole, Raft } from './raft/state.ts';

export type JoiningStep =
  | MembershipChange
  | Extract<MembershipOutcome, 'already_so' | 'lagging' | 'not_leader' | 'no_such_member'>;

export function nextJoiningStep(
  raft: Raft,
  joining: Joining,
  isPeer: (name: string) => boolean,
): JoiningStep {
  const { id, url } = joining;
  const membership = membershipOf(raft);
  if (raft.role.kind !== 'leader' || membership === undefined) return 'not_leader';
  const known = [...membership.members, ...(membership.leftBehind ?? [])];
  const before = known.find((other) => other.id !== id && nameOf(other.id) === nameOf(id));
  const aim = aimOf(joining, before, isPeer);
  const member = memberOf(membership, id);
  if (member === undefined) {
    if (aim === undefined) return 'no_such_member';
    // This witness counted for writes that were given up, so it cannot follow. If it counted again, the members could not get its
    // confirmation, and could not go on.
    const isLeftBehind = membership.leftBehind?.some((other) => other.id === id) === true;
    if (aim === 'witness' && isLeftBehind) return 'no_such_member';
    const kind = aim === 'witness' ? 'add_witness' : 'add_learner';
    return { kind, node: id, ...(url !== undefined && { url }) };
  }
  const isUp = member.kind !== 'learner' || aim !== 'voter';
  if (isUp && before === undefined) return 'already_so';
  if (!isCaughtUp(raft, raft.role, id)) return 'lagging';
  return isUp && before !== undefined
    ? { kind: 'remove', node: before.id }
    : { kind: 'promote_learner', node: id };
}

/** The kind of member that the node should become; undefined: the group does not expect it. */
function aimOf(
  { id, was }: Joining,
  before: Member | undefined,
  isPeer: (name: string) => boolean,
): MemberKind | undefined {
  return before?.kind ?? was ?? (isPeer(nameOf(id)) ? 'voter' : undefined);
}

function isCaughtUp(raft: Raft, role: LeaderRole, id: NodeId): boolean {
  // This node may be elected with its new disk before the old one is removed. A leader keeps no progress of its own.
  if (id === raft.self) return true;
  const match = role.progress.get(id)?.match ?? 0;
  return match > 0 && lastIndex(raft.log) - match <= raft.options.promotionLagEntriesMax;
}
