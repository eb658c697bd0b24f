/**
 * Schedules the jobs that `POST /_replicate` and `_replicator` documents ask for: as many at once as allowed, in time
 * slices when there are more, and again after a crash.
 *
 * After a transient fault, a job waits and continues by itself (the core does that). The scheduler handles faults that
 * end a job: a one-shot replication is over, and a continuous one is started again later.
 */

import { limits } from '../../core/config/config.ts';
import { computeReplicationCheckpointIds } from './checkpoint-id.ts';
import type { MissingDocuments } from './core/missing-documents.ts';
import { createReplicationEndpoints, type ReplicationEndpointsContext } from './create-endpoints.ts';
import type { ClassifiedReplicationError, RevisionSkippedByReplication } from './replication-endpoint.ts';
import { ReplicationJob, type ReplicationJobResult } from './replication-job.ts';
import { type ReplicationRequest, replicationIdOf } from './replication-request.ts';
import { createRequestPacers, RequestRetrier } from './request-retrier.ts';

export type ReplicationJobOrigin = { readonly kind: 'request' } | { readonly kind: 'document'; readonly id: string };

export interface ReplicationJobEvent {
  readonly kind: 'added' | 'started' | 'stopped' | 'crashed';
  /** Wall-clock milliseconds. */
  readonly at: number;
  readonly reason?: string;
}

export type ReplicationJobState = 'pending' | 'running' | 'crashing';

export interface ScheduledReplicationJob {
  readonly id: string;
  readonly request: ReplicationRequest;
  readonly origin: ReplicationJobOrigin;
  readonly addedAt: number;
  /** The latest events, newest first. */
  readonly events: readonly ReplicationJobEvent[];
  readonly state: ReplicationJobState;
  readonly job: ReplicationJob | undefined;
  readonly startedAt: number;
  readonly updatedAt: number;
  /** The number of crashes in a row. */
  readonly errorCount: number;
  readonly lastFault: ClassifiedReplicationError | undefined;
  readonly retrier: RequestRetrier;
  /** The last revisions that were skipped, newest first. */
  readonly refusals: readonly RevisionSkippedByReplication[];
  /** The record that the last `job` has left. A running one has its own. */
  readonly missing: MissingDocuments | undefined;
}

type MutableJob = { -readonly [Field in keyof ScheduledReplicationJob]: ScheduledReplicationJob[Field] } & {
  cancelRetry: (() => void) | undefined;
  refusalCount: number;
  readonly onEnd: (result: ReplicationJobResult) => void;
};

export interface ReplicationSchedulerOptions extends ReplicationEndpointsContext {
  readonly onDefect: (error: unknown) => void;
  /** Called for skipped revisions, for the log. When a job skips many, only for the first ones. */
  readonly onRefused: (job: ScheduledReplicationJob, refusal: RevisionSkippedByReplication) => void;
  readonly jobsMax: number;
  /** The time that a continuous job may run while others wait. */
  readonly timeSliceMs: number;
}

const eventsMax = 20;
const listedRefusalsMax = 20;
/** The number of lines that one job may write into the log about skipped revisions. */
const loggedRefusalsMax = 100;
/** The number of jobs that stop for waiting ones in one time slice. */
const preemptedJobsMax = 20;

const backOffOf = { document: { firstMs: 1_000, maxMs: 300_000 }, request: { firstMs: 250, maxMs: 300_000 } } as const;
/** A job that fails sooner after its start counts as crashing in a row, even if it could open both ends. */
const healthyRunMs = 60_000;
/** A refused document may be large, and its cause seldom goes away by itself. */
const retryBackOff = { firstMs: 10_000, maxMs: 3_600_000 } as const;
/** A client waits for the end of a one-shot request, so such a job does not wait through long pauses. */
const requestFailuresMax = 4;

function isAwaited({ origin, request }: Pick<ScheduledReplicationJob, 'origin' | 'request'>): boolean {
  return origin.kind === 'request' && !request.continuous;
}

export type RecentSkippedRevisions = Pick<MutableJob, 'refusals' | 'refusalCount'>;

