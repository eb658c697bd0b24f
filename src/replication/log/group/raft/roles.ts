/** The steps that leader, candidate and follower share in the Raft core: changing term or role, election timers, commits. */

import { assert } from '../../../../core/errors/errors.ts';
import type { NodeId } from '../../../../core/replication/replication-core.ts';
import { lastLogIndex, logEntriesBetween } from './in-memory-log.ts';
import { currentMembershipOf, membershipAtIndex } from './log-changes.ts';
import { type LogIndex, maxLogIndex, minLogIndex, offsetLogIndex, type RaftTerm } from './log-entry.ts';
import { findRaftMember, isMembershipOfCurrentLineage } from './membership.ts';
import { dropHeldRaftMessages, emitRaftNotice } from './outbox.ts';
import { keepPendingAcksOnStepDown } from './pending-acks.ts';
import { createFollowerReadIndexState, refusePendingFollowerReads, refusePendingLeaderReads } from './read-index.ts';
import type { FollowerRole, RaftRoleState, RaftState } from './state.ts';

export function createFollowerRole(leader: NodeId | undefined): FollowerRole {
  return { kind: 'follower', leader, isLogCompared: false, reads: createFollowerReadIndexState() };
}

/** Follows in `term`, which is the current one or a later one. */
export function becomeFollower(raft: RaftState, term: RaftTerm, leader: NodeId | undefined): void {
  const wasFollowing = raft.role.kind === 'follower' && raft.role.leader !== undefined;
  if (term > raft.term) enterNewTerm(raft, term, undefined);
  // A follower that learns of a new term, but not of its leader, goes on waiting and does not start its wait again.
  if (raft.role.kind !== 'follower' || wasFollowing) resetElectionTimer(raft);
  changeRaftRole(raft, createFollowerRole(leader));
}

/** Enters a new term, and drops messages with promises of an earlier one. */
export function enterNewTerm(raft: RaftState, term: RaftTerm, vote: NodeId | undefined): void {
  assert(term > raft.term, 'raft invariant 2: terms only rise');
  raft.term = term;
  raft.goneLeader = undefined;
  raft.vote = vote;
  raft.outbox.unsaved.hardState = true;
  dropHeldRaftMessages(raft.outbox);
}

export function changeRaftRole(raft: RaftState, role: RaftRoleState): void {
  leaveRole(raft, raft.role, role);
  raft.role = role;
}

function leaveRole(raft: RaftState, old: RaftRoleState, next: RaftRoleState): void {
  switch (old.kind) {
    case 'follower':
      refusePendingFollowerReads(raft, old);
      return;
    case 'pre_candidate':
    case 'candidate':
      endPromotion(raft, old.promotion, next);
      return;
    case 'leader':
      keepPendingAcksOnStepDown(raft, old);
      refusePendingLeaderReads(raft, old);
      if (old.transfer?.id !== undefined)
        emitRaftNotice(raft, { kind: 'transfer_ended', id: old.transfer.id, outcome: 'done' });
      if (old.change !== undefined)
        emitRaftNotice(raft, { kind: 'membership_change_ended', id: old.change.id, outcome: 'unknown' });
      return;
  }
}

function endPromotion(raft: RaftState, id: number | undefined, next: RaftRoleState): void {
  const goesOn = 'promotion' in next && next.promotion === id;
  if (id === undefined || goesOn) return;
  emitRaftNotice(raft, { kind: 'promotion_ended', id, outcome: next.kind === 'leader' ? 'elected' : 'not_elected' });
}

/** Begins a new wait of a random length, so that replicas seldom stand at the same moment (§5.2). */
export function resetElectionTimer(raft: RaftState): void {
  const { electionTicksMin, electionTicksMax } = raft.options;
  raft.electionTimerStart = raft.now;
  if (raft.goneLeader !== undefined) {
    raft.electionTicks = 1 + 2 * electionRankOf(raft);
    return;
  }
  raft.electionTicks = electionTicksMin + Math.floor(raft.random * (electionTicksMax - electionTicksMin));
}

/**
 * Several replicas may hear at the same moment that their leader is gone. They stand one after the other, so that they do not
 * split the votes.
 */
function electionRankOf({ goneLeader, memberships, self }: RaftState): number {
  const members = memberships.at(-1)?.membership.members ?? [];
  return members.filter(({ id, kind }) => kind === 'voter' && id !== goneLeader && id < self).length;
}

