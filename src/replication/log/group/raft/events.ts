/** The input and output types of the Raft core: the requests that its driver sends, and the writes and notices it gets. */

import type {
  NodeId,
  RaftCoreInputEvent,
  RaftCoreOutputEffect,
} from '../../../../core/replication/replication-core.ts';
import type { AckPolicyWithTimeout, ProposalAckOutcome, ProposalAckReceipt } from './ack-policy.ts';
import type {
  LeaderEpoch,
  LogIndex,
  LogPosition,
  RaftLogEntry,
  RaftMember,
  RaftMembership,
  RaftSnapshotMetadata,
  RaftTerm,
} from './log-entry.ts';
import type { MembershipChange } from './membership.ts';
import type { RaftMessage } from './messages.ts';

/** The caller chooses the id, and uses it only once with the same core. The notice that answers has the same id. */
export interface RaftProposal {
  readonly id: number;
  readonly data: Uint8Array;
  readonly ack: AckPolicyWithTimeout;
}

export type LocalRaftRequest =
  /** Each proposal is answered by `proposal_rejected`, or by `acknowledged`. */
  | { readonly kind: 'propose'; readonly proposals: readonly RaftProposal[] }
  /** Any replica takes reads. Answered by `read_ready` or `read_refused`. */
  | { readonly kind: 'read'; readonly id: number }
  /** Hand leadership over to `to`; undefined: to the voter whose log is furthest. Answered by `transfer_ended`. */
  | { readonly kind: 'transfer'; readonly id: number; readonly to: NodeId | undefined }
  /** Stand for election now, because an operator says so. Answered by `promotion_ended`. */
  | { readonly kind: 'promote'; readonly id: number }
  /**
   * Go on with `members` (this replica among them as a voter) although the majority is lost. Entries that only the lost side has
   * are given up, until that side comes back and hands them over as recovered writes. `term` must exceed every term that the lost
   * side could ever reach or choose, so it is drawn from the wall clock in milliseconds. The replica leads without an election,
   * once the membership is on its disk. Answered by `promotion_ended`.
   */
  | { readonly kind: 'force'; readonly id: number; readonly term: RaftTerm; readonly members: readonly RaftMember[] }
  /** Answered by `membership_change_ended`. */
  | { readonly kind: 'change_membership'; readonly id: number; readonly change: MembershipChange }
  /** The machine of this member says that its process has ended. That is no proof, because a firewall may say the same. */
  | { readonly kind: 'gone'; readonly node: NodeId }
  /** Forget the entries through this index. They are applied, and that is durable. */
  | { readonly kind: 'truncate_prefix'; readonly through: LogIndex }
  /**
   * A snapshot that `state_needed` asked for is applied. It includes everything through `point`. The driver makes it durable
   * with, or before, the `persist` that follows. Until it is visible, the old applied state does not count for a `read_ready`: it
   * may have a higher index, and not be what the group has.
   */
  | { readonly kind: 'state_installed'; readonly point: RaftSnapshotMetadata };

export type RaftEvent = RaftCoreInputEvent<RaftMessage, LocalRaftRequest>;

export interface RaftHardState {
  readonly term: RaftTerm;
  /** The candidate that this replica voted for in `term`. */
  readonly vote: NodeId | undefined;
  /** The highest lineage that this replica has heard of. */
  readonly lineage: RaftTerm;
}

/** One atomic change of what a replica keeps of its log. The parts apply in the order of the fields. */
export interface RaftLogWrite {
  readonly hardState: RaftHardState | undefined;
  /** Forget the whole log: it now begins after `start`, and nothing is in it. */
  readonly reset: boolean;
  /** Entries from here on are forgotten. They were handed over by `recovered` in the same step. */
  readonly truncateFrom: LogIndex | undefined;
  readonly entries: readonly RaftLogEntry[];
  /** The log begins after this point: entries through it are forgotten. */
  readonly start: RaftSnapshotMetadata | undefined;
}

/** Everything a core needs to go on after a restart, as `RaftLogWrite`s have left it on the disk. */
export interface RaftDurableState {
  readonly hardState: RaftHardState;
  readonly start: RaftSnapshotMetadata;
  /** The entries have no gaps, and begin at `start.index + 1`. */
  readonly entries: readonly RaftLogEntry[];
  /** The index through which the applied state on the disk reaches. */
  readonly applied: LogIndex;
}

export type RaftRoleName = 'follower' | 'pre_candidate' | 'candidate' | 'leader';

