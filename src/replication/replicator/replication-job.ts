/** Runs one CouchDB-style replication for the scheduler: performs the core's effects on the source and the target. */

import type { RandomSource } from '../../core/runtime/ports.ts';
import { TimerGroup } from '../../core/runtime/timer-group.ts';
import { FailedRevisions } from '../../storage/database/admission/ends-of-sides.ts';
import { compareChangeRows, copyChangeRowsAgain, fetchLackingRevisions } from './copy-revisions.ts';
import type { ReplicationCheckpoint } from './core/checkpoint.ts';
import type { MissingDocuments } from './core/missing-documents.ts';
import { buildReplicationReport, createReplicationJobCoreState, stepReplicationJob } from './core/replicator.ts';
import { replicationAttemptStateOf } from './core/replicator-attempt.ts';
import type {
  ReplicationEndReason,
  ReplicationJobCoreEvent,
  ReplicationJobCoreOptions,
  ReplicationJobCoreState,
  ReplicationJobEffect,
  ReplicationJobEffectResult,
} from './core/replicator-model.ts';
import type { ReplicationEndpoints } from './create-endpoints.ts';
import { type ReplicationDocumentRetryContext, writeDocumentsWithRetries } from './document-retries.ts';
import {
  isCheckpointChangedError,
  ReplicationJobCheckpoints,
  type ReplicationJobCheckpointsOptions,
} from './job-checkpoints.ts';
import {
  type ClassifiedReplicationError,
  classifyReplicationError,
  type RevisionInTransit,
  type RevisionSkippedByReplication,
  type SourceChangeRow,
} from './replication-endpoint.ts';
import { hasSequenceReached } from './sequences.ts';

/**
 * A one-shot replication ends at the end of its source. A source that gets changes faster than they are read has no end.
 * So the job ends after it has reached the newest sequence this many times, each time as it was when it set out. Once is
 * not enough: a document that is edited before it is read moves behind the first goal.
 */
const goalsMax = 3;
/**
 * A continuous replication writes no checkpoint while its source is quiet. So it checks both checkpoints this often:
 * an end may have been created again or restored, and no change would show that. It checks the source's filter function, too.
 */
const targetCheckMs = 30_000;

export interface ReplicationJobOptions extends ReplicationJobCheckpointsOptions {
  /** Called for every attempt, because the place where a database takes its writes may have changed. */
  readonly createEndpoints: () => ReplicationEndpoints;
  readonly replicator: ReplicationJobCoreOptions;
  /** The record that an earlier job of this replication has left. */
  readonly missing: MissingDocuments | undefined;
  /** For a job that only tries missing documents: the `checkpointTimeMs` of the job that has completed. */
  readonly completedCheckpointTimeMs: number | undefined;
  readonly random: RandomSource;
  /** Called with errors that are mistakes of this program. The job then ends as failed. */
  readonly onDefect: (error: unknown) => void;
  /** Called for every fault. The core decides what follows. */
  readonly onFault: (fault: ClassifiedReplicationError) => void;
  readonly onRefused: (refusal: RevisionSkippedByReplication) => void;
}

export interface ReplicationJobResult {
  readonly outcome: ReplicationEndReason;
  /** CouchDB's name for the last fault of a failed job. */
  readonly error: string | undefined;
  /** A summary of the session; undefined when it never read changes. */
  readonly report: ReplicationCheckpoint | undefined;
  readonly missing: MissingDocuments | undefined;
  /** The time of the checkpoint that the target has, if it keeps one. */
  readonly checkpointTimeMs?: number | undefined;
}

interface BatchContent {
  readonly rows: readonly SourceChangeRow[];
  lacking: ReadonlyMap<string, readonly string[]>;
  documents: readonly RevisionInTransit[];
}

