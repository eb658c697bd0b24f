/**
 * Appends to, truncates and resets the log of the Raft core. Every role changes the log through these functions, so the facts
 * that are derived from it (epochs, memberships) and the writes for the disk always match it.
 */

import { assert } from '../../../../core/errors/errors.ts';
import {
  appendToInMemoryLog,
  lastLogIndex,
  logEntriesBetween,
  resetInMemoryLog,
  termAtLogIndex,
  truncateLogPrefix,
  truncateLogSuffix,
} from './in-memory-log.ts';
import { leaderEpochsInLogEntries, leaderEpochsThroughIndex } from './leader-epochs.ts';
import type {
  LogIndex,
  LogPosition,
  RaftEntryBody,
  RaftLogEntry,
  RaftMembership,
  RaftSnapshotMetadata,
} from './log-entry.ts';
import { offsetLogIndex } from './log-entry.ts';
import { isMembershipOfCurrentLineage, type LoggedMembership } from './membership.ts';
import { truncateInflightLogWrites } from './outbox.ts';
import { noticesForTruncatedEntries } from './recovered-writes.ts';
import type { RaftState } from './state.ts';

export function membershipsInLogEntries(entries: readonly RaftLogEntry[]): LoggedMembership[] {
  const memberships: LoggedMembership[] = [];
  for (const { index, body } of entries) {
    if (body.kind === 'membership') memberships.push({ index, membership: body.membership });
  }
  return memberships;
}

/** The membership in force: the latest in the log, committed or not (thesis §4.1). */
export function currentMembershipOf(raft: RaftState): RaftMembership | undefined {
  return raft.memberships.at(-1)?.membership;
}

/** Whether the membership in force is committed, so that no later leader takes it back. */
export function isMembershipCommitted({ commit, memberships }: RaftState): boolean {
  return (memberships.at(-1)?.index ?? 0) <= commit;
}

/** The membership in force at `index`. */
export function membershipAtIndex({ memberships }: RaftState, index: LogIndex): RaftMembership | undefined {
  return memberships.findLast((logged) => logged.index <= index)?.membership;
}

/**
 * The position of the forced membership under which entries are committed now; undefined: no membership was ever forced. Only the
 * first entry of the next leader can follow it. So the epochs tell its position, even if the log no longer does.
 */
export function forcedMembershipPosition(raft: RaftState): LogPosition | undefined {
  const term = membershipAtIndex(raft, raft.commit)?.lineage;
  if (term === undefined || term === 0) return undefined;
  const next = raft.epochs.find((epoch) => epoch.term >= term)?.firstIndex;
  return { term, index: next === undefined ? lastLogIndex(raft.log) : offsetLogIndex(next, -1) };
}

/**
 * Whether a membership was forced without this replica. Until it is taken in again, its state is not the one with which the group
 * goes on.
 */
export function isFencedByForcedMembership(raft: RaftState): boolean {
  const membership = currentMembershipOf(raft);
  return membership !== undefined && !isMembershipOfCurrentLineage(membership, raft.lineage);
}

export function appendToRaftLog(raft: RaftState, entries: readonly RaftLogEntry[]): void {
  appendToInMemoryLog(raft.log, entries);
  raft.epochs.push(...leaderEpochsInLogEntries(entries));
  raft.memberships.push(...membershipsInLogEntries(entries));
  raft.outbox.unsaved.entries.push(...entries);
}

export function appendEntryInCurrentTerm(raft: RaftState, body: RaftEntryBody): LogIndex {
  const index = offsetLogIndex(lastLogIndex(raft.log), 1);
  appendToRaftLog(raft, [{ index, term: raft.term, body }]);
  return index;
}

/** Removes the entries from `from` on, after handing over their data. */
export function truncateConflictingEntries(raft: RaftState, from: LogIndex): void {
  assert(from > raft.commit, 'raft invariant 1: what is committed is never truncated');
  const { outbox } = raft;
  const forgotten = truncateLogSuffix(raft.log, from);
  raft.isTailUncutSinceStart = false;
  outbox.unsaved.recovered.push(...noticesForTruncatedEntries(forgotten, raft.epochs));
  outbox.unsaved.truncateFrom = from;
  truncateInflightLogWrites(outbox, from);
  raft.epochs = leaderEpochsThroughIndex(raft.epochs, offsetLogIndex(from, -1));
  raft.memberships = raft.memberships.filter((logged) => logged.index < from);
}

/** Begins the log anew after a snapshot. Hands over the old entries from `recoverFrom` on. */
export function resetLogToSnapshot(raft: RaftState, point: RaftSnapshotMetadata, recoverFrom: LogIndex): void {
  const { log, outbox } = raft;
  const forgotten = recoverFrom > log.start.index ? recoverFrom : offsetLogIndex(log.start.index, 1);
  const entries = logEntriesBetween(log, forgotten, lastLogIndex(log));
  outbox.unsaved.recovered.push(...noticesForTruncatedEntries(entries, raft.epochs));
  outbox.unsaved.reset = true;
  outbox.unsaved.start = point;
  resetInMemoryLog(log, point);
  raft.isTailUncutSinceStart = false;
  truncateInflightLogWrites(outbox, offsetLogIndex(point.index, 1));
  raft.epochs = [...point.epochs];
  raft.memberships = membershipsOfSnapshot(point);
  raft.commit = point.index;
}

export function membershipsOfSnapshot({ index, membership }: RaftSnapshotMetadata): LoggedMembership[] {
  return membership === undefined ? [] : [{ index, membership }];
}

/** Forgets the entries through `through`, which live on in the applied state. */
export function truncateAppliedLogPrefix(raft: RaftState, through: LogIndex): void {
  if (through <= raft.log.start.index) return;
  assert(through <= raft.commit, 'only what is applied can be forgotten');
  const point = snapshotMetadataAtIndex(raft, through);
  truncateLogPrefix(raft.log, through);
  raft.outbox.unsaved.start = point;
  raft.memberships = [...membershipsOfSnapshot(point), ...raft.memberships.filter((logged) => logged.index > through)];
}

/** The metadata for a snapshot of exactly the entries through `index`, which is committed and not before the log's start. */
export function snapshotMetadataAtIndex(raft: RaftState, index: LogIndex): RaftSnapshotMetadata {
  const term = termAtLogIndex(raft.log, index);
  assert(term !== undefined && index <= raft.commit, 'the log knows what was committed there');
  return {
    index,
    term,
    membership: membershipAtIndex(raft, index),
    epochs: leaderEpochsThroughIndex(raft.epochs, index),
  };
}
