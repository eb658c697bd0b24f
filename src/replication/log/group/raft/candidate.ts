/**
 * Leader election in the Raft core: pre-vote, candidacy, voting, and forced leadership. raft.ts calls it on ticks and requests,
 * and receive.ts for the messages of an election.
 *
 *     silence ─► pre-candidate ─ "would you?" ─► candidate (term + 1, votes for itself) ─► leader
 *                      └── no majority would: nothing happened, nobody's term rose (thesis §9.6)
 *
 * A vote is a promise to vote for no other candidate in this term, so it is durable before it is given. This holds for the
 * candidate's vote for itself, too, and it asks for other votes only after that. Otherwise a candidate that forgot the end of its
 * log could collect votes that were given to the longer one.
 *
 * A replica that has heard a leader lately refuses its vote, and does not even take over the term (thesis §4.2.3). The exceptions
 * are elections that the leader itself wants, or an operator of a group with an appointed leader.
 */

import { tallyVotes } from '../../../../core/replication/quorum.ts';
import type { NodeId } from '../../../../core/replication/replication-core.ts';
import type { LocalRaftRequest, RequestedElectionOutcome } from './events.ts';
import { isCandidateLogUpToDate, lastLogPosition } from './in-memory-log.ts';
import { becomeLeader } from './leader.ts';
import { appendEntryInCurrentTerm, currentMembershipOf } from './log-changes.ts';
import { asRaftTerm } from './log-entry.ts';
import { buildForcedMembership, votingMembersOf } from './membership.ts';
import type { CandidacyReason, PreVoteRequest, PreVoteResponse, VoteRequest, VoteResponse } from './messages.ts';
import { emitRaftNotice, sendRaftMessage, sendRaftMessageWhenDurable, sendTermProbe } from './outbox.ts';
import {
  becomeFollower,
  changeRaftRole,
  enterNewTerm,
  isDiskUnresponsive,
  isElectionDue,
  isEligibleToLead,
  isLeaderAlive,
  resetElectionTimer,
} from './roles.ts';
import type { CandidateRole, PreCandidateRole, RaftRoleState, RaftState } from './state.ts';

export function tickElectionTimer(raft: RaftState): void {
  const { role } = raft;
  if (!isElectionDue(raft) || isForcingLeadership(role)) return;
  if (campaignsByItself(raft)) {
    startPreVote(raft, 'timeout', undefined);
    return;
  }
  // After so long a silence, a replica that may not stand knows no leader either.
  if (role.kind !== 'follower' || role.leader !== undefined) becomeFollower(raft, raft.term, undefined);
  resetElectionTimer(raft);
  // A replica that stands learns from the answers whether the others have gone on. A replica that may not stand has to ask all
  // the same: otherwise a witness that a forced membership left behind would wait for its leader for ever.
  for (const id of otherVotingMembers(raft)) sendTermProbe(raft, id);
}

/** With an appointed leader only the one appointed last stands by itself, because it may have been away for a moment. */
function campaignsByItself(raft: RaftState): boolean {
  if (!isEligibleToLead(raft) || isDiskUnresponsive(raft)) return false;
  return raft.options.leaderChoice === 'elected' || raft.epochs.at(-1)?.leader === raft.self;
}

/**
 * The leader's process or machine seems gone, so there is no need to wait for its silence. This is only a hint: a pre-vote is won only if a
 * majority has no leader either. It is ignored with leases, which rely on the silence.
 */
export function handleLeaderReportedDown(raft: RaftState, node: NodeId): void {
  const { options, role } = raft;
  if (role.kind !== 'follower' || role.leader !== node) return;
  if (options.leaseTicks > 0 || options.leaderChoice !== 'elected') return;
  becomeFollower(raft, raft.term, undefined);
  raft.leaderHeardAt = raft.now - options.electionTicksMin;
  raft.goneLeader = node;
  resetElectionTimer(raft);
  if (raft.electionTicks === 1 && campaignsByItself(raft)) startPreVote(raft, 'timeout', undefined);
}

export function startRequestedElection(raft: RaftState, id: number): void {
  const blocker = promotionBlockerOf(raft);
  if (blocker !== undefined) emitRaftNotice(raft, { kind: 'promotion_ended', id, outcome: blocker });
  else startPreVote(raft, raft.options.leaderChoice === 'appointed' ? 'appointment' : 'timeout', id);
}