export class ReplicationJob {
  /** Resolves once, when the replication has ended and both endpoints are closed. Never rejects. */
  readonly ended: Promise<ReplicationJobResult>;
  readonly #options: ReplicationJobOptions;
  readonly #batches = new Map<number, BatchContent>();
  readonly #timers = new TimerGroup();
  readonly #checkpoints: ReplicationJobCheckpoints;
  #state: ReplicationJobCoreState;
  /** The endpoints of the present attempt, or of the last one. */
  #endpoints: ReplicationEndpoints | undefined;
  #abort = new AbortController();
  #resolveEnded: (result: ReplicationJobResult) => void = () => undefined;
  #lastFault: ClassifiedReplicationError | undefined;
  /** For a one-shot job: the sequence up to which it must at least read. It stays the same in later attempts. */
  #goal: string | undefined;
  #goalsReached = 0;
  #cancelTick: (() => void) | undefined;

  constructor(options: ReplicationJobOptions) {
    this.#options = options;
    const { clock, missing, random, replicator } = options;
    this.#checkpoints = new ReplicationJobCheckpoints(options, replicator.continuous);
    this.#state = createReplicationJobCoreState(replicator, random.hex(16), clock.now(), missing);
    this.ended = new Promise((resolve) => {
      this.#resolveEnded = resolve;
    });
  }

  start(): void {
    this.#dispatch({ kind: 'start', now: this.#options.clock.now() });
  }

  stop(): void {
    this.#dispatch({ kind: 'stop', now: this.#options.clock.now() });
  }

  get state(): ReplicationJobCoreState {
    return this.#state;
  }

  #dispatch(event: ReplicationJobCoreEvent): void {
    const { state, effects } = stepReplicationJob(this.#state, event);
    this.#state = state;
    for (const effect of effects) this.#perform(effect);
  }

