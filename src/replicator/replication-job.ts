/** Runs one CouchDB-style replication for the scheduler: performs the core's effects on the source and the target. */

import type { Clock, RandomSource } from '../runtime/ports.ts';
import { TimerGroup } from '../runtime/timer-group.ts';
import type { ReplicationCheckpointIds } from './checkpoint-id.ts';
import type { ReplicationCheckpoint } from './core/checkpoint.ts';
import { buildReplicationReport, createReplicationJobCoreState, stepReplicationJob } from './core/replicator.ts';
import type {
  ReplicationEndReason,
  ReplicationJobCoreEvent,
  ReplicationJobCoreOptions,
  ReplicationJobCoreState,
  ReplicationJobEffect,
  ReplicationJobEffectResult,
} from './core/replicator-model.ts';
import type { ReplicationEndpoints } from './create-endpoints.ts';
import {
  fetchDocumentsWithRetries,
  type ReplicationDocumentRetryContext,
  writeDocumentsWithRetries,
} from './document-retries.ts';
import {
  type ClassifiedReplicationError,
  classifyReplicationError,
  type ReplicationEndpoint,
  ReplicationEndpointError,
  type RevisionInTransit,
  type RevisionSkippedByReplication,
  type SourceChangeRow,
} from './replication-endpoint.ts';
import { hasSequenceReached } from './sequences.ts';

/** When a batch holds this many bytes of documents, some of them are written early. */
const batchBytesMax = 8_000_000;
/**
 * A one-shot replication ends at the end of its source. A source that gets changes faster than they are read has no end.
 * So the job ends after it has reached the newest sequence this many times, each time as it was when it set out. Once is
 * not enough: a document that is edited before it is read moves behind the first goal.
 */
const goalsMax = 3;
/**
 * A continuous replication writes no checkpoint while its source is quiet. So it checks the target's checkpoint this
 * often: a target that was created again or restored lacks everything, and no change would show that. It checks
 * the source's filter function, too.
 */
const targetCheckMs = 30_000;

export interface ReplicationJobOptions {
  /** The id of the `_local` documents. It changes with the source's filter function. */
  readonly checkpointIds: (source: ReplicationEndpoint, signal: AbortSignal) => Promise<ReplicationCheckpointIds>;
  /** Called for every attempt, because the place where a database takes its writes may have changed. */
  readonly createEndpoints: () => ReplicationEndpoints;
  readonly replicator: ReplicationJobCoreOptions;
  readonly clock: Clock;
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
}

interface BatchContent {
  readonly rows: readonly SourceChangeRow[];
  missing: ReadonlyMap<string, readonly string[]>;
  documents: readonly RevisionInTransit[];
}

export class ReplicationJob {
  /** Resolves once, when the replication has ended and both endpoints are closed. Never rejects. */
  readonly ended: Promise<ReplicationJobResult>;
  readonly #options: ReplicationJobOptions;
  readonly #batches = new Map<number, BatchContent>();
  readonly #timers = new TimerGroup();
  #state: ReplicationJobCoreState;
  /** The endpoints of the present attempt, or of the last one. */
  #endpoints: ReplicationEndpoints | undefined;
  /** The id under which the present attempt has read its checkpoints. */
  #checkpointId = '';
  #abort = new AbortController();
  #resolveEnded: (result: ReplicationJobResult) => void = () => undefined;
  #lastFault: ClassifiedReplicationError | undefined;
  /** For a one-shot job: the sequence up to which it must at least read. It stays the same in later attempts. */
  #goal: string | undefined;
  #goalsReached = 0;

