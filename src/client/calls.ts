/**
 * Takes a call to a node that answers: tries the addresses in turn, repeats what is safe to repeat, and keeps the deadline.
 *
 * 1. A write that may have arrived is sent again only if a repeat counts once.
 * 2. After such a write no error says `did_not_happen`, except a conflict that a single leader reports: it would know the
 *    earlier write by its key.
 */

import {
  ConflictError,
  hasStatus,
  isNowhere,
  isPassing,
  NoAnswerError,
  RequestError,
  refusal,
} from './client-errors.ts';
import { errorOf, type HttpRequests, isInPage, type RequestOptions } from './http-requests.ts';
import { databasePath } from './paths.ts';
import { randomHex } from './random-names.ts';
import { Session } from './session.ts';
import type { Call, ClientOptions } from './shapes.ts';
import { backOffMs, pause, type TimeLeft, within } from './waiting.ts';

export interface Asking extends Call, Pick<RequestOptions, 'headers'> {
  /** A value, or its JSON. */
  readonly body?: object | string | undefined;
  /** Default: POST with a body, GET without one. */
  readonly method?: string;
  readonly database?: string;
  /** Below the database, if there is one. */
  readonly path?: string;
  /** Read for each attempt, so a list that changes it goes on where it broke. */
  readonly query?: RequestOptions['query'];
  readonly upload?: { readonly bytes: number; content(): RequestOptions['content'] };
  /** How a write bears a repeat: through its key, by its nature, or not at all. Undefined for reads. */
  readonly write?: 'keyed' | 'idempotent' | 'once';
  readonly idempotencyKey?: string | undefined;
  /** The node may answer although it is behind the session. */
  readonly mayBeOld?: boolean;
  /** The deadline is for each sign of life, not for the whole answer. */
  readonly isLong?: boolean;
  /** Whether an attempt that failed may have been written. The call sets it, and another call may go on from it. */
  mayHaveArrived?: boolean | undefined;
}

/** Turns the body of an answer into items. A SyntaxError means that the body was cut short. */
type Reader<Item> = (chunks: AsyncIterable<Uint8Array>, response: Response) => AsyncIterable<Item>;

/** Nodes ignore some wishes that a strategy cannot fulfil, as CouchDB's clients expect. This client refuses them. */
export const strategyFor = {
  transact: 'single-leader',
  ack: 'single-leader',
  linearizable: 'single-leader',
  r: 'leaderless',
  w: 'leaderless',
} as const;

const deadlineMsDefault = 30_000;
/** The slowest upload that nodes wait for. */
const bytesPerMs = 16;
/** A client that never had an answer probably has a wrong address, so it gives up early. */
const firstRoundsMax = 3;

export class Calls {
  readonly session: Session;
  readonly options: ClientOptions;
  readonly #addresses: readonly HttpRequests[];
  #at = 0;
  #wasAnswered = false;
  #knowsKeys: boolean | undefined;

  constructor(addresses: readonly HttpRequests[], options: ClientOptions) {
    this.#addresses = addresses;
    this.options = options;
    this.session = new Session(options.session);
  }

  deadlineMs({ deadlineMs }: Call, uploadMs = 0): number {
    const ms = deadlineMs ?? this.options.deadlineMs ?? deadlineMsDefault + uploadMs;
    if (!(ms >= 0)) throw refusal('deadlineMs must be 0 or more.');
    return ms;
  }

  /** Starts the clock of a call. The result gives the options for each of its steps. */
  begin(call: Call, uploadMs = 0): () => TimeLeft {
    const end = performance.now() + this.deadlineMs(call, uploadMs);
    return () => ({ signal: call.signal, deadlineMs: Math.max(0, end - performance.now()) });
  }

  /** The pause between heartbeats at which a quiet node is not taken for a silent one. */
  heartbeatMs(call: Call): number {
    return Math.ceil(Math.min(this.deadlineMs(call), deadlineMsDefault) / 10);
  }

  parse<Value>(text: string): Value {
    return this.#addresses[0]!.parse(text) as Value;
  }

  stringify(value: object): string {
    return this.#addresses[0]!.stringify(value);
  }

