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
 * A database may be deleted and created again at any time, and its checkpoint goes with it. The driver notices that when
 * it writes or checks the next one. So two ends that share no checkpoint get one before the first change is read.
 *
 * Invariants:
 * 1. A checkpoint never names a sequence beyond the finished prefix. It passes a document only if the target has it, or
 *    its record of missing documents covers it (missing-documents.ts).
 * 2. Batches are numbered without gaps in the order of the feed, and each begins where the one before it ended.
 * 3. At most `batchesInFlightMax` batches exist, and at most `atWorkMax` of them at one stage.
 * 4. At most one checkpoint is being written, and checkpoints only advance.
 * 5. A reply to an abandoned attempt changes nothing.
 * 6. After the end there are no more effects.
 * 7. With checkpoints, no change is read before both ends have one.
 *
 * Left out: the documents. The driver keeps each batch's rows and documents under the batch's number; the core knows
 * only their ids.
 */

import { assert } from '../../../core/errors/errors.ts';
import { buildReplicationCheckpoint, type CheckpointHistoryEntry, type ReplicationCheckpoint } from './checkpoint.ts';
import {
  areSameMissingDocuments,
  type MissingDocument,
  type MissingDocuments,
  noMissingDocumentsAfter,
  toStoredMissingDocuments,
  undefinedIfNoneMissing,
  updateMissingDocuments,
} from './missing-documents.ts';
import { recordRetriedPage, retryMissingIfDue } from './missing-retries.ts';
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
  ReplicationFeedPage,
  ReplicationJobCoreEvent,
  ReplicationJobCoreOptions,
  ReplicationJobCoreState,
  ReplicationJobEffect,
  ReplicationJobStats,
  ReplicationProgress,
} from './replicator-model.ts';

const noStatistics: ReplicationJobStats = {
  revisionsChecked: 0,
  missingRevisionsFound: 0,
  documentsRead: 0,
  documentsWritten: 0,
  documentWriteFailures: 0,
};

/**
 * A replication that has not begun. `sessionId` must be new for every replicator.
 * @param missing the record that an earlier session has left. The record of the checkpoints replaces it.
 */
export function createReplicationJobCoreState(
  options: ReplicationJobCoreOptions,
  sessionId: string,
  now: number,
  missing?: MissingDocuments,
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
    missing,
    retries: { count: 0, nextAt: undefined },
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
      return addStatistics(withRun(state, moveBatch(run, event.batch, 'fetching', 'fetched', event.skipped)), event);
    case 'written': {
      // A batch whose documents are all skipped is no progress. Each attempt may write it before it fails.
      const failures = event.documentsWritten > 0 ? 0 : state.failures;
      return addStatistics(
        withRun({ ...state, failures }, moveBatch(run, event.batch, 'writing', 'finished', event.skipped)),
        event,
      );
    }
    case 'retried':
      return addStatistics(
        recordRetriedPage(state, run, event, event.goalReached || isEndOfFeed(state.options, event)),
        event,
      );
    case 'committed':
      assert(run.saving.kind === 'committing', 'only a commit under way can end');
      return withRun(state, { ...run, saving: { kind: 'committed', progress: run.saving.progress } });
    case 'checkpoint_written':
      assert(run.saving.kind === 'writing', 'only a checkpoint under way can end');
      return {
        ...withRun(state, { ...run, saving: { kind: 'none' }, saved: run.saving.progress, savedAt: event.now }),
        // The first checkpoint is no progress. An attempt may fail after it every time.
        failures: run.saved === undefined ? state.failures : 0,
      };
  }
}

function addStatistics(
  state: ReplicationJobCoreState,
  counts: Partial<ReplicationJobStats> & { readonly skipped?: readonly MissingDocument[] },
): ReplicationJobCoreState {
  const statistics = { ...state.statistics };
  statistics.documentWriteFailures += counts.skipped?.length ?? 0;
  for (const name of Object.keys(statistics) as (keyof ReplicationJobStats)[]) statistics[name] += counts[name] ?? 0;
  return { ...state, statistics };
}

