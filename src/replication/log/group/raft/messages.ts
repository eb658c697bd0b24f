/**
 * The types of the messages that Raft cores exchange: votes, appends, heartbeats, snapshot offers and read indexes. receive.ts
 * dispatches them. Every message carries the sender's term and lineage. If the sender is behind in either, its requests are
 * answered by `fenced`, and its other messages are ignored.
 */

import type { LogIndex, LogPosition, RaftLogEntry, RaftSnapshotMetadata, RaftTerm } from './log-entry.ts';

interface MessageHeader {
  /** The sender's current term. */
  readonly term: RaftTerm;
  /** The sender's lineage; see RaftMembership in log-entry.ts. */
  readonly lineage: RaftTerm;
}

/** Would you vote for me in the term after mine? Promises nothing and changes nothing (thesis §9.6). */
export interface PreVoteRequest extends MessageHeader {
  readonly kind: 'pre_vote_request';
  readonly last: LogPosition;
  readonly reason: CandidacyReason;
}

export interface PreVoteResponse extends MessageHeader {
  readonly kind: 'pre_vote_response';
  /** The term that was asked for. */
  readonly standingFor: RaftTerm;
  readonly granted: boolean;
}

/**
 * - `timeout`: no leader was heard; voters that still hear one refuse (thesis §4.2.3).
 * - `transfer`: the leader itself asked the candidate to stand (thesis §3.10).
 * - `appointment`: an operator asked the candidate to stand, in a group whose leader is appointed.
 */
export type CandidacyReason = 'timeout' | 'transfer' | 'appointment';

export interface VoteRequest extends MessageHeader {
  readonly kind: 'vote_request';
  readonly last: LogPosition;
  readonly reason: CandidacyReason;
}

export interface VoteResponse extends MessageHeader {
  readonly kind: 'vote_response';
  readonly granted: boolean;
}

export interface AppendEntriesRequest extends MessageHeader {
  readonly kind: 'append_request';
  /** The position right before the first entry. */
  readonly previous: LogPosition;
  readonly entries: readonly RaftLogEntry[];
  readonly commit: LogIndex;
}

/** Sent once the follower's log is durable through `match`, and equal to the leader's up to there. */
export interface AppendEntriesAccepted extends MessageHeader {
  readonly kind: 'append_accepted';
  readonly match: LogIndex;
}

export interface AppendEntriesRejected extends MessageHeader {
  readonly kind: 'append_rejected';
  /** `previous.index` of the request. */
  readonly previousIndex: LogIndex;
  /** The last position at which the logs may still agree, by their terms. It saves the leader from trying entry after entry. */
  readonly hint: LogPosition;
}

/** Shows that the leader lives. Linearizable reads also use it to ask whether this replica still leads (thesis §6.4). */
export interface RaftHeartbeatRequest extends MessageHeader {
  readonly kind: 'heartbeat_request';
  /** Never higher than the entries that the receiver is known to hold. */
  readonly commit: LogIndex;
  /** 0: no answer is wanted. The message only tells an idle member what is committed. */
  readonly round: number;
}

export interface RaftHeartbeatResponse extends MessageHeader {
  readonly kind: 'heartbeat_response';
  readonly round: number;
}

/** The receiver is too far behind for the log: it should fetch a snapshot that includes `point`. */
export interface SnapshotOfferMessage extends MessageHeader {
  readonly kind: 'state_offer';
  readonly point: RaftSnapshotMetadata;
}

/** A follower asks how far it must have applied to answer its reads. The answer has the same `request`. */
export interface ReadIndexRequest extends MessageHeader {
  readonly kind: 'read_index_request';
  readonly request: number;
}

export interface ReadIndexResponse extends MessageHeader {
  readonly kind: 'read_index_response';
  readonly request: number;
  readonly index: LogIndex;
  /** How the leader made sure that it still leads. */
  readonly by: 'quorum' | 'lease';
}

/** Stand for election at once (thesis §3.10). */
export interface TimeoutNowMessage extends MessageHeader {
  readonly kind: 'timeout_now';
}

/** Answers a message from an old term or lineage. Its header has the present ones. */
export interface StaleTermResponse extends MessageHeader {
  readonly kind: 'fenced';
}

export type RaftMessage =
  | PreVoteRequest
  | PreVoteResponse
  | VoteRequest
  | VoteResponse
  | AppendEntriesRequest
  | AppendEntriesAccepted
  | AppendEntriesRejected
  | RaftHeartbeatRequest
  | RaftHeartbeatResponse
  | SnapshotOfferMessage
  | ReadIndexRequest
  | ReadIndexResponse
  | TimeoutNowMessage
  | StaleTermResponse;
