/**
 * The follower role of the Raft core: it takes entries, commit indexes and snapshot offers from the leader of its term.
 * receive.ts calls it for each of these messages.
 *
 * The heart is the consistency check (§5.3). An append names the position right before its first entry. The entries fit only if
 * the follower holds exactly that position. The follower then truncates its own entries that contradict the leader.
 *
 *     own log        1:1  2:1  3:2            append: previous 2:1, entries 3:3 4:3
 *     contradiction            3:2 ≠ 3:3      → truncate from 3, append 3:3 4:3
 *     too short      1:1                      → rejected, with a hint where to try
 *
 * Within one lineage no leader contradicts a committed entry. After a forced membership that can happen: this replica then has
 * entries, perhaps applied ones, that the group went on without. It hands them over and fetches a full snapshot. A witness that
 * becomes another kind of member also fetches it, because it has no earlier documents.
 */

import { assert } from '../../../../core/errors/errors.ts';
import type { NodeId } from '../../../../core/replication/replication-core.ts';
import type { SnapshotDeltaOrFull } from './events.ts';
import { lastLogIndex, lastPossiblyMatchingLogPosition, logContainsPosition } from './in-memory-log.ts';
import { lastCommonLeaderEpoch } from './leader-epochs.ts';
import {
  appendToRaftLog,
  currentMembershipOf,
  isFencedByForcedMembership,
  resetLogToSnapshot,
  truncateConflictingEntries,
} from './log-changes.ts';
import type { LogIndex, LogPosition, RaftLogEntry, RaftMembership, RaftSnapshotMetadata } from './log-entry.ts';
import { asLogIndex, minLogIndex, offsetLogIndex } from './log-entry.ts';
import { findRaftMember, isMembershipOfCurrentLineage } from './membership.ts';
import type { AppendEntriesRequest, RaftHeartbeatRequest, SnapshotOfferMessage } from './messages.ts';
import { emitRaftNotice, sendRaftMessage, sendRaftMessageWhenDurable } from './outbox.ts';
import { advanceCommitIndex, becomeFollower, resetElectionTimer } from './roles.ts';
import type { RaftState } from './state.ts';

/** Follows the sender, which leads this term, and records that it lives. */
function followLeader(raft: RaftState, leader: NodeId): void {
  const { role } = raft;
  assert(role.kind !== 'leader', 'raft invariant 3: a term has at most one leader (§5.2)');
  raft.leaderHeardAt = raft.now;
  raft.goneLeader = undefined;
  // An operator wants another leader. Until the votes are in, this replica obeys the present leader, and still asks for votes.
  if (role.kind === 'pre_candidate' && role.reason === 'appointment') return;
  if (role.kind !== 'follower' || role.leader !== leader) becomeFollower(raft, raft.term, leader);
  resetElectionTimer(raft);
}

function recordLogCompared({ role }: RaftState): void {
  if (role.kind === 'follower') role.isLogCompared = true;
}

export function receiveLeaderHeartbeat(raft: RaftState, from: NodeId, { commit, round }: RaftHeartbeatRequest): void {
  followLeader(raft, from);
  // A leader does not notice that a member has restarted. It may see no reason for an append, which alone tells its commit index,
  // or wait for a snapshot that the member has forgotten. A rejection makes a leader of any release probe the member's log. The
  // rejection or the leader's answer may be lost, so each heartbeat gets one until that answer has come.
  if (raft.role.kind === 'follower' && !raft.role.isLogCompared)
    rejectAppend(raft, from, { index: offsetLogIndex(lastLogIndex(raft.log), 1), term: raft.term });
  // The leader tells a member no higher commit index than that member has confirmed. Between two restarts, a log gets shorter
  // only where the leader's entries or snapshot replace it.
  if (raft.isTailUncutSinceStart && commit > lastLogIndex(raft.log))
    emitRaftNotice(raft, { kind: 'forgetful', confirmed: commit, last: lastLogIndex(raft.log) });
  advanceCommitIndex(raft, commit);
  if (round > 0) sendRaftMessage(raft, from, { kind: 'heartbeat_response', round });
}

