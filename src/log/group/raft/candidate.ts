/**
 * Standing for election, and voting.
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

import { tally } from '../../../replication/quorum.ts';
import type { NodeId } from '../../../replication/strategy.ts';
import { asTerm } from './entry.ts';
import type { PromotionOutcome, RaftRequest } from './events.ts';
import { becomeLeader } from './leader.ts';
import { isUpToDate, lastPosition } from './log.ts';
import { appendOwn, membershipOf } from './log-changes.ts';
import { electors, forced } from './membership.ts';
import type { CandidacyReason, PreVoteRequest, PreVoteResponse, VoteRequest, VoteResponse } from './messages.ts';
import { greet, notify, send, sendWhenDurable } from './outbox.ts';
import {
  becomeFollower,
  changeRole,
  enterTerm,
  isDiskSilent,
  isElectionDue,
  isLeaderAlive,
  mayLead,
  resetElectionTimer,
} from './roles.ts';
import type { CandidateRole, PreCandidateRole, Raft, Role } from './state.ts';

export function tickElection(raft: Raft): void {
  const { role } = raft;
  if (!isElectionDue(raft) || isForcing(role)) return;
  if (standsByItself(raft)) {
    askWhetherToStand(raft, 'timeout', undefined);
    return;
  }
  // After so long a silence, a replica that may not stand knows no leader either.
  if (role.kind !== 'follower' || role.leader !== undefined) becomeFollower(raft, raft.term, undefined);
  resetElectionTimer(raft);
  // A replica that stands learns from the answers whether the others have gone on. A replica that may not stand has to ask all
  // the same: otherwise a witness that a forced membership left behind would wait for its leader for ever.
  for (const id of otherElectors(raft)) greet(raft, id);
}

/** With an appointed leader only the one appointed last stands by itself, because it may have been away for a moment. */
function standsByItself(raft: Raft): boolean {
  if (!mayLead(raft) || isDiskSilent(raft)) return false;
  return raft.options.leaderChoice === 'elected' || raft.epochs.at(-1)?.leader === raft.self;
}

/**
 * The leader's process or machine seems gone, so there is no need to wait for its silence. This is only a hint: a pre-vote is won only if a
 * majority has no leader either. It is ignored with leases, which rely on the silence.
 */
export function leaderGone(raft: Raft, node: NodeId): void {
  const { options, role } = raft;
  if (role.kind !== 'follower' || role.leader !== node) return;
  if (options.leaseTicks > 0 || options.leaderChoice !== 'elected') return;
  becomeFollower(raft, raft.term, undefined);
  raft.leaderHeardAt = raft.now - options.electionTicksMin;
  raft.goneLeader = node;
  resetElectionTimer(raft);
  if (raft.electionTicks === 1 && standsByItself(raft)) askWhetherToStand(raft, 'timeout', undefined);
}

export function promote(raft: Raft, id: number): void {
  const obstacle = obstacleTo(raft);
  if (obstacle !== undefined) notify(raft, { kind: 'promotion_ended', id, outcome: obstacle });
  else askWhetherToStand(raft, raft.options.leaderChoice === 'appointed' ? 'appointment' : 'timeout', id);
}

function obstacleTo(raft: Raft): PromotionOutcome | undefined {
  if (raft.role.kind === 'leader') return 'already_leader';
  if (isForcing(raft.role)) return 'not_elected';
  if (!mayLead(raft)) return 'no_voter';
  // Leases rely on the silence of this replica, too. If it is the only elector, there is no other leader with a lease.
  if (raft.options.leaderChoice !== 'elected' || otherElectors(raft).length === 0) return undefined;
  return isLeaderAlive(raft) ? 'leader_alive' : undefined;
}

function askWhetherToStand(raft: Raft, reason: PreCandidateRole['reason'], promotion: number | undefined): void {
  resetElectionTimer(raft);
  changeRole(raft, { kind: 'pre_candidate', answers: new Map(), reason, promotion });
  const last = lastPosition(raft.log);
  for (const id of otherElectors(raft)) send(raft, id, { kind: 'pre_vote_request', last, reason });
}

/** Stands in the next term. The pre-vote was won, or is not needed. */
function stand(raft: Raft, reason: CandidacyReason, promotion: number | undefined): void {
  enterTerm(raft, asTerm(raft.term + 1), raft.self);
  becomeCandidate(raft, reason, promotion);
  const last = lastPosition(raft.log);
  for (const id of otherElectors(raft)) sendWhenDurable(raft, id, { kind: 'vote_request', last, reason });
}

function becomeCandidate(raft: Raft, reason: CandidateRole['reason'], promotion: number | undefined): void {
  resetElectionTimer(raft);
  // The write at the end of this step has the vote in it.
  const ownVoteTicket = raft.outbox.issued + 1;
  changeRole(raft, { kind: 'candidate', answers: new Map(), ownVoteTicket, reason, promotion });
}

/**
 * Makes this replica the leader without an election: see `force` in events.ts. Term, lineage and membership reach the disk
 * together, before it leads. Until then it sends and hears nothing. Every message carries the lineage: if a crash took back one
 * that was sent already, the others would be fenced out and have no leader.
 */