function recordChanges(
  options: ReplicationJobCoreOptions,
  run: ReplicationAttemptState,
  event: Extract<ReplicationJobCoreEvent, { readonly kind: 'changes_read' }>,
): ReplicationAttemptState {
  assert(run.reading !== undefined && run.reading.batch === event.batch, 'changes answer the read under way');
  const batch: ReplicationBatch = {
    number: event.batch,
    since: run.readThrough,
    through: event.lastSequence,
    ids: event.ids,
    skipped: event.skipped,
    stage: event.rows === 0 ? 'finished' : 'read',
  };
  // A source that gets changes faster than they are read has no end. So a one-shot run also ends at a goal.
  const enough = !options.continuous && event.goalReached;
  const caughtUp = isEndOfFeed(options, event) || enough;
  return {
    ...run,
    batches: [...run.batches, batch],
    reading: undefined,
    readThrough: event.lastSequence,
    pending: event.pending,
    feed: caughtUp ? 'caught_up' : 'behind',
  };
}

function isEndOfFeed({ batchRows }: ReplicationJobCoreOptions, { pending, rows }: ReplicationFeedPage): boolean {
  return rows === 0 || (pending === undefined ? rows < batchRows : pending === 0);
}

/** Decides from the state alone which work should be under way now. */
function evaluate(
  state: ReplicationJobCoreState,
  now: number,
  effects: ReplicationJobEffect[],
): ReplicationJobCoreState {
  let next = withoutFinishedPrefix(state);
  let run = runOf(next);
  run = startStage(next, run, effects, 'read', 'comparing');
  run = startStage(next, run, effects, 'compared', 'fetching');
  run = startStage(next, run, effects, 'fetched', 'writing');
  run = startReading(next.options, run, effects);
  next = retryMissingIfDue({ ...withRun(next, run), reached: run.finishedThrough }, run, now, effects);
  // Being up to date counts as a success. Otherwise a quiet feed whose connection breaks once a day would add up failures.
  if (isDrained(runOf(next))) next = { ...next, failures: 0 };
  next = checkpointIfDue(next, now, effects);
  return endWhenDone(requestTick(next, now, effects), effects);
}

function runOf({ phase }: ReplicationJobCoreState): ReplicationAttemptState {
  assert(phase.kind === 'running', 'only a running attempt is evaluated');
  return phase.run;
}

/** The record follows the batches in the order of the feed, so the latest change of a document decides. */
function withoutFinishedPrefix(state: ReplicationJobCoreState): ReplicationJobCoreState {
  const run = runOf(state);
  const [batch, ...batches] = run.batches;
  if (batch?.stage !== 'finished') return state;
  const copied = { compared: batch.ids, skipped: batch.skipped };
  const missing = updateMissingDocuments(state.missing ?? noMissingDocumentsAfter(batch.since), copied);
  const retry = run.retry && { ...run.retry, found: updateMissingDocuments(run.retry.found, copied) };
  return withoutFinishedPrefix({
    ...withRun(state, { ...run, batches, finishedThrough: batch.through, retry }),
    missing: undefinedIfNoneMissing(missing),
  });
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
  if (run.saved === undefined) return run; // Invariant 7.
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
  now: number,
  effects: ReplicationJobEffect[],
): ReplicationJobCoreState {
  const run = runOf(state);
  const progress = { sequence: run.finishedThrough, missing: state.missing };
  if (run.saving.kind === 'committed') return writeCheckpoint(state, run.saving.progress, now, effects);
  const dueAt = checkpointDueAt(state);
  if (dueAt === undefined) return state;
  // The first checkpoint promises no write, so it needs no commit.
  if (run.saved === undefined) return writeCheckpoint(state, progress, now, effects);
  const isLast = isDrained(run) && !state.options.continuous;
  if (now < dueAt && now >= run.savedAt && !isLast) return state;
  effects.push({ kind: 'commit', attempt: state.attempt });
  return withRun(state, { ...run, saving: { kind: 'committing', progress } });
}

