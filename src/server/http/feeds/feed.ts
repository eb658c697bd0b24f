/**
 * Frames the rows of a streaming HTTP feed, and keeps its heartbeat and timeout. The handlers of `_changes`,
 * `_db_updates`, `_news` and `/_cluster/events` make the rows. A feed has one of four modes:
 *
 * - `normal`: `{"results":[` rows `],"last_seq":…,"pending":…}`, at once
 * - `longpoll`: the same, but held open until there is a row or `timeout` has passed
 * - `continuous`: one row a line, until the client goes, `limit` is reached or `timeout` passes without a row
 * - `eventsource`: rows as server-sent events, whose ids browsers send back as `Last-Event-ID`
 *
 * `timeout` limits how long a feed waits for something to happen. Rows that exist are sent however long it takes to find them.
 */

import { limits } from '../../../core/config/config.ts';
import { failure } from '../../../core/errors/errors.ts';
import { queueForNextTimeSlice } from '../../../core/runtime/time-slices.ts';
import { callAfterTokenExpiry } from '../../access/token-expiry.ts';
import { clientDisconnectedError, type HttpExchange } from '../exchange/exchange.ts';
import { type StreamedResponse, startStreamedResponse } from '../exchange/streamed-response.ts';
import { booleanQueryParameter, integerQueryParameter, type QueryParameters } from '../input/query-parameters.ts';

/** More frequent heartbeats have no use. */
const heartbeatMsMin = 10;
/** A feed that has sent nothing for this long gets its probe. */
const probeQuietMs = 500;

export type ChangesFeedMode = 'normal' | 'longpoll' | 'continuous' | 'eventsource';

interface Timing {
  readonly heartbeatMs: number | undefined;
  readonly timeoutMs: number | undefined;
  /** One more heartbeat as soon as the feed is quiet. A client that misses it is behind a proxy that holds answers back. */
  readonly hasProbe?: boolean;
}

/** Undefined for HEAD, which is answered here. @throws TercetError for invalid parameters */
export function startFeedResponse(
  exchange: HttpExchange,
  query: QueryParameters = exchange.query,
): ChangesFeedResponse | undefined {
  const kind = parseFeedMode(query.get('feed'));
  const timing = { ...timingOf(query), hasProbe: booleanQueryParameter(query, 'probe') };
  const since = (kind === 'eventsource' ? exchange.header('last-event-id') : undefined) ?? query.get('last-event-id');
  const contentType = kind === 'eventsource' ? 'text/event-stream' : 'application/json';
  const hasHeartbeat = timing.heartbeatMs !== undefined;
  const stream = startStreamedResponse(exchange, { contentType, live: kind !== 'normal', hasHeartbeat });
  if (stream === undefined) return undefined;
  return new ChangesFeedResponse(exchange, { kind, since: since ?? query.get('since') ?? '0', stream }, timing);
}

function parseFeedMode(name = 'normal'): ChangesFeedMode {
  if (name === 'live') return 'continuous';
  if (name === 'normal' || name === 'longpoll' || name === 'continuous' || name === 'eventsource') return name;
  throw failure('bad_request', 'Supported `feed` types: normal, continuous, live, longpoll, eventsource');
}

/**
 * A heartbeat keeps a feed open for ever, unless the request also has a timeout; without either the feed has a default timeout.
 * Proxies cut connections that are silent for long, so neither value may exceed its default, except a timeout beside a
 * heartbeat.
 */
function timingOf(query: QueryParameters): Timing {
  const timeoutMs = integerQueryParameter(query, 'timeout');
  const text = query.get('heartbeat');
  if (text === undefined || text === 'false') {
    const { changesTimeoutMsDefault } = limits;
    return { heartbeatMs: undefined, timeoutMs: Math.min(timeoutMs ?? Infinity, changesTimeoutMsDefault) };
  }
  if (text === 'true') return { heartbeatMs: limits.changesHeartbeatMsDefault, timeoutMs };
  if (!/^-?\d+$/.test(text)) {
    throw failure('bad_request', 'Invalid heartbeat value. Expecting a positive integer value (in milliseconds).');
  }
  const heartbeat = Number(text);
  if (heartbeat <= 0) {
    throw failure('bad_request', 'The heartbeat value should be a positive integer (in milliseconds).');
  }
  const heartbeatMs = Math.min(Math.max(heartbeat, heartbeatMsMin), limits.changesHeartbeatMsDefault);
  return { heartbeatMs, timeoutMs };
}

/** How long a feed may wait for changes. Undefined: a normal feed does not wait. */
export function feedWaitTimeoutMs(query: QueryParameters): number | undefined {
  if (parseFeedMode(query.get('feed')) === 'normal') return undefined;
  return timingOf(query).timeoutMs ?? Number.POSITIVE_INFINITY;
}

export class ChangesFeedResponse {
  readonly kind: ChangesFeedMode;
  readonly since: string;
  readonly stream: StreamedResponse;
  readonly #waitAbort = new AbortController();
  readonly signal: AbortSignal;
  /** Aborts when the client has gone or the timeout has passed. The feed then ends with the rows that it has. */
  readonly waitSignal: AbortSignal = this.#waitAbort.signal;
  readonly #exchange: HttpExchange;
  readonly #timing: Timing;
  readonly #stopWatching: () => void;
  #cancelHeartbeat: (() => void) | undefined;
  #cancelProbe: (() => void) | undefined;
  #cancelTimeout: (() => void) | undefined;
  #cancelTokenEnd: (() => void) | undefined;
  #rows = 0;
  #rowsFlushed = 0;

