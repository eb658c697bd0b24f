/** Changes the members of a leader's group, one at a time; membership.ts says why. */

import { majorityOf } from '../../../replication/quorum.ts';
import type { NodeId } from '../../../replication/strategy.ts';
import type { Membership } from './entry.ts';
import type { MembershipOutcome } from './events.ts';
import { lastIndex } from './log.ts';
import { appendOwn, isMembershipCommitted, membershipOf } from './log-changes.ts';
import type { MembershipChange } from './membership.ts';
import { changed, electors, hasSay, partnerIn } from './membership.ts';
import { notify } from './outbox.ts';
import { syncProgress } from './replicate.ts';
import type { LeaderRole, Raft } from './state.ts';

export function changeMembership(raft: Raft, id: number, change: MembershipChange): void {
  const end = (outcome: MembershipOutcome) => notify(raft, { kind: 'membership_change_ended', id, outcome });
  const { role } = raft;
  const membership = membershipOf(raft);
  if (role.kind !== 'leader' || membership === undefined) {
    end(takeVoteBack(raft, change));
    return;
  }
  const obstacle = obstacleTo(raft, role, change);
  if (obstacle !== undefined) {
    end(obstacle);
    return;
  }
  const result = changed(membership, change);
  if (result.kind !== 'changed') {
    end(result.kind);
    return;
  }
  if (isBeyondReach(raft, role, result.membership)) {
    end('no_majority');
    return;
  }
  if (electors(membership).length === 1) raft.aloneIn = raft.term;
  if (!isNeededIn(result.membership, raft.self)) raft.aloneIn = undefined;
  const index = appendOwn(raft, { kind: 'membership', membership: result.membership });
  role.change = { id, index, isPaired: partnerIn(change) !== undefined };
  syncProgress(raft, role);
}

/**
 * Whether the leader has given two members their votes, and a crash could make it forget that. These two are a majority. If they
 * knew of it, or counted for a commit, the leader could come back as the only elector and contradict them.
 */
export function awaitsOwnDisk({ log }: Raft, { change }: LeaderRole): boolean {
  return change?.isPaired === true && log.persisted < change.index;
}

/** Whether every majority includes this member. */
function isNeededIn(membership: Membership, node: NodeId): boolean {
  const counted = electors(membership);
  return counted.length <= 2 && counted.some(({ id }) => id === node);
}

/**
 * Whether this replica may go on without the second elector, although it has stepped down for lack of that one's answers.
 *
 * The replica led alone in this term, and has given no vote since. So no other leader was elected, and its log has every
 * committed entry. It may still append in its term, as a leader may that has not noticed the silence yet. A restart ends this
 * right, because the replica may have sent a membership that its own disk did not get.
 */
export function mayTakeVoteBack(raft: Raft, from: NodeId): boolean {
  return raft.aloneIn === raft.term && from !== raft.self && hasSay(membershipOf(raft), raft.lineage);
}

/** The only change that a replica makes while it does not lead. Its next election commits the change. */
function takeVoteBack(raft: Raft, change: MembershipChange): MembershipOutcome {
  const membership = membershipOf(raft);
  if (membership === undefined || change.kind !== 'leave_behind' || !mayTakeVoteBack(raft, change.node))
    return 'not_leader';
  const result = changed(membership, change);
  if (result.kind !== 'changed') return result.kind;
  appendOwn(raft, { kind: 'membership', membership: result.membership });
  return 'unknown';
}

function obstacleTo(raft: Raft, role: LeaderRole, change: MembershipChange): MembershipOutcome | undefined {
  // The erratum to thesis §4.1: an earlier change may still be alive until the leader has committed an entry of its own term.
  if (raft.commit < role.epochIndex) return 'not_ready';
  if (role.transfer !== undefined) return 'transferring';
  if (!isMembershipCommitted(raft)) return 'change_in_progress';
  const partner = partnerIn(change);
  if (partner !== undefined && !isCaughtUp(raft, role, partner)) return 'lagging';
  if (change.kind !== 'promote_learner' && change.kind !== 'demote') return undefined;
  return isCaughtUp(raft, role, change.kind === 'demote' ? change.successor : change.node) ? undefined : 'lagging';
}

/** Whether a learner could vote and confirm writes at once. Otherwise it would only make a majority harder to reach. */
export function isCaughtUp(raft: Raft, role: LeaderRole, id: NodeId): boolean {
  const last = lastIndex(raft.log);
  const lag = last - (role.progress.get(id)?.match ?? last);
  return hasMembership(raft, role, id) && lag <= raft.options.promotionLagEntriesMax;
}

/** Whether a member takes part. A member that stopped a moment ago still seems to be in touch, but confirms no change. */
export function isFollowing(raft: Raft, role: LeaderRole, id: NodeId): boolean {
  return isInTouch(raft, role, id) && hasMembership(raft, role, id);
}

/** A learner gives no vote before it has a membership, however short the log is. */
function hasMembership(raft: Raft, role: LeaderRole, id: NodeId): boolean {
  const match = role.progress.get(id)?.match ?? lastIndex(raft.log);
  return match >= (raft.memberships.at(-1)?.index ?? 0);
}

export function isInTouch(raft: Raft, role: LeaderRole, id: NodeId): boolean {
  return raft.now - (role.progress.get(id)?.heardAt ?? raft.now) < raft.options.electionTicksMin;
}

/**
 * Whether too few members of the new membership are in touch. It counts at once, so it would end this leadership, and no leader
 * could take the change back. A new member counts as in touch, because the node has just spoken with it.
 */
function isBeyondReach(raft: Raft, role: LeaderRole, next: Membership): boolean {
  const counted = electors(next);
  const inTouch = counted.filter(({ id }) => isInTouch(raft, role, id));
  return inTouch.length < majorityOf(counted.length);
}

/** Answers the request once the change is committed. */
export function settleChange(raft: Raft, role: LeaderRole): void {
  const { change } = role;
  if (change === undefined || change.index > raft.commit) return;
  role.change = undefined;
  notify(raft, { kind: 'membership_change_ended', id: change.id, outcome: 'committed' });
}
