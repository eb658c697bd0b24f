/**
 * The node's side of functions in design documents. Only writes and feeds that need a function wait for its thread.
 *
 *     writes of one moment ──┐
 *     one batch of a feed ───┼──► the thread ──────────────► verdicts, rows that pass
 *                            └──► the thread for slow ones
 *
 * 1. A function that was stopped once, or took long, runs in a second thread from then on, where it delays only other slow
 *    ones.
 * 2. If a thread ends, its waiting questions are asked again, except the one that it was working on.
 * 3. Databases take turns in each thread. The feeds of a database have one turn together, apart from its writes. A user who is no
 *    server admin has one question in a thread, whatever the number of his databases.
 */

import { type Judge, shownToFunctions } from '../database/admission/validation.ts';
import type { Database } from '../database/database.ts';
import type { ChangesFilter, DesignText, DocumentRevision } from '../database/model.ts';
import { renderDocument } from '../document/document.ts';
import { assert, failure, type TercetError } from '../errors/errors.ts';
import { digest128 } from '../runtime/digest.ts';
import { Moment } from '../runtime/moment.ts';
import { isToBlame, ThreadEnded } from '../runtime/thread.ts';
import { ThreadQueue } from '../runtime/thread-queue.ts';
import type { DesignFunctions, FilterWish } from '../services/functions.ts';
import { functionName } from './function-names.ts';
import type { FunctionPath, FunctionQuestion, LearnedDesign, Passed, ToldFailure, Verdicts } from './questions.ts';
import { type FunctionLimits, functionLimits } from './sandbox.ts';
import { TaughtThread } from './taught-thread.ts';

/** A function stops itself at its limit. If it does not, the thread is ended after this extra time. */
const graceMs = 1_000;
const heapMegabytesMax = 512;
const writesAtOnce = 200;
const textAtOnce = 1_000_000;
/** A design document whose functions keep the thread busy for this long moves to the thread for slow ones. */
const slowMs = 500;
/** Most slow design documents that are remembered. */
const slowMax = 10_000;
/** After this many writes of one moment had to be stopped, the remaining ones are refused without a try. */
const exhaustedMax = 3;
/** How often a question is asked again if its thread ended for another reason. */
const attemptsMax = 5;

interface Waiting {
  readonly text: string;
  readonly resolve: (refusal: TercetError | undefined) => void;
  readonly reject: (cause: unknown) => void;
}

interface Lane {
  readonly thread: TaughtThread;
  readonly queue: ThreadQueue;
}

/** The design documents that a question needs, and the tenant in whose turn it is asked. */
interface Asker {
  readonly tenant: string;
  readonly user?: string | undefined;
  readonly designs: readonly LearnedDesign[];
}