function promotionBlockerOf(raft: RaftState): RequestedElectionOutcome | undefined {
  if (raft.role.kind === 'leader') return 'already_leader';
  if (isForcingLeadership(raft.role)) return 'not_elected';
  if (!isEligibleToLead(raft)) return 'no_voter';
  // Leases rely on the silence of this replica, too. If it is the only voting member, there is no other leader with a lease.
  if (raft.options.leaderChoice !== 'elected' || otherVotingMembers(raft).length === 0) return undefined;
  return isLeaderAlive(raft) ? 'leader_alive' : undefined;
}

function startPreVote(raft: RaftState, reason: PreCandidateRole['reason'], promotion: number | undefined): void {
  resetElectionTimer(raft);
  changeRaftRole(raft, { kind: 'pre_candidate', answers: new Map(), reason, promotion });
  const last = lastLogPosition(raft.log);
  for (const id of otherVotingMembers(raft)) sendRaftMessage(raft, id, { kind: 'pre_vote_request', last, reason });
}

/** Stands in the next term. The pre-vote was won, or is not needed. */
function startElection(raft: RaftState, reason: CandidacyReason, promotion: number | undefined): void {
  enterNewTerm(raft, asRaftTerm(raft.term + 1), raft.self);
  becomeCandidate(raft, reason, promotion);
  const last = lastLogPosition(raft.log);
  for (const id of otherVotingMembers(raft))
    sendRaftMessageWhenDurable(raft, id, { kind: 'vote_request', last, reason });
}

function becomeCandidate(raft: RaftState, reason: CandidateRole['reason'], promotion: number | undefined): void {
  resetElectionTimer(raft);
  // The write at the end of this step has the vote in it.
  const ownVoteTicket = raft.outbox.issued + 1;
  changeRaftRole(raft, { kind: 'candidate', answers: new Map(), ownVoteTicket, reason, promotion });
}

/**
 * Makes this replica the leader without an election: see the request `force` in events.ts. Term, lineage and membership reach the
 * disk together, before it leads. Until then it sends and hears nothing. Every message carries the lineage: if a crash took back
 * one that was sent already, the others would be fenced out and have no leader.
 */
export function forceLeadership(raft: RaftState, request: ForceRequest): void {
  const { id, term, members } = request;
  const isVoter = members.some((member) => member.id === raft.self && member.kind === 'voter');
  if (!isVoter || term <= raft.term || term <= raft.lineage || awaitsEpoch(raft)) {
    emitRaftNotice(raft, { kind: 'promotion_ended', id, outcome: isVoter ? 'not_elected' : 'no_voter' });
    return;
  }
  becomeFollower(raft, raft.term, undefined);
  enterNewTerm(raft, term, raft.self);
  raft.lineage = term;
  const membership = buildForcedMembership(currentMembershipOf(raft), { members, lineage: term });
  appendEntryInCurrentTerm(raft, { kind: 'membership', membership });
  becomeCandidate(raft, 'force', id);
}

/**
 * Whether a membership was forced and no leader has begun an epoch under it yet. Another forced membership right after it would
 * hide the index at which the logs parted from members that come back (follower.ts). The members of the first one can still stand
 * for election.
 */
function awaitsEpoch(raft: RaftState): boolean {
  return (raft.epochs.at(-1)?.term ?? 0) < (currentMembershipOf(raft)?.lineage ?? 0);
}

/** Whether a forced membership is on its way to the disk. */
export function isForcingLeadership(role: RaftRoleState): boolean {
  return role.kind === 'candidate' && role.reason === 'force';
}

type ForceRequest = Extract<LocalRaftRequest, { kind: 'force' }>;

function otherVotingMembers(raft: RaftState): NodeId[] {
  const membership = currentMembershipOf(raft);
  if (membership === undefined) return [];
  return votingMembersOf(membership).flatMap(({ id }) => (id === raft.self ? [] : [id]));
}

export function receivePreVoteRequest(raft: RaftState, from: NodeId, request: PreVoteRequest): void {
  const mayVote = !refusesVoteWhileLeaderAlive(raft, request) && isAbleToVote(raft) && !isDiskUnresponsive(raft);
  const granted = mayVote && isCandidateLogUpToDate(request.last, lastLogPosition(raft.log));
  sendRaftMessage(raft, from, { kind: 'pre_vote_response', standingFor: asRaftTerm(request.term + 1), granted });
  if (granted && raft.goneLeader !== undefined && from < raft.self) yieldElection(raft);
}

