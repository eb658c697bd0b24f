/**
 * Decides whether and when `ReplicatorHttpClient` repeats a request that failed for a cause which may pass. All requests of replication
 * may be repeated. The attempt goes on meanwhile, with all that it has fetched, and only a failure that lasts ends it.
 *
 * - A 429 never counts as a failure. It slows all requests to that server (request-pacer.ts), and the request waits for as long as it takes.
 * - A proxy's 503 counts as a 429 while the server answers other requests. That is how nginx limits a rate.
 * - Another failure is repeated at once, and then after growing pauses of six seconds in all, or after `Retry-After`.
 * - A server that has not answered in this attempt gets only the repeat at once. So a wrong address shows without delay.
 */

import { BoundedMap } from '../../core/runtime/bounded-map.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { sleepUnlessAborted } from '../../core/runtime/sleep.ts';
import { ReplicationEndpointError } from './replication-endpoint.ts';
import { RequestPacer } from './request-pacer.ts';

const triesMax = 8;
/** Each of them has taken a whole idle time-out. */
const silencesMax = 2;
const secondPauseMs = 100;
/** A longer `Retry-After` may be a mistake, so the server is asked again after this time. */
const retryAfterMsMax = 300_000;
/** A try that has failed within this time is cheap to repeat. */
const quickMs = 1_000;
/** The longest wait of one request when a client waits for the end of the replication. */
const awaitedMsMax = 120_000;
/** A request that waits longer is shown to the operator. */
const stalledMs = 30_000;
const pacedServersMax = 1_000;

interface PassingFailure {
  readonly kind: 'rate_limited' | 'unavailable' | 'silent' | 'failed';
  readonly error: ReplicationEndpointError['error'];
  readonly reason: string;
  readonly retryAfterMs?: number;
  /** Absent when the server gave no whole answer. */
  readonly response?: { readonly status: number; readonly body: unknown };
}

/** A try throws this to be repeated. It never leaves the retrier, so a failed download is not repeated by the upload that it feeds. */
export class PassingRequestError extends Error {
  readonly failure: PassingFailure;

  constructor(failure: PassingFailure) {
    super(failure.reason);
    this.failure = failure;
  }
}

export interface RetriedRequest {
  /** Requests with the same name share a limit on their rate. */
  readonly server: string;
  readonly hasServerAnswered: boolean;
  /** A long poll that fails at once is not repeated at once, because its replication asks again without a pause. */
  readonly isLongPoll: boolean;
  readonly signal: AbortSignal;
}

export interface RequestRetrierOptions {
  readonly clock: Clock;
  /** `awaited`: a client waits for the end of the replication. `brief`: no request waits, as in a trial or between nodes. */
  readonly mode: 'lasting' | 'awaited' | 'brief';
  /** Shared by the replications of a node. */
  readonly pacers?: Map<string, RequestPacer>;
}

export function createRequestPacers(): Map<string, RequestPacer> {
  return new BoundedMap(pacedServersMax);
}

/** Times are monotonic. */
interface RequestWait extends Pick<PassingFailure, 'error' | 'reason'> {
  readonly since: number;
  readonly until: number;
}

interface RequestTries {
  failures: number;
  silences: number;
  sentAt: number;
  isSent: boolean;
  /** The number of the server's answers when the request last failed. */
  answersSeen?: number;
  wait?: RequestWait;
}

export class RequestRetrier {
  readonly clock: Clock;
  readonly #mode: RequestRetrierOptions['mode'];
  readonly #pacers: Map<string, RequestPacer>;
  readonly #underWay = new Set<RequestTries>();
  /** The number of requests that each server has answered. */
  readonly #answers = new Map<string, number>();

  constructor({ clock, mode, pacers = new Map() }: RequestRetrierOptions) {
    this.clock = clock;
    this.#mode = mode;
    this.#pacers = pacers;
  }

