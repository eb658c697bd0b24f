/**
 * Log replication in the Raft core: the leader sends appends, heartbeats and snapshot offers, and handles the responses.
 * leader.ts and receive.ts call it. Flow control is in progress.ts.
 */

import type { NodeId } from '../../../../core/replication/replication-core.ts';
import { lastLogIndex, lastPossiblyMatchingLogPosition, logEntryAtIndex, termAtLogIndex } from './in-memory-log.ts';
import { currentMembershipOf, snapshotMetadataAtIndex } from './log-changes.ts';
import { type LogIndex, minLogIndex, offsetLogIndex, type RaftLogEntry, type RaftMemberKind } from './log-entry.ts';
import { findRaftMember } from './membership.ts';
import type { AppendEntriesAccepted, AppendEntriesRejected, RaftHeartbeatResponse } from './messages.ts';
import { emitRaftNotice, sendRaftMessage, sendTermProbe } from './outbox.ts';
import type { FollowerProgress } from './progress.ts';
import {
  createFollowerProgress,
  isAppendEntriesStalled,
  maySendAppendEntries,
  probeFollowerFromIndex,
  recordAppendEntriesAccepted,
  recordAppendEntriesSent,
  recordSnapshotOffered,
  retryStalledFollower,
} from './progress.ts';
import type { LeaderRole, RaftState } from './state.ts';

/** The size of an entry without its data: index, term and kind. */
const entryOverheadBytes = 24;

function bytesOf({ body }: RaftLogEntry): number {
  return entryOverheadBytes + (body.kind === 'data' ? body.data.length : 0);
}

/** Keeps one progress for every other member. New members begin with a probe at the end of the log. */
export function syncFollowerProgressWithMembers(raft: RaftState, role: LeaderRole): void {
  const members = currentMembershipOf(raft)?.members ?? [];
  for (const id of [...role.progress.keys()]) {
    if (!members.some((member) => member.id === id)) role.progress.delete(id);
  }
  for (const { id } of members) {
    if (id !== raft.self && !role.progress.has(id))
      role.progress.set(id, createFollowerProgress(offsetLogIndex(lastLogIndex(raft.log), 1), raft.now));
  }
}

/** Sends each member the entries that it lacks, as far as flow control allows. */
export function sendAppendEntriesToFollowers(raft: RaftState, role: LeaderRole): void {
  for (const [id, progress] of role.progress) {
    while (maySendAppendEntries(progress, raft.options) && needsAppend(raft, progress)) {
      const previousTerm = termAtLogIndex(raft.log, offsetLogIndex(progress.next, -1));
      if (previousTerm === undefined) offerSnapshot(raft, id, progress);
      else sendAppend(raft, id, progress, previousTerm);
    }
    sendCommitIndex(raft, id, progress);
  }
}

function needsAppend(raft: RaftState, progress: FollowerProgress): boolean {
  return progress.mode === 'probe' || progress.next <= lastLogIndex(raft.log);
}

/** Appends carry the commit index along. An idle member gets none, so it is told at once. */
function sendCommitIndex(raft: RaftState, to: NodeId, progress: FollowerProgress): void {
  const commit = minLogIndex(raft.commit, progress.match);
  if (progress.inflight.length > 0 || progress.sentCommit >= commit) return;
  progress.sentCommit = commit;
  sendRaftMessage(raft, to, { kind: 'heartbeat_request', commit, round: 0 });
}

function sendAppend(
  raft: RaftState,
  to: NodeId,
  progress: FollowerProgress,
  previousTerm: AppendEntriesRejected['term'],
): void {
  const { entries, bytes } = batchFrom(raft, progress.next, kindOf(raft, to));
  const previous = { index: offsetLogIndex(progress.next, -1), term: previousTerm };
  const last = offsetLogIndex(previous.index, entries.length);
  sendRaftMessage(raft, to, { kind: 'append_request', previous, entries, commit: raft.commit });
  progress.sentCommit = minLogIndex(raft.commit, last);
  recordAppendEntriesSent(progress, { last, bytes, sentAt: raft.now });
}

function kindOf(raft: RaftState, id: NodeId): RaftMemberKind | undefined {
  const membership = currentMembershipOf(raft);
  return membership === undefined ? undefined : findRaftMember(membership, id)?.kind;
}