  #perform(effect: ReplicationJobEffect): void {
    const { clock } = this.#options;
    switch (effect.kind) {
      case 'abandon':
        this.#abandon();
        return;
      case 'tick_after':
        this.#cancelTick?.();
        this.#cancelTick = clock.after(effect.delayMs, () => this.#dispatch({ kind: 'tick', now: clock.now() }));
        return;
      case 'end':
        this.#finish(effect.outcome);
        return;
      default:
        this.#dispatchWhenDone(effect.attempt, this.#execute(effect, this.#abort.signal));
    }
  }

  /** Gives the core the result of a piece of work. The core ignores results of abandoned attempts. */
  #dispatchWhenDone(attempt: number, work: Promise<ReplicationJobEffectResult>): void {
    const { clock } = this.#options;
    work
      .then(
        (result) => this.#dispatch({ ...result, attempt, now: clock.now() }),
        (error: unknown) => this.#fail(attempt, error),
      )
      .catch((defect: unknown) => {
        this.#options.onDefect(defect);
        this.#finish({ kind: 'failed', fault: 'fatal', reason: 'An internal error occurred.' });
      });
  }

  #fail(attempt: number, error: unknown): void {
    if (attempt !== this.#state.attempt || this.#state.phase.kind === 'ended') return;
    const { clock, random, onDefect, onFault } = this.#options;
    const fault = classifyReplicationError(error);
    this.#lastFault = fault;
    if (fault.isDefect) onDefect(error);
    onFault(fault);
    this.#dispatch({
      kind: 'failed',
      attempt,
      now: clock.now(),
      fault: fault.fault,
      reason: fault.reason,
      random: random.next(),
    });
  }

  #execute(
    effect: Extract<ReplicationJobEffect, { readonly attempt: number }>,
    signal: AbortSignal,
  ): Promise<ReplicationJobEffectResult> {
    switch (effect.kind) {
      case 'read_checkpoints':
        return this.#readCheckpoints(signal);
      case 'read_changes':
        return this.#readChanges(effect, signal);
      case 'compare':
        return this.#compare(effect.batch, signal);
      case 'fetch':
        return this.#fetch(effect.batch, signal);
      case 'write':
        return this.#write(effect.batch, signal);
      case 'retry':
        return this.#retry(effect, signal);
      case 'commit':
        return this.#openEndpoints.target.ensureFullCommit(signal).then(() => ({ kind: 'committed' }));
      case 'write_checkpoint':
        return this.#writeCheckpoint(effect.checkpoint, signal);
    }
  }

  async #readCheckpoints(signal: AbortSignal): Promise<ReplicationJobEffectResult> {
    const { completedCheckpointTimeMs, createEndpoints, replicator } = this.#options;
    this.#endpoints?.close();
    this.#endpoints = createEndpoints();
    const endpoints = this.#endpoints;
    const { admit, source, target, verifyMergeSettings } = endpoints;
    await source.open(signal);
    await target.open(signal);
    await admit?.(signal);
    await verifyMergeSettings?.(signal);
    if (!replicator.continuous) this.#goal ??= await source.newestSequence(signal);
    if (completedCheckpointTimeMs !== undefined) this.#checkTargetLater(this.#state.attempt);
    if (!replicator.useCheckpoints) return { kind: 'checkpoints_read', source: undefined, target: undefined };
    const found = await this.#checkpoints.read(endpoints, signal);
    if (replicator.continuous) this.#checkTargetLater(this.#state.attempt);
    return { kind: 'checkpoints_read', ...found };
  }

  #checkTargetLater(attempt: number): void {
    this.#timers.after(this.#options.clock, targetCheckMs, async () => {
      if (attempt !== this.#state.attempt || this.#state.phase.kind !== 'running') return;
      try {
        if (this.#options.replicator.onlyMissing) await this.#verifyCompleted(this.#abort.signal);
        else await this.#checkpoints.verify(this.#openEndpoints, this.#abort.signal);
      } catch (error) {
        // Other faults will show when they hinder the work.
        if (isCheckpointChangedError(error) && !this.#isSaving) this.#fail(attempt, error);
      }
      if (attempt === this.#state.attempt && this.#state.phase.kind === 'running') this.#checkTargetLater(attempt);
    });
  }

  async #verifyCompleted(signal: AbortSignal): Promise<void> {
    const { completedCheckpointTimeMs: timeMs } = this.#options;
    if (timeMs !== undefined) await this.#checkpoints.verifyTargetSince(timeMs, this.#openEndpoints, signal);
  }

  /** While this job writes a checkpoint, the changed one must not count as another replicator's. */
  get #isSaving(): boolean {
    const { phase } = this.#state;
    return phase.kind === 'running' && phase.run.saving.kind === 'writing';
  }

  async #readChanges(
    effect: Extract<ReplicationJobEffect, { readonly kind: 'read_changes' }>,
    signal: AbortSignal,
  ): Promise<ReplicationJobEffectResult> {
    const { source } = this.#openEndpoints;
    const { onRefused } = this.#options;
    const page = await source.readChanges(effect, signal);
    const goalReached = page.pending !== 0 && (await this.#passGoal(page.lastSequence, signal));
    signal.throwIfAborted();
    for (const refusal of page.refused) onRefused(refusal);
    if (page.rows.length > 0) {
      this.#batches.set(effect.batch, { rows: page.rows, lacking: new Map(), documents: [] });
    }
    return {
      kind: 'changes_read',
      batch: effect.batch,
      rows: page.rows.length,
      lastSequence: page.lastSequence,
      pending: page.pending,
      goalReached,
      ids: page.rows.map(({ id }) => id),
      skipped: page.refused,
    };
  }

  /** Counts a goal that was reached, and sets the next one. True when it was the last one. */
  async #passGoal(sequence: string, signal: AbortSignal): Promise<boolean> {
    if (this.#goal === undefined || !hasSequenceReached(sequence, this.#goal)) return false;
    this.#goalsReached += 1;
    if (this.#goalsReached >= goalsMax) return true;
    this.#goal = (await this.#openEndpoints.source.newestSequence(signal)) ?? this.#goal;
    return false;
  }

  async #compare(number: number, signal: AbortSignal): Promise<ReplicationJobEffectResult> {
    const batch = this.#batch(number);
    const { lacking, ...counts } = await compareChangeRows(batch.rows, this.#openEndpoints, signal);
    batch.lacking = lacking;
    if (counts.revisionsMissing === 0) this.#batches.delete(number);
    return { kind: 'compared', batch: number, ...counts };
  }

  async #fetch(number: number, signal: AbortSignal): Promise<ReplicationJobEffectResult> {
    const batch = this.#batch(number);
    const { context, skipped } = this.#collectSkipped(signal);
    const { documents, ...counts } = await fetchLackingRevisions(batch.lacking, context);
    batch.documents = documents;
    batch.lacking = new Map();
    return { kind: 'fetched', batch: number, ...counts, skipped };
  }

  async #write(number: number, signal: AbortSignal): Promise<ReplicationJobEffectResult> {
    const { context, skipped } = this.#collectSkipped(signal);
    const { written } = await writeDocumentsWithRetries(this.#batch(number).documents, context);
    signal.throwIfAborted();
    this.#batches.delete(number);
    return { kind: 'written', batch: number, documentsWritten: written, skipped };
  }

  async #retry(
    { ids, limit, since, through }: Extract<ReplicationJobEffect, { readonly kind: 'retry' }>,
    signal: AbortSignal,
  ): Promise<ReplicationJobEffectResult> {
    const endpoints = this.#openEndpoints;
    const { context, skipped } = this.#collectSkipped(signal);
    const { lastSequence, pending, refused, rows } = await endpoints.source.readChanges(
      { ids, limit, since, wait: false },
      signal,
    );
    const isWanted = ({ id }: { readonly id: string }) => ids?.includes(id) ?? true;
    for (const refusal of refused.filter(isWanted)) context.onRefused(refusal);
    const counts = await copyChangeRowsAgain(rows.filter(isWanted), endpoints, context);
    // The documents may have gone into a new target, which lacks all others.
    await this.#verifyCompleted(signal);
    const goalReached = through !== undefined && hasSequenceReached(lastSequence, through);
    return { kind: 'retried', rows: rows.length, lastSequence, pending, goalReached, ...counts, skipped };
  }

  /** A context for copying, and the list into which it puts the revisions that are skipped. */
  #collectSkipped(signal: AbortSignal) {
    const { source } = this.#openEndpoints;
    const target = {
      writeDocuments: (documents: readonly RevisionInTransit[]) => this.#writeDocuments(documents, signal),
    };
    const { clock, replicator } = this.#options;
    const skipped: RevisionSkippedByReplication[] = [];
    const onRefused = (refusal: RevisionSkippedByReplication) => {
      skipped.push(refusal);
      this.#options.onRefused(refusal);
    };
    const context: ReplicationDocumentRetryContext = {
      source,
      target,
      clock,
      onRefused,
      pauses: replicator.backOff,
      skipReasons: new FailedRevisions(),
      signal,
    };
    return { context, skipped };
  }

  async #writeDocuments(documents: readonly RevisionInTransit[], signal: AbortSignal) {
    const report = await this.#openEndpoints.target.writeDocuments(documents, signal);
    if (this.#options.replicator.useCheckpoints && !signal.aborted) this.#checkpoints.recordWrite(documents, report);
    return report;
  }

  async #writeCheckpoint(checkpoint: ReplicationCheckpoint, signal: AbortSignal): Promise<ReplicationJobEffectResult> {
    const isFirst = replicationAttemptStateOf(this.#state)?.saved === undefined;
    await this.#checkpoints.write(this.#openEndpoints, { checkpoint, isFirst }, signal);
    return { kind: 'checkpoint_written' };
  }

  /** Every attempt begins by opening the endpoints. */
  get #openEndpoints(): ReplicationEndpoints {
    if (this.#endpoints === undefined) throw new Error('invariant broken: an attempt has its ends');
    return this.#endpoints;
  }

  #batch(number: number): BatchContent {
    const batch = this.#batches.get(number);
    if (batch === undefined) throw new Error(`invariant broken: batch ${number} has content`);
    return batch;
  }

  #abandon(): void {
    this.#abort.abort();
    this.#abort = new AbortController();
    this.#batches.clear();
  }

  #finish(outcome: ReplicationEndReason): void {
    const { clock } = this.#options;
    this.#timers.cancelAll();
    this.#cancelTick?.();
    this.#abort.abort();
    this.#endpoints?.close();
    const error = outcome.kind === 'failed' ? this.#lastFault?.error : undefined;
    const report = buildReplicationReport(this.#state, clock.now());
    const checkpointTimeMs = this.#checkpoints.targetTimeMs;
    this.#resolveEnded({ outcome, error, report, missing: this.#state.missing, checkpointTimeMs });
  }
}
