/**
 * Sends requests to a worker thread, each with a time limit. A thread that takes too long is stopped, and the next
 * request starts a new one. Indexing, design functions, merges and selectors leave the main thread in this way.
 */

import { Worker } from 'node:worker_threads';
import { createSafepointState, requestThreadStop, type ThreadSafepointState } from './safepoints.ts';

/**
 * The thread ended before it answered. The work for the request may have been done or not. Only the request that the thread was
 * working on gets the `cause`.
 */
export class ThreadEndedError extends Error {
  /** Whether the thread was ended because this request took too long. */
  readonly isTooSlow: boolean;
  /** The last sign of life that the thread gave for this request. */
  readonly lastSign: unknown;

  constructor(isTooSlow: boolean, { cause, lastSign }: { readonly cause?: unknown; readonly lastSign?: unknown }) {
    super(isTooSlow ? 'the thread took too long and was stopped' : 'the thread ended', { cause });
    this.isTooSlow = isTooSlow;
    this.lastSign = lastSign;
  }
}

/** Whether the thread ended because of this request, which took too long or all memory. */
export function didRequestKillWorkerThread(error: unknown): error is ThreadEndedError {
  return error instanceof ThreadEndedError && (error.isTooSlow || error.cause !== undefined);
}

export interface WorkerThreadOptions {
  /** The URL of the thread's module without its file ending, made from `import.meta.url`. */
  readonly module: URL;
  readonly data: unknown;
  readonly heapMegabytesMax: number;
}

/** The `workerData` of a thread. */
export interface WorkerThreadData<Data> {
  readonly data: Data;
  readonly state: ThreadSafepointState;
}

export type WorkerThreadMessage<ThreadRequest> = { readonly number: number; readonly request: ThreadRequest } | 'end';

/** An exit status that Node itself does not use. */
export const outOfMemoryExitCode = 100;

interface RunningWorker {
  readonly worker: Worker;
  readonly state: ThreadSafepointState;
  readonly exited: Promise<void>;
}

interface PendingRequest {
  readonly resolve: (answer: unknown) => void;
  readonly reject: (error: unknown) => void;
  readonly timeMsMax: number;
  lastSign: unknown;
}

interface ThreadResponse {
  readonly number: number;
  /** A sign of life. The response is still to come. */
  readonly sign?: unknown;
  readonly answer?: unknown;
  readonly error?: unknown;
}

export class WorkerThread<ThreadRequest> {
  readonly #options: WorkerThreadOptions;
  readonly #pending = new Map<number, PendingRequest>();
  #started: RunningWorker | undefined;
  #number = 0;
  #timer: NodeJS.Timeout | undefined;
  /** The end of the last worker. A worker keeps its files open until it has ended, so the next one waits for this. */
  #stopping: Promise<void> | undefined;
  #isClosed = false;

  constructor(options: WorkerThreadOptions) {
    this.#options = options;
  }

  /**
   * Requests are answered in order. The time of a request counts from when the thread begins it, or from the last sign of life.
   * @throws ThreadEndedError; or the error of the thread's side, as plain data
   */
  async request<Result>(request: ThreadRequest, timeMsMax = Number.POSITIVE_INFINITY): Promise<Result> {
    while (this.#stopping !== undefined) await this.#stopping;
    if (this.#isClosed) throw new ThreadEndedError(false, {});
    const worker = this.#ensureWorker();
    this.#number += 1;
    const number = this.#number;
    return new Promise<Result>((resolve, reject) => {
      this.#pending.set(number, {
        resolve: resolve as PendingRequest['resolve'],
        reject,
        timeMsMax,
        lastSign: undefined,
      });
      worker.postMessage({ number, request });
      if (this.#pending.size === 1) this.#restartTimeout();
    });
  }

  /** Whether the thread is running, so that it can answer a request without loading its module first. */
  get isRunning(): boolean {
    return this.#started !== undefined;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#end(false);
    await this.#stopping;
  }

  #ensureWorker(): Worker {
    if (this.#started !== undefined) return this.#started.worker;
    const { data, heapMegabytesMax, module } = this.#options;
    const state = createSafepointState();
    const worker = new Worker(entryOf(module), {
      workerData: { data, state } satisfies WorkerThreadData<unknown>,
      resourceLimits: { maxOldGenerationSizeMb: heapMegabytesMax },
    });
    this.#started = { worker, state, exited: new Promise((resolve) => worker.once('exit', () => resolve())) };
    worker.on('message', (response: ThreadResponse) => this.#onResponse(response));
    const ended = (cause?: unknown) => {
      if (this.#started?.worker === worker) this.#end(false, cause);
    };
    worker.on('error', ended);
    worker.on('exit', (status) => ended(status === outOfMemoryExitCode ? new Error('out of memory') : undefined));
    return worker;
  }

  #onResponse({ answer, error, number, sign }: ThreadResponse): void {
    const pending = this.#pending.get(number);
    if (sign !== undefined) {
      if (pending !== undefined) pending.lastSign = sign;
      this.#restartTimeout();
      return;
    }
    this.#pending.delete(number);
    this.#restartTimeout();
    if (error === undefined) pending?.resolve(answer);
    else pending?.reject(error);
  }

  /** Starts the timer of the request that the thread works on. Without requests, the thread does not keep the process alive. */
  #restartTimeout(): void {
    clearTimeout(this.#timer);
    const [next] = this.#pending.values();
    if (next === undefined) {
      this.#started?.worker.unref();
      return;
    }
    this.#started?.worker.ref();
    if (!Number.isFinite(next.timeMsMax)) return;
    this.#timer = setTimeout(() => this.#end(true), next.timeMsMax);
  }

  #end(isTooSlow: boolean, cause?: unknown): void {
    clearTimeout(this.#timer);
    const started = this.#started;
    this.#started = undefined;
    if (started !== undefined) {
      const stopping = stop(started).then(() => {
        if (this.#stopping === stopping) this.#stopping = undefined;
      });
      this.#stopping = stopping;
    }
    const pending = [...this.#pending.values()];
    this.#pending.clear();
    for (const [index, { lastSign, reject }] of pending.entries())
      reject(new ThreadEndedError(isTooSlow && index === 0, { lastSign, ...(index === 0 && { cause }) }));
  }
}

async function stop({ exited, state, worker }: RunningWorker): Promise<void> {
  worker.ref();
  if (requestThreadStop(state) === 'ask') worker.postMessage('end');
  else await worker.terminate();
  await exited;
}

/**
 * The URL that starts the module. It is no file, because a thread inherits `--input-type`, with which Node refuses to start a file.
 *
 * The module is imported statically. While a thread awaits `import()`, Deno may drop its first request for want of a listener.
 */
function entryOf(module: URL): URL {
  const ending = import.meta.url.endsWith('.ts') ? '.ts' : '.js';
  const code = `import ${JSON.stringify(module.href + ending)};`;
  return new URL(`data:text/javascript,${encodeURIComponent(code)}`);
}
