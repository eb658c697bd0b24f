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
 * 3. A group of two needs both. So the second node waits while a third one is on its way, and both get their votes in one change.
 * 4. A second voter that did not wait may lose its disk before a third node votes. The first voter then takes that vote back
 *    (raft/reconfigure.ts).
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
import type { Member, MemberKind, Membership } from './raft/entry.ts';
import type { MembershipOutcome } from './raft/events.ts';
import { isMembershipCommitted, membershipOf } from './raft/log-changes.ts';
import { electors, type MembershipChange, memberOf, type Vote } from './raft/membership.ts';
import { isCaughtUp, isFollowing, isInTouch, mayTakeVoteBack } from './raft/reconfigure.ts';
import type { LeaderRole, Raft } from './raft/state.ts';

export type JoiningStep =
  | MembershipChange
  | Extract<
      MembershipOutcome,
      'already_so' | 'change_in_progress' | 'lagging' | 'no_majority' | 'not_leader' | 'no_such_member'
    >;

/** What a node knows of others that want to be taken in. */
export interface Arrivals {
  /** Whether a node without an old disk becomes a voter. */
  readonly isExpected: (name: string) => boolean;
  /** The latest request of each node that has asked, by its name. */
  readonly asked: ReadonlyMap<string, Joining>;
  /** The names of nodes that are to be voters, and may not have asked yet. */
  readonly announced: readonly string[];
  /** Whether a second voter also waits for nodes of the membership that do not answer. */
  readonly awaitsAbsent: boolean;
  /** Whether every learner becomes a voter, also one that this leader does not expect, or whose old disk was a learner. */
  readonly promotesAll?: boolean | undefined;
}

export function nextJoiningStep(raft: Raft, joining: Joining, arrivals: Arrivals): JoiningStep {
  const { id, url } = joining;
  const { role } = raft;
  const membership = membershipOf(raft);
  if (membership === undefined) return 'not_leader';
  if (role.kind !== 'leader') return stepWithoutLeader(raft, membership, id);
  if (!isMembershipCommitted(raft)) return 'change_in_progress';

  const { before, unfilled } = oldDisks(membership, id);
  if (unfilled !== undefined && keepsName(membership, unfilled)) return { kind: 'remove', node: unfilled.id };
  const aim = aimOf(membership, joining, arrivals);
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
  const vote: Vote =
    member === undefined ? { kind: 'add_witness', ...newcomer } : { kind: 'promote_learner', node: id };
  if (electors(membership).length > 1) return vote;

  // Rule 3.
  const coming = votersToBe(membership, arrivals).filter((other) => other !== id && isInTouch(raft, role, other));
  const partner = coming.find((other) => isCaughtUp(raft, role, other));
  if (partner !== undefined) return { ...vote, partner };
  return coming.length > 0 || expectsThird(membership, vote, arrivals) ? 'no_majority' : vote;
}

/** The kind of member that the node is to become. Undefined: the group does not expect it. */
function aimOf(
  membership: Membership,
  { id, was }: Joining,
  { isExpected, promotesAll }: Arrivals,
): MemberKind | undefined {
  if (promotesAll === true && memberOf(membership, id) !== undefined) return 'voter';
  return oldDisks(membership, id).before?.kind ?? was ?? (isExpected(nameOf(id)) ? 'voter' : undefined);
}

/** The learners that have asked for a vote. */
function votersToBe(membership: Membership, arrivals: Arrivals): readonly NodeId[] {
  return [...arrivals.asked.values()]
    .filter(
      (each) => memberOf(membership, each.id)?.kind === 'learner' && aimOf(membership, each, arrivals) === 'voter',
    )
    .map(({ id }) => id);
}

/** Whether another node could get its vote together with this one. Two witnesses cannot, because one of a pair is a learner first. */
function expectsThird(membership: Membership, vote: Vote, arrivals: Arrivals): boolean {
  const { leftBehind = [], lineage } = membership;
  const missing = leftBehind.filter(
    ({ kind }) => kind === 'voter' || (kind === 'witness' && vote.kind !== 'add_witness'),
  );
  const known = arrivals.awaitsAbsent ? [...missing.map(({ id }) => id), ...votersToBe(membership, arrivals)] : [];
  // A forced membership names all nodes that it expects back, and an operator can remove them from it.
  const announced = lineage === 0 ? arrivals.announced : [];
  const two = [vote.node, ...electors(membership).map(({ id }) => id)].map(nameOf);
  return [...announced, ...known.map(nameOf)].some((name) => !two.includes(name));
}

/** Rule 4. A group that is meant to have two voters promises two disks, so only an operator lets it go on with one. */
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
