/**
 * The pure state machine of one replication by CouchDB's protocol. `ReplicationJob` and the simulator feed it events,
 * and carry out the effects that it returns.
 *
 * A replication copies changes that a source has and a target lacks. It reads the source's changes feed in batches.
 * Each batch passes four stages, and several batches are under way at once, each at another stage:
 *
 *     reading → comparing → fetching → writing → finished
 *     (changes) (what is missing on the target) (from the source) (to the target)
 *
 *     time →   b1 read  b1 compare  b1 fetch    b1 write
 *                       b2 read     b2 compare  b2 fetch   b2 write
 *
 * Batches may finish in any order, but a checkpoint names only the end of the finished *prefix*: if b2 is written and
 * b1 is not, the checkpoint stays before b1. So a crash at any time repeats work and never skips any.
 *
 * After a fault the whole attempt is abandoned. The core waits (exponentially longer, with jitter), reads the
 * checkpoints again and continues from there. Repeated work is cheap, because the target is first asked which revisions
 * it lacks.
 *
 * Invariants:
 * 1. A checkpoint never names a sequence beyond the finished prefix.
 * 2. Batches are numbered without gaps in the order of the feed, and each begins where the one before it ended.
 * 3. At most `batchesInFlightMax` batches exist, and at most `atWorkMax` of them at one stage.
 * 4. At most one checkpoint is being written, and checkpoints only advance.
 * 5. A reply to an abandoned attempt changes nothing.
 * 6. After the end there are no more effects.
 *
 * Left out: the documents. The driver keeps each batch's rows and documents under the batch's number; the core only
 * counts them.
 */

import { assert } from '../../errors/errors.ts';
import { buildReplicationCheckpoint, type CheckpointHistoryEntry, type ReplicationCheckpoint } from './checkpoint.ts';
import {
  beginReplicationAttempt,
  failReplicationAttempt,
  replicationAttemptStateOf,
  resumeFromCheckpoints,
} from './replicator-attempt.ts';
import type {
  ReplicationAttemptState,
  ReplicationBatch,
  ReplicationBatchStage,
  ReplicationJobCoreEvent,
  ReplicationJobCoreOptions,
  ReplicationJobCoreState,
  ReplicationJobEffect,
  ReplicationJobStats,
} from './replicator-model.ts';

const noStatistics: ReplicationJobStats = {
  revisionsChecked: 0,
  missingRevisionsFound: 0,
  documentsRead: 0,
  documentsWritten: 0,
  documentWriteFailures: 0,
};

/** A replication that has not begun. `sessionId` must be new for every replicator. */
export function createReplicationJobCoreState(
  options: ReplicationJobCoreOptions,
  sessionId: string,
  now: number,
): ReplicationJobCoreState {
  return {
    options,
    sessionId,
    startedAt: now,
    attempt: 0,
    failures: 0,
    ordinal: 0,
    statistics: noStatistics,
    reached: undefined,
    phase: { kind: 'idle' },
  };
}

/** The next state, and the effects for the driver. The effects of one step are independent of each other. */
export function stepReplicationJob(
  state: ReplicationJobCoreState,
  event: ReplicationJobCoreEvent,
): { readonly state: ReplicationJobCoreState; readonly effects: readonly ReplicationJobEffect[] } {
  if (state.phase.kind === 'ended') return { state, effects: [] }; // Invariant 6.
  if ('attempt' in event && event.attempt !== state.attempt) return { state, effects: [] }; // Invariant 5.
  const effects: ReplicationJobEffect[] = [];
  const recorded = recordEvent(state, event, effects);
  const next = recorded.phase.kind === 'running' ? evaluate(recorded, event.now, effects) : recorded;
  checkReplicationJobInvariants(next);
  return { state: next, effects };
}