export type ProposalRejectionReason = 'not_leader' | 'transferring' | 'overloaded';
export type ReadIndexRefusalReason = 'no_leader' | 'leadership_lost' | 'timed_out' | 'witness';
export type LeadershipTransferOutcome = 'done' | 'timed_out' | 'not_leader' | 'no_such_voter' | 'already_transferring';
export type RequestedElectionOutcome = 'elected' | 'not_elected' | 'already_leader' | 'leader_alive' | 'no_voter';
export type MembershipChangeOutcome =
  | 'committed'
  | 'not_leader'
  | 'not_ready'
  | 'change_in_progress'
  | 'transferring'
  | 'already_so'
  | 'no_such_member'
  | 'lagging'
  | 'last_voter'
  /** Two members get their votes together only in a group with one voting member. */
  | 'not_alone'
  /** Too few members of the new membership are in touch: the group could not go on. */
  | 'no_majority'
  /** Leadership was lost. The change may or may not be committed. */
  | 'unknown';

/** What a snapshot contains: the changes since the applied index, or everything, if the data here is no basis for changes. */
export type SnapshotDeltaOrFull = 'changes' | 'whole';

export type RaftNotice =
  /** The proposal did not happen. `leader` is the replica to ask, if known. */
  | {
      readonly kind: 'proposal_rejected';
      readonly id: number;
      readonly reason: ProposalRejectionReason;
      readonly leader: NodeId | undefined;
    }
  /** The position of a proposal in the log. Its outcome is still open. */
  | { readonly kind: 'proposal_logged'; readonly id: number; readonly position: LogPosition }
  | {
      readonly kind: 'acknowledged';
      readonly id: number;
      readonly outcome: ProposalAckOutcome;
      readonly receipt: ProposalAckReceipt;
    }
  /** A read that sees everything applied through `index` is linearizable, as long as the lineage is the same. */
  | { readonly kind: 'read_ready'; readonly id: number; readonly index: LogIndex; readonly by: 'quorum' | 'lease' }
  | { readonly kind: 'read_refused'; readonly id: number; readonly reason: ReadIndexRefusalReason }
  | { readonly kind: 'transfer_ended'; readonly id: number; readonly outcome: LeadershipTransferOutcome }
  | { readonly kind: 'promotion_ended'; readonly id: number; readonly outcome: RequestedElectionOutcome }
  | { readonly kind: 'membership_change_ended'; readonly id: number; readonly outcome: MembershipChangeOutcome }
  /** This membership is in force here from now on; it may not be committed yet. */
  | { readonly kind: 'membership'; readonly index: LogIndex; readonly membership: RaftMembership }
  | {
      readonly kind: 'role';
      readonly role: RaftRoleName;
      readonly term: RaftTerm;
      readonly leader: NodeId | undefined;
      readonly commit: LogIndex;
    }
  /** A majority went on without this replica under a forced membership. It has no say until it is taken in again. */
  | { readonly kind: 'fenced_out'; readonly lineage: RaftTerm }
  /**
   * The leader knows that entries through `confirmed` were on this replica's disk, but the log ends before that. So the disk lost
   * writes that it had synced, and perhaps a vote with them. This replica must not go on under its id.
   */
  | { readonly kind: 'forgetful'; readonly confirmed: LogIndex; readonly last: LogIndex }
  /** The leader saw that another member is forgetful in this way. Given once for each member. */
  | { readonly kind: 'member_forgetful'; readonly node: NodeId; readonly confirmed: LogIndex }
  /**
   * These entries are about to leave this replica's log, and perhaps no other replica has them. The driver keeps them durably, in
   * the same batch as the `persist` of this step or before it, and hands them to the leader as branches.
   */
  | { readonly kind: 'recovered'; readonly epoch: LeaderEpoch | undefined; readonly entries: readonly RaftLogEntry[] }
  /**
   * The log no longer reaches back to this replica. The driver has to fetch a snapshot from `from` that includes at least
   * `atLeast`, and then to answer with `state_installed`. `changes`: the changes since the applied index are enough. `whole`: the
   * state that is applied here is not a beginning of the group's, and has to be dropped.
   */
  | {
      readonly kind: 'state_needed';
      readonly from: NodeId;
      readonly atLeast: LogIndex;
      readonly scope: SnapshotDeltaOrFull;
    };

export type RaftEffect = RaftCoreOutputEffect<RaftMessage, RaftLogWrite, RaftLogEntry, RaftNotice>;
