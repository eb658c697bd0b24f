/**
 * Membership changes in the Raft core: the leader checks that a requested change is safe now, logs it, and reports its commit.
 * raft.ts calls it for `change_membership`. Members change one at a time; membership.ts says why.
 */

import { majoritySizeOf } from '../../../../core/replication/quorum.ts';
import type { NodeId } from '../../../../core/replication/replication-core.ts';
import type { MembershipChangeOutcome } from './events.ts';
import { lastLogIndex } from './in-memory-log.ts';
import { appendEntryInCurrentTerm, currentMembershipOf, isMembershipCommitted } from './log-changes.ts';
import type { RaftMembership } from './log-entry.ts';
import type { MembershipChange } from './membership.ts';
import {
  applyMembershipChange,
  isMembershipOfCurrentLineage,
  learnerPromotedWithChange,
  votingMembersOf,
} from './membership.ts';
import { emitRaftNotice } from './outbox.ts';
import { syncFollowerProgressWithMembers } from './replicate.ts';
import type { LeaderRole, RaftState } from './state.ts';

export function proposeMembershipChange(raft: RaftState, id: number, change: MembershipChange): void {
  const end = (outcome: MembershipChangeOutcome) =>
    emitRaftNotice(raft, { kind: 'membership_change_ended', id, outcome });
  const { role } = raft;
  const membership = currentMembershipOf(raft);
  if (role.kind !== 'leader' || membership === undefined) {
    end(revokeSecondVoter(raft, change));
    return;
  }
  const blocker = changeBlockerOf(raft, role, change);
  if (blocker !== undefined) {
    end(blocker);
    return;
  }
  const result = applyMembershipChange(membership, change);
  if (result.kind !== 'changed') {
    end(result.kind);
    return;
  }
  if (lacksActiveMajority(raft, role, result.membership)) {
    end('no_majority');
    return;
  }
  if (votingMembersOf(membership).length === 1) raft.soleVoterTerm = raft.term;
  if (!isNeededIn(result.membership, raft.self)) raft.soleVoterTerm = undefined;
  const index = appendEntryInCurrentTerm(raft, { kind: 'membership', membership: result.membership });
  role.change = { id, index, isPaired: learnerPromotedWithChange(change) !== undefined };
  syncFollowerProgressWithMembers(raft, role);
}

/**
 * Whether the leader has given two members their votes, and a crash could make it forget that. These two are a majority. If they
 * knew of it, or counted for a commit, the leader could come back as the only voting member and contradict them.
 */
export function isMembershipAwaitingFsync({ log }: RaftState, { change }: LeaderRole): boolean {
  return change?.isPaired === true && log.persisted < change.index;
}

/** Whether every majority includes this member. */
function isNeededIn(membership: RaftMembership, node: NodeId): boolean {
  const voting = votingMembersOf(membership);
  return voting.length <= 2 && voting.some(({ id }) => id === node);
}

/**
 * Whether this replica may go on without the second voting member, although it has stepped down for lack of that one's answers.
 *
 * The replica led alone in this term, and has given no vote since. So no other leader was elected, and its log has every
 * committed entry. It may still append in its term, as a leader may that has not noticed the silence yet. A restart ends this
 * right, because the replica may have sent a membership that its own disk did not get.
 */
export function mayRevokeSecondVoter(raft: RaftState, from: NodeId): boolean {
  return (
    raft.soleVoterTerm === raft.term &&
    from !== raft.self &&
    isMembershipOfCurrentLineage(currentMembershipOf(raft), raft.lineage)
  );
}

/** The only change that a replica makes while it does not lead. Its next election commits the change. */
function revokeSecondVoter(raft: RaftState, change: MembershipChange): MembershipChangeOutcome {
  const membership = currentMembershipOf(raft);
  if (membership === undefined || change.kind !== 'leave_behind' || !mayRevokeSecondVoter(raft, change.node))
    return 'not_leader';
  const result = applyMembershipChange(membership, change);
  if (result.kind !== 'changed') return result.kind;
  appendEntryInCurrentTerm(raft, { kind: 'membership', membership: result.membership });
  return 'unknown';
}

function changeBlockerOf(
  raft: RaftState,
  role: LeaderRole,
  change: MembershipChange,
): MembershipChangeOutcome | undefined {
  // The erratum to thesis §4.1: an earlier change may still be alive until the leader has committed an entry of its own term.
  if (raft.commit < role.epochIndex) return 'not_ready';
  if (role.transfer !== undefined) return 'transferring';
  if (!isMembershipCommitted(raft)) return 'change_in_progress';
  const partner = learnerPromotedWithChange(change);
  if (partner !== undefined && !isLearnerCaughtUp(raft, role, partner)) return 'lagging';
  if (change.kind !== 'promote_learner' && change.kind !== 'demote') return undefined;
  return isLearnerCaughtUp(raft, role, change.kind === 'demote' ? change.successor : change.node)
    ? undefined
    : 'lagging';
}

/** Whether a learner could vote and confirm writes at once. Otherwise it would only make a majority harder to reach. */
export function isLearnerCaughtUp(raft: RaftState, role: LeaderRole, id: NodeId): boolean {
  const last = lastLogIndex(raft.log);
  const lag = last - (role.progress.get(id)?.match ?? last);
  return hasMembership(raft, role, id) && lag <= raft.options.promotionLagEntriesMax;
}

/** Whether a member takes part. A member that stopped a moment ago still seems to be in touch, but confirms no change. */
export function isActiveFollowerWithMembership(raft: RaftState, role: LeaderRole, id: NodeId): boolean {
  return isMemberRecentlyActive(raft, role, id) && hasMembership(raft, role, id);
}

/** A learner gives no vote before it has a membership, however short the log is. */
function hasMembership(raft: RaftState, role: LeaderRole, id: NodeId): boolean {
  const match = role.progress.get(id)?.match ?? lastLogIndex(raft.log);
  return match >= (raft.memberships.at(-1)?.index ?? 0);
}

export function isMemberRecentlyActive(raft: RaftState, role: LeaderRole, id: NodeId): boolean {
  return raft.now - (role.progress.get(id)?.heardAt ?? raft.now) < raft.options.electionTicksMin;
}

/**
 * Whether too few members of the new membership are in touch. It counts at once, so it would end this leadership, and no leader
 * could take the change back. A new member counts as in touch, because the node has just spoken with it.
 */
function lacksActiveMajority(raft: RaftState, role: LeaderRole, next: RaftMembership): boolean {
  const voting = votingMembersOf(next);
  const active = voting.filter(({ id }) => isMemberRecentlyActive(raft, role, id));
  return active.length < majoritySizeOf(voting.length);
}

/** Answers the request once the change is committed. */
export function completeMembershipChange(raft: RaftState, role: LeaderRole): void {
  const { change } = role;
  if (change === undefined || change.index > raft.commit) return;
  role.change = undefined;
  emitRaftNotice(raft, { kind: 'membership_change_ended', id: change.id, outcome: 'committed' });
}