export function force(raft: Raft, request: ForceRequest): void {
  const { id, term, members } = request;
  const isVoter = members.some((member) => member.id === raft.self && member.kind === 'voter');
  if (!isVoter || term <= raft.term || term <= raft.lineage || awaitsEpoch(raft)) {
    notify(raft, { kind: 'promotion_ended', id, outcome: isVoter ? 'not_elected' : 'no_voter' });
    return;
  }
  becomeFollower(raft, raft.term, undefined);
  enterTerm(raft, term, raft.self);
  raft.lineage = term;
  const membership = forced(membershipOf(raft), { members, lineage: term });
  appendOwn(raft, { kind: 'membership', membership });
  becomeCandidate(raft, 'force', id);
}

/**
 * Whether a membership was forced and no leader has begun an epoch under it yet. Another forced membership right after it would
 * hide the place where the logs parted from members that come back (follower.ts). The members of the first one can still stand
 * for election.
 */
function awaitsEpoch(raft: Raft): boolean {
  return (raft.epochs.at(-1)?.term ?? 0) < (membershipOf(raft)?.lineage ?? 0);
}

/** Whether a forced membership is on its way to the disk. */
export function isForcing(role: Role): boolean {
  return role.kind === 'candidate' && role.reason === 'force';
}

type ForceRequest = Extract<RaftRequest, { kind: 'force' }>;

function otherElectors(raft: Raft): NodeId[] {
  const membership = membershipOf(raft);
  if (membership === undefined) return [];
  return electors(membership).flatMap(({ id }) => (id === raft.self ? [] : [id]));
}

export function receivePreVoteRequest(raft: Raft, from: NodeId, request: PreVoteRequest): void {
  const mayVote = !isDeafTo(raft, request) && hasVoice(raft) && !isDiskSilent(raft);
  const granted = mayVote && isUpToDate(request.last, lastPosition(raft.log));
  send(raft, from, { kind: 'pre_vote_response', standingFor: asTerm(request.term + 1), granted });
  if (granted && raft.goneLeader !== undefined && from < raft.self) giveWay(raft);
}

/** Leaves the election to a replica whose turn came first. On a slow line the turns overlap, and two would split the votes. */
function giveWay(raft: Raft): void {
  if ('promotion' in raft.role && raft.role.promotion !== undefined) return;
  raft.goneLeader = undefined;
  becomeFollower(raft, raft.term, undefined);
  resetElectionTimer(raft);
}

/** Whether a leader was heard lately, and the candidate has no permission to stand against it. */
export function isDeafTo(raft: Raft, { reason }: PreVoteRequest | VoteRequest): boolean {
  if (reason === 'transfer') return false;
  if (reason === 'appointment' && raft.options.leaderChoice === 'appointed') return false;
  return isLeaderAlive(raft);
}

/**
 * Whether this replica may vote. A member votes for candidates of its own lineage, even before it has the forced membership: it
 * may be one of the members with which the forced leader goes on. The candidate has that membership, so its log is the newer one,
 * and it counts only the votes of its members. A replica that knows no membership has an empty disk, and no vote.
 */
function hasVoice(raft: Raft): boolean {
  return membershipOf(raft) !== undefined;
}

/** This replica is in the term of the request by now. */
export function receiveVoteRequest(raft: Raft, from: NodeId, { last }: VoteRequest): void {
  const isFree = raft.vote === undefined || raft.vote === from;
  // The logs are compared even if the vote was given before: the candidate may have lost entries since.
  const granted = isFree && hasVoice(raft) && isUpToDate(last, lastPosition(raft.log));
  if (!granted) {
    send(raft, from, { kind: 'vote_response', granted: false });
    return;
  }
  if (raft.vote === undefined) {
    raft.vote = from;
    raft.outbox.unsaved.hardState = true;
  }
  resetElectionTimer(raft);
  sendWhenDurable(raft, from, { kind: 'vote_response', granted: true });
}

export function receivePreVoteResponse(raft: Raft, from: NodeId, response: PreVoteResponse): void {
  if (raft.role.kind !== 'pre_candidate' || response.standingFor !== raft.term + 1) return;
  raft.role.answers.set(from, response.granted);
}

export function receiveVoteResponse(raft: Raft, from: NodeId, { granted }: VoteResponse): void {
  if (raft.role.kind === 'candidate') raft.role.answers.set(from, granted);
}

/** Acts on the answers that have come so far. */
export function evaluatePreCandidate(raft: Raft, role: PreCandidateRole): void {
  const { promotion, reason } = role;
  switch (tally(votesOf(raft, role.answers, true))) {
    case 'won':
      stand(raft, reason, promotion);
      return;
    case 'lost':
      becomeFollower(raft, raft.term, undefined);
      return;
    case 'open':
      return;
  }
}

export function evaluateCandidate(raft: Raft, role: CandidateRole): void {
  const isOwnVoteDurable = raft.outbox.persisted >= role.ownVoteTicket;
  if (role.reason === 'force') {
    if (isOwnVoteDurable) becomeLeader(raft);
    return;
  }
  switch (tally(votesOf(raft, role.answers, isOwnVoteDurable ? true : undefined))) {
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

function votesOf(raft: Raft, answers: ReadonlyMap<NodeId, boolean>, own: true | undefined): (boolean | undefined)[] {
  const membership = membershipOf(raft);
  const ids = membership === undefined ? [] : electors(membership);
  return ids.map(({ id }) => (id === raft.self ? own : answers.get(id)));
}

/** The leader wants this replica to take over (thesis §3.10). */
export function receiveTimeoutNow(raft: Raft): void {
  if (!mayLead(raft) || isDiskSilent(raft) || raft.role.kind === 'leader') return;
  stand(raft, 'transfer', 'promotion' in raft.role ? raft.role.promotion : undefined);
}