  constructor(options: ReplicationJobOptions) {
    this.#options = options;
    this.#state = createReplicationJobCoreState(options.replicator, options.random.hex(16), options.clock.now());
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
        this.#timers.after(clock, effect.delayMs, () => this.#dispatch({ kind: 'tick', now: clock.now() }));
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
      case 'commit':
        return this.#openEndpoints.target.ensureFullCommit(signal).then(() => ({ kind: 'committed' }));
      case 'write_checkpoint':
        return this.#writeCheckpoint(effect.checkpoint, signal);
    }
  }

  async #readCheckpoints(signal: AbortSignal): Promise<ReplicationJobEffectResult> {
    const { createEndpoints, replicator } = this.#options;
    this.#endpoints?.close();
    this.#endpoints = createEndpoints();
    const { admit, checkpoints, source, target, verifyMergeSettings } = this.#endpoints;
    await source.open(signal);
    await target.open(signal);
    await admit?.(signal);
    await verifyMergeSettings?.(signal);
    if (!replicator.continuous) this.#goal ??= await source.newestSequence(signal);
    if (!replicator.useCheckpoints) return { kind: 'checkpoints_read', source: undefined, target: undefined };
    const { former, id } = await this.#options.checkpointIds(source, signal);
    this.#checkpointId = id;
    const read = (from: ReplicationEndpoints['checkpoints'], name: string) =>
      Promise.all([from.source.readCheckpoint(name, signal), from.target.readCheckpoint(name, signal)]);
    let found = await read(checkpoints, id);
    for (const name of found.every((each) => each === undefined) ? former : []) {
      found = await read({ source, target }, name);
      if (!found.includes(undefined)) break;
    }
    const [onSource, onTarget] = found;
    if (replicator.continuous) this.#checkTargetLater(this.#state.attempt);
    return { kind: 'checkpoints_read', source: onSource, target: onTarget };
  }

  #checkTargetLater(attempt: number): void {
    this.#timers.after(this.#options.clock, targetCheckMs, async () => {
      if (attempt !== this.#state.attempt || this.#state.phase.kind !== 'running') return;
      try {
        await this.#openEndpoints.checkpoints.target.verifyCheckpoint(this.#checkpointId, this.#abort.signal);
        await this.#verifyFilter(this.#abort.signal);
      } catch (error) {
        // Other faults will show when they hinder the work.
        const isChanged = error instanceof ReplicationEndpointError && error.error === 'checkpoint_changed';
        if (isChanged && !this.#isSaving) this.#fail(attempt, error);
      }
      if (attempt === this.#state.attempt && this.#state.phase.kind === 'running') this.#checkTargetLater(attempt);
    });
  }

  /** Another filter function may want changes that this attempt has passed over. The next attempt reads them. */
  async #verifyFilter(signal: AbortSignal): Promise<void> {
    const { source } = this.#openEndpoints;
    if ((await this.#options.checkpointIds(source, signal)).id === this.#checkpointId) return;
    throw new ReplicationEndpointError(
      'transient',
      'checkpoint_changed',
      `the filter in ${source.displayName} has changed`,
    );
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
      this.#batches.set(effect.batch, { rows: page.rows, missing: new Map(), documents: [] });
    }
    return {
      kind: 'changes_read',
      batch: effect.batch,
      rows: page.rows.length,
      lastSequence: page.lastSequence,
      pending: page.pending,
      goalReached,
      documentWriteFailures: page.refused.length,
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
    const named = new Map<string, readonly string[]>();
    for (const { id, revisions } of batch.rows) named.set(id, [...(named.get(id) ?? []), ...revisions]);
    const { target, verifyMergeSettings } = this.#openEndpoints;
    const [missing] = await Promise.all([target.missingRevisions(named, signal), verifyMergeSettings?.(signal)]);
    signal.throwIfAborted();
    batch.missing = missing;
    const revisionsMissing = countRevisions(missing);
    if (revisionsMissing === 0) this.#batches.delete(number);
    return { kind: 'compared', batch: number, revisionsChecked: countRevisions(named), revisionsMissing };
  }

  async #fetch(number: number, signal: AbortSignal): Promise<ReplicationJobEffectResult> {
    const batch = this.#batch(number);
    const found = { documentsRead: 0, documentsWritten: 0, documentWriteFailures: 0 };
    let held: RevisionInTransit[] = [];
    let bytes = 0;
    for await (const chunk of fetchDocumentsWithRetries(batch.missing, this.#retryContext(signal))) {
      found.documentsRead += chunk.documents.length + chunk.refused;
      found.documentWriteFailures += chunk.refused;
      held.push(...chunk.documents);
      for (const document of chunk.documents) bytes += document.body.byteLength;
      if (bytes < batchBytesMax) continue;
      const { written, refused } = await writeDocumentsWithRetries(held, this.#retryContext(signal));
      found.documentsWritten += written;
      found.documentWriteFailures += refused;
      held = [];
      bytes = 0;
    }
    signal.throwIfAborted();
    batch.documents = held;
    batch.missing = new Map();
    return { kind: 'fetched', batch: number, ...found };
  }

  async #write(number: number, signal: AbortSignal): Promise<ReplicationJobEffectResult> {
    const { documents } = this.#batch(number);
    const { written, refused } = await writeDocumentsWithRetries(documents, this.#retryContext(signal));
    signal.throwIfAborted();
    this.#batches.delete(number);
    return { kind: 'written', batch: number, documentsWritten: written, documentWriteFailures: refused };
  }

  #retryContext(signal: AbortSignal): ReplicationDocumentRetryContext {
    const { source, target } = this.#openEndpoints;
    const { clock, onRefused, replicator } = this.#options;
    return { source, target, clock, onRefused, pauses: replicator.backOff, signal };
  }

  /** The target comes first. After a crash in between it is ahead, and the next comparison uses the lower entry. */
  async #writeCheckpoint(checkpoint: ReplicationCheckpoint, signal: AbortSignal): Promise<ReplicationJobEffectResult> {
    const { checkpoints, source, target } = this.#openEndpoints;
    const checkpointId = this.#checkpointId;
    await this.#verifyFilter(signal);
    signal.throwIfAborted();
    await checkpoints.target.writeCheckpoint(checkpointId, checkpoint, signal);
    // A database that is replicated into itself has only one checkpoint.
    if (source.identity !== target.identity) await checkpoints.source.writeCheckpoint(checkpointId, checkpoint, signal);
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
    this.#abort.abort();
    this.#endpoints?.close();
    const error = outcome.kind === 'failed' ? this.#lastFault?.error : undefined;
    this.#resolveEnded({ outcome, error, report: buildReplicationReport(this.#state, clock.now()) });
  }
}

function countRevisions(revisions: ReadonlyMap<string, readonly string[]>): number {
  let count = 0;
  for (const ofOne of revisions.values()) count += ofOne.length;
  return count;
}
