/**
 * Sends calls of design documents' JavaScript (`validate_doc_update`, changes filters) from the main thread to worker
 * threads, for the write validator and changes feeds. Only writes and feeds that need a function wait for its thread.
 *
 *     one batch of writes ───┐
 *     one batch of a feed ───┼──► the thread ──────────────► refusals, rows that pass
 *                            └──► the thread for slow ones
 *
 * 1. A function that was stopped once, or took long, runs in a second thread from then on, where it delays only other slow
 *    ones.
 * 2. If a thread ends, its waiting requests are sent again, except the one that it was working on.
 * 3. Databases take turns in each thread. The feeds of a database count as one tenant, and its writes as another. A user who is no
 *    server admin has one request in a thread, whatever the number of their databases.
 */

import { renderDocument } from '../../core/document/document.ts';
import { assert, failure, type TercetError } from '../../core/errors/errors.ts';
import { Batcher } from '../../core/runtime/batcher.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';
import { FairThreadQueue } from '../../core/runtime/fair-thread-queue.ts';
import { didRequestKillWorkerThread, ThreadEndedError } from '../../core/runtime/thread.ts';
import type { ChangesFilterName, DesignFunctionService } from '../../replication/services/design-functions.ts';
import {
  designFunctionDocRenderOptions,
  type ValidationFunctionRunner,
} from '../../storage/database/admission/write-validator.ts';
import type { Database } from '../../storage/database/database.ts';
import type { ChangesFilter, DesignDocumentText, DocumentRevision } from '../../storage/database/model.ts';
import { describeDesignFunction } from './function-names.ts';
import { DesignFunctionThreadClient } from './function-thread-client.ts';
import { defaultSandboxLimits, type SandboxLimits } from './sandbox.ts';
import {
  type ChangesFilterResult,
  type DesignFunctionFailure,
  type DesignFunctionPath,
  type DesignFunctionRequest,
  type SerializedDesignDocument,
  validationFunctionPath,
  type WriteValidationResults,
} from './thread-messages.ts';

/** A function stops itself at its limit. If it does not, the thread is ended after this extra time. */
const graceMs = 1_000;
const heapMegabytesMax = 512;
const writesAtOnce = 200;
const textAtOnce = 1_000_000;
/** A design document whose functions keep the thread busy for this long moves to the thread for slow ones. */
const slowMs = 500;
const slowMax = 10_000;
/** After this many writes of one batch had to be stopped, the remaining ones are refused without a try. */
const exhaustedMax = 3;
/** How often a request is sent again if its thread ended for another reason. */
const attemptsMax = 5;

interface PendingWrite {
  readonly text: string;
  readonly resolve: (refusal: TercetError | undefined) => void;
  readonly reject: (cause: unknown) => void;
}

interface Lane {
  readonly thread: DesignFunctionThreadClient;
  readonly queue: FairThreadQueue;
}

/** The design documents that a request needs, and the tenant whose share of the thread it uses. */
interface RequestScope {
  readonly tenant: string;
  readonly user?: string | undefined;
  readonly designs: readonly SerializedDesignDocument[];
}

