/**
 * Runs the replications of a node: as many at once as allowed, in turns when there are more, and again after a crash.
 *
 * After a transient fault, a job waits and continues by itself (the core does that). The scheduler handles faults that
 * end a job: a one-shot replication is over, and a continuous one is started again later.
 */

import type { Clock, Random } from '../runtime/ports.ts';
import { checkpointIdsOf } from './checkpoint-id.ts';
import type { Fault, Refusal } from './endpoint.ts';
import { createEnds, type EndsContext } from './ends.ts';
import { type JobEnd, ReplicationJob } from './job.ts';
import { type ReplicationRequest, replicationIdOf } from './replication-request.ts';

/** The origin of a replication. */
export type JobOrigin = { readonly kind: 'request' } | { readonly kind: 'document'; readonly id: string };

export interface JobEvent {
  readonly kind: 'added' | 'started' | 'stopped' | 'crashed';
  /** Wall-clock milliseconds. */
  readonly at: number;
  readonly reason?: string;
}

export type JobState = 'pending' | 'running' | 'crashing';

/** A replication that runs, or waits to run. */
export interface ScheduledJob {
  readonly id: string;
  readonly request: ReplicationRequest;
  readonly origin: JobOrigin;
  readonly addedAt: number;
  /** The latest events, newest first. */
  readonly events: readonly JobEvent[];
  readonly state: JobState;
  readonly job: ReplicationJob | undefined;
  readonly startedAt: number;
  readonly updatedAt: number;
  /** The number of crashes in a row. */
  readonly errorCount: number;
  readonly lastFault: Fault | undefined;
  /** The last revisions that were skipped, newest first. */
  readonly refusals: readonly Refusal[];
}

type MutableJob = { -readonly [Member in keyof ScheduledJob]: ScheduledJob[Member] } & {
  cancelRetry: (() => void) | undefined;
  refusalsTold: number;
  readonly onEnd: (end: JobEnd) => void;
};

export interface SchedulerOptions extends EndsContext {
  readonly clock: Clock;
  readonly random: Random;
  readonly onDefect: (error: unknown) => void;
  /** Called for skipped revisions, for the log. When a job skips many, only for the first ones. */
  readonly onRefused: (job: ScheduledJob, refusal: Refusal) => void;
  /** The number of jobs that run at once. */
  readonly jobsMax: number;
  /** The time that a continuous job may run while others wait. */
  readonly turnMs: number;
}

const eventsMax = 20;
const refusalsShownMax = 20;
/** The number of lines that one job may write into the log about skipped revisions. */
const refusalsToldMax = 100;
/** The number of jobs that stop for waiting ones in one turn. */
const turnsMax = 20;

const backOffOf = {
  document: { firstMs: 1_000, maxMs: 300_000 },
  request: { firstMs: 250, maxMs: 300_000 },
} as const;
/** A client waits for the end of a one-shot request, so such a job does not wait through long pauses. */
const requestFailuresMax = 4;

/** The skipped revisions of one replication. */
export type Refusals = Pick<MutableJob, 'refusals' | 'refusalsTold'>;

/** Records a skipped revision, and returns whether the log should name it. A repeated attempt may report the same one again. */
export function noteRefusal(noted: Refusals, refusal: Refusal): boolean {
  const isSame = ({ id, revision }: Refusal) => id === refusal.id && revision === refusal.revision;
  if (noted.refusals.some(isSame)) return false;
  noted.refusals = [refusal, ...noted.refusals].slice(0, refusalsShownMax);
  noted.refusalsTold += 1;
  return noted.refusalsTold <= refusalsToldMax;
}

export class Scheduler {
  readonly #options: SchedulerOptions;
  readonly #jobs = new Map<string, MutableJob>();
  #cancelTurn: (() => void) | undefined;
  #closed = false;

  constructor(options: SchedulerOptions) {
    this.#options = options;
  }

