/** Runs each request of the client library (`connect`) with its deadline, idempotency key, session and failover. */

import { isHtmlPage } from '../../../core/errors/proxy-answers.ts';
import {
  ConflictError,
  hasHttpStatus,
  invalidCallError,
  isPermanentRequestError,
  NoAnswerError,
} from '../client-errors.ts';
import { randomHex } from '../ids/random-ids.ts';
import type { Call, ClientOptions } from '../types/client-types.ts';
import type { CallTransport } from './call-transport.ts';
import { ReadYourWritesSession } from './client-session.ts';
import {
  type FailoverAttempt,
  type FailoverNodesAndSender,
  type FailoverRequest,
  type FullResponseReader,
  moveFailedNodeToEndOfList,
  type ResponseStreamReader,
  readFullResponse,
  requestTextWithFailover,
  requestWithFailover,
} from './failover.ts';
import type { HttpRequestContent, HttpRequestOptions, JsonHttpClient, PreparedRequest } from './json-http-client.ts';
import { readResponseText } from './response-lines.ts';
import { clientDatabaseUrlPath } from './url-paths.ts';
import type { CallOptionsWithDeadline } from './waiting.ts';
import type { NodeResponse } from './wire.ts';
import { errorFromResponse, isInBrowser } from './wire.ts';

export interface ClientLibraryRequest extends Call, FailoverRequest, Pick<HttpRequestOptions, 'headers' | 'login'> {
  /** A value, or its JSON. */
  readonly body?: object | string | undefined;
  /** Default: POST with a body, GET without one. */
  readonly method?: string;
  readonly database?: string;
  /** Below the database, if there is one. */
  readonly path?: string;
  /** Read for each attempt, so a list that changes it goes on where it broke. */
  readonly query?: HttpRequestOptions['query'];
  readonly upload?: { readonly bytes: number; readonly content: () => HttpRequestContent };
  readonly idempotencyKey?: string | undefined;
  /** The time of the first attempt of a keyed write that may have arrived, by `performance.now()`. It goes with `mayHaveArrived`. */
  firstSentAtMs?: number | undefined;
  /** The node may answer although it is behind the session. */
  readonly mayBeOld?: boolean;
  /** The deadline is for each sign of life, not for the whole answer. */
  readonly isLong?: boolean;
  /** For a long poll: so long the node may wait, before its silence counts. */
  readonly waitMs?: number | undefined;
}

/** Nodes ignore some options that a strategy cannot fulfil, as CouchDB's clients expect. This client refuses them. */
export const requiredStrategyByClientOption = {
  transact: 'single-leader',
  'update with a key': 'single-leader',
  ack: 'single-leader',
  linearizable: 'single-leader',
  r: 'leaderless',
  w: 'leaderless',
} as const;

const deadlineMsDefault = 30_000;
/** The slowest upload that nodes wait for. */
export const uploadBytesPerMs = 16;
/** A client that never had an answer probably has a wrong address, so it gives up early. */
const firstRoundsMax = 3;
export const isInBunOrDeno = 'Bun' in globalThis || 'Deno' in globalThis;

type Sender<Answer> = (address: JsonHttpClient, prepared: PreparedRequest, attempt: FailoverAttempt) => Promise<Answer>;

const byHttp: Sender<Response> = (address, prepared, { signal }) => address.fetch(prepared, signal);

/** The executor of each `TercetClient`, for `tercet/worker` and the entry for Node. A public field would show the password wherever a client is printed. */
export const executorOfClient = new WeakMap<object, ClientCallExecutor>();

export class ClientCallExecutor {
  readonly session: ReadYourWritesSession;
  readonly options: ClientOptions;
  /** Gets the result of the option `token` for each request that a node has answered. */
  onToken: ((authorization: string | undefined) => void) | undefined;
  transport: CallTransport | undefined;
  readonly #addresses: JsonHttpClient[];
  #hadResponse = false;
  #knowsKeys: boolean | undefined;

  constructor(addresses: JsonHttpClient[], options: ClientOptions) {
    this.#addresses = addresses;
    this.options = options;
    this.session = new ReadYourWritesSession(options.session);
  }

  deadlineMs({ deadlineMs }: Call, uploadMs = 0): number {
    const ms = deadlineMs ?? this.options.deadlineMs ?? deadlineMsDefault + uploadMs;
    if (!(ms >= 0)) throw invalidCallError('deadlineMs must be 0 or more.');
    return ms;
  }

  /** Starts the clock of a call. The result gives the options for each of its steps. */
  startDeadline(call: Call, uploadMs = 0): () => CallOptionsWithDeadline {
    const end = performance.now() + this.deadlineMs(call, uploadMs);
    return () => ({ signal: call.signal, deadlineMs: Math.max(0, end - performance.now()) });
  }

