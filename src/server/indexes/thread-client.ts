/**
 * Sends the requests of index-manager.ts and index-builder.ts to the worker thread that keeps view and Mango indexes.
 * Databases share that thread fairly. It may end at any time, so callers repeat their work through `withRetries`.
 */

import { failure, isErrorCode } from '../../core/errors/errors.ts';
import { FairThreadQueue } from '../../core/runtime/fair-thread-queue.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { didRequestKillWorkerThread, ThreadEndedError, WorkerThread } from '../../core/runtime/thread.ts';
import type { ReduceFunctionSource } from '../../replication/services/indexes.ts';
import type { Database } from '../../storage/database/database.ts';
import type { SandboxLimits } from '../functions/sandbox.ts';
import {
  type IndexedReplicaIdentity,
  type IndexResultPage,
  type IndexThreadError,
  type IndexThreadRequest,
  isCustomReduceFunction,
} from './thread-messages.ts';

/**
 * A function that does not stop at its limit has its thread ended after this extra time, which allows for a slow disk.
 */
const graceMs = 2_000;
const heapMegabytesMax = 512;
/** A query is tried again when the thread ended during it. Each time one more faulty document is known. */
const attemptsMax = 25;
/** Most queries with a limit leave a cursor behind. A request for each would double their trips to the thread, so they share one. */
const leaveDelayMs = 20;

export class IndexThreadClient {
  /** The user who has queried a database last. Its builds count as that user's. */
  readonly requesters = new WeakMap<Database, string | undefined>();
  readonly #thread: WorkerThread<IndexThreadRequest>;
  readonly #queue = new FairThreadQueue();
  readonly #timeoutMs: number;
  readonly #onReset: () => void;
  readonly #clock: Clock;
  readonly #leftCursors: number[] = [];
  #cancelLeave: (() => void) | undefined;
  #isClosed = false;

  /** @param onReset called when indexes have to be opened again */
  constructor(directory: string | undefined, limits: SandboxLimits, clock: Clock, onReset: () => void) {
    const module = new URL('./thread/index-thread', import.meta.url);
    this.#thread = new WorkerThread({ module, data: { directory, limits }, heapMegabytesMax });
    this.#timeoutMs = limits.timeMsMax + graceMs;
    this.#onReset = onReset;
    this.#clock = clock;
  }

  get isRunning(): boolean {
    return this.#thread.isRunning;
  }

  close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelLeave?.();
    return this.#thread.close();
  }

  /** Starts the thread. If its start fails, it would fail again, so the error is final. */
  async begin(): Promise<void> {
    await this.request(undefined, { kind: 'begin' }).catch((error: unknown) => {
      throw didRequestKillWorkerThread(error) ? toClientError(error) : error;
    });
  }

  /** @param isLimited the request runs a function or a selector of a user, so it has a timeout */
  async request<Result>(
    database: Database | undefined,
    request: IndexThreadRequest,
    isLimited = runsUserCode(request),
  ): Promise<Result> {
    if (this.#isClosed) throw failure('service_unavailable', 'The node is stopping.');
    try {
      const ask = () => this.#thread.request<Result>(request, isLimited ? this.#timeoutMs : undefined);
      const options = { isShort: !isLimited, requester: database && this.requesters.get(database) };
      return await this.#queue.run(database?.name ?? '', ask, options);
    } catch (error) {
      const isClosed = (error as IndexThreadError).isClosed === true;
      if (isClosed || error instanceof ThreadEndedError) this.#onReset();
      if (isClosed) throw new ThreadEndedError(false, {});
      throw error instanceof ThreadEndedError ? error : toClientError(error);
    }
  }

  /** Asks again if the thread ended, which is mostly the fault of another user's function. */
  async withRetries<Result>(ask: () => Promise<Result>): Promise<Result> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await ask();
      } catch (error) {
        if (!(error instanceof ThreadEndedError) || this.#isClosed || attempt === attemptsMax)
          throw toClientError(error);
      }
    }
  }

  /** Reduces in parts, so that other queries are answered in between. */
  async computeReductions(database: Database, index: number, reduce: ReduceFunctionSource | undefined): Promise<void> {
    while (!(await this.request<boolean>(database, { kind: 'reduce', index, reduce })));
  }

  /** Only `first` may try again: after its page the client has a part of the response, which a new thread cannot continue. */
  async *pages<Item>(
    database: Database,
    first: () => Promise<IndexResultPage<Item>>,
    reduce?: ReduceFunctionSource,
  ): AsyncIterable<readonly Item[]> {
    let page: IndexResultPage<Item> | undefined = await first();
    let { cursor } = page;
    const isLimited = isCustomReduceFunction(reduce);
    try {
      for (;;) {
        yield page.items;
        if (cursor === undefined) return;
        // Frees the items that were sent before the next page arrives.
        page = undefined;
        page = await this.request<IndexResultPage<Item>>(database, { kind: 'next', cursor }, isLimited);
        ({ cursor } = page);
      }
    } catch (error) {
      cursor = undefined;
      throw toClientError(error);
    } finally {
      if (cursor !== undefined && this.#leftCursors.push(cursor) === 1)
        this.#cancelLeave = this.#clock.after(leaveDelayMs, () => this.closeLeftCursors());
    }
  }

  /** Closes the cursors of queries that have stopped reading. */
  closeLeftCursors(): void {
    this.#cancelLeave?.();
    const cursors = this.#leftCursors.splice(0);
    // If the request fails, the cursors have ended with their thread.
    if (cursors.length > 0) void this.request(undefined, { kind: 'leave', cursors }).catch(() => undefined);
  }
}

export function indexedReplicaIdentityOf({ feed, batchContext }: Database): IndexedReplicaIdentity {
  return { incarnation: feed.firstIncarnation, number: batchContext.keys.number };
}

function runsUserCode(request: IndexThreadRequest): boolean {
  if ('reduce' in request) return isCustomReduceFunction(request.reduce);
  return request.kind === 'open' || request.kind === 'take' || request.kind === 'resume';
}

function toClientError(error: unknown): unknown {
  if (error instanceof ThreadEndedError) {
    const why = error.cause instanceof Error ? error.cause.message : 'a function took too long';
    return failure('service_unavailable', `The index could not be read: ${why}. Ask again.`);
  }
  if (error instanceof Error) return error;
  const { code, reason } = error as IndexThreadError;
  return isErrorCode(code) ? failure(code, reason) : new Error(reason);
}
