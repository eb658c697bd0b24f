/**
 * Decides the next membership change by which a Raft leader admits a new node, or one whose disk was replaced.
 * RaftGroupRpcEndpoint calls it each time that the node asks to join:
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

import { majoritySizeOf } from '../../../core/replication/quorum.ts';
import type { NodeId } from '../../../core/replication/replication-core.ts';
import { nodeNameOfNodeId } from './node-id.ts';
import type { MembershipChangeOutcome } from './raft/events.ts';
import { currentMembershipOf, isMembershipCommitted } from './raft/log-changes.ts';
import type { RaftMember, RaftMemberKind, RaftMembership } from './raft/log-entry.ts';
import {
  type AddVotingMemberChange,
  findRaftMember,
  type MembershipChange,
  votingMembersOf,
} from './raft/membership.ts';
import {
  isActiveFollowerWithMembership,
  isLearnerCaughtUp,
  isMemberRecentlyActive,
  mayRevokeSecondVoter,
} from './raft/reconfigure.ts';
import type { LeaderRole, RaftState } from './raft/state.ts';
import type { RaftJoinRequest } from './rpc-messages.ts';

export type RaftJoinStep =
  | MembershipChange
  | Extract<
      MembershipChangeOutcome,
      'already_so' | 'change_in_progress' | 'lagging' | 'no_majority' | 'not_leader' | 'no_such_member'
    >;

/** What a node knows of others that want to be taken in. */
export interface PendingClusterJoins {
  /** Whether a node without an old disk becomes a voter. */
  readonly isExpected: (name: string) => boolean;
  /** The latest request of each node that has asked, by its name. */
  readonly joinRequests: ReadonlyMap<string, RaftJoinRequest>;
  /** The names of nodes that are to be voters, and may not have asked yet. */
  readonly announced: readonly string[];
  /** Whether a second voter also waits for nodes of the membership that do not answer. */
  readonly awaitsAbsent: boolean;
  /** Whether every learner becomes a voter, also one that this leader does not expect, or whose old disk was a learner. */
  readonly promotesAll?: boolean | undefined;
}

export function decideNextRaftJoinStep(
  raft: RaftState,
  joinRequest: RaftJoinRequest,
  joiningNodes: PendingClusterJoins,
): RaftJoinStep {
  const { id, url } = joinRequest;
  const { role } = raft;
  const membership = currentMembershipOf(raft);
  if (membership === undefined) return 'not_leader';
  if (role.kind !== 'leader') return stepWithoutLeader(raft, membership, id);
  if (!isMembershipCommitted(raft)) return 'change_in_progress';

  const { before, lostLearner } = oldDisks(membership, id);
  if (lostLearner !== undefined && keepsName(membership, lostLearner)) return { kind: 'remove', node: lostLearner.id };
  const targetKind = targetKindOf(membership, joinRequest, joiningNodes);
  const member = findRaftMember(membership, id);
  const newcomer = { node: id, ...(url !== undefined && { url }) };
  if (member === undefined) {
    if (targetKind === undefined) return 'no_such_member';
    if (targetKind !== 'witness') return { kind: 'add_learner', ...newcomer };
    // This witness counted for writes that were given up, so it cannot follow. If it counted again, the members could not get its
    // confirmation, and could not go on.
    if (membership.leftBehind?.some((other) => other.id === id)) return 'no_such_member';
  } else if (member.kind !== 'learner' || targetKind !== 'voter') {
    return before === undefined ? 'already_so' : { kind: 'remove', node: before.id };
  } else if (!isLearnerCaughtUp(raft, role, id)) return 'lagging';

  const oldVoter = votingOldDisk(membership, id);
  if (oldVoter !== undefined) return { kind: 'leave_behind', node: oldVoter.id };
  if (wouldNeedNewcomer(raft, role, membership)) return 'no_majority';
  const vote: AddVotingMemberChange =
    member === undefined ? { kind: 'add_witness', ...newcomer } : { kind: 'promote_learner', node: id };
  if (votingMembersOf(membership).length > 1) return vote;

  // Rule 3.
  const coming = votersToBe(membership, joiningNodes).filter(
    (other) => other !== id && isMemberRecentlyActive(raft, role, other),
  );
  const partner = coming.find((other) => isLearnerCaughtUp(raft, role, other));
  if (partner !== undefined) return { ...vote, partner };
  return coming.length > 0 || expectsThird(membership, vote, joiningNodes) ? 'no_majority' : vote;
}