export function receiveAppendEntries(raft: RaftState, from: NodeId, request: AppendEntriesRequest): void {
  followLeader(raft, from);
  const check = checkConsistency(raft, request);
  if (check.kind !== 'gap') recordLogCompared(raft);
  switch (check.kind) {
    case 'diverged':
      // Any snapshot of the leader will do. It may have none as new as this entry, because it may wait for this replica to
      // commit.
      requestSnapshot(raft, from, asLogIndex(0));
      return;
    case 'gap':
      rejectAppend(raft, from, request.previous);
      return;
    case 'fits': {
      const end = endOfWitnessing(raft, check.entries);
      if (end !== undefined) {
        requestSnapshot(raft, from, end);
        return;
      }
      if (check.entries.length > 0) acceptEntries(raft, check.entries);
      advanceCommitIndex(raft, minLogIndex(request.commit, check.through));
      sendRaftMessageWhenDurable(raft, from, { kind: 'append_accepted', match: check.through });
      return;
    }
  }
}

type ConsistencyCheck =
  /** `entries` are new here; with them the log equals the leader's through `through`. */
  | { readonly kind: 'fits'; readonly entries: readonly RaftLogEntry[]; readonly through: LogIndex }
  | { readonly kind: 'gap' }
  /** A committed entry here contradicts the leader, at `at` at the latest. */
  | { readonly kind: 'diverged'; readonly at: LogIndex };

function checkConsistency(raft: RaftState, { previous, entries }: AppendEntriesRequest): ConsistencyCheck {
  const { log } = raft;
  if (previous.index < log.start.index) return checkBeforeLogStart(raft, previous.index, entries);
  if (!logContainsPosition(log, previous)) {
    return previous.index <= raft.commit ? divergedAt(raft, previous.index) : { kind: 'gap' };
  }
  const firstNew = entries.findIndex((entry) => !logContainsPosition(log, entry));
  const through = offsetLogIndex(previous.index, entries.length);
  if (firstNew < 0) return { kind: 'fits', entries: [], through };
  const fresh = entries.slice(firstNew);
  const at = offsetLogIndex(previous.index, firstNew + 1);
  return at <= raft.commit ? divergedAt(raft, at) : { kind: 'fits', entries: fresh, through };
}

/**
 * The append begins before the start of this log. The entries there are gone and cannot be compared, so the state here is either
 * trusted or not.
 */
function checkBeforeLogStart(
  raft: RaftState,
  previousIndex: LogIndex,
  entries: readonly RaftLogEntry[],
): ConsistencyCheck {
  // These entries were committed in the leader's own lineage, so the leader has them, too (§5.4). This is an old append that came
  // late.
  if (isMembershipOfCurrentLineage(currentMembershipOf(raft), raft.lineage))
    return { kind: 'fits', entries: [], through: raft.commit };
  const start = entries.find((entry) => entry.index === raft.log.start.index);
  if (start === undefined || start.term !== raft.log.start.term)
    return { kind: 'diverged', at: offsetLogIndex(previousIndex, 1) };
  return { kind: 'fits', entries: [], through: raft.log.start.index };
}

function divergedAt(raft: RaftState, at: LogIndex): ConsistencyCheck {
  const isForced = !isMembershipOfCurrentLineage(currentMembershipOf(raft), raft.lineage);
  assert(isForced, 'raft invariant 1: within a lineage nobody contradicts what is committed (§5.4)');
  return { kind: 'diverged', at };
}

function acceptEntries(raft: RaftState, entries: readonly RaftLogEntry[]): void {
  const first = entries[0] as RaftLogEntry;
  if (first.index <= lastLogIndex(raft.log)) truncateConflictingEntries(raft, first.index);
  appendToRaftLog(raft, entries);
}

function rejectAppend(raft: RaftState, leader: NodeId, { index, term }: LogPosition): void {
  const hint = lastPossiblyMatchingLogPosition(raft.log, index, term);
  sendRaftMessage(raft, leader, { kind: 'append_rejected', previousIndex: index, hint });
}

/** The leader's log does not reach back to this replica. A witness has no documents, so it needs only the position. */
export function receiveSnapshotOffer(raft: RaftState, from: NodeId, { point }: SnapshotOfferMessage): void {
  followLeader(raft, from);
  recordLogCompared(raft);
  if (point.index <= raft.commit && isMembershipOfCurrentLineage(currentMembershipOf(raft), raft.lineage)) {
    sendRaftMessageWhenDurable(raft, from, { kind: 'append_accepted', match: raft.commit });
    return;
  }
  if (isWitness(point.membership, raft.self)) restoreRaftFromSnapshot(raft, point);
  else requestSnapshot(raft, from, point.index);
}