function writeCheckpoint(
  state: ReplicationJobCoreState,
  progress: ReplicationProgress,
  now: number,
  effects: ReplicationJobEffect[],
): ReplicationJobCoreState {
  const run = runOf(state);
  const ordinal = state.ordinal + 1;
  const entry = historyEntry(state, run, { ...progress, ordinal, now });
  const checkpoint = buildReplicationCheckpoint(entry, run.olderHistory);
  effects.push({ kind: 'write_checkpoint', attempt: state.attempt, checkpoint });
  return { ...withRun(state, { ...run, saving: { kind: 'writing', progress } }), ordinal };
}

/** Undefined: there is nothing to save, or a checkpoint is under way. */
function checkpointDueAt(state: ReplicationJobCoreState): number | undefined {
  const { finishedThrough, saved, savedAt, saving } = runOf(state);
  if (!state.options.useCheckpoints || saving.kind !== 'none') return undefined;
  const isSaved = saved?.sequence === finishedThrough && areSameMissingDocuments(saved.missing, state.missing);
  return isSaved ? undefined : savedAt + state.options.checkpointIntervalMs;
}

/** Asks for a tick at the next checkpoint or retry. Without either, no timer runs. */
function requestTick(
  state: ReplicationJobCoreState,
  now: number,
  effects: ReplicationJobEffect[],
): ReplicationJobCoreState {
  const run = runOf(state);
  const times = [checkpointDueAt(state), state.retries.nextAt].filter(
    (at): at is number => at !== undefined && at > now,
  );
  const wakeAt = Math.min(...times);
  if (times.length === 0 || wakeAt === run.wakeAt) return state;
  effects.push({ kind: 'tick_after', delayMs: wakeAt - now });
  return withRun(state, { ...run, wakeAt });
}

function isDrained(run: ReplicationAttemptState): boolean {
  return run.feed === 'caught_up' && run.batches.length === 0 && run.retry === undefined;
}

function endWhenDone(state: ReplicationJobCoreState, effects: ReplicationJobEffect[]): ReplicationJobCoreState {
  const run = runOf(state);
  const { continuous, onlyMissing } = state.options;
  if (continuous || (onlyMissing && state.missing !== undefined)) return state;
  if (!isDrained(run) || run.saving.kind !== 'none') return state;
  effects.push({ kind: 'end', outcome: { kind: 'completed' } });
  return { ...state, phase: { kind: 'ended', outcome: { kind: 'completed' }, run } };
}

function moveBatch(
  run: ReplicationAttemptState,
  number: number,
  from: ReplicationBatchStage,
  to: ReplicationBatchStage,
  skipped: readonly MissingDocument[] = [],
): ReplicationAttemptState {
  let moved = false;
  const batches = run.batches.map((batch) => {
    if (batch.number !== number) return batch;
    assert(batch.stage === from, `batch ${number} is at ${from}`);
    moved = true;
    return { ...batch, stage: to, skipped: [...batch.skipped, ...skipped] };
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
  const { missing, ordinal } = state;
  const entry = historyEntry(state, run, { sequence: run.finishedThrough, missing, ordinal, now });
  return buildReplicationCheckpoint(entry, run.olderHistory);
}

function historyEntry(
  state: ReplicationJobCoreState,
  run: ReplicationAttemptState,
  at: ReplicationProgress & { readonly ordinal: number; readonly now: number },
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
    missing_documents: toStoredMissingDocuments(at.missing),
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
  assert(run.saved !== undefined || run.nextBatch === 1, 'no change is read before the first checkpoint (7)');
  assert(run.batches[0]?.stage !== 'finished', 'the finished prefix is dropped at once (1)');
}
