/**
 * ReadIndex and leases in the Raft core: linearizable reads without writing to the log (thesis §6.4). raft.ts calls it for each
 * read request, on the leader and on followers.
 *
 * A read must see every write that was acknowledged before the read began. The leader records its commit index at that moment.
 * Then it makes sure that it still led: it asks all members, and waits until a majority has answered a round of heartbeats that
 * began after the read. The writes of any later leader are then later than the read.
 *
 *     read a ─► round 5 begins ─────────► majority answers 5 ─► a is ready
 *            read b, read c wait ───────► round 6 begins for both ─► …
 *
 * One round serves all reads that waited for it. A new leader first commits an entry of its own term: before that it does not
 * know how far earlier leaders committed.
 *
 * A lease saves the round. A majority that answered a round sent at tick t votes for no other candidate before t +
 * electionTicksMin on its own clocks. A leader that has tried to hand over told its successor to ignore this, so it has no lease
 * for the rest of its term.
 *
 * A follower asks the leader for an index, once for all waiting reads. It answers them when it has applied entries through that
 * index. The request carries the follower's term, and was sent after the reads began. So it proves as much as an answer to a
 * round, and no round is needed where the follower and the leader are a majority.
 */

import { highestValueAtQuorum, majoritySizeOf } from '../../../../core/replication/quorum.ts';
import type { NodeId } from '../../../../core/replication/replication-core.ts';
import type { ReadIndexRefusalReason } from './events.ts';
import { currentMembershipOf, isFencedByForcedMembership } from './log-changes.ts';
import type { LogIndex } from './log-entry.ts';
import { findRaftMember, votingMembersOf } from './membership.ts';
import { emitRaftNotice, sendRaftMessage } from './outbox.ts';
import type { FollowerRole, LeaderRole, RaftState } from './state.ts';

export type LinearizableReadMode = 'quorum' | 'lease';

type ReadOrigin =
  | { readonly kind: 'here'; readonly id: number }
  | { readonly kind: 'follower'; readonly node: NodeId; readonly request: number };

export interface LeaderReadIndexState {
  /** Reads from before the first commit of the term. */
  early: ReadOrigin[];
  waiting: { readonly origin: ReadOrigin; readonly index: LogIndex; readonly round: number }[];
  /** The last round of heartbeats that was sent. */
  round: number;
  confirmedRound: number;
  /** When the rounds after `confirmedRound` were sent. */
  sent: { readonly round: number; readonly at: number }[];
  leaseUntil: number;
  isLeaseForfeited: boolean;
}

export function createLeaderReadIndexState(): LeaderReadIndexState {
  return {
    early: [],
    waiting: [],
    round: 0,
    confirmedRound: 0,
    sent: [],
    leaseUntil: Number.NEGATIVE_INFINITY,
    isLeaseForfeited: false,
  };
}

interface WaitingRead {
  readonly id: number;
  readonly deadline: number;
}

interface RequestedRead extends WaitingRead {
  /** The first request that was sent after the read began. The answer to it, or to any later one, is new enough. */
  readonly since: number;
}

export interface FollowerReadIndexState {
  /** Reads for which no request was sent yet. */
  queued: WaitingRead[];
  /** Reads for which a request was sent, the latest one at `sentAt`. */
  requested:
    | { readonly request: number; readonly reads: readonly RequestedRead[]; readonly sentAt: number }
    | undefined;
}

export function createFollowerReadIndexState(): FollowerReadIndexState {
  return { queued: [], requested: undefined };
}

function hasLease(raft: RaftState, { reads }: LeaderRole): boolean {
  return raft.options.leaderChoice === 'elected' && !reads.isLeaseForfeited && raft.now < reads.leaseUntil;
}

export function startReadIndexOnLeader(raft: RaftState, role: LeaderRole, origin: ReadOrigin): void {
  const { reads } = role;
  if (raft.commit < role.epochIndex) reads.early.push(origin);
  else if (hasLease(raft, role)) respond(raft, origin, raft.commit, 'lease');
  else if (origin.kind === 'follower' && isMajorityWith(raft, origin.node))
    respond(raft, origin, raft.commit, 'quorum');
  else reads.waiting.push({ origin, index: raft.commit, round: reads.round + 1 });
}

/** A leader that is being removed is no voting member, and neither is a learner. */
function isMajorityWith(raft: RaftState, follower: NodeId): boolean {
  const all = votingMembersOf(currentMembershipOf(raft)!);
  return all.filter(({ id }) => id === raft.self || id === follower).length >= majoritySizeOf(all.length);
}

function respond(raft: RaftState, origin: ReadOrigin, index: LogIndex, by: LinearizableReadMode): void {
  if (origin.kind === 'here') emitRaftNotice(raft, { kind: 'read_ready', id: origin.id, index, by });
  else sendRaftMessage(raft, origin.node, { kind: 'read_index_response', request: origin.request, index, by });
}

/**
 * Answers the reads that heartbeat rounds have confirmed. `rounds` has the last round that each voting member answered, the
 * leader's own included.
 */