export class DesignFunctionDispatcher implements DesignFunctionService {
  readonly #timeoutMs: number;
  readonly #lane: Lane;
  readonly #slowLane: Lane;
  /** Digests of slow design documents. */
  readonly #slow = new Set<string>();
  readonly #writes = new Batcher<RequestScope, PendingWrite>({
    itemsMax: writesAtOnce,
    bytesMax: textAtOnce,
    send: (scope, writes) => void this.#validateAll(scope, writes),
  });
  #isClosed = false;

  constructor(limits: SandboxLimits = defaultSandboxLimits) {
    const module = new URL('./function-thread', import.meta.url);
    const options = { module, data: limits, heapMegabytesMax };
    this.#lane = { thread: new DesignFunctionThreadClient(options), queue: new FairThreadQueue() };
    this.#slowLane = { thread: new DesignFunctionThreadClient(options), queue: new FairThreadQueue() };
    this.#timeoutMs = limits.timeMsMax + graceMs;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([this.#lane.thread.close(), this.#slowLane.thread.close()]);
  }

  async mustCompile(design: object, tenant: string): Promise<void> {
    const paths = functionPaths(design);
    if (paths.length === 0) return;
    const threadRequest = { kind: 'compile', text: JSON.stringify(design), paths } as const;
    const fault = await this.#request<DesignFunctionFailure | undefined>(threadRequest, { tenant, designs: [] });
    if (fault !== undefined) throw failure(fault.code, fault.reason);
  }

  // --- writes

  readonly runValidation: ValidationFunctionRunner = (functions, texts, database, author) => {
    const user = author?.isAdmin === false ? `user:${author.name ?? ''}` : undefined;
    const scope = { tenant: `database:${database}`, user, designs: functions.map(toDesignSource) };
    const name = [database, ...functions.map(({ digest }) => digest)].join();
    return Promise.all(
      texts.map(
        (text) =>
          new Promise<TercetError | undefined>((resolve, reject) => {
            this.#writes.add(name, scope, { text, resolve, reject }, text.length);
          }),
      ),
    );
  };

  async #validateAll(scope: RequestScope, writes: readonly PendingWrite[]): Promise<void> {
    const digests = scope.designs.map(({ digest }) => digest);
    let left = writes;
    let atOnce = writes.length;
    let exhausted = 0;
    const resolveWrites = (results: WriteValidationResults) => {
      for (const [at, result] of results.entries()) {
        if (result?.isExhausted === true) exhausted += 1;
        left[at]!.resolve(result && failure(result.code, result.reason));
      }
      left = left.slice(results.length);
    };
    try {
      while (left.length > 0) {
        const texts = left.slice(0, atOnce).map(({ text }) => text);
        try {
          resolveWrites(await this.#request<WriteValidationResults>({ kind: 'validate', digests, texts }, scope));
        } catch (cause) {
          if (!(cause instanceof ThreadEndedError) || this.#isClosed) throw cause;
          // One of these writes ended the thread. Asking one by one finds it, and names the function.
          if (atOnce > 1) atOnce = 1;
          else resolveWrites([stoppedFunctionFailure(validationFunctionPath, cause, this.#timeoutMs)]);
        }
        if (exhausted >= exhaustedMax) resolveWrites(left.map(() => stoppedTooOftenFailure));
      }
    } catch (cause) {
      for (const { reject } of left) reject(this.#isClosed ? nodeStoppingError() : cause);
    }
  }

  // --- feeds

  filter(database: Database, filterName: ChangesFilterName, request: object, user?: string): ChangesFilter {
    const id = `_design/${filterName.design}`;
    const outcome = database.read(id);
    if (outcome.kind !== 'found') throw failure('not_found', outcome.kind);
    const bytes = renderDocument(outcome.document);
    const text = Buffer.from(bytes).toString();
    const path = filterPath(JSON.parse(text), filterName);
    const design = { id, digest: sha256Digest128(bytes), text };
    const requestText = JSON.stringify(request);
    const tenant = `feeds:${database.name}`;
    return {
      kind: 'function',
      passes: (documents) => this.#passes({ design, path, request: requestText, tenant, user }, documents),
    };
  }

  async #passes(filter: Filter, documents: readonly DocumentRevision[]): Promise<readonly boolean[]> {
    const texts = documents.map((document) =>
      Buffer.from(renderDocument(document, designFunctionDocRenderOptions)).toString(),
    );
    const result = await this.#runFilter(filter, `[${texts.join()}]`);
    if (result.kind === 'filtered') return result.passed.map((one) => one === 1);
    // Several documents together may have taken too long although each alone does not.
    if (result.failure.isExhausted === true && documents.length > 1) {
      const passed: boolean[] = [];
      for (const document of documents) passed.push(...(await this.#passes(filter, [document])));
      return passed;
    }
    const { id } = documents[result.at ?? 0]!;
    const isOfOne = result.at !== undefined || documents.length === 1;
    const where = isOfOne ? ` (document ${JSON.stringify(id)})` : '';
    throw failure(result.failure.code, `${result.failure.reason}${where}`);
  }

  async #runFilter({ design, path, request, tenant, user }: Filter, documents: string): Promise<ChangesFilterResult> {
    const threadRequest = { kind: 'filter', digest: design.digest, path, documents, request } as const;
    try {
      return await this.#request<ChangesFilterResult>(threadRequest, { tenant, user, designs: [design] });
    } catch (cause) {
      if (!(cause instanceof ThreadEndedError) || this.#isClosed) throw cause;
      const stopped = stoppedFunctionFailure(path, cause, this.#timeoutMs, design.id);
      return { kind: 'failed', at: undefined, failure: stopped };
    }
  }

  // --- threads

  /** @throws ThreadEndedError if this request ended the thread */
  async #request<Result>(
    threadRequest: DesignFunctionRequest,
    { designs, tenant, user }: RequestScope,
  ): Promise<Result> {
    for (let attempt = 1; ; attempt += 1) {
      if (this.#isClosed) throw nodeStoppingError();
      const lane = this.#laneOf(designs);
      try {
        const send = async () => {
          // The function may have proved slow while this request waited.
          if (this.#laneOf(designs) !== lane) return undefined;
          return this.#requestTimed<Result>(lane.thread, threadRequest, designs);
        };
        const response = await lane.queue.run(tenant, send, { requester: user });
        if (response !== undefined) return response.result;
      } catch (cause) {
        if (!(cause instanceof ThreadEndedError)) throw cause;
        // Other functions may have filled the memory, so a request that ran out of it gets a second try.
        if (cause.isTooSlow || attempt >= (cause.cause === undefined ? attemptsMax : 2)) throw cause;
      }
    }
  }

  #laneOf(designs: readonly SerializedDesignDocument[]): Lane {
    return designs.some(({ digest }) => this.#slow.has(digest)) ? this.#slowLane : this.#lane;
  }

  async #requestTimed<Result>(
    thread: DesignFunctionThreadClient,
    threadRequest: DesignFunctionRequest,
    designs: readonly SerializedDesignDocument[],
  ) {
    try {
      const response = await thread.request<Result>(threadRequest, designs, this.#timeoutMs);
      if (response.tookMs > slowMs) this.#recordSlow(designs);
      return response;
    } catch (cause) {
      if (didRequestKillWorkerThread(cause)) this.#recordSlow(designs);
      throw cause;
    }
  }

  #recordSlow(designs: readonly SerializedDesignDocument[]): void {
    if (this.#slow.size > slowMax) this.#slow.clear();
    for (const { digest } of designs) this.#slow.add(digest);
  }
}

interface Filter extends Omit<RequestScope, 'designs'> {
  readonly design: SerializedDesignDocument;
  readonly path: DesignFunctionPath;
  readonly request: string;
}

const stoppedTooOftenFailure: DesignFunctionFailure = {
  code: 'function_failed',
  reason:
    'The validate_doc_update functions of the database had to be stopped for other documents of this moment, so this one was not judged.',
};

function toDesignSource({ digest, id, text }: DesignDocumentText): SerializedDesignDocument {
  assert(text !== undefined, 'functions that are asked can be read');
  return { digest, id, text };
}

function stoppedFunctionFailure(
  path: DesignFunctionPath,
  { cause, isTooSlow, lastSign }: ThreadEndedError,
  timeoutMs: number,
  designId = lastSign,
): DesignFunctionFailure {
  const why = isTooSlow
    ? `it takes longer than ${(timeoutMs - graceMs) / 1_000} seconds`
    : `its thread ended (${String(cause)})`;
  const reason = `The ${describeDesignFunction(path)} of ${String(designId)} was stopped: ${why}`;
  return { code: 'function_failed', reason, isExhausted: true };
}

function nodeStoppingError(): TercetError {
  return failure('service_unavailable', 'The node is stopping.');
}

/** Paths of the functions that run here. Functions in other languages are stored but not run. */
function functionPaths(design: object): readonly DesignFunctionPath[] {
  const { filters, language, validate_doc_update: validation, views } = design as DesignFields;
  if (language !== undefined && language !== 'javascript') return [];
  const paths: DesignFunctionPath[] = [];
  for (const [name, { map, reduce }] of Object.entries(views ?? {})) {
    if (name === 'lib') continue;
    if (typeof map === 'string') paths.push(['views', name, 'map']);
    if (typeof reduce === 'string' && !reduce.startsWith('_')) paths.push(['views', name, 'reduce']);
  }
  for (const [name, filter] of Object.entries(filters ?? {})) paths.push(pathOfFilter(name, filter));
  if (validation !== undefined) paths.push(validationFunctionPath);
  return paths;
}

interface DesignFields {
  readonly language?: string;
  readonly views?: Readonly<Record<string, { readonly map?: unknown; readonly reduce?: unknown }>>;
  readonly filters?: Readonly<Record<string, unknown>>;
  readonly validate_doc_update?: unknown;
}

/** @throws TercetError `not_found` */
function filterPath(design: unknown, { kind, name }: ChangesFilterName): DesignFunctionPath {
  const fields = kind === 'view' ? ['views', name, 'map'] : ['filters', name];
  let value = design;
  for (const field of fields) {
    if (typeof value !== 'object' || value === null || !Object.hasOwn(value, field))
      throw failure('not_found', `missing json key: ${field}`);
    value = (value as Readonly<Record<string, unknown>>)[field];
  }
  return kind === 'view' ? fields : pathOfFilter(name, value);
}

/** A filter may also be written like a view: `{"map": …}` passes documents for which it emits a row. */
function pathOfFilter(name: string, filter: unknown): DesignFunctionPath {
  const hasMap = typeof filter === 'object' && filter !== null && Object.hasOwn(filter, 'map');
  return hasMap ? ['filters', name, 'map'] : ['filters', name];
}
