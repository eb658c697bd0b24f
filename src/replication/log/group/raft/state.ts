/** The options and mutable state of the Raft core. Only the core changes the state, within a step; its group reads it. */

import type { NodeId } from '../../../../core/replication/replication-core.ts';
import type { AckPolicyWithTimeout, LogDurabilityState } from './ack-policy.ts';
import type { RaftEffect, RaftRoleName, SnapshotDeltaOrFull } from './events.ts';
import type { InMemoryRaftLog } from './in-memory-log.ts';
import type { LeaderEpoch, LogIndex, LogPosition, RaftTerm } from './log-entry.ts';
import type { LoggedMembership } from './membership.ts';
import type { CandidacyReason } from './messages.ts';
import type { RaftOutbox } from './outbox.ts';
import type { FollowerProgress } from './progress.ts';
import type { FollowerReadIndexState, LeaderReadIndexState } from './read-index.ts';

export interface RaftOptions {
  /**
   * `elected`: a replica that misses the leader stands. `appointed`: only the leader of the latest epoch stands by itself;
   * another one does when it is told to `promote`. Equal on all replicas of a group.
   */
  readonly leaderChoice: 'elected' | 'appointed';
  readonly heartbeatTicks: number;
  /** A replica stands after a silence drawn from this range; must be several heartbeats. */
  readonly electionTicksMin: number;
  /** The end of that range, which is not included. */
  readonly electionTicksMax: number;
  /**
   * For how long after a confirmed heartbeat round a leader answers reads without asking again; 0: never. This assumes that no
   * follower counts `electionTicksMin` while a leader counts this many ticks. Only with elected leaders.
   */
  readonly leaseTicks: number;
  /** The most bytes of one append. At least one entry goes, whatever its size. */
  readonly appendBytesMax: number;
  /** The most appends on their way to one follower. */
  readonly inflightAppendsMax: number;
  readonly inflightBytesMax: number;
  /** Proposals beyond this much uncommitted data are rejected. */
  readonly uncommittedBytesMax: number;
  /** A learner at most this many entries behind may become a voter. */
  readonly promotionLagEntriesMax: number;
  /** If a follower has not finished fetching a snapshot after so long, it is offered one again. */
  readonly stateTransferTicksMax: number;
  /**
   * A disk that is silent for so long counts as dead. Its replica hands leadership over, and neither stands nor votes. This is
   * longer than a busy disk takes to sync a large batch, because an election costs more than a wait.
   */
  readonly diskSilenceTicksMax: number;
  /** A follower refuses a read if the leader gives no index in this time. */
  readonly readTicksMax: number;
}

/** For ticks of 25 ms: heartbeats every 50 ms, elections after 300 to 600 ms of silence. */
export const raftDefaults: RaftOptions = {
  leaderChoice: 'elected',
  heartbeatTicks: 2,
  electionTicksMin: 12,
  electionTicksMax: 24,
  leaseTicks: 0,
  appendBytesMax: 1_000_000,
  inflightAppendsMax: 64,
  inflightBytesMax: 16_000_000,
  uncommittedBytesMax: 64_000_000,
  promotionLagEntriesMax: 1_000,
  stateTransferTicksMax: 400,
  diskSilenceTicksMax: 100,
  readTicksMax: 80,
};

/** The ticks between two heartbeats of an idle group: see `idleTicks` in driver.ts. */
export function idleHeartbeatTicksOf({ electionTicksMin }: RaftOptions): number {
  return Math.max(1, Math.floor(electionTicksMin / 4));
}

interface RequestedSnapshot {
  readonly from: NodeId;
  readonly atTick: number;
  readonly scope: SnapshotDeltaOrFull;
}

export interface FollowerRole {
  readonly kind: 'follower';
  /** Undefined until a leader was heard in this term. */
  leader: NodeId | undefined;
  /** Whether this leader has found where the two logs agree, or that this replica needs a snapshot. */
  isLogCompared: boolean;
  readonly reads: FollowerReadIndexState;
}

export interface PreCandidateRole {
  readonly kind: 'pre_candidate';
  readonly answers: Map<NodeId, boolean>;
  readonly reason: 'timeout' | 'appointment';
  readonly promotion: number | undefined;
}

