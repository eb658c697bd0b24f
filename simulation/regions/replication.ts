/** Drives a replication between two ends, as src/replication/replicator/replication-job.ts does: the core of production decides each step. */

import type { Clock } from '../../src/core/runtime/ports.ts';
import type { ReplicationCheckpoint } from '../../src/replication/replicator/core/checkpoint.ts';
import { createReplicationJobCoreState, stepReplicationJob } from '../../src/replication/replicator/core/replicator.ts';
import type {
  ReplicationJobCoreEvent,
  ReplicationJobCoreOptions,
  ReplicationJobCoreState,
  ReplicationJobEffect,
} from '../../src/replication/replicator/core/replicator-model.ts';
import type { SeededRandom } from '../random.ts';
import type { RegionsCanary } from './canaries.ts';
import type { NamedRevisions, ReplicationEndpointNames, ToldRevision } from './content.ts';
import type { RegionRequest, RegionResponse, SendRegionRequest } from './requests.ts';

export interface SimulatedReplicationOptions {
  readonly link: ReplicationEndpointNames;
  readonly source: SendRegionRequest;
  readonly target: SendRegionRequest;
  readonly replicator: ReplicationJobCoreOptions;
  readonly clock: Clock;
  readonly random: SeededRandom;
  readonly canary: RegionsCanary;
  readonly onEnd?: () => void;
}

/** How long a quiet feed waits until it looks for changes again. */
const quietMs = 120;
export const requestTimeoutMs = 3_000;

interface Batch {
  readonly rows: NamedRevisions;
  missing: NamedRevisions;
  revisions: readonly ToldRevision[];
}

type Working = Extract<ReplicationJobEffect, { readonly attempt: number }>;
type Reply = Extract<ReplicationJobCoreEvent, { readonly attempt: number }>;
type Finding = Reply extends infer One ? (One extends Reply ? Omit<One, 'attempt' | 'now'> : never) : never;

export class SimulatedReplication {
  readonly #options: SimulatedReplicationOptions;
  #state: ReplicationJobCoreState;
  #batches = new Map<number, Batch>();
  /** The versions of the checkpoints that this replication knows. */
  #versions = { source: 0, target: 0 };
  /** The end of the feed as far as it was read. */
  #readThrough = '0';
  #isStopped = false;

  constructor(options: SimulatedReplicationOptions) {
    const { clock, random, replicator } = options;
    this.#options = options;
    this.#state = createReplicationJobCoreState(replicator, random.hex(8), clock.now());
  }

  start(): void {
    this.#tell({ kind: 'start', now: this.#now() });
  }

  stop(): void {
    if (!this.#isStopped) this.#tell({ kind: 'stop', now: this.#now() });
    this.#isStopped = true;
  }

  #now(): number {
    return this.#options.clock.now();
  }

