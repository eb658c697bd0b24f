/** The steps of the replicator's state machine that begin an attempt, resume from checkpoints, and back off. */

import { assert } from '../../../core/errors/errors.ts';
import { type CheckpointComparison, commonCheckpointHistory, compareCheckpoints } from './checkpoint.ts';
import { fromStoredMissingDocuments, type MissingDocuments } from './missing-documents.ts';
import type {
  ReplicationAttemptState,
  ReplicationJobCoreEvent,
  ReplicationJobCoreState,
  ReplicationJobEffect,
} from './replicator-model.ts';

/** Every attempt begins by reading both checkpoints. */
export function beginReplicationAttempt(
  state: ReplicationJobCoreState,
  now: number,
  effects: ReplicationJobEffect[],
): ReplicationJobCoreState {
  const attempt = state.attempt + 1;
  effects.push({ kind: 'read_checkpoints', attempt });
  return { ...state, attempt, phase: { kind: 'reading_checkpoints', since: now } };
}

/** Starts the run at the latest sequence that both checkpoints confirm. */
export function resumeFromCheckpoints(
  state: ReplicationJobCoreState,
  event: Extract<ReplicationJobCoreEvent, { readonly kind: 'checkpoints_read' }>,
): ReplicationJobCoreState {
  assert(state.phase.kind === 'reading_checkpoints', 'checkpoints are read at the start of an attempt');
  const { options } = state;
  const comparison = compareCheckpoints(event.source, event.target);
  const ownSession = comparison.kind === 'shared' && comparison.sessionId === state.sessionId;
  const shared = comparison.kind === 'shared' ? comparison.sequence : '0';
  const since = options.useCheckpoints
    ? ownSession
      ? shared
      : (options.since ?? shared)
    : (state.reached ?? options.since ?? '0');
  const missing = options.useCheckpoints ? missingDocumentsOf(state, comparison) : state.missing;
  const run: ReplicationAttemptState = {
    attempt: state.attempt,
    startedFrom: since,
    batches: [],
    nextBatch: 1,
    reading: undefined,
    readThrough: since,
    finishedThrough: since,
    saved: options.useCheckpoints && comparison.kind === 'nothing_shared' ? undefined : { sequence: since, missing },
    savedAt: event.now,
    wakeAt: undefined,
    saving: { kind: 'none' },
    retry: undefined,
    feed: options.onlyMissing ? 'caught_up' : 'behind',
    pending: undefined,
    olderHistory: commonCheckpointHistory(event.source, comparison),
  };
  // The entry with the lower ordinal is true only while a session never goes back. So a new session follows a lost checkpoint.
  const hasGoneBack = state.ordinal > 0 && (!ownSession || comparison.isTargetBehind);
  const sessionId = hasGoneBack ? `${state.sessionId.split('.')[0]}.${state.attempt}` : state.sessionId;
  // A session tries at once what earlier ones have left. Later attempts keep the pause, because they may come every second.
  const isFirst = missing !== undefined && state.retries.count === 0;
  const retries = isFirst ? { count: 0, nextAt: state.retries.nextAt ?? event.now } : state.retries;
  return { ...state, sessionId, missing, retries, phase: { kind: 'running', run } };
}

function missingDocumentsOf(
  { missing: known, options }: ReplicationJobCoreState,
  comparison: CheckpointComparison,
): MissingDocuments | undefined {
  if (comparison.kind === 'nothing_shared' || comparison.missing === null) return undefined;
  const missing = fromStoredMissingDocuments(comparison.missing, known?.documents);
  // The changes before `options.since` are not wanted.
  return missing.since === '0' ? { ...missing, since: options.since ?? '0' } : missing;
}

/** Ends the replication for good, or waits before the next attempt. */
export function failReplicationAttempt(
  state: ReplicationJobCoreState,
  event: Extract<ReplicationJobCoreEvent, { readonly kind: 'failed' }>,
  effects: ReplicationJobEffect[],
): ReplicationJobCoreState {
  const failures = state.failures + 1;
  const { backOff, failuresMax } = state.options;
  effects.push({ kind: 'abandon' });
  if (event.fault === 'fatal' || (failuresMax !== undefined && failures >= failuresMax)) {
    const outcome = { kind: 'failed', fault: event.fault, reason: event.reason } as const;
    effects.push({ kind: 'end', outcome });
    return { ...state, failures, phase: { kind: 'ended', outcome, run: replicationAttemptStateOf(state) } };
  }
  assert(event.random >= 0 && event.random < 1, 'jitter is a number in [0, 1)');
  const longest = Math.min(backOff.maxMs, backOff.firstMs * 2 ** Math.min(failures - 1, 30));
  // The pause is random within the upper half of its length. So nodes that lost the same peer do not return to it all
  // at the same time.
  const delayMs = Math.ceil(longest * (0.5 + event.random / 2));
  effects.push({ kind: 'tick_after', delayMs });
  // The attempt is over, so replies to it that still arrive must be ignored (invariant 5).
  return {
    ...state,
    failures,
    attempt: state.attempt + 1,
    phase: { kind: 'backing_off', until: event.now + delayMs, reason: event.reason },
  };
}

/** The present run, or the last one of a replication that has ended. */
export function replicationAttemptStateOf(state: ReplicationJobCoreState): ReplicationAttemptState | undefined {
  return state.phase.kind === 'running' || state.phase.kind === 'ended' ? state.phase.run : undefined;
}