/** Records an event. {@link evaluate} decides what follows from it. */
function recordEvent(
  state: ReplicationJobCoreState,
  event: ReplicationJobCoreEvent,
  effects: ReplicationJobEffect[],
): ReplicationJobCoreState {
  switch (event.kind) {
    case 'start':
      assert(state.phase.kind === 'idle', 'a replication starts once');
      return beginReplicationAttempt(state, event.now, effects);
    case 'checkpoints_read':
      return resumeFromCheckpoints(state, event);
    case 'failed':
      return failReplicationAttempt(state, event, effects);
    case 'stop':
      effects.push({ kind: 'abandon' }, { kind: 'end', outcome: { kind: 'stopped' } });
      return {
        ...state,
        phase: { kind: 'ended', outcome: { kind: 'stopped' }, run: replicationAttemptStateOf(state) },
      };
    case 'tick':
      return wake(state, event.now, effects);
    default:
      assert(state.phase.kind === 'running', `${event.kind} is told of a running attempt`);
      return recordProgress(state, state.phase.run, event);
  }
}

/**
 * Timers may fire a little early, and the clock may be set back. After an early tick, the rest of the pause is requested
 * again. When the remaining pause is longer than any pause can be, the clock was set back, and the pause ends.
 */
function wake(state: ReplicationJobCoreState, now: number, effects: ReplicationJobEffect[]): ReplicationJobCoreState {
  if (state.phase.kind === 'running') {
    const { run } = state.phase;
    return run.wakeAt === undefined ? state : withRun(state, { ...run, wakeAt: undefined });
  }
  if (state.phase.kind !== 'backing_off') return state;
  const leftMs = state.phase.until - now;
  if (leftMs <= 0 || leftMs > state.options.backOff.maxMs) return beginReplicationAttempt(state, now, effects);
  effects.push({ kind: 'tick_after', delayMs: leftMs });
  return state;
}

type ProgressEvent = Exclude<
  ReplicationJobCoreEvent,
  { readonly kind: 'start' | 'checkpoints_read' | 'failed' | 'stop' | 'tick' }
>;

function recordProgress(
  state: ReplicationJobCoreState,
  run: ReplicationAttemptState,
  event: ProgressEvent,
): ReplicationJobCoreState {
  switch (event.kind) {
    case 'changes_read':
      return addStatistics(withRun(state, recordChanges(state.options, run, event)), event);
    case 'compared': {
      const stage = event.revisionsMissing === 0 ? 'finished' : 'compared';
      const counts = { revisionsChecked: event.revisionsChecked, missingRevisionsFound: event.revisionsMissing };
      return addStatistics(withRun(state, moveBatch(run, event.batch, 'comparing', stage)), counts);
    }
    case 'fetched':
      return addStatistics(withRun(state, moveBatch(run, event.batch, 'fetching', 'fetched')), event);
    case 'written':
      return addStatistics(
        withRun({ ...state, failures: 0 }, moveBatch(run, event.batch, 'writing', 'finished')),
        event,
      );
    case 'committed':
      assert(run.saving.kind === 'committing', 'only a commit under way can end');
      return withRun(state, { ...run, saving: { kind: 'committed', sequence: run.saving.sequence } });
    case 'checkpoint_written':
      assert(run.saving.kind === 'writing', 'only a checkpoint under way can end');
      return {
        ...withRun(state, { ...run, saving: { kind: 'none' }, saved: run.saving.sequence, savedAt: event.now }),
        failures: 0,
      };
  }
}

function addStatistics(state: ReplicationJobCoreState, counts: Partial<ReplicationJobStats>): ReplicationJobCoreState {
  const statistics = { ...state.statistics };
  for (const name of Object.keys(statistics) as (keyof ReplicationJobStats)[]) statistics[name] += counts[name] ?? 0;
  return { ...state, statistics };
}

function recordChanges(
  options: ReplicationJobCoreOptions,
  run: ReplicationAttemptState,
  event: Extract<ReplicationJobCoreEvent, { readonly kind: 'changes_read' }>,
): ReplicationAttemptState {
  assert(run.reading !== undefined && run.reading.batch === event.batch, 'changes answer the read under way');
  const atEnd = event.pending === undefined ? event.rows < options.batchRows : event.pending === 0;
  const batch: ReplicationBatch = {
    number: event.batch,
    since: run.readThrough,
    through: event.lastSequence,
    rows: event.rows,
    stage: event.rows === 0 ? 'finished' : 'read',
  };
  // A source that gets changes faster than they are read has no end. So a one-shot run also ends at a goal.
  const enough = !options.continuous && event.goalReached;
  const caughtUp = atEnd || event.rows === 0 || enough;
  return {
    ...run,
    batches: [...run.batches, batch],
    reading: undefined,
    readThrough: event.lastSequence,
    pending: event.pending,
    feed: caughtUp ? 'caught_up' : 'behind',
  };
}

