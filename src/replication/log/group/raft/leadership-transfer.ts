/**
 * Leadership transfer in the Raft core: the leader hands over without an election timeout (thesis §3.10). raft.ts begins it on
 * request, and leader.ts advances it.
 *
 *     no new proposals ─► the target gets the whole log ─► timeout_now ─► it stands, and wins a term
 *
 * A leader whose disk is silent hands over by itself. It stays if no other disk did better, because an election would not help.
 *
 * If the target does not win within an election timeout, the leader goes on as before. It has no leases for the rest of this
 * term: the target may still stand, late, and the others would let it.
 */

import type { NodeId } from '../../../../core/replication/replication-core.ts';
import type { LeadershipTransferOutcome } from './events.ts';
import { lastLogIndex } from './in-memory-log.ts';
import { currentMembershipOf } from './log-changes.ts';
import { findRaftMember } from './membership.ts';
import { emitRaftNotice, sendRaftMessage } from './outbox.ts';
import type { LeaderRole, LeadershipTransferState, RaftState } from './state.ts';

export function requestLeadershipTransfer(raft: RaftState, id: number, wanted: NodeId | undefined): void {
  const refuse = (outcome: LeadershipTransferOutcome) => emitRaftNotice(raft, { kind: 'transfer_ended', id, outcome });
  const { role } = raft;
  if (role.kind !== 'leader') {
    refuse('not_leader');
    return;
  }
  if (role.transfer !== undefined) {
    refuse('already_transferring');
    return;
  }
  const to = wanted ?? bestSuccessor(raft, role);
  if (to === undefined || !isEligible(raft, to)) {
    refuse('no_such_voter');
    return;
  }
  begin(raft, role, id, to);
}

function begin(raft: RaftState, role: LeaderRole, id: number | undefined, to: NodeId): void {
  role.transfer = { id, to, deadline: raft.now + raft.options.electionTicksMax, isTimeoutNowSent: false };
}

/** The disk here does not answer. A member that has stored the entries which are stuck here should lead. */
export function transferLeadershipOnDiskStall(raft: RaftState, role: LeaderRole): void {
  if (role.transfer !== undefined || raft.options.leaderChoice !== 'elected') return;
  const to = bestSuccessor(raft, role);
  const match = to && role.progress.get(to)?.match;
  if (to === undefined || match === undefined) return;
  if (match > raft.log.persisted || match === lastLogIndex(raft.log)) begin(raft, role, undefined, to);
}

function end(raft: RaftState, { id }: LeadershipTransferState, outcome: LeadershipTransferOutcome): void {
  if (id !== undefined) emitRaftNotice(raft, { kind: 'transfer_ended', id, outcome });
}

function isEligible(raft: RaftState, id: NodeId): boolean {
  const membership = currentMembershipOf(raft);
  return id !== raft.self && membership !== undefined && findRaftMember(membership, id)?.kind === 'voter';
}

/** The recently heard member with the longest log. Of two equal ones it is the one heard last, as the other may be busy. */
function bestSuccessor(raft: RaftState, role: LeaderRole): NodeId | undefined {
  const candidates = [...role.progress].filter(
    ([id, { heardAt }]) => isEligible(raft, id) && raft.now - heardAt < raft.options.electionTicksMin,
  );
  candidates.sort(([, left], [, right]) => right.match - left.match || right.heardAt - left.heardAt);
  return candidates[0]?.[0];
}

export function advanceLeadershipTransfer(raft: RaftState, role: LeaderRole): void {
  const { transfer } = role;
  if (transfer === undefined) return;
  if (raft.now >= transfer.deadline || !isEligible(raft, transfer.to)) {
    role.transfer = undefined;
    end(raft, transfer, 'timed_out');
    return;
  }
  if (transfer.isTimeoutNowSent || role.progress.get(transfer.to)?.match !== lastLogIndex(raft.log)) return;
  // An operator's request can wait until the clients of all open writes have their answer. A silent disk cannot.
  if (transfer.id !== undefined && raft.commit < lastLogIndex(raft.log)) return;
  role.transfer = { ...transfer, isTimeoutNowSent: true };
  role.reads.isLeaseForfeited = true;
  sendRaftMessage(raft, transfer.to, { kind: 'timeout_now' });
}
