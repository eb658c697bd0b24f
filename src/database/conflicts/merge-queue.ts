/**
 * Runs merges and comparisons without holding up the main thread. A tiny job runs in place. All others run in one of two threads,
 * so that a job with a short text never waits for one with megabytes. Tenants take turns at each thread, and a job that exceeds
 * its time or memory is ended.
 *
 * The state belongs to the module, because the nodes of a process share its processors and its memory.
 */

import { limits } from '../../config/config.ts';
import { failure, TercetError } from '../../errors/errors.ts';
import { Thread, ThreadEnded } from '../../runtime/thread.ts';
import { ThreadQueue } from '../../runtime/thread-queue.ts';
import { type Tenant, yieldIfDue } from '../../runtime/time-slices.ts';
import { doJob, type InputOf, type Job, type JobName, type ResultOf } from './merge-jobs.ts';

/** The weight of a job is about the bytes of JSON that it compares. The worst job of this weight takes some tens of milliseconds. */
export const inPlaceWeightMax = 8_000;
/** The weight of a byte of a text: merging words takes much longer than comparing fields. */
export const textWeight = 4;
const lightWeightMax = 1_000_000;
/** A thread without work ends after this time, and gives its memory back. */
const idleMs = 30_000;

export interface JobOrder<Name extends JobName> {
  readonly tenant: Tenant;
  readonly name: Name;
  /** A job that has to wait for a thread keeps no documents in memory, and reads them again in its turn. */
  readonly read: () => { readonly input: InputOf<Name>; readonly weight: number };
  readonly signal?: AbortSignal | undefined;
}

class Lane {
  /** One job at a time, so that the end of the thread hits no other one. */
  readonly queue = new ThreadQueue(1);
  #thread: Thread<Job> | undefined;
  #idleTimer: NodeJS.Timeout | undefined;

  run<Name extends JobName>(order: JobOrder<Name>, signal: AbortSignal): Promise<ResultOf<Name>> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      let isAsked = false;
      const giveUp = () => {
        if (isAsked) this.#endThread();
        reject(signal.reason);
      };
      signal.addEventListener('abort', giveUp);
      const ask = () => {
        signal.throwIfAborted();
        isAsked = true;
        return this.#ask(order).finally(() => signal.removeEventListener('abort', giveUp));
      };
      this.queue.run(order.tenant, ask).then(resolve, reject);
    });
  }

  async #ask<Name extends JobName>({ name, read }: JobOrder<Name>): Promise<ResultOf<Name>> {
    clearTimeout(this.#idleTimer);
    this.#thread ??= new Thread({
      module: new URL('./merge-thread', import.meta.url),
      data: undefined,
      heapMegabytesMax: limits.mergeHeapMegabytesMax,
    });
    try {
      return await this.#thread.ask({ name, input: read().input }, limits.mergeTimeMsMax);
    } catch (error) {
      if (!(error instanceof ThreadEnded)) throw error;
      if (error.isTooSlow) throw beyondBudget('mergeTimeMsMax');
      const { code } = (error.cause ?? {}) as NodeJS.ErrnoException;
      throw code === 'ERR_WORKER_OUT_OF_MEMORY' ? beyondBudget('mergeHeapMegabytesMax') : error;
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

/** The jobs that are at a thread or wait for one, and that {@link withoutWaiting} may take away from there. */
const movable = new Map<AbortController, Tenant>();
const hurried = new Set<{ readonly tenant: Tenant }>();

/** @throws TercetError for which {@link isBeyondBudget} holds; the reason of the signal */
export async function runJob<Name extends JobName>(order: JobOrder<Name>): Promise<ResultOf<Name>> {
  const { name, read, signal, tenant } = order;
  const pause = yieldIfDue(tenant);
  if (pause !== undefined) await pause;
  const first = read();
  const isHurried = signal === undefined && [...hurried].some((each) => each.tenant === tenant);
  if (first.weight <= inPlaceWeightMax || isHurried) return doJob({ name, input: first.input });
  const lane = first.weight > lightWeightMax ? heavy : light;
  const placed = lane.queue.isIdle ? { ...order, read: () => first } : order;
  return signal === undefined ? runMovable(lane, placed) : lane.run(placed, signal);
}

async function runMovable<Name extends JobName>(lane: Lane, order: JobOrder<Name>): Promise<ResultOf<Name>> {
  const moving = new AbortController();
  movable.set(moving, order.tenant);
  try {
    return await lane.run(order, moving.signal);
  } catch (error) {
    if (!moving.signal.aborted) throw error;
    return doJob({ name: order.name, input: order.read().input });
  } finally {
    movable.delete(moving);
  }
}

/**
 * During `work`, the tenant's jobs without a signal run in place. A node that stops has only seconds to store what people have
 * typed, and cannot wait for somebody else's merge.
 */
export async function withoutWaiting<Result>(tenant: Tenant, work: () => Promise<Result>): Promise<Result> {
  const hurry = { tenant };
  hurried.add(hurry);
  for (const [moving, owner] of movable) if (owner === tenant) moving.abort();
  try {
    return await work();
  } finally {
    hurried.delete(hurry);
  }
}

export function beyondBudget(limit: 'mergeTimeMsMax' | 'mergeHeapMegabytesMax'): TercetError {
  const reason = `Comparing or merging these contents needs more than ${limit} (${limits[limit]}) allows.`;
  return failure('too_large', reason, { limit });
}

export function isBeyondBudget(error: unknown): error is TercetError {
  return error instanceof TercetError && error.code === 'too_large';
}