/** Decides from the state alone which work should be under way now. */
function evaluate(
  state: ReplicationJobCoreState,
  now: number,
  effects: ReplicationJobEffect[],
): ReplicationJobCoreState {
  assert(state.phase.kind === 'running', 'only a running attempt is evaluated');
  let run = withoutFinishedPrefix(state.phase.run);
  run = startStage(state, run, effects, 'read', 'comparing');
  run = startStage(state, run, effects, 'compared', 'fetching');
  run = startStage(state, run, effects, 'fetched', 'writing');
  run = startReading(state.options, run, effects);
  let next: ReplicationJobCoreState = {
    ...withRun(state, run),
    reached: run.finishedThrough,
    // Being up to date counts as a success. Otherwise a quiet feed whose connection breaks once a day would add up failures.
    failures: isDrained(run) ? 0 : state.failures,
  };
  next = checkpointIfDue(next, run, now, effects);
  return endWhenDone(next, effects);
}

function withoutFinishedPrefix(run: ReplicationAttemptState): ReplicationAttemptState {
  const unfinished = run.batches.findIndex((batch) => batch.stage !== 'finished');
  const finished = unfinished === -1 ? run.batches : run.batches.slice(0, unfinished);
  const last = finished.at(-1);
  if (last === undefined) return run;
  return { ...run, batches: run.batches.slice(finished.length), finishedThrough: last.through };
}

type WorkStage = 'comparing' | 'fetching' | 'writing';
const effectKindOfStage = { comparing: 'compare', fetching: 'fetch', writing: 'write' } as const;

function startStage(
  state: ReplicationJobCoreState,
  run: ReplicationAttemptState,
  effects: ReplicationJobEffect[],
  waitingAt: ReplicationBatchStage,
  stage: WorkStage,
): ReplicationAttemptState {
  let atWork = run.batches.filter((batch) => batch.stage === stage).length;
  const batches = run.batches.map((batch) => {
    if (batch.stage !== waitingAt || atWork >= state.options.atWorkMax[stage]) return batch;
    atWork += 1;
    effects.push({ kind: effectKindOfStage[stage], attempt: state.attempt, batch: batch.number });
    return { ...batch, stage };
  });
  return { ...run, batches };
}

function startReading(
  options: ReplicationJobCoreOptions,
  run: ReplicationAttemptState,
  effects: ReplicationJobEffect[],
): ReplicationAttemptState {
  if (run.reading !== undefined || run.batches.length >= options.batchesInFlightMax) return run;
  if (run.feed === 'caught_up' && !options.continuous) return run;
  const batch = run.nextBatch;
  effects.push({
    kind: 'read_changes',
    attempt: run.attempt,
    batch,
    since: run.readThrough,
    limit: options.batchRows,
    wait: run.feed === 'caught_up',
  });
  return { ...run, reading: { batch }, nextBatch: batch + 1 };
}

/** Commits the target and then writes a checkpoint, when the last one is old enough or all work is done. */
function checkpointIfDue(
  state: ReplicationJobCoreState,
  run: ReplicationAttemptState,
  now: number,
  effects: ReplicationJobEffect[],
): ReplicationJobCoreState {
  const { options } = state;
  if (!options.useCheckpoints) return state;
  if (run.saving.kind === 'committed') {
    const { sequence } = run.saving;
    const ordinal = state.ordinal + 1;
    const entry = historyEntry(state, run, { sequence, ordinal, now });
    const checkpoint = buildReplicationCheckpoint(entry, run.olderHistory);
    effects.push({ kind: 'write_checkpoint', attempt: state.attempt, checkpoint });
    return { ...withRun(state, { ...run, saving: { kind: 'writing', sequence } }), ordinal };
  }
  if (run.saving.kind !== 'none' || run.finishedThrough === run.saved) return state;
  const dueAt = run.savedAt + options.checkpointIntervalMs;
  const isDue = now >= dueAt || now < run.savedAt;
  if (!isDue && !(isDrained(run) && !options.continuous)) {
    if (run.wakeAt === dueAt) return state;
    effects.push({ kind: 'tick_after', delayMs: dueAt - now });
    return withRun(state, { ...run, wakeAt: dueAt });
  }
  effects.push({ kind: 'commit', attempt: state.attempt });
  return withRun(state, { ...run, saving: { kind: 'committing', sequence: run.finishedThrough } });
}