/** Records a skipped revision, and returns whether the log should name it. A repeated attempt may report the same one again. */
export function recordSkippedRevision(recent: RecentSkippedRevisions, refusal: RevisionSkippedByReplication): boolean {
  const isSame = ({ id, revision }: RevisionSkippedByReplication) => id === refusal.id && revision === refusal.revision;
  if (recent.refusals.some(isSame)) return false;
  recent.refusals = [refusal, ...recent.refusals].slice(0, listedRefusalsMax);
  recent.refusalCount += 1;
  return recent.refusalCount <= loggedRefusalsMax;
}

/** Whether a job may run for ever. It then takes turns with others, and is started again after every fault. */
function isOpenEnded({ continuous, remainder }: ReplicationRequest): boolean {
  return continuous || remainder !== undefined;
}

/** Trying the missing documents again would not help then. The whole replication must run again. */
function hasNewTarget({ request }: ScheduledReplicationJob, { error }: ReplicationJobResult): boolean {
  return request.remainder !== undefined && error === 'checkpoint_changed';
}

export class ReplicationScheduler {
  readonly #options: ReplicationSchedulerOptions;
  readonly #jobs = new Map<string, MutableJob>();
  readonly #pacers = createRequestPacers();
  #cancelRotation: (() => void) | undefined;
  #closed = false;

  constructor(options: ReplicationSchedulerOptions) {
    this.#options = options;
  }

