/** Checks the term and lineage of each message that reaches the Raft core, and dispatches it to a role. `stepRaft` calls it. */

import type { NodeId } from '../../../../core/replication/replication-core.ts';
import {
  isForcingLeadership,
  receivePreVoteRequest,
  receivePreVoteResponse,
  receiveTimeoutNow,
  receiveVoteRequest,
  receiveVoteResponse,
  refusesVoteWhileLeaderAlive,
} from './candidate.ts';
import { receiveAppendEntries, receiveLeaderHeartbeat, receiveSnapshotOffer } from './follower.ts';
import type { RaftTerm } from './log-entry.ts';
import type {
  AppendEntriesAccepted,
  AppendEntriesRejected,
  RaftHeartbeatResponse,
  RaftMessage,
  ReadIndexRequest,
} from './messages.ts';
import { dropHeldRaftMessages, sendRaftMessage } from './outbox.ts';
import { receiveReadIndexResponse, startReadIndexOnLeader } from './read-index.ts';
import {
  receiveAppendEntriesAccepted,
  receiveAppendEntriesRejected,
  receiveHeartbeatResponse,
  recordFollowerContact,
} from './replicate.ts';
import { becomeFollower } from './roles.ts';
import type { RaftState } from './state.ts';

/** Compares the lineage first, and then the term: terms count only among replicas that agree on the members of the group. */
export function receiveRaftMessage(raft: RaftState, from: NodeId, message: RaftMessage): void {
  if (isForcingLeadership(raft.role)) return;
  if (message.lineage > raft.lineage) enterLineage(raft, message.lineage);
  // A pre-vote changes no term. The replica that gives it may be in a lower one, and the answer names the term that it is for.
  const isOfLowerTerm = message.term < raft.term && message.kind !== 'pre_vote_response';
  const isBehind = message.lineage < raft.lineage || isOfLowerTerm;
  if (isBehind) {
    if (expectsResponse(message)) sendRaftMessage(raft, from, { kind: 'fenced' });
    return;
  }
  if (message.term > raft.term) {
    if (message.kind === 'vote_request' && refusesVoteWhileLeaderAlive(raft, message)) return;
    // A request for a pre-vote must not change the term yet (thesis §9.6).
    if (message.kind !== 'pre_vote_request') becomeFollower(raft, message.term, undefined);
  }
  dispatch(raft, from, message);
}

/** Others went on under a forced membership, so this replica loses its role and its promises. */
function enterLineage(raft: RaftState, lineage: RaftTerm): void {
  raft.lineage = lineage;
  raft.outbox.unsaved.hardState = true;
  dropHeldRaftMessages(raft.outbox);
  becomeFollower(raft, raft.term, undefined);
}

function expectsResponse({ kind }: RaftMessage): boolean {
  switch (kind) {
    case 'pre_vote_request':
    case 'vote_request':
    case 'append_request':
    case 'heartbeat_request':
    case 'state_offer':
    case 'read_index_request':
      return true;
    case 'pre_vote_response':
    case 'vote_response':
    case 'append_accepted':
    case 'append_rejected':
    case 'heartbeat_response':
    case 'read_index_response':
    case 'timeout_now':
    case 'fenced':
      return false;
  }
}

function dispatch(raft: RaftState, from: NodeId, message: RaftMessage): void {
  switch (message.kind) {
    case 'pre_vote_request':
      receivePreVoteRequest(raft, from, message);
      return;
    case 'pre_vote_response':
      receivePreVoteResponse(raft, from, message);
      return;
    case 'vote_request':
      receiveVoteRequest(raft, from, message);
      return;
    case 'vote_response':
      receiveVoteResponse(raft, from, message);
      return;
    case 'append_request':
      receiveAppendEntries(raft, from, message);
      return;
    case 'heartbeat_request':
      receiveLeaderHeartbeat(raft, from, message);
      return;
    case 'state_offer':
      receiveSnapshotOffer(raft, from, message);
      return;
    case 'timeout_now':
      receiveTimeoutNow(raft);
      return;
    case 'read_index_response':
      if (raft.role.kind === 'follower') receiveReadIndexResponse(raft, raft.role, message);
      return;
    case 'append_accepted':
    case 'append_rejected':
    case 'heartbeat_response':
    case 'read_index_request':
      dispatchToLeader(raft, from, message);
      return;
    case 'fenced':
      // The message has nothing but its term and its lineage.
      return;
  }
}

type ToLeader = AppendEntriesAccepted | AppendEntriesRejected | RaftHeartbeatResponse | ReadIndexRequest;

function dispatchToLeader(raft: RaftState, from: NodeId, message: ToLeader): void {
  const { role } = raft;
  if (role.kind !== 'leader') return;
  const progress = recordFollowerContact(raft, role, from);
  if (progress === undefined) return;
  switch (message.kind) {
    case 'append_accepted':
      receiveAppendEntriesAccepted(raft, progress, message);
      return;
    case 'append_rejected':
      receiveAppendEntriesRejected(raft, { from, progress }, message);
      return;
    case 'heartbeat_response':
      receiveHeartbeatResponse(raft, progress, message);
      return;
    case 'read_index_request':
      startReadIndexOnLeader(raft, role, { kind: 'follower', node: from, request: message.request });
      return;
  }
}