export class NodeFunctions implements DesignFunctions {
  readonly #answerMsMax: number;
  readonly #lane: Lane;
  readonly #slowLane: Lane;
  /** Digests of slow design documents. */
  readonly #slow = new Set<string>();
  readonly #writes = new Moment<Asker, Waiting>({
    itemsMax: writesAtOnce,
    bytesMax: textAtOnce,
    send: (asker, writes) => void this.#judgeAll(asker, writes),
  });
  #isClosed = false;

  constructor(limits: FunctionLimits = functionLimits) {
    const module = new URL('./function-thread', import.meta.url);
    const options = { module, data: limits, heapMegabytesMax };
    this.#lane = { thread: new TaughtThread(options), queue: new ThreadQueue() };
    this.#slowLane = { thread: new TaughtThread(options), queue: new ThreadQueue() };
    this.#answerMsMax = limits.timeMsMax + graceMs;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([this.#lane.thread.close(), this.#slowLane.thread.close()]);
  }

  async mustCompile(design: object, tenant: string): Promise<void> {
    const paths = functionPaths(design);
    if (paths.length === 0) return;
    const question = { kind: 'compile', text: JSON.stringify(design), paths } as const;
    const fault = await this.#ask<ToldFailure | undefined>(question, { tenant, designs: [] });
    if (fault !== undefined) throw failure(fault.code, fault.reason);
  }

  // --- writes

  readonly judge: Judge = (functions, texts, database, author) => {
    const user = author?.isAdmin === false ? `user:${author.name ?? ''}` : undefined;
    const asker = { tenant: `database:${database}`, user, designs: functions.map(learned) };
    const name = [database, ...functions.map(({ digest }) => digest)].join();
    return Promise.all(
      texts.map(
        (text) =>
          new Promise<TercetError | undefined>((resolve, reject) => {
            this.#writes.add(name, asker, { text, resolve, reject }, text.length);
          }),
      ),
    );
  };

  async #judgeAll(asker: Asker, writes: readonly Waiting[]): Promise<void> {
    const digests = asker.designs.map(({ digest }) => digest);
    let left = writes;
    let atOnce = writes.length;
    let exhausted = 0;
    const settle = (verdicts: Verdicts) => {
      for (const [at, told] of verdicts.entries()) {
        if (told?.isExhausted === true) exhausted += 1;
        left[at]!.resolve(told && failure(told.code, told.reason));
      }
      left = left.slice(verdicts.length);
    };
    try {
      while (left.length > 0) {
        const texts = left.slice(0, atOnce).map(({ text }) => text);
        try {
          settle(await this.#ask<Verdicts>({ kind: 'judge', digests, texts }, asker));
        } catch (cause) {
          if (!(cause instanceof ThreadEnded) || this.#isClosed) throw cause;
          // One of these writes ended the thread. Asking one by one finds it, and names the function.
          if (atOnce > 1) atOnce = 1;
          else settle([stopped(validationPath, cause, this.#answerMsMax)]);
        }
        if (exhausted >= exhaustedMax) settle(left.map(() => tooOften));
      }
    } catch (cause) {
      for (const { reject } of left) reject(this.#isClosed ? stopping() : cause);
    }
  }

  // --- feeds

  filter(database: Database, wish: FilterWish, request: object, user?: string): ChangesFilter {
    const id = `_design/${wish.design}`;
    const outcome = database.read(id);
    if (outcome.kind !== 'found') throw failure('not_found', outcome.kind);
    const bytes = renderDocument(outcome.document);
    const text = Buffer.from(bytes).toString();
    const path = filterPath(JSON.parse(text), wish);
    const design = { id, digest: digest128(bytes), text };
    const requestText = JSON.stringify(request);
    const tenant = `feeds:${database.name}`;
    return {
      kind: 'function',
      passes: (documents) => this.#passes({ design, path, request: requestText, tenant, user }, documents),
    };
  }

  async #passes(filter: Filter, documents: readonly DocumentRevision[]): Promise<readonly boolean[]> {
    const texts = documents.map((document) => Buffer.from(renderDocument(document, shownToFunctions)).toString());
    const told = await this.#filtered(filter, `[${texts.join()}]`);
    if (told.kind === 'told') return told.passed.map((one) => one === 1);
    // Several documents together may have taken too long although each alone does not.
    if (told.failure.isExhausted === true && documents.length > 1) {
      const passed: boolean[] = [];
      for (const document of documents) passed.push(...(await this.#passes(filter, [document])));
      return passed;
    }
    const { id } = documents[told.at ?? 0]!;
    const isOfOne = told.at !== undefined || documents.length === 1;
    const where = isOfOne ? ` (document ${JSON.stringify(id)})` : '';
    throw failure(told.failure.code, `${told.failure.reason}${where}`);
  }

  async #filtered({ design, path, request, tenant, user }: Filter, documents: string): Promise<Passed> {
    const question = { kind: 'filter', digest: design.digest, path, documents, request } as const;
    try {
      return await this.#ask<Passed>(question, { tenant, user, designs: [design] });
    } catch (cause) {
      if (!(cause instanceof ThreadEnded) || this.#isClosed) throw cause;
      const told = stopped(
        path,
        new ThreadEnded(cause.isTooSlow, { cause: cause.cause, lastSign: design.id }),
        this.#answerMsMax,
      );
      return { kind: 'failed', at: undefined, failure: told };
    }
  }

  // --- threads

  /** @throws ThreadEnded if this question ended the thread */
  async #ask<Answer>(question: FunctionQuestion, { designs, tenant, user }: Asker): Promise<Answer> {
    for (let attempt = 1; ; attempt += 1) {
      if (this.#isClosed) throw stopping();
      const lane = this.#laneOf(designs);
      try {
        const ask = async () => {
          // The function may have proved slow while this question waited.
          if (this.#laneOf(designs) !== lane) return undefined;
          return this.#timed<Answer>(lane.thread, question, designs);
        };
        const answer = await lane.queue.run(tenant, ask, { asker: user });
        if (answer !== undefined) return answer.told;
      } catch (cause) {
        if (!(cause instanceof ThreadEnded)) throw cause;
        // Other functions may have filled the memory, so a question that ran out of it gets a second try.
        if (cause.isTooSlow || attempt >= (cause.cause === undefined ? attemptsMax : 2)) throw cause;
      }
    }
  }

  #laneOf(designs: readonly LearnedDesign[]): Lane {
    return designs.some(({ digest }) => this.#slow.has(digest)) ? this.#slowLane : this.#lane;
  }

  async #timed<Answer>(thread: TaughtThread, question: FunctionQuestion, designs: readonly LearnedDesign[]) {
    try {
      const answer = await thread.ask<Answer>(question, designs, this.#answerMsMax);
      if (answer.tookMs > slowMs) this.#noteSlow(designs);
      return answer;
    } catch (cause) {
      if (isToBlame(cause)) this.#noteSlow(designs);
      throw cause;
    }
  }

  #noteSlow(designs: readonly LearnedDesign[]): void {
    if (this.#slow.size > slowMax) this.#slow.clear();
    for (const { digest } of designs) this.#slow.add(digest);
  }
}

interface Filter {
  readonly design: LearnedDesign;
  readonly path: FunctionPath;
  readonly request: string;
  readonly tenant: string;
  readonly user: string | undefined;
}

const validationPath = ['validate_doc_update'];

const tooOften: ToldFailure = {
  code: 'function_failed',
  reason:
    'The validate_doc_update functions of the database had to be stopped for other documents of this moment, so this one was not judged.',
};

function learned({ digest, id, text }: DesignText): LearnedDesign {
  assert(text !== undefined, 'functions that are asked can be read');
  return { digest, id, text };
}

/** The error for a function that did not stop at its limit. */
function stopped(path: FunctionPath, { cause, isTooSlow, lastSign }: ThreadEnded, answerMsMax: number): ToldFailure {
  const why = isTooSlow
    ? `it takes longer than ${(answerMsMax - graceMs) / 1_000} seconds`
    : `its thread ended (${String(cause)})`;
  const reason = `The ${functionName(path)} of ${String(lastSign)} was stopped: ${why}`;
  return { code: 'function_failed', reason, isExhausted: true };
}

function stopping(): TercetError {
  return failure('service_unavailable', 'The node is stopping.');
}

/** Paths of the functions that run here. Functions in other languages are stored but not run. */
function functionPaths(design: object): readonly FunctionPath[] {
  const { filters, language, validate_doc_update: validation, views } = design as DesignMembers;
  if (language !== undefined && language !== 'javascript') return [];
  const paths: FunctionPath[] = [];
  for (const [name, { map, reduce }] of Object.entries(views ?? {})) {
    if (name === 'lib') continue;
    if (typeof map === 'string') paths.push(['views', name, 'map']);
    if (typeof reduce === 'string' && !reduce.startsWith('_')) paths.push(['views', name, 'reduce']);
  }
  for (const [name, filter] of Object.entries(filters ?? {})) paths.push(pathOfFilter(name, filter));
  if (validation !== undefined) paths.push(validationPath);
  return paths;
}

interface DesignMembers {
  readonly language?: string;
  readonly views?: Readonly<Record<string, { readonly map?: unknown; readonly reduce?: unknown }>>;
  readonly filters?: Readonly<Record<string, unknown>>;
  readonly validate_doc_update?: unknown;
}

/** @throws TercetError `not_found` */
function filterPath(design: unknown, { kind, name }: FilterWish): FunctionPath {
  const members = kind === 'view' ? ['views', name, 'map'] : ['filters', name];
  let place = design;
  for (const member of members) {
    if (typeof place !== 'object' || place === null || !Object.hasOwn(place, member))
      throw failure('not_found', `missing json key: ${member}`);
    place = (place as Readonly<Record<string, unknown>>)[member];
  }
  return kind === 'view' ? members : pathOfFilter(name, place);
}

/** A filter may also be written like a view: `{"map": …}` passes documents for which it emits a row. */
function pathOfFilter(name: string, filter: unknown): FunctionPath {
  const hasMap = typeof filter === 'object' && filter !== null && Object.hasOwn(filter, 'map');
  return hasMap ? ['filters', name, 'map'] : ['filters', name];
}
