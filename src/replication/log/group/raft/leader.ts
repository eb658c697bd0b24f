/**
 * The leader role of the Raft core: it appends proposals in one order, and commits them once a majority has them. raft.ts calls
 * it on proposals and ticks, and after every event.
 *
 * Events only record facts (an entry appended, a position accepted, a round answered). runRaftLeaderDuties alone acts on these facts,
 * always in the same order: commit, acknowledge, read, hand over, send.
 *
 * Only entries of the leader's own term commit by counting. Entries of earlier terms that a majority has may still be
 * overwritten (Figure 8), so they commit with the first entry of this term, which every leader appends at once (§8).
 *
 * The leader's own disk counts like any other and only once it has the entry; meanwhile the followers already write
 * theirs (thesis §10.2.1).
 */

import { assert } from '../../../../core/errors/errors.ts';
import { highestValueAtQuorum, majoritySizeOf } from '../../../../core/replication/quorum.ts';
import type { ProposalRejectionReason, RaftProposal } from './events.ts';
import { lastLogIndex, logEntriesBetween, termAtLogIndex } from './in-memory-log.ts';
import { advanceLeadershipTransfer, transferLeadershipOnDiskStall } from './leadership-transfer.ts';
import { appendEntryInCurrentTerm, currentMembershipOf } from './log-changes.ts';
import { asLogIndex, type LogIndex, offsetLogIndex } from './log-entry.ts';
import { findRaftMember, votingMembersOf } from './membership.ts';
import { emitRaftNotice } from './outbox.ts';
import { acknowledgeProposals } from './pending-acks.ts';
import type { FollowerProgress } from './progress.ts';
import { createLeaderReadIndexState, readIndexNeedsHeartbeatRound, releaseConfirmedReads } from './read-index.ts';
import { completeMembershipChange, isMembershipAwaitingFsync } from './reconfigure.ts';
import {
  sendAppendEntriesToFollowers,
  sendRaftHeartbeats,
  sendTermProbesToFormerMembers,
  syncFollowerProgressWithMembers,
} from './replicate.ts';
import { advanceCommitIndex, becomeFollower, changeRaftRole, isDiskUnresponsive } from './roles.ts';
import type { LeaderRole, RaftState } from './state.ts';

export function becomeLeader(raft: RaftState): void {
  const role: LeaderRole = {
    kind: 'leader',
    progress: new Map(),
    epochIndex: offsetLogIndex(lastLogIndex(raft.log), 1),
    pending: [],
    uncommittedBytes: 0,
    heartbeatAt: raft.now,
    formerMembersProbedAt: raft.now,
    reads: createLeaderReadIndexState(),
    transfer: undefined,
    change: undefined,
  };
  changeRaftRole(raft, role);
  syncFollowerProgressWithMembers(raft, role);
  appendEntryInCurrentTerm(raft, { kind: 'epoch', leader: raft.self });
}

export function appendProposals(raft: RaftState, role: LeaderRole, proposals: readonly RaftProposal[]): void {
  for (const proposal of proposals) {
    const rejection = rejectionOf(raft, role);
    if (rejection === undefined) appendProposal(raft, role, proposal);
    else rejectProposal(raft, proposal, rejection);
  }
}

function rejectionOf(raft: RaftState, role: LeaderRole): ProposalRejectionReason | undefined {
  if (role.transfer !== undefined) return 'transferring';
  return role.uncommittedBytes >= raft.options.uncommittedBytesMax ? 'overloaded' : undefined;
}

export function rejectProposal(raft: RaftState, { id }: RaftProposal, reason: ProposalRejectionReason): void {
  const { role } = raft;
  const known = role.kind === 'follower' ? role.leader : undefined;
  const leader = role.kind === 'leader' ? (role.transfer?.to ?? raft.self) : known;
  emitRaftNotice(raft, { kind: 'proposal_rejected', id, reason, leader });
}

