/**
 * The acknowledgement policies of the Raft core (async, semi-sync, sync): pure functions that decide from the members' durable
 * indexes when a client is told that its write succeeded. The leader calls them through pending-acks.ts.
 *
 *     five replicas, a write at index 9        leader  f1  f2  f3  f4
 *     durable through                               9   9   9   7   4
 *     async: the leader's disk                     ok
 *     semi-sync, majority: committed               ok  ok  ok
 *     semi-sync, 3 followers: not yet (f3 lacks 9)
 *     sync: not yet (f3, f4)
 *
 * Semi-sync and sync also wait until the entry is committed, so that acknowledged writes survive every failover; only async may
 * answer earlier. Witnesses count for commit and sync, where positions are enough. They do not count among k followers, which
 * need copies of the documents.
 */

import { highestValueAtQuorum } from '../../../../core/replication/quorum.ts';
import type { NodeId } from '../../../../core/replication/replication-core.ts';
import { asLogIndex, type LogIndex, type LogPosition, minLogIndex, type RaftMemberKind } from './log-entry.ts';

export type AckPolicy =
  | { readonly kind: 'async' }
  | { readonly kind: 'semi_sync'; readonly followers: number | 'majority' }
  | { readonly kind: 'sync' };

export interface AckPolicyWithTimeout {
  readonly policy: AckPolicy;
  /** After `timeoutTicks`: wait on, acknowledge what there is and say so, or give an error of unknown outcome. */
  readonly onTimeout: 'block' | 'degrade' | 'fail';
  readonly timeoutTicks: number;
}

/**
 * - `met`: the policy holds.
 * - `degraded`: the policy did not hold in time. The write is on the leader's disk, and the rule allows to say so.
 * - `timed_out`: the policy did not hold in time. The write is logged and will likely be committed.
 * - `unknown`: this replica no longer leads, and did not hear that the write was committed. It may be committed, or come back as
 * a recovered branch.
 */
export type ProposalAckOutcome = 'met' | 'degraded' | 'timed_out' | 'unknown';

export interface ProposalAckReceipt extends LogPosition {
  readonly policy: AckPolicy;
  /** The members that had the entry on disk when the client was told. Witnesses have its position only. */
  readonly durableOn: readonly { readonly id: NodeId; readonly kind: RaftMemberKind }[];
  readonly committed: boolean;
}

export interface MemberDurableIndex {
  readonly id: NodeId;
  readonly kind: RaftMemberKind;
  readonly isLeader: boolean;
  readonly durableThrough: LogIndex;
}

export interface LogDurabilityState {
  readonly commit: LogIndex;
  readonly durableIndexes: readonly MemberDurableIndex[];
}

/** Everything through this index may be acknowledged under the policy. */
export function highestAcknowledgeableIndex(
  policy: AckPolicy,
  { commit, durableIndexes }: LogDurabilityState,
): LogIndex {
  switch (policy.kind) {
    case 'async':
      return durableOnLeader(durableIndexes);
    case 'semi_sync':
      if (policy.followers === 'majority') return commit;
      return minLogIndex(
        commit,
        minLogIndex(durableOnLeader(durableIndexes), durableOnFollowers(policy.followers, durableIndexes)),
      );
    case 'sync':
      return minLogIndex(commit, durableOnAllVoters(durableIndexes));
  }
}

/** A leader that removes itself may not be a member any more. Its disk does not count then. */
function durableOnLeader(durableIndexes: readonly MemberDurableIndex[]): LogIndex {
  return durableIndexes.find((member) => member.isLeader)?.durableThrough ?? asLogIndex(0);
}

function durableOnFollowers(count: number, durableIndexes: readonly MemberDurableIndex[]): LogIndex {
  const followers = durableIndexes.filter((member) => !member.isLeader && member.kind === 'voter');
  if (count === 0) return asLogIndex(Number.MAX_SAFE_INTEGER);
  const reached = highestValueAtQuorum(
    count,
    followers.map((member) => member.durableThrough),
  );
  return asLogIndex(Math.max(0, reached));
}

function durableOnAllVoters(durableIndexes: readonly MemberDurableIndex[]): LogIndex {
  const voters = durableIndexes.filter((member) => member.kind !== 'learner');
  return asLogIndex(Math.min(...voters.map((member) => member.durableThrough)));
}

/** The receipt for an entry, as things are now. */
export function buildProposalAckReceipt(
  position: LogPosition,
  policy: AckPolicy,
  durability: LogDurabilityState,
): ProposalAckReceipt {
  const holders = durability.durableIndexes.filter((member) => member.durableThrough >= position.index);
  return {
    index: position.index,
    term: position.term,
    policy,
    durableOn: holders.map(({ id, kind }) => ({ id, kind })),
    committed: durability.commit >= position.index,
  };
}