  /** Whether calls of one moment may share a request. Other servers give such requests another meaning. */
  get mayShare(): boolean {
    return this.#knowsKeys === true && this.options.together !== false;
  }

  json<Answer>(asking: Asking, onAnswer?: (answer: Answer, response: Response) => void): Promise<Answer> {
    return this.whole(asking, async (chunks, response) => {
      let text = '';
      for await (const line of linesOf(chunks)) text += line;
      const answer = this.parse<Answer>(text);
      onAnswer?.(answer, response);
      return answer;
    });
  }

  async strategyOf(database: string, call: Call): Promise<string> {
    const asking = {
      ...call,
      database,
      path: '/_replication',
      query: { consistency: 'eventual' },
      mayBeOld: true,
    };
    return (await this.json<{ strategy: string }>(asking)).strategy;
  }

  async whole<Result>(
    asking: Asking,
    read: (...answer: Parameters<Reader<Result>>) => Promise<Result>,
  ): Promise<Result> {
    let result: Result;
    const results = this.items(asking, async function* (chunks, response) {
      yield await read(chunks, response);
    });
    for await (const only of results) result = only;
    return result!;
  }

  /** The items of an answer as they arrive. After a fault `read` gets the answer to a new request. */
  async *items<Item>(asking: Asking, read: Reader<Item>): AsyncGenerator<Item> {
    const { body, database, signal, upload, write } = asking;
    const addresses = this.#addresses;
    const path = (database === undefined ? '' : databasePath(database)) + (asking.path ?? '');
    const text = typeof body === 'object' ? this.stringify(body) : body;
    const uploadMs = (upload?.bytes ?? text?.length ?? 0) / bytesPerMs;
    let left = this.begin(asking, uploadMs);
    const headers = { ...(text && { 'content-type': 'application/json' }), ...asking.headers };
    if (write === 'keyed') Object.assign(headers, await this.#keyHeader(asking, left()));
    // A silent address gets a part of the time, so that the next one can be asked too.
    let patienceMs = write === 'once' ? Infinity : this.deadlineMs(asking) / 4 + uploadMs;
    let failure: unknown;

    for (let failures = 0; left().deadlineMs > 0; ) {
      signal?.throwIfAborted();
      const at = this.#at;
      const attempt = new AbortController();
      let isBroken = false;
      let response: Response | undefined;
      const watch = <Result>(step: Promise<Result>) => {
        const deadlineMs = Math.min(
          patienceMs,
          (asking.isLong && response ? this.begin(asking) : left)().deadlineMs,
        );
        return within(step, { signal, deadlineMs }).catch((error) => {
          isBroken = true;
          throw error;
        });
      };
      try {
        response = await watch(
          this.#send(addresses[at]!, path, asking, { headers, content: text, signal: attempt.signal }),
        );
        if (!response.ok) throw await watch(errorOf(response));
        for await (const item of read(chunksOf(response, watch), response)) {
          yield item;
          if (asking.isLong) signal?.throwIfAborted();
          left = this.begin(asking);
          failures = 0;
        }
        return;
      } catch (error) {
        attempt.abort();
        signal?.throwIfAborted();
        const isRefused = error instanceof RequestError;
        if (!isRefused && !isBroken && !(error instanceof SyntaxError)) throw error;
        if (
          error instanceof ConflictError &&
          asking.mayHaveArrived &&
          (await this.#seesAllWrites(asking, left()))
        )
          throw error;
        asking.mayHaveArrived ||= write !== undefined && !isNowhere(error);
        // Silence does not replace an earlier failure, which says more.
        if (error instanceof NoAnswerError) patienceMs *= 2;
        else failure = error;
        if (isRefused && error.status < 500 && !isPassing(error)) break;
        if (this.#at === at) this.#at = (at + 1) % addresses.length;
        this.options.onFault?.(error);
        if (isRefused && !isPassing(error)) break;
      }
      const round = ++failures / addresses.length;
      // A position can be lost for good, with the only node that had it. A client that was promised a session is told once.
      if (round >= 1 && hasStatus(failure, 503) && failure.subcode === 'session_not_reached') {
        this.session.forget(database!);
        if (this.options.strict || 'session' in this.options) break;
      }
      const pauseMs = Number(response?.headers.get('retry-after')) * 1_000 || backOffMs(round - 1);
      if (pauseMs >= left().deadlineMs || (!this.#wasAnswered && round >= firstRoundsMax)) break;
      if (asking.mayHaveArrived && !(await this.#mayRepeat(asking, left()))) break;
      await pause(pauseMs, signal);
    }
    signal?.throwIfAborted();
    if (!(failure instanceof RequestError))
      throw new NoAnswerError(failure, asking.mayHaveArrived ? 'unknown' : 'did_not_happen');
    throw asking.mayHaveArrived
      ? new RequestError(failure.status, failure.error, failure.reason, 'unknown', failure.subcode)
      : failure;
  }

  /** One request, within the session. */
  async #send(
    address: HttpRequests,
    path: string,
    asking: Asking,
    options: RequestOptions,
  ): Promise<Response> {
    const { body, database = '', mayBeOld, method = body ? 'POST' : 'GET', query } = asking;
    const after = mayBeOld ? undefined : this.session.after(database);
    const headers = { ...options.headers, ...(after && { 'tercet-after': after }) };
    const content = asking.upload?.content() ?? options.content;
    const response = await address.respond(method, path, { ...options, content, query, headers });
    this.#wasAnswered = true;
    // A session may come from a cookie, which can hold anything.
    if (
      after &&
      response.status === 400 &&
      (await errorOf(response.clone())).subcode === 'session_unreadable'
    ) {
      this.session.forget(database);
      return this.#send(address, path, asking, options);
    }
    const position = response.headers.get('tercet-position');
    if (position) {
      this.#knowsKeys = true;
      this.session.note(database, position, after);
    }
    return response;
  }

  async #keyHeader({ idempotencyKey }: Asking, call: Call): Promise<object> {
    // CouchDB does not allow pages of other origins to send the header.
    if (idempotencyKey === undefined && isInPage && !(await this.#isTercet(call))) return {};
    const key = idempotencyKey ?? randomHex();
    if (!/^[ -~]+$/.test(key)) throw refusal('idempotencyKey must be printable ASCII.');
    return { 'idempotency-key': key };
  }

  /** Invariant 1. If no node says what it is, the caller reports the failure of the write itself. */
  async #mayRepeat({ write }: Asking, call: Call): Promise<boolean> {
    return write === 'keyed' ? this.#isTercet(call).catch(() => false) : write === 'idempotent';
  }

  /** Invariant 2. Nodes alter the documents of `_users`, and so do not recognise a repeated write there. */
  async #seesAllWrites({ database = '' }: Asking, call: Call): Promise<boolean> {
    return (
      database !== '_users' &&
      (await this.strategyOf(database, call).catch(() => undefined)) === strategyFor.linearizable
    );
  }

  async #isTercet(call: Call): Promise<boolean> {
    this.#knowsKeys ??= await this.json<{ vendor?: { name: string } }>({ ...call, path: '/' }).then(
      ({ vendor }) => vendor?.name === 'Tercet',
      (error) => {
        // A proxy may offer only some databases.
        if (hasStatus(error, 403) || hasStatus(error, 404)) return false;
        throw error;
      },
    );
    return this.#knowsKeys;
  }
}

async function* chunksOf(
  { body }: Response,
  watch: <Result>(step: Promise<Result>) => Promise<Result>,
): AsyncIterable<Uint8Array> {
  if (body === null) return;
  const reader = body.getReader();
  try {
    for (;;) {
      const { done, value } = await watch(reader.read());
      if (done) return;
      yield value;
    }
  } finally {
    // Frees the connection when the caller stops early. Cancelling a broken connection fails, which does no harm.
    reader.cancel().catch(() => undefined);
  }
}

export async function* linesOf(chunks: AsyncIterable<Uint8Array>): AsyncIterable<string> {
  const decoder = new TextDecoder();
  let rest = '';
  for await (const chunk of chunks) {
    const lines = decoder.decode(chunk, { stream: true }).split('\n');
    lines[0] = rest + lines[0];
    rest = lines.pop()!;
    yield* lines;
  }
  yield rest;
}