export function releaseConfirmedReads(
  raft: RaftState,
  role: LeaderRole,
  rounds: readonly number[],
  majority: number,
): void {
  const { reads } = role;
  if (raft.commit >= role.epochIndex && reads.early.length > 0) {
    const early = reads.early;
    reads.early = [];
    for (const origin of early) startReadIndexOnLeader(raft, role, origin);
  }
  const confirmed = highestValueAtQuorum(majority, rounds);
  if (confirmed <= reads.confirmedRound) return;
  reads.confirmedRound = confirmed;
  extendLease(raft, reads, confirmed);
  const ready = reads.waiting.filter((read) => read.round <= confirmed);
  reads.waiting = reads.waiting.filter((read) => read.round > confirmed);
  for (const { origin, index } of ready) respond(raft, origin, index, 'quorum');
}

function extendLease(raft: RaftState, reads: LeaderReadIndexState, confirmed: number): void {
  const sentAt = reads.sent.find((sent) => sent.round === confirmed)?.at;
  reads.sent = reads.sent.filter((sent) => sent.round > confirmed);
  if (sentAt !== undefined && raft.options.leaseTicks > 0) reads.leaseUntil = sentAt + raft.options.leaseTicks;
}

/** Whether reads wait for a round that has not begun, and no earlier round is still on its way. */
export function readIndexNeedsHeartbeatRound({ reads }: LeaderRole): boolean {
  const next = reads.waiting.at(-1)?.round;
  return next !== undefined && next > reads.round && reads.confirmedRound === reads.round;
}

export function refusePendingLeaderReads(raft: RaftState, { reads }: LeaderRole): void {
  const origins = [...reads.early, ...reads.waiting.map((read) => read.origin)];
  for (const origin of origins) {
    if (origin.kind === 'here')
      emitRaftNotice(raft, { kind: 'read_refused', id: origin.id, reason: 'leadership_lost' });
  }
}

export function startReadIndexOnFollower(raft: RaftState, role: FollowerRole, id: number): void {
  const membership = currentMembershipOf(raft);
  // A witness could learn which index is new enough, but it has no documents to read.
  if (membership !== undefined && findRaftMember(membership, raft.self)?.kind === 'witness') {
    emitRaftNotice(raft, { kind: 'read_refused', id, reason: 'witness' });
    return;
  }
  if (role.leader === undefined) {
    emitRaftNotice(raft, { kind: 'read_refused', id, reason: 'no_leader' });
    return;
  }
  // A forced membership went on without this replica. Its state does not count until it has fetched the group's.
  if (isFencedByForcedMembership(raft)) {
    emitRaftNotice(raft, { kind: 'read_refused', id, reason: 'no_leader' });
    return;
  }
  role.reads.queued.push({ id, deadline: raft.now + raft.options.readTicksMax });
  requestIndexIfIdle(raft, role);
}

function requestIndexIfIdle(raft: RaftState, role: FollowerRole): void {
  const { reads, leader } = role;
  if (leader === undefined || reads.requested !== undefined || reads.queued.length === 0) return;
  sendReadIndexRequest(raft, reads, leader);
}

function sendReadIndexRequest(raft: RaftState, reads: FollowerReadIndexState, leader: NodeId): void {
  const request = raft.nextReadRequest;
  raft.nextReadRequest += 1;
  const queued = reads.queued.map((read) => ({ ...read, since: request }));
  reads.requested = { request, reads: [...(reads.requested?.reads ?? []), ...queued], sentAt: raft.now };
  reads.queued = [];
  sendRaftMessage(raft, leader, { kind: 'read_index_request', request });
}

/**
 * If a leader answers slowly, there may be a later request already. Its answer to an earlier one still counts for the reads that
 * began before that one.
 */
export function receiveReadIndexResponse(
  raft: RaftState,
  role: FollowerRole,
  { request, index, by }: { readonly request: number; readonly index: LogIndex; readonly by: LinearizableReadMode },
): void {
  const { reads } = role;
  if (reads.requested === undefined || request > reads.requested.request) return;
  const { reads: requested, request: latest } = reads.requested;
  for (const { id, since } of requested)
    if (since <= request) emitRaftNotice(raft, { kind: 'read_ready', id, index, by });
  const left = requested.filter(({ since }) => since > request);
  reads.requested = request === latest || left.length === 0 ? undefined : { ...reads.requested, reads: left };
  requestIndexIfIdle(raft, role);
}

/** Asks again if a request or its answer was lost. Refuses reads that have waited too long. */
export function tickFollowerReads(raft: RaftState, role: FollowerRole): void {
  const { leader, reads } = role;
  const all = [...(reads.requested?.reads ?? []), ...reads.queued];
  if (all.length === 0) return;
  const isLate = ({ deadline }: WaitingRead) => raft.now >= deadline;
  refuse(raft, all.filter(isLate), 'timed_out');
  reads.queued = reads.queued.filter((read) => !isLate(read));
  if (reads.requested === undefined) return;
  const left = reads.requested.reads.filter((read) => !isLate(read));
  const isOverdue = raft.now - reads.requested.sentAt >= 2 * raft.options.heartbeatTicks;
  reads.requested = left.length === 0 ? undefined : { ...reads.requested, reads: left };
  if (left.length > 0 && isOverdue && leader !== undefined) sendReadIndexRequest(raft, reads, leader);
  else requestIndexIfIdle(raft, role);
}

export function refusePendingFollowerReads(raft: RaftState, { reads }: FollowerRole): void {
  refuse(raft, [...(reads.requested?.reads ?? []), ...reads.queued], 'no_leader');
}

function refuse(raft: RaftState, reads: readonly WaitingRead[], reason: ReadIndexRefusalReason): void {
  for (const { id } of reads) emitRaftNotice(raft, { kind: 'read_refused', id, reason });
}
