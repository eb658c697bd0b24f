/**
 * A thread that can be stopped. It answers questions one by one. When an answer takes too long, the thread is ended, and
 * the next question starts a new one.
 */

import { Worker } from 'node:worker_threads';
import { announceEnd, newThreadState, type ThreadState } from './safepoints.ts';

/**
 * The thread ended before it answered. The work for the question may have been done or not. Only the question that the thread was
 * working on gets the `cause`.
 */
export class ThreadEnded extends Error {
  /** Whether the thread was ended because this question took too long. */
  readonly isTooSlow: boolean;
  /** The last sign of life that the thread gave for this question. */
  readonly lastSign: unknown;

  constructor(isTooSlow: boolean, { cause, lastSign }: { readonly cause?: unknown; readonly lastSign?: unknown }) {
    super(isTooSlow ? 'the thread took too long and was stopped' : 'the thread ended', { cause });
    this.isTooSlow = isTooSlow;
    this.lastSign = lastSign;
  }
}

/** Whether the thread ended because of this question, which took too long or all memory. */
export function isToBlame(error: unknown): error is ThreadEnded {
  return error instanceof ThreadEnded && (error.isTooSlow || error.cause !== undefined);
}

export interface ThreadOptions {
  /** The URL of the thread's module without its file ending, made from `import.meta.url`. */
  readonly module: URL;
  readonly data: unknown;
  readonly heapMegabytesMax: number;
}

/** The `workerData` of a thread. */
export interface ThreadData<Data> {
  readonly data: Data;
  readonly state: ThreadState;
}

export type ThreadOrder<Question> = { readonly number: number; readonly question: Question } | 'end';

/** An exit status that Node itself does not use. */
export const outOfMemoryStatus = 100;

interface Started {
  readonly worker: Worker;
  readonly state: ThreadState;
  readonly exited: Promise<void>;
}

interface Asked {
  readonly resolve: (answer: unknown) => void;
  readonly reject: (error: unknown) => void;
  readonly timeMsMax: number;
  lastSign: unknown;
}

interface Answer {
  readonly number: number;
  /** A sign of life. The answer is still to come. */
  readonly sign?: unknown;
  readonly answer?: unknown;
  readonly error?: unknown;
}

export class Thread<Question> {
  readonly #options: ThreadOptions;
  readonly #asked = new Map<number, Asked>();
  #started: Started | undefined;
  #number = 0;
  #timer: NodeJS.Timeout | undefined;
  /** The end of the last worker. A worker keeps its files open until it has ended, so the next one waits for this. */
  #leaving: Promise<void> | undefined;
  #isClosed = false;

  constructor(options: ThreadOptions) {
    this.#options = options;
  }

  /**
   * Questions are answered in order. The time of a question counts from its turn, or from the last sign of life.
   * @throws ThreadEnded; or the error of the thread's side, as plain data
   */
  async ask<Given>(question: Question, timeMsMax = Number.POSITIVE_INFINITY): Promise<Given> {
    while (this.#leaving !== undefined) await this.#leaving;
    if (this.#isClosed) throw new ThreadEnded(false, {});
    const worker = this.#running();
    this.#number += 1;
    const number = this.#number;
    return new Promise<Given>((resolve, reject) => {
      this.#asked.set(number, {
        resolve: resolve as Asked['resolve'],
        reject,
        timeMsMax,
        lastSign: undefined,
      });
      worker.postMessage({ number, question });
      if (this.#asked.size === 1) this.#watch();
    });
  }

  /** Whether the thread is running, so that it can answer a question without loading its module first. */
  get isRunning(): boolean {
    return this.#started !== undefined;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#end(false);
    await this.#leaving;
  }

  #running(): Worker {
    if (this.#started !== undefined) return this.#started.worker;
    const { data, heapMegabytesMax, module } = this.#options;
    const state = newThreadState();
    const worker = new Worker(entryOf(module), {
      workerData: { data, state } satisfies ThreadData<unknown>,
      resourceLimits: { maxOldGenerationSizeMb: heapMegabytesMax },
    });
    this.#started = { worker, state, exited: new Promise((resolve) => worker.once('exit', () => resolve())) };
    worker.on('message', (answer: Answer) => this.#answered(answer));
    const ended = (cause?: unknown) => {
      if (this.#started?.worker === worker) this.#end(false, cause);
    };
    worker.on('error', ended);
    worker.on('exit', (status) => ended(status === outOfMemoryStatus ? new Error('out of memory') : undefined));
    return worker;
  }

  #answered({ answer, error, number, sign }: Answer): void {
    const asked = this.#asked.get(number);
    if (sign !== undefined) {
      if (asked !== undefined) asked.lastSign = sign;
      this.#watch();
      return;
    }
    this.#asked.delete(number);
    this.#watch();
    if (error === undefined) asked?.resolve(answer);
    else asked?.reject(error);
  }

  /** Starts the timer of the question whose turn it is. Without questions, the thread does not keep the process alive. */
  #watch(): void {
    clearTimeout(this.#timer);
    const [next] = this.#asked.values();
    if (next === undefined) {
      this.#started?.worker.unref();
      return;
    }
    this.#started?.worker.ref();
    if (!Number.isFinite(next.timeMsMax)) return;
    this.#timer = setTimeout(() => {
      this.#end(true);
    }, next.timeMsMax);
  }

  #end(isTooSlow: boolean, cause?: unknown): void {
    clearTimeout(this.#timer);
    const started = this.#started;
    this.#started = undefined;
    if (started !== undefined) {
      const left = stop(started).then(() => {
        if (this.#leaving === left) this.#leaving = undefined;
      });
      this.#leaving = left;
    }
    const asked = [...this.#asked.values()];
    this.#asked.clear();
    for (const [place, { lastSign, reject }] of asked.entries())
      reject(new ThreadEnded(isTooSlow && place === 0, { lastSign, ...(place === 0 && { cause }) }));
  }
}

async function stop({ exited, state, worker }: Started): Promise<void> {
  worker.ref();
  if (announceEnd(state) === 'ask') worker.postMessage('end');
  else await worker.terminate();
  await exited;
}

/**
 * The URL that starts the module. It is no file, because a thread inherits `--input-type`, with which Node refuses to start a file.
 * When the sources themselves run, as in tests, it loads their TypeScript loader first.
 */
function entryOf(module: URL): URL {
  const load = (ending: string) => `await import(${JSON.stringify(module.href + ending)});`;
  const code = import.meta.url.endsWith('.ts')
    ? `import { register } from ${JSON.stringify(import.meta.resolve('tsx/esm/api'))}; register(); ${load('.ts')}`
    : load('.js');
  return new URL(`data:text/javascript,${encodeURIComponent(code)}`);
}