/** The kind of member that the node is to become. Undefined: the group does not expect it. */
function targetKindOf(
  membership: RaftMembership,
  { id, was }: RaftJoinRequest,
  { isExpected, promotesAll }: PendingClusterJoins,
): RaftMemberKind | undefined {
  if (promotesAll === true && findRaftMember(membership, id) !== undefined) return 'voter';
  return oldDisks(membership, id).before?.kind ?? was ?? (isExpected(nodeNameOfNodeId(id)) ? 'voter' : undefined);
}

/** The learners that have asked for a vote. */
function votersToBe(membership: RaftMembership, joiningNodes: PendingClusterJoins): readonly NodeId[] {
  return [...joiningNodes.joinRequests.values()]
    .filter(
      (each) =>
        findRaftMember(membership, each.id)?.kind === 'learner' &&
        targetKindOf(membership, each, joiningNodes) === 'voter',
    )
    .map(({ id }) => id);
}

/** Whether another node could get its vote with this one. Two witnesses cannot, because one of a pair is a learner first. */
function expectsThird(
  membership: RaftMembership,
  vote: AddVotingMemberChange,
  joiningNodes: PendingClusterJoins,
): boolean {
  const { leftBehind = [], lineage } = membership;
  const missing = leftBehind.filter(
    ({ kind }) => kind === 'voter' || (kind === 'witness' && vote.kind !== 'add_witness'),
  );
  const known = joiningNodes.awaitsAbsent
    ? [...missing.map(({ id }) => id), ...votersToBe(membership, joiningNodes)]
    : [];
  // A forced membership names all nodes that it expects back, and an operator can remove them from it.
  const announced = lineage === 0 ? joiningNodes.announced : [];
  const two = [vote.node, ...votingMembersOf(membership).map(({ id }) => id)].map(nodeNameOfNodeId);
  return [...announced, ...known.map(nodeNameOfNodeId)].some((name) => !two.includes(name));
}

/** Rule 4. A group that is meant to have two voters promises two disks, so only an operator lets it go on with one. */
function stepWithoutLeader(raft: RaftState, membership: RaftMembership, id: NodeId): RaftJoinStep {
  const lost = votingOldDisk(membership, id);
  const isGrowing = new Set(knownTo(membership).map((member) => nodeNameOfNodeId(member.id))).size > 2;
  return lost !== undefined && isGrowing && mayRevokeSecondVoter(raft, lost.id)
    ? { kind: 'leave_behind', node: lost.id }
    : 'not_leader';
}

/** Rule 2. */
function wouldNeedNewcomer(raft: RaftState, role: LeaderRole, membership: RaftMembership): boolean {
  const voting = votingMembersOf(membership);
  const following = voting.filter(({ id }) => isActiveFollowerWithMembership(raft, role, id));
  return voting.length > 1 && following.length < majoritySizeOf(voting.length + 1);
}

interface OldDisks {
  /** The disk that tells which kind of member the node was. */
  readonly before: RaftMember | undefined;
  /** Another disk of the node, which was lost while it was catching up. */
  readonly lostLearner: RaftMember | undefined;
}

function oldDisks(membership: RaftMembership, id: NodeId): OldDisks {
  const disks = knownTo(membership).filter((other) => isOtherDisk(other, id));
  const before = disks.find(({ kind }) => kind !== 'learner') ?? disks[0];
  return { before, lostLearner: disks.find((disk) => disk !== before && disk.kind === 'learner') };
}

function votingOldDisk(membership: RaftMembership, id: NodeId): RaftMember | undefined {
  return votingMembersOf(membership).find((other) => isOtherDisk(other, id));
}

/** Whether the node is a member without this disk, too. A node that is none loses its leaderless databases to other owners. */
function keepsName({ members }: RaftMembership, disk: RaftMember): boolean {
  return members.some((other) => isOtherDisk(other, disk.id));
}

function isOtherDisk(other: RaftMember, id: NodeId): boolean {
  return other.id !== id && nodeNameOfNodeId(other.id) === nodeNameOfNodeId(id);
}

function knownTo({ leftBehind = [], members }: RaftMembership): readonly RaftMember[] {
  return [...members, ...leftBehind];
}