/** Asks each leader once, and again if the transfer should have ended long ago. */
function requestSnapshot(raft: RaftState, from: NodeId, atLeast: LogIndex): void {
  const scope = neededSnapshotScope(raft);
  const requested = raft.requestedSnapshot;
  const isSame = requested?.from === from && requested.scope === scope;
  if (isSame && raft.now - requested.atTick < raft.options.stateTransferTicksMax) return;
  raft.requestedSnapshot = { from, atTick: raft.now, scope };
  emitRaftNotice(raft, { kind: 'state_needed', from, atLeast, scope });
}

/**
 * The scope of snapshot that this replica could build upon now. It may change during a fetch: the replica may be fenced out, or
 * catch up by the log of another leader.
 */
function neededSnapshotScope(raft: RaftState): SnapshotDeltaOrFull {
  return isFencedByForcedMembership(raft) || isWitness(currentMembershipOf(raft), raft.self) ? 'whole' : 'changes';
}

/**
 * Whether a snapshot that was fetched as `scope` may replace the applied state. The driver asks right before it sends
 * `state_installed`, in the same tick of the event loop. If not, the snapshot is dropped, and the core asks again for the one
 * that it needs by then. Changes must have the lineage of the state that they are laid over: the node that sent them may have
 * gone over to a forced membership, whose log is shorter or different.
 */
export function mayInstallSnapshot(
  raft: RaftState,
  scope: SnapshotDeltaOrFull,
  { membership }: RaftSnapshotMetadata,
): boolean {
  if (scope !== neededSnapshotScope(raft)) return false;
  return scope === 'whole' || currentMembershipOf(raft) === undefined || membership?.lineage === raft.lineage;
}

/**
 * The first new entry that shows that this replica, a witness, is to be another kind of member, or none. A leader that does not
 * know it as a witness sends data, even of earlier entries.
 */
function endOfWitnessing(raft: RaftState, entries: readonly RaftLogEntry[]): LogIndex | undefined {
  if (!isWitness(currentMembershipOf(raft), raft.self)) return undefined;
  const isEnd = ({ body }: RaftLogEntry) =>
    body.kind === 'data' || (body.kind === 'membership' && !isWitness(body.membership, raft.self));
  return entries.find(isEnd)?.index;
}

function isWitness(membership: RaftMembership | undefined, id: NodeId): boolean {
  return membership !== undefined && findRaftMember(membership, id)?.kind === 'witness';
}

/** Records that the applied state includes everything through `point`. */
export function restoreRaftFromSnapshot(raft: RaftState, point: RaftSnapshotMetadata): void {
  // A witness can stay a witness from any position on.
  const replacesState = isFencedByForcedMembership(raft) || !isWitness(point.membership, raft.self);
  const isFullReset = neededSnapshotScope(raft) === 'whole' && replacesState;
  raft.requestedSnapshot = undefined;
  // The group may have gone on to another term while the snapshot was on its way.
  if (point.term > raft.term) becomeFollower(raft, point.term, undefined);
  if (isFullReset) {
    resetLogToSnapshot(raft, point, offsetLogIndex(lastSharedIndex(raft, point), 1));
  } else if (point.index <= raft.commit) {
    return;
  } else if (logContainsPosition(raft.log, point)) {
    // The entries were here already, but not known to be committed, so those after them may stay. A snapshot includes their
    // effects. A witness was given no snapshot, and still has to apply them.
    if (isWitness(currentMembershipOf(raft), raft.self)) advanceCommitIndex(raft, point.index);
    else raft.commit = point.index;
  } else {
    resetLogToSnapshot(raft, point, offsetLogIndex(raft.commit, 1));
  }
  if (raft.role.kind === 'follower' && raft.role.leader !== undefined)
    sendRaftMessageWhenDurable(raft, raft.role.leader, { kind: 'append_accepted', match: point.index });
}

/**
 * The last entry that the log surely shares with a snapshot of another lineage. The two may differ long before that shows. But an
 * epoch that both have had one leader, so they are equal for as long as it lasted in both.
 *
 *     own log     10:epoch 4   11:4   12:4   13:4             14:4
 *     snapshot    10:epoch 4   11:4   12:4   13:forced at 9   14:epoch 9     agreed through 12
 */
function lastSharedIndex({ epochs, log }: RaftState, point: RaftSnapshotMetadata): LogIndex {
  const common = lastCommonLeaderEpoch(epochs, point.epochs);
  if (common === undefined) return asLogIndex(0);
  const next = point.epochs.find(({ term }) => term > common.term)?.firstIndex ?? offsetLogIndex(point.index, 1);
  // The entry before the next epoch may be the one that forced a membership; there is never more than one.
  return lastPossiblyMatchingLogPosition(log, offsetLogIndex(next, -2), common.term).index;
}