/** Leaves the election to a replica of lower rank. On a slow line both stand at once, and would split the votes. */
function yieldElection(raft: RaftState): void {
  if ('promotion' in raft.role && raft.role.promotion !== undefined) return;
  raft.goneLeader = undefined;
  becomeFollower(raft, raft.term, undefined);
  resetElectionTimer(raft);
}

/** Whether a leader was heard lately, and the candidate has no permission to stand against it. */
export function refusesVoteWhileLeaderAlive(raft: RaftState, { reason }: PreVoteRequest | VoteRequest): boolean {
  if (reason === 'transfer') return false;
  if (reason === 'appointment' && raft.options.leaderChoice === 'appointed') return false;
  return isLeaderAlive(raft);
}

/**
 * Whether this replica may vote. A member votes for candidates of its own lineage, even before it has the forced membership: it
 * may be one of the members with which the forced leader goes on. The candidate has that membership, so its log is the newer one,
 * and it counts only the votes of its members. A replica that knows no membership has an empty disk, and no vote.
 */
function isAbleToVote(raft: RaftState): boolean {
  return currentMembershipOf(raft) !== undefined;
}

/** This replica is in the term of the request by now. */
export function receiveVoteRequest(raft: RaftState, from: NodeId, { last }: VoteRequest): void {
  const isFree = raft.vote === undefined || raft.vote === from;
  // The logs are compared even if the vote was given before: the candidate may have lost entries since.
  const granted = isFree && isAbleToVote(raft) && isCandidateLogUpToDate(last, lastLogPosition(raft.log));
  if (!granted) {
    sendRaftMessage(raft, from, { kind: 'vote_response', granted: false });
    return;
  }
  if (raft.vote === undefined) {
    raft.vote = from;
    raft.outbox.unsaved.hardState = true;
  }
  resetElectionTimer(raft);
  sendRaftMessageWhenDurable(raft, from, { kind: 'vote_response', granted: true });
}

export function receivePreVoteResponse(raft: RaftState, from: NodeId, response: PreVoteResponse): void {
  if (raft.role.kind !== 'pre_candidate' || response.standingFor !== raft.term + 1) return;
  raft.role.answers.set(from, response.granted);
}

export function receiveVoteResponse(raft: RaftState, from: NodeId, { granted }: VoteResponse): void {
  if (raft.role.kind === 'candidate') raft.role.answers.set(from, granted);
}

/** Acts on the answers that have come so far. */
export function evaluatePreVotes(raft: RaftState, role: PreCandidateRole): void {
  const { promotion, reason } = role;
  switch (tallyVotes(votesOf(raft, role.answers, true))) {
    case 'won':
      startElection(raft, reason, promotion);
      return;
    case 'lost':
      becomeFollower(raft, raft.term, undefined);
      return;
    case 'open':
      return;
  }
}

export function evaluateElectionVotes(raft: RaftState, role: CandidateRole): void {
  const isOwnVoteDurable = raft.outbox.persisted >= role.ownVoteTicket;
  if (role.reason === 'force') {
    if (isOwnVoteDurable) becomeLeader(raft);
    return;
  }
  switch (tallyVotes(votesOf(raft, role.answers, isOwnVoteDurable ? true : undefined))) {
    case 'won':
      becomeLeader(raft);
      return;
    case 'lost':
      becomeFollower(raft, raft.term, undefined);
      return;
    case 'open':
      return;
  }
}

function votesOf(
  raft: RaftState,
  answers: ReadonlyMap<NodeId, boolean>,
  own: true | undefined,
): (boolean | undefined)[] {
  const membership = currentMembershipOf(raft);
  const ids = membership === undefined ? [] : votingMembersOf(membership);
  return ids.map(({ id }) => (id === raft.self ? own : answers.get(id)));
}

/** The leader wants this replica to take over (thesis §3.10). */
export function receiveTimeoutNow(raft: RaftState): void {
  if (!isEligibleToLead(raft) || isDiskUnresponsive(raft) || raft.role.kind === 'leader') return;
  startElection(raft, 'transfer', 'promotion' in raft.role ? raft.role.promotion : undefined);
}