  jobs(): readonly ScheduledJob[] {
    return [...this.#jobs.values()];
  }

  find(id: string): ScheduledJob | undefined {
    return this.#jobs.get(id);
  }

  replicationIdOf(request: ReplicationRequest): string {
    return replicationIdOf(request, this.#options);
  }

  /** The id of the job for a request. Equal requests have equal ids. */
  jobIdOf(request: ReplicationRequest): string {
    const suffix = `${request.continuous ? '+continuous' : ''}${request.createTarget ? '+create_target' : ''}`;
    return this.replicationIdOf(request) + suffix;
  }

  /**
   * Adds a replication and starts it as soon as there is room. `onEnd` is called once, when the replication has ended
   * for good.
   * @throws TercetError when an end cannot be made from the request
   */
  add(request: ReplicationRequest, origin: JobOrigin, onEnd: (end: JobEnd) => void): ScheduledJob {
    createEnds(request, this.#options).close(); // An invalid request fails here, so that the caller gets the error.
    const id = this.jobIdOf(request);
    const now = this.#options.clock.now();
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
      refusals: [],
      refusalsTold: 0,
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
    if (running === undefined) job.onEnd({ outcome: { kind: 'stopped' }, error: undefined, report: undefined });
    running?.stop();
    await running?.ended;
    this.#evaluate();
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#cancelTurn?.();
    await Promise.all([...this.#jobs.keys()].map((id) => this.remove(id)));
  }

  /** Decides which jobs run now. */
  #evaluate(): void {
    if (this.#closed) return;
    let room = this.#room();
    for (const job of this.#jobs.values()) {
      if (job.state !== 'pending' || room <= 0) continue;
      room -= 1;
      this.#start(job);
    }
    const someWait = [...this.#jobs.values()].some((job) => job.state === 'pending');
    if (someWait && this.#cancelTurn === undefined) {
      this.#cancelTurn = this.#options.clock.after(this.#options.turnMs, () => this.#nextTurn());
    }
  }

  /** The number of further jobs that may run. */
  #room(): number {
    const running = [...this.#jobs.values()].filter((job) => job.state === 'running');
    return this.#options.jobsMax - running.length;
  }

  /** The jobs that have run longest stop for waiting ones. A one-shot job continues, because it ends by itself. */
  #nextTurn(): void {
    this.#cancelTurn = undefined;
    const all = [...this.#jobs.values()];
    const waiting = all.filter((job) => job.state === 'pending').length;
    const yielding = all
      .filter((job) => job.state === 'running' && job.request.continuous)
      .sort((one, other) => one.startedAt - other.startedAt)
      .slice(0, Math.min(waiting, turnsMax));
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
    const isAwaited = origin.kind === 'request' && !request.continuous;
    const running = new ReplicationJob({
      checkpointIds: (source, signal) => checkpointIdsOf(request, this.#options, source, signal),
      createEnds: () => createEnds(request, this.#options),
      replicator: {
        continuous: request.continuous,
        batchRows: request.batchRows,
        batchesInFlightMax: 6,
        // Two at a time, so that one is prepared while the other waits for the disk or the network.
        atWorkMax: { comparing: 1, fetching: 2, writing: 2 },
        checkpointIntervalMs: request.checkpointIntervalMs,
        useCheckpoints: request.useCheckpoints,
        since: request.since,
        backOff: backOffOf[origin.kind],
        failuresMax: isAwaited ? requestFailuresMax : undefined,
        formatTime: (wallMs) => new Date(wallMs).toUTCString(),
      },
      clock,
      random,
      onDefect,
      onFault: (fault) => {
        job.lastFault = fault;
        this.#note(job, 'crashed', fault.reason);
      },
      onRefused: (refusal) => {
        if (noteRefusal(job, refusal)) this.#options.onRefused(job, refusal);
      },
    });
    job.job = running;
    job.state = 'running';
    job.startedAt = clock.now();
    this.#note(job, 'started');
    running.ended.then((end) => this.#ended(job, end)).catch(onDefect);
    running.start();
  }

  #ended(job: MutableJob, end: JobEnd): void {
    job.job = undefined;
    if (!this.#jobs.has(job.id) || this.#jobs.get(job.id) !== job) {
      job.onEnd(end);
      return;
    }
    if (end.outcome.kind === 'stopped') {
      job.state = 'pending';
      job.errorCount = 0;
      this.#note(job, 'stopped');
    } else if (end.outcome.kind === 'failed' && job.request.continuous) {
      this.#retryLater(job, end.report !== undefined);
    } else {
      this.#jobs.delete(job.id);
      job.onEnd(end);
    }
    this.#evaluate();
  }

  #retryLater(job: MutableJob, hadBegun: boolean): void {
    const { clock, random } = this.#options;
    const { firstMs, maxMs } = backOffOf[job.origin.kind];
    job.errorCount = hadBegun ? 1 : job.errorCount + 1;
    job.state = 'crashing';
    const longest = Math.min(maxMs, firstMs * 2 ** Math.min(job.errorCount, 30));
    job.cancelRetry = clock.after(longest * (0.5 + random.next() / 2), () => {
      job.cancelRetry = undefined;
      job.state = 'pending';
      this.#evaluate();
    });
  }

  #note(job: MutableJob, kind: JobEvent['kind'], reason?: string): void {
    const at = this.#options.clock.now();
    job.updatedAt = at;
    const event: JobEvent = reason === undefined ? { kind, at } : { kind, at, reason };
    job.events = [event, ...job.events].slice(0, eventsMax);
  }
}
