/** Answers the clients of a leader's proposals, as the rule of each proposal allows; the rules are in ack-policy.ts. */

import type { AckOutcome, AckPolicy, Durability, Holding } from './ack-policy.ts';
import { acknowledgeableThrough, receiptFor } from './ack-policy.ts';
import type { LogIndex } from './entry.ts';
import { asIndex } from './entry.ts';
import { holds } from './log.ts';
import { membershipOf } from './log-changes.ts';
import { notify } from './outbox.ts';
import type { LeaderRole, PendingAck, Raft } from './state.ts';

function durabilityOf(raft: Raft, role: LeaderRole): Durability {
  const members = membershipOf(raft)?.members ?? [];
  const holdings = members.map(({ id, kind }): Holding => {
    const isLeader = id === raft.self;
    const durableThrough = isLeader ? raft.log.persisted : (role.progress.get(id)?.match ?? asIndex(0));
    return { id, kind, isLeader, durableThrough };
  });
  return { commit: raft.commit, holdings };
}

/** Answers every proposal whose policy holds, or whose timeout is over. */
export function settleAcks(raft: Raft, role: LeaderRole): void {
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
    const through = acknowledgeableThrough(policy, durability);
    thresholds.set(name, through);
    return through;
  };
  role.pending = role.pending.filter((pending) => {
    const outcome = outcomeOf(pending, raft.now, thresholdOf);
    if (outcome === undefined) return true;
    tell(raft, pending, outcome, durability);
    return false;
  });
}

function outcomeOf(
  { position, rule, deadline }: PendingAck,
  now: number,
  thresholdOf: (policy: AckPolicy) => LogIndex,
): AckOutcome | undefined {
  if (position.index <= thresholdOf(rule.policy)) return 'met';
  if (now < deadline) return undefined;
  if (rule.onTimeout === 'fail') return 'timed_out';
  // Even the weakest answer needs the entry on the leader's own disk.
  return position.index <= thresholdOf(leaderAlone) ? 'degraded' : undefined;
}

const leaderAlone: AckPolicy = { kind: 'async' };

function tell(raft: Raft, { id, position, rule }: PendingAck, outcome: AckOutcome, known: Durability): void {
  const receipt = receiptFor(position, rule.policy, known);
  notify(raft, { kind: 'acknowledged', id, outcome, receipt });
}

/**
 * This replica no longer leads, and some of its proposals are not committed. The next leader has most of them, and commits them
 * with its first entry. So the clients wait until this replica hears of that commit.
 */
export function leaveOpen(raft: Raft, role: LeaderRole): void {
  const known = durabilityOf(raft, role);
  const through = raft.now + 2 * raft.options.electionTicksMax;
  for (const pending of role.pending) {
    const deadline = Math.min(pending.deadline, through);
    if (!isMetByCommit(pending.rule.policy)) tell(raft, pending, 'unknown', known);
    else raft.leftOpen.push({ ...pending, deadline, known, lineage: raft.lineage });
  }
  role.pending = [];
}

/** Other policies need confirmations of single members, which a former leader does not hear. */
function isMetByCommit(policy: AckPolicy): boolean {
  return policy.kind === 'async' || (policy.kind === 'semi_sync' && policy.followers === 'majority');
}

export function settleLeftOpen(raft: Raft): void {
  raft.leftOpen = raft.leftOpen.filter((open) => {
    const { deadline, known, lineage, position } = open;
    const isInLog = lineage === raft.lineage && holds(raft.log, position);
    const isCommitted = isInLog && position.index <= raft.commit;
    if (isInLog && !isCommitted && raft.now < deadline) return true;
    tell(raft, open, isCommitted ? 'met' : 'unknown', { ...known, commit: raft.commit });
    return false;
  });
}