function appendProposal(raft: RaftState, role: LeaderRole, { id, data, ack }: RaftProposal): void {
  const index = appendEntryInCurrentTerm(raft, { kind: 'data', data });
  role.uncommittedBytes += data.length;
  const position = { index, term: raft.term };
  const deadline = ack.onTimeout === 'block' ? Number.POSITIVE_INFINITY : raft.now + ack.timeoutTicks;
  role.pending.push({ id, position, rule: ack, deadline });
  emitRaftNotice(raft, { kind: 'proposal_logged', id, position });
}

/** Steps down if a majority does not answer: another leader may have been elected (CheckQuorum, thesis §6.2). */
export function tickLeader(raft: RaftState, role: LeaderRole): void {
  const heard = votingMemberValues(raft, role, raft.now, ({ heardAt }) => heardAt);
  const majorityHeardAt = highestValueAtQuorum(majoritySizeOf(heard.length), heard);
  if (raft.now - majorityHeardAt >= raft.options.electionTicksMin) {
    becomeFollower(raft, raft.term, undefined);
    return;
  }
  if (raft.now - role.heartbeatAt >= raft.options.heartbeatTicks) sendRaftHeartbeats(raft, role);
  if (raft.now - role.formerMembersProbedAt >= raft.options.electionTicksMin) sendTermProbesToFormerMembers(raft, role);
  if (isDiskUnresponsive(raft)) transferLeadershipOnDiskStall(raft, role);
}

/** One number for each voting member; `own` is the number of the leader itself. */
function votingMemberValues(
  raft: RaftState,
  role: LeaderRole,
  own: number,
  measure: (progress: FollowerProgress) => number,
): number[] {
  const membership = currentMembershipOf(raft);
  assert(membership !== undefined, 'a leader has a membership');
  return votingMembersOf(membership).map(({ id }) => {
    const progress = role.progress.get(id);
    return progress === undefined ? own : measure(progress);
  });
}

/** Does everything that follows from the recorded facts. */
export function runRaftLeaderDuties(raft: RaftState, role: LeaderRole): void {
  const isHeld = isMembershipAwaitingFsync(raft, role);
  if (!isHeld) advanceCommit(raft, role);
  acknowledgeProposals(raft, role);
  completeMembershipChange(raft, role);
  const releaseReads = () => {
    const rounds = votingMemberValues(raft, role, role.reads.round, ({ round }) => round);
    releaseConfirmedReads(raft, role, rounds, majoritySizeOf(rounds.length));
  };
  releaseReads();
  if (readIndexNeedsHeartbeatRound(role)) {
    sendRaftHeartbeats(raft, role);
    // A leader alone has its majority at once.
    releaseReads();
  }
  advanceLeadershipTransfer(raft, role);
  if (!isHeld) sendAppendEntriesToFollowers(raft, role);
  if (isRemoved(raft)) becomeFollower(raft, raft.term, undefined);
}

function advanceCommit(raft: RaftState, role: LeaderRole): void {
  const durable = votingMemberValues(raft, role, raft.log.persisted, ({ match }) => match);
  const index = asLogIndex(highestValueAtQuorum(majoritySizeOf(durable.length), durable));
  if (index <= raft.commit || termAtLogIndex(raft.log, index) !== raft.term) return;
  releaseBytes(raft, role, index);
  advanceCommitIndex(raft, index);
}

function releaseBytes(raft: RaftState, role: LeaderRole, commit: LogIndex): void {
  if (role.uncommittedBytes === 0) return;
  for (const { index, body } of logEntriesBetween(raft.log, offsetLogIndex(raft.commit, 1), commit)) {
    if (index > role.epochIndex && body.kind === 'data') role.uncommittedBytes -= body.data.length;
  }
}

/** A leader that removed itself leads until that is committed (thesis §4.2.2). */
function isRemoved(raft: RaftState): boolean {
  const logged = raft.memberships.at(-1);
  if (logged === undefined || logged.index > raft.commit) return false;
  return findRaftMember(logged.membership, raft.self)?.kind !== 'voter';
}