  /** The cause for which a request has waited long, or is going to. */
  get stalledBy(): Pick<PassingFailure, 'error' | 'reason'> | undefined {
    const now = this.clock.monotonic();
    // The time of the present try does not count, because it may be a long upload that succeeds.
    const isStalled = ({ isSent, sentAt, wait }: RequestTries) =>
      wait !== undefined && (isSent ? sentAt : Math.max(now, wait.until)) - wait.since >= stalledMs;
    return [...this.#underWay].find(isStalled)?.wait;
  }

  /**
   * `isDelayed`: the request has failed, or has waited for the end of a pause.
   * @throws ReplicationEndpointError when the failure lasts
   */
  async run<Result>(request: RetriedRequest, tryOnce: (isDelayed: boolean) => Promise<Result>): Promise<Result> {
    const tries: RequestTries = { failures: 0, silences: 0, sentAt: 0, isSent: false };
    this.#underWay.add(tries);
    try {
      for (;;) {
        const pacer = this.#pacers.get(request.server);
        if (pacer?.pause !== undefined) this.#recordWait(tries, { error: 'failed', ...pacer.pause });
        await pacer?.admit(request.signal);
        request.signal.throwIfAborted();
        tries.sentAt = this.clock.monotonic();
        tries.isSent = true;
        try {
          const result = await tryOnce(tries.wait !== undefined);
          pacer?.speedUp();
          this.#answers.set(request.server, (this.#answers.get(request.server) ?? 0) + 1);
          return result;
        } catch (error) {
          if (!(error instanceof PassingRequestError)) throw error;
          tries.isSent = false;
          const pauseMs = this.#pauseAfter(error.failure, request, tries);
          this.#recordWait(tries, { ...error.failure, until: this.clock.monotonic() + pauseMs });
          if (pauseMs > 0) await sleepUnlessAborted(this.clock, pauseMs, request.signal);
        }
      }
    } finally {
      this.#underWay.delete(tries);
    }
  }

  /** @throws ReplicationEndpointError when the request is not repeated */
  #pauseAfter(failure: PassingFailure, request: RetriedRequest, tries: RequestTries): number {
    const { error, kind, reason } = failure;
    const askedMs = Math.min(failure.retryAfterMs ?? 0, retryAfterMsMax);
    const tookMs = this.clock.monotonic() - tries.sentAt;
    const answers = this.#answers.get(request.server) ?? 0;
    const haveOthersPassed = answers > (tries.answersSeen ?? answers);
    tries.answersSeen = answers;
    const failures = tries.failures + 1;
    const silences = tries.silences + (kind === 'silent' ? 1 : 0);
    const step = chooseRetryStep({ kind, askedMs, tookMs, haveOthersPassed, failures, silences }, request, this.#mode);
    switch (step.kind) {
      case 'slow_down': {
        // The earlier 503s of this request were a limit on the rate too.
        if (kind === 'unavailable') tries.failures = 0;
        const pacer = this.#pacers.get(request.server) ?? new RequestPacer(this.clock);
        this.#pacers.set(request.server, pacer);
        pacer.slowDown({ sentAt: tries.sentAt, pauseMs: askedMs, reason });
        return 0;
      }
      case 'repeat':
        tries.failures = failures;
        tries.silences = silences;
        return step.pauseMs;
      case 'end_attempt':
        throw new ReplicationEndpointError('transient', error, reason);
      case 'end_replication':
        throw new ReplicationEndpointError('fatal', error, reason);
    }
  }

  /** @throws ReplicationEndpointError when a client would wait too long */
  #recordWait(tries: RequestTries, { error, reason, until }: Omit<RequestWait, 'since'>): void {
    const since = tries.wait?.since ?? this.clock.monotonic();
    if (this.#mode === 'awaited' && until - since > awaitedMsMax)
      throw new ReplicationEndpointError('fatal', error, reason);
    tries.wait = { error, reason, since, until };
  }
}

/** Its counts include this try. */
interface FailedTry extends Readonly<Pick<RequestTries, 'failures' | 'silences'>> {
  readonly kind: PassingFailure['kind'];
  /** The pause that `Retry-After` asks for, or 0. */
  readonly askedMs: number;
  readonly tookMs: number;
  /** Whether the server has answered other requests since this one last failed. */
  readonly haveOthersPassed: boolean;
}

type RetryStep =
  | { readonly kind: 'slow_down' | 'end_attempt' | 'end_replication' }
  | { readonly kind: 'repeat'; readonly pauseMs: number };

function chooseRetryStep(failed: FailedTry, request: RetriedRequest, mode: RequestRetrierOptions['mode']): RetryStep {
  const { askedMs, failures, haveOthersPassed, kind, silences, tookMs } = failed;
  if (mode === 'brief') return chooseStepWithoutWaiting(failed);
  if (kind === 'rate_limited' || (kind === 'unavailable' && haveOthersPassed)) return { kind: 'slow_down' };
  // Further attempts would let the client wait for all these pauses again.
  if (mode === 'awaited' && failures === triesMax) return { kind: 'end_replication' };
  const mayWait = request.hasServerAnswered || (mode === 'lasting' && askedMs > 0);
  if (!mayWait) return chooseStepWithoutWaiting(failed);
  if (failures >= triesMax || silences >= silencesMax) return { kind: 'end_attempt' };
  const backOffMs = failures === 1 ? 0 : secondPauseMs * 2 ** (failures - 2);
  return { kind: 'repeat', pauseMs: Math.max(askedMs, backOffMs, request.isLongPoll ? quickMs - tookMs : 0) };
}

function chooseStepWithoutWaiting({ askedMs, failures, tookMs }: FailedTry): RetryStep {
  return failures === 1 && tookMs < quickMs && askedMs === 0 ? { kind: 'repeat', pauseMs: 0 } : { kind: 'end_attempt' };
}
