/**
 * A Raft leader's record of each follower's progress, and the flow control of appends to it. replicate.ts consults and updates it
 * when it sends appends and gets responses.
 *
 *     probe           one append at a time, to find where the logs agree
 *     replicate       many appends on their way at once, sent optimistically one after the other
 *     state_transfer  the member needs entries that are gone; it fetches a snapshot, nothing is appended
 *
 *     probe ──accepted──► replicate ──rejected, or unanswered too long──► probe
 *       └──── needs entries before the log's start ────► state_transfer ──accepted──► replicate
 *
 * Invariants:
 * 1. `match < next`.
 * 2. In `replicate` at most `inflightAppendsMax` appends are on their way; elsewhere at most one.
 */

import { assert } from '../../../../core/errors/errors.ts';
import { asLogIndex, type LogIndex, maxLogIndex, offsetLogIndex } from './log-entry.ts';
import type { RaftOptions } from './state.ts';

/** An append that was not answered yet. */
interface InflightAppend {
  readonly last: LogIndex;
  readonly bytes: number;
  readonly sentAt: number;
}

export interface FollowerProgress {
  /** The index through which the member's log is durable, and equal to the leader's. */
  match: LogIndex;
  /** The next entry to send. */
  next: LogIndex;
  mode: 'probe' | 'replicate' | 'state_transfer';
  inflight: InflightAppend[];
  /** The number of answers in a row that did not come in time. */
  stalls: number;
  /** When the snapshot was offered. Only used in `state_transfer`. */
  offeredAt: number;
  /** The commit index that the member was told last. */
  sentCommit: LogIndex;
  /** When the member last answered in this term. It begins as the tick of the election, which gives the member some time. */
  heardAt: number;
  /** The last heartbeat round that the member answered. */
  round: number;
  /** Whether the member said that it lacks entries that it had confirmed. */
  isForgetful: boolean;
}

export function createFollowerProgress(next: LogIndex, now: number): FollowerProgress {
  return {
    match: asLogIndex(0),
    next,
    mode: 'probe',
    inflight: [],
    stalls: 0,
    offeredAt: now,
    sentCommit: asLogIndex(0),
    heardAt: now,
    round: 0,
    isForgetful: false,
  };
}

export function maySendAppendEntries(progress: FollowerProgress, options: RaftOptions): boolean {
  switch (progress.mode) {
    case 'probe':
      return progress.inflight.length === 0;
    case 'replicate': {
      if (progress.inflight.length >= options.inflightAppendsMax) return false;
      const bytes = progress.inflight.reduce((sum, append) => sum + append.bytes, 0);
      return bytes < options.inflightBytesMax;
    }
    case 'state_transfer':
      return false;
  }
}

export function recordAppendEntriesSent(progress: FollowerProgress, append: InflightAppend): void {
  progress.inflight.push(append);
  if (progress.mode === 'replicate') progress.next = offsetLogIndex(append.last, 1);
}

/** Records that the member's log agrees with the leader's, durably, through `match`. */
export function recordAppendEntriesAccepted(progress: FollowerProgress, match: LogIndex, logStart: LogIndex): void {
  if (progress.mode === 'state_transfer' && match < logStart) return;
  progress.match = maxLogIndex(progress.match, match);
  progress.stalls = 0;
  if (progress.mode === 'replicate') {
    progress.inflight = progress.inflight.filter((append) => append.last > match);
  } else {
    progress.mode = 'replicate';
    progress.inflight = [];
    progress.next = offsetLogIndex(progress.match, 1);
  }
  progress.next = maxLogIndex(progress.next, offsetLogIndex(progress.match, 1));
}

/** Goes back to one append at a time, and begins at `next`. */
export function probeFollowerFromIndex(progress: FollowerProgress, next: LogIndex): void {
  progress.mode = 'probe';
  progress.inflight = [];
  progress.next = maxLogIndex(next, offsetLogIndex(progress.match, 1));
}

const stallsMax = 5;
/** A member's disk takes at least this much of a long append in a tick. Repeating an append too early only delays it. */
const paceBytesPerTick = 262_144;

/**
 * Whether the oldest append has waited so long for an answer that it, or its answer, counts as lost. Answers to heartbeats prove
 * nothing here, because they do not wait for long appends.
 */
export function isAppendEntriesStalled(progress: FollowerProgress, now: number, options: RaftOptions): boolean {
  const oldest = progress.inflight[0];
  if (oldest === undefined) return false;
  // A member that lives and does not answer probes is busy, perhaps with a snapshot that it fetches.
  const probeTicks = 2 * options.heartbeatTicks * 2 ** Math.min(progress.stalls, stallsMax);
  const timeoutTicks = progress.mode === 'probe' ? probeTicks : options.electionTicksMin;
  const bytes = progress.inflight.reduce((sum, append) => sum + append.bytes, 0);
  return now - oldest.sentAt >= timeoutTicks + Math.floor(bytes / paceBytesPerTick);
}

/** Stops waiting and probes. It goes on from the last probe, or else from the last index that is known to agree. */
export function retryStalledFollower(progress: FollowerProgress): void {
  progress.stalls += 1;
  probeFollowerFromIndex(progress, progress.mode === 'probe' ? progress.next : offsetLogIndex(progress.match, 1));
}

export function recordSnapshotOffered(progress: FollowerProgress, now: number): void {
  progress.mode = 'state_transfer';
  progress.inflight = [];
  progress.offeredAt = now;
}

export function checkFollowerProgressInvariants(progress: FollowerProgress, options: RaftOptions): void {
  assert(progress.match < progress.next, 'progress invariant 1: what is sent next is not held yet');
  const inflightMax = progress.mode === 'replicate' ? options.inflightAppendsMax : 1;
  assert(progress.inflight.length <= inflightMax, 'progress invariant 2: appends on their way are bounded');
}
