/**
 * Sends the requests of indexes.ts and index-builds.ts to the index thread, which the databases share fairly. The thread may end
 * at any time, so callers repeat their work through `again`.
 */

import type { Database } from '../database/database.ts';
import { failure, isErrorCode } from '../errors/errors.ts';
import type { FunctionLimits } from '../functions/sandbox.ts';
import { isToBlame, Thread, ThreadEnded } from '../runtime/thread.ts';
import { ThreadQueue } from '../runtime/thread-queue.ts';
import type { IndexReduce } from '../services/indexes.ts';
import { type IndexedDatabase, type IndexQuestion, isUserReduce, type Page, type ToldError } from './questions.ts';

/**
 * A function stops itself at its limit. If it does not, the thread is ended after this extra time, which also allows for a slow
 * disk.
 */
const graceMs = 2_000;
const heapMegabytesMax = 512;
/** A query is tried again when the thread ended during it. Each time one more faulty document is known. */
const attemptsMax = 25;

export class IndexThreadClient {
  /** The user who has queried a database last. Its builds count as his. */
  readonly askers = new WeakMap<Database, string | undefined>();
  readonly #thread: Thread<IndexQuestion>;
  readonly #queue = new ThreadQueue();
  readonly #answerMsMax: number;
  readonly #onReset: () => void;
  #isClosed = false;

  /** @param onReset called when indexes have to be opened again */
  constructor(directory: string | undefined, limits: FunctionLimits, onReset: () => void) {
    const module = new URL('./thread/index-thread', import.meta.url);
    this.#thread = new Thread({ module, data: { directory, limits }, heapMegabytesMax });
    this.#answerMsMax = limits.timeMsMax + graceMs;
    this.#onReset = onReset;
  }

  get isRunning(): boolean {
    return this.#thread.isRunning;
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.#thread.close();
  }

  /** Starts the thread. If its start fails, it would fail again, so the error is final. */
  async begin(): Promise<void> {
    await this.ask(undefined, { kind: 'begin' }).catch((error: unknown) => {
      throw isToBlame(error) ? toldFailure(error) : error;
    });
  }

  /** @param isLimited the request runs a function or a selector of a user, so it has a timeout */
  async ask<Answer>(
    database: Database | undefined,
    question: IndexQuestion,
    isLimited = runsUserCode(question),
  ): Promise<Answer> {
    if (this.#isClosed) throw failure('service_unavailable', 'The node is stopping.');
    try {
      const ask = () => this.#thread.ask<Answer>(question, isLimited ? this.#answerMsMax : undefined);
      const wish = { isShort: !isLimited, asker: database && this.askers.get(database) };
      return await this.#queue.run(database?.name ?? '', ask, wish);
    } catch (error) {
      const isClosed = (error as ToldError).isClosed === true;
      if (isClosed || error instanceof ThreadEnded) this.#onReset();
      if (isClosed) throw new ThreadEnded(false, {});
      throw error instanceof ThreadEnded ? error : toldFailure(error);
    }
  }

  /** Asks again if the thread ended, which is mostly the fault of another user's function. */
  async again<Answer>(ask: () => Promise<Answer>): Promise<Answer> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await ask();
      } catch (error) {
        if (!(error instanceof ThreadEnded) || this.#isClosed || attempt === attemptsMax) throw toldFailure(error);
      }
    }
  }

  /** Reduces in parts, so that other queries are answered in between. */
  async reduced(database: Database, index: number, reduce: IndexReduce | undefined): Promise<void> {
    while (!(await this.ask<boolean>(database, { kind: 'reduce', index, reduce })));
  }

  /** Only `first` may try again: after its page the client has a part of the answer, which a new thread cannot continue. */
  async *pages<Item>(
    database: Database,
    first: () => Promise<Page<Item>>,
    reduce?: IndexReduce,
  ): AsyncIterable<readonly Item[]> {
    let page: Page<Item> | undefined = await first();
    let { cursor } = page;
    try {
      for (;;) {
        yield page.items;
        if (cursor === undefined) return;
        // Frees the items that were sent before the next page arrives.
        page = undefined;
        page = await this.ask<Page<Item>>(database, { kind: 'next', cursor }, isUserReduce(reduce));
        ({ cursor } = page);
      }
    } catch (error) {
      cursor = undefined;
      throw toldFailure(error);
    } finally {
      if (cursor !== undefined) await this.ask(database, { kind: 'leave', cursor }).catch(() => undefined);
    }
  }
}

export function identityOf({ feed, inTurn }: Database): IndexedDatabase {
  return { incarnation: feed.firstIncarnation, number: inTurn.keys.number };
}

function runsUserCode(question: IndexQuestion): boolean {
  if ('reduce' in question) return isUserReduce(question.reduce);
  return question.kind === 'open' || question.kind === 'take' || question.kind === 'takeOn';
}

/** Turns an error of the thread, or its end, into an error for the client. */
function toldFailure(error: unknown): unknown {
  if (error instanceof ThreadEnded) {
    const why = error.cause instanceof Error ? error.cause.message : 'a function took too long';
    return failure('service_unavailable', `The index could not be read: ${why}. Ask again.`);
  }
  if (error instanceof Error) return error;
  const { code, reason } = error as ToldError;
  return isErrorCode(code) ? failure(code, reason) : new Error(reason);
}