/**
 * Does not count ticks during which this replica was stopped as silence of the others: it has yet to read their messages. If
 * another leader was elected meanwhile, a former leader learns so from these messages. It can do nothing before that, because
 * each promise needs a majority; a lease ends by the clock all the same (read-index.ts).
 *
 * After the time of an election, others have certainly gone on without a leader that was stopped, so it steps down at once. A
 * follower gets the time of two heartbeats to read its leader's messages.
 */
export function extendRaftTimeoutsAfterProcessPause(raft: RaftState, missed: number): void {
  if (missed >= raft.options.electionTicksMax) {
    if (raft.role.kind === 'follower' && raft.role.leader !== undefined) extendTimeoutsAfterLongPause(raft);
    return;
  }
  raft.electionTimerStart += missed;
  raft.leaderHeardAt += missed;
  if (raft.role.kind !== 'leader') return;
  for (const progress of raft.role.progress.values()) progress.heardAt += missed;
}

function extendTimeoutsAfterLongPause(raft: RaftState): void {
  const { electionTicksMin, heartbeatTicks } = raft.options;
  const since = (timeoutTicks: number) => raft.now - Math.max(0, timeoutTicks - 2 * heartbeatTicks);
  raft.electionTimerStart = Math.max(raft.electionTimerStart, since(raft.electionTicks));
  raft.leaderHeardAt = Math.max(raft.leaderHeardAt, since(electionTicksMin));
}

export function isElectionDue(raft: RaftState): boolean {
  return raft.now - raft.electionTimerStart >= raft.electionTicks;
}

/** Whether a leader was heard so recently that no replica needs to stand (thesis §4.2.3). Leases rely on this. */
export function isLeaderAlive(raft: RaftState): boolean {
  return raft.role.kind === 'leader' || raft.now - raft.leaderHeardAt < raft.options.electionTicksMin;
}

/**
 * Whether the disk has not answered for too long: see `diskSilenceTicksMax`. This replica could then neither give a vote nor
 * remember its own term.
 */
export function isDiskUnresponsive({ diskSilence, options }: RaftState): boolean {
  return diskSilence >= options.diskSilenceTicksMax;
}

/**
 * Whether this replica may lead: only a voter in a membership that has a say may. A leader that removed itself may, too, until
 * its removal is committed.
 */
export function isEligibleToLead(raft: RaftState): boolean {
  const membership = currentMembershipOf(raft);
  if (!isMembershipOfCurrentLineage(membership, raft.lineage)) return false;
  const own = findRaftMember(membership, raft.self);
  return own === undefined ? isLeaving(raft) : own.kind === 'voter';
}

/**
 * Whether this replica removed itself, and does not know that to be committed. Perhaps no other member has the entry. The others
 * then still need its vote, but its log is longer, so it must not vote for them. So it has to stand itself, and counts only the
 * votes of others (thesis §4.2.2).
 *
 * A replica that another leader removed does not hear of its removal while it might be needed. It finds the entry in its log only
 * when it is taken in again, perhaps as a witness without data. So this is true only of a replica that led the last term of its
 * log.
 */
function isLeaving({ commit, epochs, lineage, memberships, self }: RaftState): boolean {
  const [before, latest] = memberships.slice(-2);
  if (before === undefined || latest === undefined || latest.index <= commit) return false;
  const wasVoter =
    isMembershipOfCurrentLineage(before.membership, lineage) &&
    findRaftMember(before.membership, self)?.kind === 'voter';
  return wasVoter && epochs.at(-1)?.leader === self;
}

/**
 * Commits everything through `index`, and hands the new entries over for applying. After a membership was forced, nothing is
 * committed before that membership is. So the state machine knows that the lost side may have had other entries at the same
 * indexes.
 */
export function advanceCommitIndex(raft: RaftState, index: LogIndex): void {
  const through = minLogIndex(maxLogIndex(index, raft.commit), lastLogIndex(raft.log));
  const lineage = membershipAtIndex(raft, through)?.lineage ?? 0;
  if (through === raft.commit || lineage < raft.lineage) return;
  const entries = logEntriesBetween(raft.log, offsetLogIndex(raft.commit, 1), through);
  raft.commit = through;
  raft.effects.push({ kind: 'apply', entries });
}