  jobs(): readonly ScheduledReplicationJob[] {
    return [...this.#jobs.values()];
  }

  find(id: string): ScheduledReplicationJob | undefined {
    return this.#jobs.get(id);
  }

  replicationIdOf(request: ReplicationRequest): string {
    return replicationIdOf(request, this.#options);
  }

  /** The id of the job for a request. Equal requests have equal ids. */
  jobIdOf(request: ReplicationRequest): string {
    const suffix = `${request.continuous ? '+continuous' : ''}${request.createTarget ? '+create_target' : ''}`;
    return this.replicationIdOf(request) + (request.remainder ? `+missing+${request.remainder.documentId}` : suffix);
  }

  /**
   * Adds a replication and starts it as soon as a slot is free. `onEnd` is called once, when the replication has ended
   * for good.
   * @throws TercetError when an endpoint cannot be made from the request
   */
  add(
    request: ReplicationRequest,
    origin: ReplicationJobOrigin,
    onEnd: (result: ReplicationJobResult) => void,
  ): ScheduledReplicationJob {
    createReplicationEndpoints(request, this.#options).close(); // An invalid request fails here, so that the caller gets the error.
    const id = this.jobIdOf(request);
    const { clock } = this.#options;
    const now = clock.now();
    const mode = isAwaited({ request, origin }) ? 'awaited' : 'lasting';
    const job: MutableJob = {
      id,
      request,
      origin,
      addedAt: now,
      events: [{ kind: 'added', at: now }],
      state: 'pending',
      job: undefined,
      startedAt: now,
      updatedAt: now,
      errorCount: 0,
      lastFault: undefined,
      retrier: new RequestRetrier({ clock, mode, pacers: this.#pacers }),
      refusals: [],
      refusalCount: 0,
      missing: request.remainder?.missing,
      cancelRetry: undefined,
      onEnd,
    };
    this.#jobs.set(id, job);
    this.#evaluate();
    return job;
  }

  /** Stops a replication for good. */
  async remove(id: string): Promise<void> {
    const job = this.#jobs.get(id);
    if (job === undefined) return;
    this.#jobs.delete(id);
    job.cancelRetry?.();
    const { job: running } = job;
    if (running === undefined)
      job.onEnd({ outcome: { kind: 'stopped' }, error: undefined, report: undefined, missing: job.missing });
    running?.stop();
    await running?.ended;
    this.#evaluate();
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#cancelRotation?.();
    await Promise.all([...this.#jobs.keys()].map((id) => this.remove(id)));
  }

  /** Decides which jobs run now. */
  #evaluate(): void {
    if (this.#closed) return;
    let freeSlots = this.#freeSlots();
    for (const job of this.#jobs.values()) {
      if (job.state !== 'pending' || freeSlots <= 0) continue;
      freeSlots -= 1;
      this.#start(job);
    }
    const someWait = [...this.#jobs.values()].some((job) => job.state === 'pending');
    if (someWait && this.#cancelRotation === undefined) {
      this.#cancelRotation = this.#options.clock.after(this.#options.timeSliceMs, () => this.#rotateJobs());
    }
  }

  #freeSlots(): number {
    const running = [...this.#jobs.values()].filter((job) => job.state === 'running');
    return this.#options.jobsMax - running.length;
  }

  /** The jobs that have run longest stop for waiting ones. A one-shot job continues, because it ends by itself. */
  #rotateJobs(): void {
    this.#cancelRotation = undefined;
    const all = [...this.#jobs.values()];
    const waiting = all.filter((job) => job.state === 'pending').length;
    const yielding = all
      .filter((job) => job.state === 'running' && isOpenEnded(job.request))
      .sort((one, other) => one.startedAt - other.startedAt)
      .slice(0, Math.min(waiting, preemptedJobsMax));
    for (const job of yielding) {
      // Moves the job to the end of the queue: a map keeps the order in which keys were added.
      this.#jobs.delete(job.id);
      this.#jobs.set(job.id, job);
      job.job?.stop();
    }
    this.#evaluate();
  }

  #start(job: MutableJob): void {
    const { clock, random, onDefect } = this.#options;
    const { request, origin } = job;
    const running = new ReplicationJob({
      checkpointIds: (source, signal) => computeReplicationCheckpointIds(request, this.#options, source, signal),
      createEndpoints: () => createReplicationEndpoints(request, { ...this.#options, retrier: job.retrier }),
      missing: job.missing,
      completedCheckpointTimeMs: request.remainder?.checkpointTimeMs,
      replicator: {
        continuous: request.continuous,
        onlyMissing: request.remainder !== undefined,
        batchRows: request.batchRows,
        batchesInFlightMax: 6,
        // Two at a time, so that one is prepared while the other waits for the disk or the network.
        atWorkMax: { comparing: 1, fetching: 2, writing: 2 },
        checkpointIntervalMs: request.checkpointIntervalMs,
        useCheckpoints: request.useCheckpoints,
        since: request.since,
        backOff: backOffOf[origin.kind],
        retryBackOff,
        failuresMax: isAwaited(job) ? requestFailuresMax : undefined,
        formatTime: (wallMs) => new Date(wallMs).toUTCString(),
      },
      clock,
      random,
      onDefect,
      onFault: (fault) => {
        job.lastFault = fault;
        this.#recordEvent(job, 'crashed', fault.reason);
      },
      onRefused: (skipped) => {
        // Another system may send an id of any length.
        const refusal = { ...skipped, id: skipped.id.slice(0, limits.documentIdBytesMax) };
        if (recordSkippedRevision(job, refusal)) this.#options.onRefused(job, refusal);
      },
    });
    job.job = running;
    job.state = 'running';
    job.startedAt = clock.now();
    this.#recordEvent(job, 'started');
    running.ended.then((result) => this.#ended(job, result)).catch(onDefect);
    running.start();
  }

  #ended(job: MutableJob, result: ReplicationJobResult): void {
    job.job = undefined;
    job.missing = result.missing;
    if (this.#jobs.get(job.id) !== job) {
      job.onEnd(result);
      return;
    }
    if (result.outcome.kind === 'stopped') {
      job.state = 'pending';
      job.errorCount = 0;
      this.#recordEvent(job, 'stopped');
    } else if (result.outcome.kind === 'failed' && isOpenEnded(job.request) && !hasNewTarget(job, result)) {
      this.#retryLater(job);
    } else {
      this.#jobs.delete(job.id);
      job.onEnd(result);
    }
    this.#evaluate();
  }

  #retryLater(job: MutableJob): void {
    const { clock, random } = this.#options;
    const { firstMs, maxMs } = backOffOf[job.origin.kind];
    job.errorCount = clock.now() - job.startedAt >= healthyRunMs ? 1 : job.errorCount + 1;
    job.state = 'crashing';
    const longest = Math.min(maxMs, firstMs * 2 ** Math.min(job.errorCount, 30));
    job.cancelRetry = clock.after(longest * (0.5 + random.next() / 2), () => {
      job.cancelRetry = undefined;
      job.state = 'pending';
      this.#evaluate();
    });
  }

  #recordEvent(job: MutableJob, kind: ReplicationJobEvent['kind'], reason?: string): void {
    const at = this.#options.clock.now();
    job.updatedAt = at;
    const event: ReplicationJobEvent = reason === undefined ? { kind, at } : { kind, at, reason };
    job.events = [event, ...job.events].slice(0, eventsMax);
  }
}