  /** The pause between heartbeats at which a quiet node is not taken for a silent one. */
  heartbeatMs(call: Call): number {
    return Math.ceil(Math.min(this.deadlineMs(call), deadlineMsDefault) / 10);
  }

  /** A long poll takes half of the deadline, so that a silent node leaves time for the next one. */
  waitTiming(call: Call): { readonly heartbeatMs: number; readonly pollMs: number } {
    const heartbeatMs = this.heartbeatMs(call);
    return { heartbeatMs, pollMs: 5 * heartbeatMs };
  }

  parse<Value>(text: string): Value {
    return this.#addresses[0]!.parse(text) as Value;
  }

  stringify(value: object): string {
    return this.#addresses[0]!.stringify(value);
  }

  /**
   * Whether calls of one tick may share a request. Other servers give such requests another meaning. An app's `fetch` may add the
   * login of each caller, unless the client has one itself.
   */
  mayBatch(database: string, operation: 'read' | 'write'): boolean {
    const { credentials, fetch, together, token } = this.options;
    const isAllowed = this.#knowsKeys === true && (together ?? Boolean(!fetch || token || credentials));
    return isAllowed && !this.transport?.reserve(this.#addresses, database, operation);
  }

  async json<Answer>(
    request: ClientLibraryRequest,
    onAnswer?: (answer: Answer, response: NodeResponse) => void,
  ): Promise<Answer> {
    const { transport } = this;
    const send: Sender<NodeResponse> = transport
      ? (address, prepared, attempt) => transport.send(this.#addresses, address, request, prepared, attempt)
      : byHttp;
    return await requestTextWithFailover(request, await this.#routeOf(request, send), (text, response) => {
      const answer = this.parse<Answer>(text);
      onAnswer?.(answer, response);
      return answer;
    });
  }

  async strategyOf(database: string, call: Call): Promise<string> {
    const request = { ...call, database, path: '/_replication', query: { consistency: 'eventual' }, mayBeOld: true };
    return (await this.json<{ strategy: string }>(request)).strategy;
  }

  readFull<Result>(request: ClientLibraryRequest, read: FullResponseReader<Result>): Promise<Result> {
    return readFullResponse((reader) => this.stream(request, reader), read);
  }

  /** The items of an answer as they arrive. After a fault `read` gets the answer to a new request. */
  async *stream<Item>(request: ClientLibraryRequest, read: ResponseStreamReader<Item>): AsyncGenerator<Item> {
    yield* requestWithFailover(request, await this.#routeOf(request, byHttp), read);
  }

  async #routeOf<Answer extends NodeResponse>(
    request: ClientLibraryRequest,
    send: Sender<Answer>,
  ): Promise<FailoverNodesAndSender<JsonHttpClient, Answer>> {
    // All attempts go with one token. A node recognises a repeated write only from the same person.
    const { body, database, isLong, login = {}, upload, waitMs = 0, write } = request;
    const path = (database === undefined ? '' : clientDatabaseUrlPath(database)) + (request.path ?? '');
    const content = typeof body === 'object' ? this.stringify(body) : body;
    const uploadMs = (upload?.bytes ?? content?.length ?? 0) / uploadBytesPerMs;
    let left = this.startDeadline(request, uploadMs);
    const headers = { ...(content && { 'content-type': 'application/json' }), ...request.headers };
    // These runtimes cannot tell that a write has not arrived (see `isDefinitelyNotWritten`), so a read finds an open port first.
    // Any status will do, because a proxy may offer only some databases.
    if (isInBunOrDeno && write && (write === 'once' || !this.#hadResponse))
      await this.readFull({ ...left(), path: '/', login, readsRefusals: true }, readResponseText);
    if (write === 'keyed') Object.assign(headers, await this.#keyHeader(request, left()));
    // A silent address gets a part of the time, so that the next one can be asked too.
    let attemptTimeoutMs = write === 'once' ? Infinity : this.deadlineMs(request) / 4 + uploadMs + waitMs;
    const addresses = this.#addresses;
    const preferred = this.transport?.preferredAddress(addresses, request);
    return {
      nodes: preferred ? [preferred, ...addresses.filter((address) => address !== preferred)] : addresses,
      send: (address, attempt) =>
        this.#send((prepared) => send(address, prepared, attempt), address, path, request, { headers, content, login }),
      timeoutMs: (isAnswering) =>
        Math.min(attemptTimeoutMs, isLong && isAnswering ? this.deadlineMs(request) : left().deadlineMs),
      onFault: (error, address) => {
        moveFailedNodeToEndOfList(addresses, address);
        this.transport?.onFault(request);
        if (error instanceof NoAnswerError) attemptTimeoutMs *= 2;
        this.options.onFault?.(error);
      },
      onProgress: () => {
        if (isLong) request.signal?.throwIfAborted();
        left = this.startDeadline(request);
      },
      retryBudget: (failure, rounds) => this.#retryBudget(request, failure, rounds, left),
    };
  }

  async #retryBudget(
    request: ClientLibraryRequest,
    failure: unknown,
    rounds: number,
    left: () => CallOptionsWithDeadline,
  ) {
    const { database, mayHaveArrived, write } = request;
    const isRetry = write === 'keyed' && mayHaveArrived;
    // The node has looked for the earlier attempt by its key, and says that no attempt has happened.
    if (failure instanceof ConflictError && isRetry && (await this.#seesAllWrites(request, left()))) throw failure;
    // A position can be lost for good, with the only node that had it. A client that was promised a session is told once.
    if (rounds >= 1 && hasHttpStatus(failure, 503) && failure.subcode === 'session_not_reached') {
      this.session.forget(database!);
      if (this.options.strict || 'session' in this.options) return { leftMs: 0 };
    }
    const wasSent = !(hasHttpStatus(failure, 503) && failure.error === 'no_token');
    if (isPermanentRequestError(failure) || (wasSent && !this.#hadResponse && rounds >= firstRoundsMax))
      return { leftMs: 0 };
    // If no node says what it is, the caller gets the failure of the write itself.
    const knowsKeys = isRetry && (await this.#isTercet(left()).catch(() => false));
    return { knowsKeys, leftMs: left().deadlineMs };
  }

  /** One request, within the session. */
  async #send<Answer extends NodeResponse>(
    send: (prepared: PreparedRequest) => Promise<Answer>,
    address: JsonHttpClient,
    path: string,
    request: ClientLibraryRequest,
    options: HttpRequestOptions,
  ): Promise<Answer> {
    const { body, database = '', mayBeOld, method = body ? 'POST' : 'GET', write } = request;
    const query = write === 'keyed' ? queryOfKeyedWrite(request) : request.query;
    const after = mayBeOld ? undefined : this.session.positionOf(database);
    const headers = { ...options.headers, ...(after && { 'tercet-after': after }) };
    const content = request.upload?.content ?? options.content;
    const response = await address.respondBy(send, method, path, { content, query, headers, login: options.login });
    this.#hadResponse ||= !(response.ok && isHtmlPage(response));
    if (request.headers?.authorization === undefined) this.onToken?.(options.login?.authorization);
    // A session may come from a cookie, which can hold anything.
    const refusal =
      after && response.status === 400
        ? await errorFromResponse('wholeText' in response ? response : response.clone())
        : undefined;
    if (refusal?.subcode === 'session_unreadable') {
      this.session.forget(database);
      return this.#send(send, address, path, request, options);
    }
    const position = response.headers.get('tercet-position');
    if (position) {
      this.#knowsKeys = true;
      this.session.record(database, position, after);
    }
    return response;
  }

  async #keyHeader({ idempotencyKey }: ClientLibraryRequest, call: Call): Promise<object> {
    // CouchDB does not allow pages of other origins to send the header.
    if (idempotencyKey === undefined && isInBrowser && !(await this.#isTercet(call))) return {};
    const key = idempotencyKey ?? randomHex();
    if (!/^[ -~]+$/.test(key)) throw invalidCallError('idempotencyKey must be printable ASCII.');
    return { 'idempotency-key': key };
  }

  /**
   * Nodes up to 0.5.0 ignore `retry`, and speak only of the last attempt. Only a single leader has then seen the others, and not in
   * `_users`, whose documents it alters.
   */
  async #seesAllWrites({ database = '' }: ClientLibraryRequest, call: Call): Promise<boolean> {
    return (
      database !== '_users' &&
      (await this.strategyOf(database, call).catch(() => undefined)) === requiredStrategyByClientOption.linearizable
    );
  }

  async #isTercet(call: Call): Promise<boolean> {
    this.#knowsKeys ??= await this.json<{ vendor?: { name: string } }>({ ...call, path: '/' }).then(
      ({ vendor }) => vendor?.name === 'Tercet',
      (error) => {
        // A proxy may offer only some databases.
        if (hasHttpStatus(error, 403, 404)) return false;
        throw error;
      },
    );
    return this.#knowsKeys;
  }
}

/** Under `last-write-wins`, a retry without its age would count as a later edit, and could replace what was made from its first attempt. */
function queryOfKeyedWrite(request: ClientLibraryRequest): HttpRequestOptions['query'] {
  const nowMs = performance.now();
  const { firstSentAtMs = nowMs, mayHaveArrived, query } = request;
  if (mayHaveArrived) return { ...query, retry: true, retry_age_ms: Math.floor(nowMs - firstSentAtMs) };
  request.firstSentAtMs = nowMs;
  return query;
}