  #tell(event: ReplicationJobCoreEvent): void {
    if (this.#isStopped) return;
    const { effects, state } = stepReplicationJob(this.#state, event);
    this.#state = state;
    for (const effect of effects) this.#perform(effect);
  }

  #perform(effect: ReplicationJobEffect): void {
    const { clock, onEnd } = this.#options;
    switch (effect.kind) {
      case 'abandon':
        this.#batches = new Map();
        return;
      case 'tick_after':
        clock.after(effect.delayMs, () => this.#tell({ kind: 'tick', now: this.#now() }));
        return;
      case 'end':
        this.#isStopped = true;
        return onEnd?.();
      default:
        return this.#work(effect);
    }
  }

  #work(effect: Working): void {
    const { source, target } = this.#options;
    switch (effect.kind) {
      case 'read_checkpoints':
        return this.#readCheckpoints(effect);
      case 'read_changes':
        return this.#readChanges(effect);
      case 'compare':
        return this.#ask(effect, target, { kind: 'missing', named: this.#batch(effect).rows }, (answer) => {
          if (answer.kind !== 'missing') return undefined;
          this.#batch(effect).missing = answer.named;
          const { batch } = effect;
          const [revisionsChecked, revisionsMissing] = [this.#batch(effect).rows, answer.named].map(countOf);
          return {
            kind: 'compared',
            batch,
            revisionsChecked: revisionsChecked!,
            revisionsMissing: revisionsMissing!,
          };
        });
      case 'fetch':
        return this.#ask(effect, source, { kind: 'fetch', wanted: this.#batch(effect).missing }, (answer) => {
          if (answer.kind !== 'fetched') return undefined;
          this.#batch(effect).revisions = this.#kept(answer.revisions);
          return {
            kind: 'fetched',
            batch: effect.batch,
            documentsRead: answer.revisions.length,
            documentsWritten: 0,
            skipped: [],
          };
        });
      case 'write': {
        const { revisions } = this.#batch(effect);
        return this.#ask(effect, target, { kind: 'write', revisions }, (answer) => {
          if (answer.kind !== 'done') return undefined;
          return {
            kind: 'written',
            batch: effect.batch,
            documentsWritten: revisions.length,
            skipped: [],
          };
        });
      }
      case 'retry':
        throw new Error('no end refuses a document here');
      case 'commit':
        return this.#ask(effect, target, { kind: 'commit' }, (answer) =>
          answer.kind === 'done' ? { kind: 'committed' } : undefined,
        );
      case 'write_checkpoint':
        return this.#writeCheckpoint(effect, this.#promised(effect.checkpoint));
    }
  }

  #readCheckpoints(effect: Working): void {
    const { link, source, target } = this.#options;
    // A new leader may not have applied what the last one acknowledged.
    this.#ask(effect, target, { kind: 'commit' }, (committed) => {
      if (committed.kind !== 'done') return undefined;
      this.#ask(effect, target, { kind: 'read_checkpoint', link }, (onTarget) => {
        if (onTarget.kind !== 'checkpoint') return undefined;
        this.#ask(effect, source, { kind: 'read_checkpoint', link }, (onSource) => {
          if (onSource.kind !== 'checkpoint') return undefined;
          this.#versions = { source: onSource.saved?.version ?? 0, target: onTarget.saved?.version ?? 0 };
          return {
            kind: 'checkpoints_read',
            source: onSource.saved?.checkpoint,
            target: onTarget.saved?.checkpoint,
          };
        });
        return 'later';
      });
      return 'later';
    });
  }

  #readChanges(effect: Extract<ReplicationJobEffect, { readonly kind: 'read_changes' }>): void {
    const { batch, limit, since, wait } = effect;
    const { clock, source } = this.#options;
    this.#ask(effect, source, { kind: 'changes', since: Number(since), limit }, (answer) => {
      if (answer.kind !== 'changes') return undefined;
      const { pending, rows, through } = answer;
      if (rows.length === 0 && wait) {
        clock.after(quietMs, () => {
          if (this.#isPresent(effect)) this.#readChanges(effect);
        });
        return 'later';
      }
      this.#batches.set(batch, { rows, missing: [], revisions: [] });
      this.#readThrough = String(through);
      return {
        kind: 'changes_read',
        batch,
        rows: rows.length,
        lastSequence: String(through),
        pending,
        goalReached: false,
        ids: rows.map(({ id }) => id),
        skipped: [],
      };
    });
  }

  /** The target comes first: after a crash in between, the next comparison uses the lower entry. */
  #writeCheckpoint(effect: Working, checkpoint: ReplicationCheckpoint): void {
    const { link, source, target } = this.#options;
    const savedOn = (end: 'source' | 'target') => {
      const saved = { link, version: this.#versions[end] + 1, checkpoint };
      return { kind: 'save_checkpoint', saved } as const;
    };
    this.#ask(effect, target, savedOn('target'), (onTarget) => {
      if (onTarget.kind !== 'done') return undefined;
      this.#versions.target += 1;
      this.#ask(effect, source, savedOn('source'), (onSource) => {
        if (onSource.kind !== 'done') return undefined;
        this.#versions.source += 1;
        return { kind: 'checkpoint_written' };
      });
      return 'later';
    });
  }

  /** Asks one end. `read` gives the result for the core, `later` if another question follows, or undefined for a failure. */
  #ask(
    effect: Working,
    end: SendRegionRequest,
    request: RegionRequest,
    read: (answer: RegionResponse) => Finding | 'later' | undefined,
  ): void {
    let isAnswered = false;
    const answered = (answer: RegionResponse) => {
      if (isAnswered || !this.#isPresent(effect)) return;
      isAnswered = true;
      const finding = read(answer);
      if (finding === 'later') return;
      const { attempt } = effect;
      if (finding !== undefined) return this.#tell({ ...finding, attempt, now: this.#now() } as Reply);
      this.#tell({
        kind: 'failed',
        attempt,
        now: this.#now(),
        fault: 'transient',
        reason: answer.kind,
        random: this.#options.random.next(),
      });
    };
    const { clock } = this.#options;
    clock.after(requestTimeoutMs, () => answered({ kind: 'unknown' }));
    // The core gets one event after the other, also from an end that answers at once.
    end(request, (answer) => clock.after(0, () => answered(answer)));
  }

  #isPresent({ attempt }: Working): boolean {
    return !this.#isStopped && attempt === this.#state.attempt;
  }

  #batch({ batch }: { readonly batch: number }): Batch {
    const found = this.#batches.get(batch);
    if (found === undefined) throw new Error(`batch ${batch} has no content`);
    return found;
  }

  #kept(revisions: readonly ToldRevision[]): readonly ToldRevision[] {
    return this.#options.canary.dropsDeletions === true ? revisions.filter((one) => !one.deleted) : revisions;
  }

  /** A planted bug: the checkpoint names changes that were read and may not be written yet. */
  #promised(checkpoint: ReplicationCheckpoint): ReplicationCheckpoint {
    if (this.#options.canary.promisesAhead !== true) return checkpoint;
    const [latest, ...older] = checkpoint.history;
    const ahead = { ...latest!, recorded_seq: this.#readThrough };
    return { ...checkpoint, source_last_seq: this.#readThrough, history: [ahead, ...older] };
  }
}

function countOf(named: NamedRevisions): number {
  return named.reduce((sum, { revisions }) => sum + revisions.length, 0);
}
