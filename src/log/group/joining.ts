/**
 * How a leader takes in a node with a new disk. It goes one step further each time the node asks:
 *
 *     not a member ─► learner ─► … catches up … ─► its old disk is left behind ─► voter   ─► its old disk is forgotten
 *     not a member ──────────────────────────────► its old disk is left behind ─► witness ─► its old disk is forgotten
 *
 * The new disk may be lost at any step, and the other members have to go on then:
 *
 * 1. The old disk stops counting before the new one counts. With both, a group of three would need three of four votes.
 * 2. A node gets no vote while the other members that answer would be no majority without it.
 * 3. The second voter of a group is always needed. If its disk is lost before the third node votes, the first voter takes that
 *    vote back (raft/reconfigure.ts).
 *
 * The node becomes the kind of member that it was with its old disk. The membership remembers that kind, and the node's address,
 * with the disk that was left behind.
 *
 * A node without an old disk is taken in only if the group expects it: the leader's `--peers` names it, or a forced membership
 * left it behind. Any other node waits until an operator adds it.
 */

import { majorityOf } from '../../replication/quorum.ts';
import type { NodeId } from '../../replication/strategy.ts';
import type { Joining } from './calls.ts';
import { nameOf } from './node-id.ts';
import type { Member, Membership } from './raft/entry.ts';
import type { MembershipOutcome } from './raft/events.ts';
import { isMembershipCommitted, membershipOf } from './raft/log-changes.ts';
import { electors, type MembershipChange, memberOf } from './raft/membership.ts';
import { isCaughtUp, isFollowing, mayTakeVoteBack } from './raft/reconfigure.ts';
import type { LeaderRole, Raft } from './raft/state.ts';

export type JoiningStep =
  | MembershipChange
  | Extract<
      MembershipOutcome,
      'already_so' | 'change_in_progress' | 'lagging' | 'no_majority' | 'not_leader' | 'no_such_member'
    >;

export function nextJoiningStep(
  raft: Raft,
  { id, url, was }: Joining,
  isPeer: (name: string) => boolean,
): JoiningStep {
  const { role } = raft;
  const membership = membershipOf(raft);
  if (membership === undefined) return 'not_leader';
  if (role.kind !== 'leader') return stepWithoutLeader(raft, membership, id);
  if (!isMembershipCommitted(raft)) return 'change_in_progress';

  const { before, unfilled } = oldDisks(membership, id);
  if (unfilled !== undefined && keepsName(membership, unfilled)) return { kind: 'remove', node: unfilled.id };
  const aim = before?.kind ?? was ?? (isPeer(nameOf(id)) ? 'voter' : undefined);
  const member = memberOf(membership, id);
  const newcomer = { node: id, ...(url !== undefined && { url }) };
  if (member === undefined) {
    if (aim === undefined) return 'no_such_member';
    if (aim !== 'witness') return { kind: 'add_learner', ...newcomer };
    // This witness counted for writes that were given up, so it cannot follow. If it counted again, the members could not get its
    // confirmation, and could not go on.
    if (membership.leftBehind?.some((other) => other.id === id)) return 'no_such_member';
  } else if (member.kind !== 'learner' || aim !== 'voter') {
    return before === undefined ? 'already_so' : { kind: 'remove', node: before.id };
  } else if (!isCaughtUp(raft, role, id)) return 'lagging';

  const counting = countingOldDisk(membership, id);
  if (counting !== undefined) return { kind: 'leave_behind', node: counting.id };
  if (wouldNeedNewcomer(raft, role, membership)) return 'no_majority';
  return member === undefined ? { kind: 'add_witness', ...newcomer } : { kind: 'promote_learner', node: id };
}

/** Rule 3. A group that is meant to have two voters promises two disks, so only an operator lets it go on with one. */
function stepWithoutLeader(raft: Raft, membership: Membership, id: NodeId): JoiningStep {
  const lost = countingOldDisk(membership, id);
  const isGrowing = new Set(knownTo(membership).map((member) => nameOf(member.id))).size > 2;
  return lost !== undefined && isGrowing && mayTakeVoteBack(raft, lost.id)
    ? { kind: 'leave_behind', node: lost.id }
    : 'not_leader';
}

/** Rule 2. */
function wouldNeedNewcomer(raft: Raft, role: LeaderRole, membership: Membership): boolean {
  const counted = electors(membership);
  const following = counted.filter(({ id }) => isFollowing(raft, role, id));
  return counted.length > 1 && following.length < majorityOf(counted.length + 1);
}

interface OldDisks {
  /** The disk that tells which kind of member the node was. */
  readonly before: Member | undefined;
  /** Another disk of the node, which was lost while it was being filled. */
  readonly unfilled: Member | undefined;
}

function oldDisks(membership: Membership, id: NodeId): OldDisks {
  const disks = knownTo(membership).filter((other) => isOtherDisk(other, id));
  const before = disks.find(({ kind }) => kind !== 'learner') ?? disks[0];
  return { before, unfilled: disks.find((disk) => disk !== before && disk.kind === 'learner') };
}

function countingOldDisk(membership: Membership, id: NodeId): Member | undefined {
  return electors(membership).find((other) => isOtherDisk(other, id));
}

/** Whether the node is a member without this disk, too. A node that is none loses its leaderless databases to other owners. */
function keepsName({ members }: Membership, disk: Member): boolean {
  return members.some((other) => isOtherDisk(other, disk.id));
}

function isOtherDisk(other: Member, id: NodeId): boolean {
  return other.id !== id && nameOf(other.id) === nameOf(id);
}

function knownTo({ leftBehind = [], members }: Membership): readonly Member[] {
  return [...members, ...leftBehind];
}
