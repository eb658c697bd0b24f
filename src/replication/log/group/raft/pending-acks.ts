/** Acknowledges a Raft leader's open proposals as their policies (ack-policy.ts) allow. The core calls it after each event. */

import type { AckPolicy, LogDurabilityState, MemberDurableIndex, ProposalAckOutcome } from './ack-policy.ts';
import { buildProposalAckReceipt, highestAcknowledgeableIndex } from './ack-policy.ts';
import { logContainsPosition } from './in-memory-log.ts';
import { currentMembershipOf } from './log-changes.ts';
import { asLogIndex, type LogIndex } from './log-entry.ts';
import { emitRaftNotice } from './outbox.ts';
import type { LeaderRole, PendingProposalAck, RaftState } from './state.ts';

function durabilityOf(raft: RaftState, role: LeaderRole): LogDurabilityState {
  const members = currentMembershipOf(raft)?.members ?? [];
  const durableIndexes = members.map(({ id, kind }): MemberDurableIndex => {
    const isLeader = id === raft.self;
    const durableThrough = isLeader ? raft.log.persisted : (role.progress.get(id)?.match ?? asLogIndex(0));
    return { id, kind, isLeader, durableThrough };
  });
  return { commit: raft.commit, durableIndexes };
}

/** Answers every proposal whose policy holds, or whose timeout is over. */
export function acknowledgeProposals(raft: RaftState, role: LeaderRole): void {
  if (role.pending.length === 0) return;
  const durability = durabilityOf(raft, role);
  // One threshold for each policy, not for each proposal: many proposals are open at once, and each step needs this.
  const thresholds = new Map<AckPolicy['kind'] | number, LogIndex>();
  const thresholdOf = (policy: AckPolicy): LogIndex => {
    const { kind } = policy;
    const isCounted = kind === 'semi_sync' && policy.followers !== 'majority';
    const name = isCounted ? policy.followers : kind;
    const known = thresholds.get(name);
    if (known !== undefined) return known;
    const through = highestAcknowledgeableIndex(policy, durability);
    thresholds.set(name, through);
    return through;
  };
  role.pending = role.pending.filter((pending) => {
    const outcome = outcomeOf(pending, raft.now, thresholdOf);
    if (outcome === undefined) return true;
    emitAck(raft, pending, outcome, durability);
    return false;
  });
}

function outcomeOf(
  { position, rule, deadline }: PendingProposalAck,
  now: number,
  thresholdOf: (policy: AckPolicy) => LogIndex,
): ProposalAckOutcome | undefined {
  if (position.index <= thresholdOf(rule.policy)) return 'met';
  if (now < deadline) return undefined;
  if (rule.onTimeout === 'fail') return 'timed_out';
  // Even the weakest answer needs the entry on the leader's own disk.
  return position.index <= thresholdOf(leaderAlone) ? 'degraded' : undefined;
}

const leaderAlone: AckPolicy = { kind: 'async' };

function emitAck(
  raft: RaftState,
  { id, position, rule }: PendingProposalAck,
  outcome: ProposalAckOutcome,
  durability: LogDurabilityState,
): void {
  const receipt = buildProposalAckReceipt(position, rule.policy, durability);
  emitRaftNotice(raft, { kind: 'acknowledged', id, outcome, receipt });
}

/**
 * This replica no longer leads, and some of its proposals are not committed. The next leader has most of them, and commits them
 * with its first entry. So the clients wait until this replica hears of that commit.
 */
export function keepPendingAcksOnStepDown(raft: RaftState, role: LeaderRole): void {
  const durability = durabilityOf(raft, role);
  const through = raft.now + 2 * raft.options.electionTicksMax;
  for (const pending of role.pending) {
    const deadline = Math.min(pending.deadline, through);
    if (!isMetByCommit(pending.rule.policy)) emitAck(raft, pending, 'unknown', durability);
    else raft.formerLeaderAcks.push({ ...pending, deadline, durability, lineage: raft.lineage });
  }
  role.pending = [];
}

/** Other policies need confirmations of single members, which a former leader does not hear. */
function isMetByCommit(policy: AckPolicy): boolean {
  return policy.kind === 'async' || (policy.kind === 'semi_sync' && policy.followers === 'majority');
}

export function completeFormerLeaderAcks(raft: RaftState): void {
  raft.formerLeaderAcks = raft.formerLeaderAcks.filter((pending) => {
    const { deadline, durability, lineage, position } = pending;
    const isInLog = lineage === raft.lineage && logContainsPosition(raft.log, position);
    const isCommitted = isInLog && position.index <= raft.commit;
    if (isInLog && !isCommitted && raft.now < deadline) return true;
    emitAck(raft, pending, isCommitted ? 'met' : 'unknown', { ...durability, commit: raft.commit });
    return false;
  });
}
