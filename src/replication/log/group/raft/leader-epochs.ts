/**
 * Derives the epochs of a Raft log: which node led in each term, and from which index. The core uses them to find where two logs
 * diverged, and to group the entries that it truncates.
 *
 *     1:epoch n1 (term 1)   2   3   4:epoch n3 (term 4)   5   →   [{1, n1, 1}, {4, n3, 4}]
 *
 * If the entry of an epoch is truncated, the epoch disappears, like every other fact of the log.
 */

import { assert } from '../../../../core/errors/errors.ts';
import type { LeaderEpoch, LogIndex, RaftLogEntry } from './log-entry.ts';

export function leaderEpochsInLogEntries(entries: readonly RaftLogEntry[]): LeaderEpoch[] {
  const epochs: LeaderEpoch[] = [];
  for (const { index, term, body } of entries) {
    if (body.kind === 'epoch') epochs.push({ term, leader: body.leader, firstIndex: index });
  }
  return epochs;
}

/** The epochs that began at or before `index`. */
export function leaderEpochsThroughIndex(epochs: readonly LeaderEpoch[], index: LogIndex): LeaderEpoch[] {
  return epochs.filter((epoch) => epoch.firstIndex <= index);
}

/** The epoch that an index belongs to; undefined before the first. */
export function leaderEpochAtIndex(epochs: readonly LeaderEpoch[], index: LogIndex): LeaderEpoch | undefined {
  return epochs.findLast((epoch) => epoch.firstIndex <= index);
}

/** The latest epoch that both logs have. Each term began only once, so the logs are equal up to there. */
export function lastCommonLeaderEpoch(
  left: readonly LeaderEpoch[],
  right: readonly LeaderEpoch[],
): LeaderEpoch | undefined {
  return left.findLast((epoch) =>
    right.some(({ term, firstIndex }) => term === epoch.term && firstIndex === epoch.firstIndex),
  );
}

export function checkLeaderEpochInvariants(epochs: readonly LeaderEpoch[]): void {
  epochs.forEach((epoch, at) => {
    const before = epochs[at - 1];
    const follows = before === undefined || (before.term < epoch.term && before.firstIndex < epoch.firstIndex);
    assert(follows, 'epochs follow each other in term and index');
  });
}