  constructor(
    exchange: HttpExchange,
    settings: Pick<ChangesFeedResponse, 'kind' | 'since' | 'stream'>,
    timing: Timing,
  ) {
    this.kind = settings.kind;
    this.since = settings.since;
    this.stream = settings.stream;
    this.#timing = timing;
    this.#exchange = exchange;
    this.signal = exchange.signal;
    this.#stopWatching = exchange.whenOver(() => this.#waitAbort.abort(clientDisconnectedError));
  }

  /** Sends the head. Before this call the request can still fail with its own status. */
  open(): void {
    if (this.kind !== 'normal') this.stream.open();
    if (this.#isEnveloped()) this.stream.text('{"results":[\n');
    this.#startTimers();
  }

  /** Adds a row that is complete JSON. */
  row(sequence: string | null, row: string): void {
    this.openRow();
    this.stream.text(row);
    this.closeRow(sequence);
  }

  /** Begins a row in pieces: call `openRow`, write to `stream`, call `closeRow`. */
  openRow(): void {
    this.stream.isInsideRow = true;
    if (this.kind === 'eventsource') this.stream.text('data: ');
    else if (this.#isEnveloped() && this.#rows > 0) this.stream.text(',\n');
  }

  closeRow(sequence: string | null): void {
    this.#rows += 1;
    this.stream.isInsideRow = false;
    if (this.kind === 'continuous') this.stream.text('\n');
    if (this.kind === 'eventsource') this.stream.text(sequence === null ? '\n\n' : `\nid: ${sequence}\n\n`);
  }

  /** Sends the rows so far without waiting for more, and restarts a live feed's heartbeat. */
  async flush(): Promise<void> {
    if (this.kind === 'normal' && !this.stream.isFull) return;
    await this.stream.flush();
    if (this.#rows === this.#rowsFlushed) return;
    this.#rowsFlushed = this.#rows;
    if (this.#cancelTimeout !== undefined) this.#restartTimeout();
  }

  end(lastSequence: string, pending: number, purges?: number): void {
    const more = purges === undefined ? '' : `,"purges":${purges}`;
    const tail = `"last_seq":${JSON.stringify(lastSequence)},"pending":${pending}${more}}\n`;
    if (this.#isEnveloped()) this.stream.text(`\n],\n${tail}`);
    else if (this.kind === 'continuous') this.stream.text(`{${tail}`);
    this.stream.end();
  }

  /** Stops timers and listeners. Has to be called in every case. */
  release(): void {
    this.#stopWatching();
    this.#cancelHeartbeat?.();
    this.#cancelHeartbeat = undefined;
    this.#cancelTimeout?.();
    this.#cancelTimeout = undefined;
    this.#cancelProbe?.();
    this.#cancelTokenEnd?.();
    this.#exchange.shared.feeds.delete(this.#exchange.response);
  }

  #isEnveloped(): boolean {
    return this.kind === 'normal' || this.kind === 'longpoll';
  }

  /** Thousands of feeds with a quick heartbeat would fill the thread. So each waits for a slice, and only then sets its timer. */
  #sendHeartbeat(heartbeatMs: number): void {
    queueForNextTimeSlice(this.#exchange.tenant, () => {
      if (this.#cancelHeartbeat === undefined) return;
      this.stream.heartbeat(this.kind === 'eventsource' ? 'event: heartbeat\ndata: \n\n' : '\n');
      this.#scheduleHeartbeat(heartbeatMs);
    });
  }

  #scheduleHeartbeat(heartbeatMs: number): void {
    this.#cancelHeartbeat = this.#exchange.services.clock.after(heartbeatMs, () => this.#sendHeartbeat(heartbeatMs));
  }

  #scheduleProbe(): void {
    const { writeCount } = this.stream;
    this.#cancelProbe = this.#exchange.services.clock.after(probeQuietMs, () =>
      this.stream.writeCount === writeCount ? this.stream.heartbeat('\n') : this.#scheduleProbe(),
    );
  }

  /** Thousands of feeds may reach their end at the same moment. */
  readonly #endWait = (): void => queueForNextTimeSlice(this.#exchange.tenant, () => this.#waitAbort.abort());

  #restartTimeout(): void {
    const { timeoutMs } = this.#timing;
    if (timeoutMs === undefined) return;
    this.#cancelTimeout?.();
    this.#cancelTimeout = this.#exchange.services.clock.after(timeoutMs, this.#endWait);
  }

  #startTimers(): void {
    const { heartbeatMs } = this.#timing;
    if (heartbeatMs !== undefined) this.#scheduleHeartbeat(heartbeatMs);
    // A normal feed ends by itself. Its heartbeat is a line break between rows, for clients with a strict filter that finds few
    // of them.
    if (this.kind === 'normal') return;
    const { principal, response, services, shared } = this.#exchange;
    shared.feeds.set(response, this.#endWait);
    if (this.#timing.hasProbe) this.#scheduleProbe();
    this.#cancelTokenEnd = callAfterTokenExpiry(services.clock, principal, this.#endWait);
    this.#exchange.endWithClient();
    if (shared.connections.isLeaving) this.#waitAbort.abort();
    else this.#restartTimeout();
  }
}