function batchFrom(
  raft: RaftState,
  from: LogIndex,
  kind: RaftMemberKind | undefined,
): { readonly entries: RaftLogEntry[]; readonly bytes: number } {
  const entries: RaftLogEntry[] = [];
  let bytes = 0;
  for (
    let entry = logEntryAtIndex(raft.log, from);
    entry !== undefined;
    entry = logEntryAtIndex(raft.log, offsetLogIndex(entry.index, 1))
  ) {
    const sent = kind === 'witness' ? withholdData(entry) : entry;
    const size = bytesOf(sent);
    if (entries.length > 0 && bytes + size > raft.options.appendBytesMax) break;
    entries.push(sent);
    bytes += size;
  }
  return { entries, bytes };
}

function withholdData(entry: RaftLogEntry): RaftLogEntry {
  if (entry.body.kind !== 'data') return entry;
  return { index: entry.index, term: entry.term, body: { kind: 'withheld' } };
}

function offerSnapshot(raft: RaftState, to: NodeId, progress: FollowerProgress): void {
  sendRaftMessage(raft, to, { kind: 'state_offer', point: snapshotMetadataAtIndex(raft, raft.commit) });
  recordSnapshotOffered(progress, raft.now);
}

export function sendRaftHeartbeats(raft: RaftState, role: LeaderRole): void {
  role.heartbeatAt = raft.now;
  role.reads.round += 1;
  role.reads.sent.push({ round: role.reads.round, at: raft.now });
  for (const [id, { match }] of role.progress) {
    const commit = minLogIndex(raft.commit, match);
    sendRaftMessage(raft, id, { kind: 'heartbeat_request', commit, round: role.reads.round });
  }
}

/**
 * Speaks to members that were left behind. They may have gone on under a forced membership of their own: then one of the two
 * sides has to give way.
 */
export function sendTermProbesToFormerMembers(raft: RaftState, role: LeaderRole): void {
  role.formerMembersProbedAt = raft.now;
  for (const { id } of currentMembershipOf(raft)?.leftBehind ?? []) sendTermProbe(raft, id);
}

/** Records that a member answered in this term. Undefined for a node that is no member any more. */
export function recordFollowerContact(raft: RaftState, role: LeaderRole, from: NodeId): FollowerProgress | undefined {
  const progress = role.progress.get(from);
  if (progress !== undefined) progress.heardAt = raft.now;
  return progress;
}

export function receiveAppendEntriesAccepted(
  raft: RaftState,
  progress: FollowerProgress,
  { match }: AppendEntriesAccepted,
): void {
  recordAppendEntriesAccepted(progress, match, raft.log.start.index);
}

/** The member lacks the position before the append. The leader goes back to the last index where the logs may agree (§5.3). */
export function receiveAppendEntriesRejected(
  raft: RaftState,
  { from, progress }: { readonly from: NodeId; readonly progress: FollowerProgress },
  { previousIndex, hint }: AppendEntriesRejected,
): void {
  if (progress.mode === 'state_transfer') {
    // A member that fetches a snapshot already ignores another offer of it.
    retryStalledFollower(progress);
    return;
  }
  const isStale = previousIndex <= progress.match || (progress.mode === 'probe' && previousIndex !== progress.next - 1);
  // Answers keep their order on a stream, so this one is newer than the confirmation that it contradicts.
  if (previousIndex <= progress.match && hint.index < progress.match && !progress.isForgetful) {
    progress.isForgetful = true;
    emitRaftNotice(raft, { kind: 'member_forgetful', node: from, confirmed: progress.match });
  }
  if (isStale) return;
  progress.stalls = 0;
  const agreement = lastPossiblyMatchingLogPosition(raft.log, hint.index, hint.term);
  // The logs do not even agree at the start of this one. The entries before it are gone, so the member will be offered a
  // snapshot.
  const isBeforeStart = agreement.term > hint.term;
  probeFollowerFromIndex(progress, isBeforeStart ? agreement.index : offsetLogIndex(agreement.index, 1));
}

/** The member lives. So an append that it has not answered for long is lost. */
export function receiveHeartbeatResponse(
  raft: RaftState,
  progress: FollowerProgress,
  { round }: RaftHeartbeatResponse,
): void {
  progress.round = Math.max(progress.round, round);
  const { options, now } = raft;
  const isOverdue =
    progress.mode === 'state_transfer'
      ? now - progress.offeredAt >= options.stateTransferTicksMax
      : isAppendEntriesStalled(progress, now, options);
  if (isOverdue) retryStalledFollower(progress);
}