function isDrained(run: ReplicationAttemptState): boolean {
  return run.feed === 'caught_up' && run.batches.length === 0;
}

function endWhenDone(state: ReplicationJobCoreState, effects: ReplicationJobEffect[]): ReplicationJobCoreState {
  assert(state.phase.kind === 'running', 'only a running attempt can be done');
  const { run } = state.phase;
  const isSaved = !state.options.useCheckpoints || run.saved === run.finishedThrough;
  if (state.options.continuous || !isDrained(run) || run.saving.kind !== 'none' || !isSaved) return state;
  effects.push({ kind: 'end', outcome: { kind: 'completed' } });
  return { ...state, phase: { kind: 'ended', outcome: { kind: 'completed' }, run } };
}

function moveBatch(
  run: ReplicationAttemptState,
  number: number,
  from: ReplicationBatchStage,
  to: ReplicationBatchStage,
): ReplicationAttemptState {
  let moved = false;
  const batches = run.batches.map((batch) => {
    if (batch.number !== number) return batch;
    assert(batch.stage === from, `batch ${number} is at ${from}`);
    moved = true;
    return { ...batch, stage: to };
  });
  assert(moved, `batch ${number} exists`);
  return { ...run, batches };
}

function withRun(state: ReplicationJobCoreState, run: ReplicationAttemptState): ReplicationJobCoreState {
  return { ...state, phase: { kind: 'running', run } };
}

/** The session so far, in the form of a checkpoint, for people. Undefined before the session has read changes. */
export function buildReplicationReport(state: ReplicationJobCoreState, now: number): ReplicationCheckpoint | undefined {
  const run = replicationAttemptStateOf(state);
  if (run === undefined) return undefined;
  const entry = historyEntry(state, run, { sequence: run.finishedThrough, ordinal: state.ordinal, now });
  return buildReplicationCheckpoint(entry, run.olderHistory);
}

function historyEntry(
  state: ReplicationJobCoreState,
  run: ReplicationAttemptState,
  at: { readonly sequence: string; readonly ordinal: number; readonly now: number },
): CheckpointHistoryEntry {
  const { statistics, options } = state;
  return {
    session_id: state.sessionId,
    start_time: options.formatTime(state.startedAt),
    end_time: options.formatTime(at.now),
    start_last_seq: run.startedFrom,
    end_last_seq: at.sequence,
    recorded_seq: at.sequence,
    ordinal: at.ordinal,
    missing_checked: statistics.revisionsChecked,
    missing_found: statistics.missingRevisionsFound,
    docs_read: statistics.documentsRead,
    docs_written: statistics.documentsWritten,
    doc_write_failures: statistics.documentWriteFailures,
  };
}

/** Checks the invariants of the header that a state can show. @throws Error when one is broken */
export function checkReplicationJobInvariants(state: ReplicationJobCoreState): void {
  if (state.phase.kind !== 'running') return;
  const { run } = state.phase;
  const { options } = state;
  let since = run.finishedThrough;
  let number = run.batches[0]?.number;
  for (const batch of run.batches) {
    assert(batch.since === since && batch.number === number, 'batches follow each other without gaps (2)');
    since = batch.through;
    number += 1;
  }
  assert(since === run.readThrough, 'the last batch ends where the next read begins (2)');
  assert(run.batches.length <= options.batchesInFlightMax, 'batches in flight are bounded (3)');
  for (const stage of ['comparing', 'fetching', 'writing'] as const) {
    const atWork = run.batches.filter((batch) => batch.stage === stage).length;
    assert(atWork <= options.atWorkMax[stage], `batches at work at ${stage} are bounded (3)`);
  }
  assert(run.batches[0]?.stage !== 'finished', 'the finished prefix is dropped at once (1)');
}