export interface CandidateRole {
  readonly kind: 'candidate';
  readonly answers: Map<NodeId, boolean>;
  /** The candidate's own vote counts when this ticket is durable. */
  readonly ownVoteTicket: number;
  /** `force`: no other votes are needed. */
  readonly reason: CandidacyReason | 'force';
  /** Id of the request to stand, if there was one. */
  readonly promotion: number | undefined;
}

/** A proposal whose client has no answer yet. */
export interface PendingProposalAck {
  readonly id: number;
  readonly position: LogPosition;
  readonly rule: AckPolicyWithTimeout;
  /** Tick at which the rule's timeout ends; Infinity with `block`. */
  readonly deadline: number;
}

/** A proposal from the time when this replica led. */
export interface FormerLeaderPendingAck extends PendingProposalAck {
  /** How far each member had the log when this replica stopped leading. */
  readonly durability: LogDurabilityState;
  readonly lineage: RaftTerm;
}

export interface LeadershipTransferState {
  /** Undefined: the leader began the transfer by itself. */
  readonly id: number | undefined;
  readonly to: NodeId;
  readonly deadline: number;
  /** The target was told to stand. */
  readonly isTimeoutNowSent: boolean;
}

export interface LeaderRole {
  readonly kind: 'leader';
  /** The progress of every other member. */
  readonly progress: Map<NodeId, FollowerProgress>;
  /** Index of the entry that began this term. */
  readonly epochIndex: LogIndex;
  pending: PendingProposalAck[];
  uncommittedBytes: number;
  heartbeatAt: number;
  /** When the leader last spoke to the members that were left behind. */
  formerMembersProbedAt: number;
  readonly reads: LeaderReadIndexState;
  transfer: LeadershipTransferState | undefined;
  /** A membership change under way: the client's id, the entry's index, and whether two members get their votes. */
  change: { readonly id: number; readonly index: LogIndex; readonly isPaired: boolean } | undefined;
}

export type RaftRoleState = FollowerRole | PreCandidateRole | CandidateRole | LeaderRole;

export interface NotifiedRaftState {
  readonly role: RaftRoleName;
  readonly term: RaftTerm | undefined;
  readonly leader: NodeId | undefined;
  readonly membership: LoggedMembership | undefined;
  readonly isFencedOut: boolean;
}

export interface RaftState {
  readonly self: NodeId;
  readonly options: RaftOptions;
  term: RaftTerm;
  vote: NodeId | undefined;
  lineage: RaftTerm;
  readonly log: InMemoryRaftLog;
  /** Whether the log still has all entries that were at its end when this replica started. */
  isTailUncutSinceStart: boolean;
  /** The term in which this replica led as the only voting member, while every majority since needed it. A restart clears it. */
  soleVoterTerm: RaftTerm | undefined;
  /** Read from the log, oldest first. */
  epochs: LeaderEpoch[];
  /** Read from the log, oldest first; the last is in force. Empty: not taken into a group yet. */
  memberships: LoggedMembership[];
  commit: LogIndex;
  role: RaftRoleState;
  /** Proposals from the time when this replica led, as long as their outcome is not known. */
  formerLeaderAcks: FormerLeaderPendingAck[];
  now: number;
  random: number;
  /** For how many ticks the disk has not answered a write. */
  diskSilence: number;
  /** The silence after which this replica stands, drawn anew for every wait. */
  electionTicks: number;
  electionTimerStart: number;
  /** The leader whose process has ended, until there is another one. Replicas that may stand then do so in turn. */
  goneLeader: NodeId | undefined;
  /** When a leader was last heard; votes are withheld for `electionTicksMin` after it. */
  leaderHeardAt: number;
  /** The snapshot that was asked for and has not come yet. It is asked for only once. */
  requestedSnapshot: RequestedSnapshot | undefined;
  /** Begins at a random number after a restart, so that an old answer does not pass for the answer to a new request. */
  nextReadRequest: number;
  readonly outbox: RaftOutbox;
  /** The facts that the node around the core was told last, so that it is told only changes. */
  announced: NotifiedRaftState;
  /** Effects of the step under way. */
  effects: RaftEffect[];
}
