/**
 * Schedules merges and comparisons of documents so that they do not hold up the main thread, for the conflict resolver,
 * live editing and writes of shared texts. A tiny job runs in place. All others run in one of two worker threads, so
 * that a job with a short text never waits for one with megabytes. Tenants share each thread fairly, and a job that
 * exceeds its time or memory is ended.
 *
 * The state belongs to the module, because the nodes of a process share its processors and its memory.
 */

import { limits } from '../../../core/config/config.ts';
import { failure, TercetError } from '../../../core/errors/errors.ts';
import { FairThreadQueue } from '../../../core/runtime/fair-thread-queue.ts';
import { ThreadEndedError, WorkerThread } from '../../../core/runtime/thread.ts';
import { type Tenant, yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import {
  executeMergeJob,
  type MergeJobInput,
  type MergeJobInvocation,
  type MergeJobName,
  type MergeJobResult,
} from './merge-jobs.ts';

/** The weight of a job is about the bytes of JSON that it compares. The worst job of this weight takes some tens of milliseconds. */
export const mainThreadMergeJobWeightMax = 8_000;
/** The weight of a byte of a text: merging words takes much longer than comparing fields. */
export const textMergeWeightPerByte = 4;
const lightWeightMax = 1_000_000;
/** A thread without work ends after this time, and gives its memory back. */
const idleMs = 30_000;

export interface MergeJobRequest<Name extends MergeJobName> {
  readonly tenant: Tenant;
  readonly name: Name;
  /** A job that has to wait for a thread keeps no documents in memory, and reads them again when it starts. */
  readonly read: () => { readonly input: MergeJobInput<Name>; readonly weight: number };
  readonly signal?: AbortSignal | undefined;
}

class Lane {
  /** One job at a time, so that the end of the thread hits no other one. */
  readonly queue = new FairThreadQueue(1);
  #thread: WorkerThread<MergeJobInvocation> | undefined;
  #idleTimer: NodeJS.Timeout | undefined;

  run<Name extends MergeJobName>(request: MergeJobRequest<Name>, signal: AbortSignal): Promise<MergeJobResult<Name>> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      let isSent = false;
      const giveUp = () => {
        if (isSent) this.#endThread();
        reject(signal.reason);
      };
      const stopListening = () => signal.removeEventListener('abort', giveUp);
      signal.addEventListener('abort', giveUp);
      const send = () => {
        signal.throwIfAborted();
        isSent = true;
        return this.#send(request).finally(stopListening);
      };
      // The queue may refuse the job without sending it.
      this.queue.run(request.tenant, send).finally(stopListening).then(resolve, reject);
    });
  }

  async #send<Name extends MergeJobName>({ name, read }: MergeJobRequest<Name>): Promise<MergeJobResult<Name>> {
    clearTimeout(this.#idleTimer);
    this.#thread ??= new WorkerThread({
      module: new URL('./merge-thread', import.meta.url),
      data: undefined,
      heapMegabytesMax: limits.mergeHeapMegabytesMax,
    });
    try {
      return await this.#thread.request({ name, input: read().input }, limits.mergeTimeMsMax);
    } catch (error) {
      if (!(error instanceof ThreadEndedError)) throw error;
      if (error.isTooSlow) throw mergeBudgetError('mergeTimeMsMax');
      const { code } = (error.cause ?? {}) as NodeJS.ErrnoException;
      throw code === 'ERR_WORKER_OUT_OF_MEMORY' ? mergeBudgetError('mergeHeapMegabytesMax') : error;
    } finally {
      this.#idleTimer = setTimeout(() => this.#endThread(), idleMs).unref();
    }
  }

  #endThread(): void {
    void this.#thread?.close();
    this.#thread = undefined;
  }
}

const [light, heavy] = [new Lane(), new Lane()];

/** The jobs that are at a thread or wait for one, and that {@link withMergeJobsInline} may take away from there. */
const movable = new Map<AbortController, Tenant>();
const inlineScopes = new Set<{ readonly tenant: Tenant }>();

/** @throws TercetError for which {@link isMergeBudgetError} holds; the reason of the signal */
export async function scheduleMergeJob<Name extends MergeJobName>(
  request: MergeJobRequest<Name>,
): Promise<MergeJobResult<Name>> {
  const { name, read, signal, tenant } = request;
  const pause = yieldIfTimeSliceOver(tenant);
  if (pause !== undefined) await pause;
  const first = read();
  const isInline = signal === undefined && [...inlineScopes].some((each) => each.tenant === tenant);
  if (first.weight <= mainThreadMergeJobWeightMax || isInline) return executeMergeJob({ name, input: first.input });
  const lane = first.weight > lightWeightMax ? heavy : light;
  const queued = lane.queue.isIdle ? { ...request, read: () => first } : request;
  return signal === undefined ? runMovable(lane, queued) : lane.run(queued, signal);
}

async function runMovable<Name extends MergeJobName>(
  lane: Lane,
  request: MergeJobRequest<Name>,
): Promise<MergeJobResult<Name>> {
  const moving = new AbortController();
  movable.set(moving, request.tenant);
  try {
    return await lane.run(request, moving.signal);
  } catch (error) {
    if (!moving.signal.aborted) throw error;
    return executeMergeJob({ name: request.name, input: request.read().input });
  } finally {
    movable.delete(moving);
  }
}

/**
 * During `work`, the tenant's jobs without a signal run in place. A node that stops has only seconds to store what people have
 * typed, and cannot wait for somebody else's merge.
 */
export async function withMergeJobsInline<Result>(tenant: Tenant, work: () => Promise<Result>): Promise<Result> {
  const inlineScope = { tenant };
  inlineScopes.add(inlineScope);
  for (const [moving, owner] of movable) if (owner === tenant) moving.abort();
  try {
    return await work();
  } finally {
    inlineScopes.delete(inlineScope);
  }
}

export function mergeBudgetError(limit: 'mergeTimeMsMax' | 'mergeHeapMegabytesMax'): TercetError {
  const reason = `Comparing or merging these contents needs more than ${limit} (${limits[limit]}) allows.`;
  return failure('too_large', reason, { limit });
}

export function isMergeBudgetError(error: unknown): error is TercetError {
  return error instanceof TercetError && error.code === 'too_large';
}
