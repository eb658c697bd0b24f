/**
 * One request of a client, its user, and the way back for its answer. Routing works on a `ClientExchange`, which is an HTTP request or a
 * call over a WebSocket (socket-call.ts). The endpoints get an `HttpExchange`.
 */

import { isUtf8 } from 'node:buffer';
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import type { SessionPosition } from '../../../core/replication/session-positions.ts';
import type { AuditTrail } from '../../../core/runtime/audit-trail.ts';
import { peerAuthProofHeader } from '../../../core/runtime/peer-proof-headers.ts';
import { isTimeSliceOver, type Tenant, yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import { appVersionParameter } from '../../../core/sync/app-versions.ts';
import type { LeadershipServices, NodeServices, Principal } from '../../../replication/services/node-services.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { DocumentReader } from '../../../storage/database/reading/overlay-reads.ts';
import type { DatabaseWriteOptions } from '../../../storage/database/writing/write-path.ts';
import type { Caller } from '../../operations/caller.ts';
import {
  jsonQueryParameter,
  parseQueryString,
  type QueryParameters,
  retryAgeQueryParameter,
} from '../input/query-parameters.ts';
import { parseRequestUrl } from '../input/request-url.ts';
import type { RequestBodyMemoryLimiter } from '../memory/body-memory.ts';
import type { CompressionLimiter } from '../memory/compression-limiter.ts';
import type { ResponseMemoryLimiter } from '../memory/response-memory.ts';
import type { AccessRevocationMonitor, InFlightRequestAccessGrant } from './access-revocation.ts';
import type { AttachmentSpooler } from './attachment-spooler.ts';
import { clientConnectionOf, type SocketReleasedFromHttp } from './client-connection.ts';
import type { ConnectionDrainer } from './connection-drainer.ts';
import type { FairConnectionLimiter } from './connection-limiter.ts';
import type { DatabaseUpdatesFeed } from './database-updates-feed.ts';
import type { RequestForwarder } from './forwarder.ts';
import type { HttpCounters } from './http-counters.ts';
import type { ParsedMemoryAdmitter } from './json-body.ts';
import { documentBodyDepthMax, parsedMemoryAdmitter, parseJsonBody } from './json-body.ts';
import type { PausedTemplateWatches } from './paused-template-watches.ts';
import { httpLimitsInForce } from './stored-http-settings.ts';

export interface HttpServerState {
  readonly services: NodeServices;
  readonly counters: HttpCounters;
  readonly updates: DatabaseUpdatesFeed;
  readonly newId: () => string;
  readonly grants: AccessRevocationMonitor;
  readonly bodyWatchdog: SlowBodyWatchdog;
  readonly bodyMemory: RequestBodyMemoryLimiter;
  /** For the values that the parser makes of bodies. */
  readonly parsedMemory: RequestBodyMemoryLimiter;
  readonly responseMemory: ResponseMemoryLimiter;
  readonly compressors: CompressionLimiter;
  /** Live feeds, which have no end of their own, each with a function that ends it as if its time were over. */
  readonly feeds: Map<ServerResponse, () => void>;
  readonly templateWatches: PausedTemplateWatches;
  /** The open WebSockets of `/_calls`. */
  readonly callConnections: Set<{ drain(): void }>;
  readonly connections: ConnectionDrainer;
  readonly connectionLimiter: FairConnectionLimiter;
  /** Answers that are cut when the client closes its half of the connection. */
  readonly endWithClient: WeakSet<ServerResponse>;
  /** Log lines about browser pages that were written already, so that each appears once. */
  readonly loggedOriginWarnings: Set<string>;
  /** Present together with `services.cluster`. */
  readonly forwarder: RequestForwarder | undefined;
}

/** The headers that tell the guarantees of an answer. */
export interface ConsistencyHeaders {
  /** Changes the status that a handler has chosen. Undefined: it stays. */
  readonly status?: (status: number) => number;
  /** Alternating names and values, computed when the head is sent. */
  headers(): readonly string[];
}

/** For a write: a success becomes 202 if too few replicas confirmed it in time. */
export function consistencyHeadersForWrite(
  receipts: readonly { readonly met: boolean }[],
  headers: ConsistencyHeaders['headers'],
): ConsistencyHeaders {
  const isMet = () => receipts.every(({ met }) => met);
  return { headers, status: (status) => ((status === 200 || status === 201) && !isMet() ? 202 : status) };
}

/** Set for a handler by the database's strategy. */
export interface RequestConsistencyOptions {
  readonly writeOptions?: DatabaseWriteOptions | undefined;
  /** Reads documents in the joined state of several replicas, if that is newer than this node's. */
  readonly documents?: DocumentReader | undefined;
  readonly consistencyHeaders?: ConsistencyHeaders | undefined;
  /** `Tercet-Position`. It is computed when the head is sent, so that it is not older than the data. */
  readonly position?: () => string;
  /** The positions of the data that the request has read or written. Undefined: the feed of this replica has all of it. */
  readonly sessionPositions?: ((database: Database) => readonly SessionPosition[] | undefined) | undefined;
  /** The request can be sent again: if its handler cannot do it here, the leader does. See leader-forwarding.ts. */
  readonly isRepeatable?: boolean | undefined;
  /** Who leads the database, if the request needs its leader. */
  readonly leadership?: LeadershipServices | undefined;
}

export const defaultRequestConsistencyOptions: RequestConsistencyOptions = {};

/** `answered`: another node has answered the client. */
export type NodeRoutingResult = RequestConsistencyOptions | 'answered';
/** A step of routing makes a promise only if it has to wait. */
export type NodeRoutingResultOrPromise = NodeRoutingResult | Promise<NodeRoutingResult>;

export type ReadWriteIntent = 'read' | 'write' | 'neither';

/** Watches bodies while they arrive; see request-body.ts. */
export interface SlowBodyWatchdog {
  watch(arrival: BodyUploadProgress): void;
  forget(arrival: BodyUploadProgress): void;
  /**
   * Ends a body whose rest cannot be read. Its reader gets the cause, even if it starts to read later. Returns false if no
   * reader can be told.
   */
  abort(request: IncomingMessage, cause: TercetError): boolean;
  /** @throws TercetError the reason why this body cannot be read */
  throwIfAborted(request: IncomingMessage): void;
}

export interface BodyUploadProgress {
  readonly request: IncomingMessage;
  readonly startedAtMs: number;
  readonly bytes: number;
  giveUp(cause: TercetError): void;
}

/**
 * The client closed its connection, so there is no one to answer. This error ends a handler without a log line. All handlers throw
 * the same one, because thousands of clients may go at once and each new error takes a stack trace.
 */
export const clientDisconnectedError = new Error('The client has closed its connection.');

/** Shorter requests have no long documents. */
const shortRequestBytesMax = 262_144;

const noWriteOptions: DatabaseWriteOptions = {};

const anonymousPrincipal: Principal = { name: undefined, roles: [], isAdmin: false, isPeer: false, by: 'anonymous' };

/** Names the node that forwarded a request. A forwarded request is not forwarded again. */
export const forwardedByNodeHeader = 'tercet-forwarded';
/** Has {@link HttpExchange.routedReference} of the forwarding node. The header's name is part of the protocol. */
export const routedDatabaseReferenceHeader = 'tercet-settled-for';

/** Clients that can send only GET and POST name the intended method in a header of a POST. */
const overriddenMethods: ReadonlyMap<string, string> = new Map([
  ...['GET', 'PUT', 'PATCH', 'DELETE', 'COPY'].map((method) => [method, method] as const),
  // An answer to a POST has a body, so HEAD becomes GET.
  ['HEAD', 'GET'],
]);

export interface HttpExchangeOptions {
  /** The client waits for `100 Continue` before it sends its body. */
  readonly expectsContinue: boolean;
  /** Present when the client wants a WebSocket. Gives the connection to the caller, who then has to answer. */
  readonly takeOver?: (() => SocketReleasedFromHttp) | undefined;
}

/** Records the steps of a traced write that go over HTTP; see request/tracing.ts. */
interface RequestTrace {
  recordHop(direction: 'sent' | 'arrived', kind: 'forward' | 'reply', peer: string): void;
  /** Returns the headers to send. */
  recordResponse(status: number, headers: readonly string[]): readonly string[];
}

export abstract class ClientExchange implements Caller {
  readonly startedAtMs: number;
  readonly shared: HttpServerState;
  readonly services: NodeServices;
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  readonly segments: readonly string[];
  readonly query: QueryParameters;
  takeOver: HttpExchangeOptions['takeOver'];
  /** Set by the router before any handler runs, and again when the user's roles change. */
  principal: Principal = anonymousPrincipal;
  /** Present for a request that was not answered at once, if its rights can end. */
  grant: InFlightRequestAccessGrant | undefined;
  /** Set before a handler runs, from the result of routing the request. */
  handling: RequestConsistencyOptions = defaultRequestConsistencyOptions;
  /** The replica that the database had when the request was routed. */
  replica: Database | undefined;
  /** The reference that the database had when the request was routed. A switch of strategy raises it. */
  routedReference: number | undefined;
  /** The body as received, if it is small and has been read. It can be forwarded, perhaps twice. */
  bufferedBody: Buffer | undefined;
  /** The sizes up to which this request may write. Only a restore has others than those in force. */
  contentLimits: Caller['contentLimits'];
  trace: RequestTrace | undefined;
  /** Present for a request whose changes the audit log records; see request/audit.ts. */
  audit: AuditTrail | undefined;
  #signal: AbortSignal | undefined;
  #admitter: ParsedMemoryAdmitter | undefined;
  #upgrades: unknown;

  /** @throws TercetError `bad_request` for a target that cannot be understood */
  constructor(shared: HttpServerState, { headers, method, url }: Pick<ClientExchange, 'headers' | 'method' | 'url'>) {
    const target = parseRequestUrl(url);
    this.startedAtMs = shared.services.clock.monotonic();
    this.shared = shared;
    this.services = shared.services;
    this.contentLimits = httpLimitsInForce(shared.services, shared.services.http.limits);
    this.method = method;
    this.url = url;
    this.headers = headers;
    this.segments = target.segments;
    this.query = parseQueryString(target.query);
  }

  abstract get remoteAddress(): string | undefined;
  abstract get isClientGone(): boolean;
  abstract get hasBegunAnswer(): boolean;
  /** Calls back when the answer is complete or the client has gone, at once if that has happened. The result cancels the call. */
  abstract whenOver(then: () => void): () => void;
  /** To be called before a write that has waited goes on. @throws TercetError if its login has ended meanwhile */
  abstract mustHaveLogin(): void;

  /** Whose work this request is, where work is shared fairly: the user's, or without a name the address's. */
  get tenant(): Tenant {
    const { name } = this.principal;
    return name === undefined ? `address:${this.remoteAddress}` : `user:${name}`;
  }

  get writeOptions(): DatabaseWriteOptions {
    const options = this.handling.writeOptions ?? noWriteOptions;
    return this.audit === undefined ? options : { ...options, audit: this.audit };
  }

  get clientAddress(): string {
    return this.principal.address ?? this.remoteAddress ?? '';
  }

  get documents(): DocumentReader | undefined {
    return this.handling.documents;
  }

  get idempotencyKey(): string | undefined {
    return this.header('idempotency-key');
  }

  get coordinatorKey(): string | undefined {
    return this.query.get('write_key');
  }

  get isRetry(): boolean {
    return this.query.get('retry') === 'true';
  }

  get firstAttemptMs(): number | undefined {
    const ageMs = retryAgeQueryParameter(this.query);
    if (ageMs === undefined) return undefined;
    const { clock } = this.services;
    return clock.now() - (clock.monotonic() - this.startedAtMs) - ageMs;
  }

  get upgrades(): unknown {
    // Each document of a request asks.
    this.#upgrades ??= jsonQueryParameter(this.query, 'upgrades');
    return this.#upgrades;
  }

  get namesApp(): boolean {
    return this.query.get(appVersionParameter) !== undefined;
  }

  get hasShortArguments(): boolean {
    const { bufferedBody, headers } = this;
    return (
      Number(headers['content-length'] ?? bufferedBody?.length) < shortRequestBytesMax && !headers['content-encoding']
    );
  }

  newId(): string {
    return this.shared.newId();
  }

  parseDocuments(bytes: Buffer): unknown {
    // A patch parses its document anew in each round, and needs the memory only once.
    const admitter = () => (this.#admitter ??= parsedMemoryAdmitter(this, true));
    return parseJsonBody(this, bytes, { admitter, depthMin: documentBodyDepthMax });
  }

  /** @throws clientDisconnectedError */
  mustHaveClient(): void {
    if (this.isClientGone) throw clientDisconnectedError;
  }

  /** Aborts when the answer is complete or the client has gone. It is made on first use, because most requests need none. */
  get signal(): AbortSignal {
    if (this.#signal === undefined) {
      const controller = new AbortController();
      this.whenOver(() => controller.abort(clientDisconnectedError));
      this.#signal = controller.signal;
    }
    return this.#signal;
  }

  /**
   * {@link yieldIfTimeSliceOver} for a handler that holds documents for its answer. Their memory stops counting when the node cuts
   * the client off, so the wait has to end at that moment. It then rejects with clientDisconnectedError.
   */
  yieldWhileConnected(): Promise<void> | undefined {
    // Most requests never wait, and need no signal.
    if (!isTimeSliceOver()) return undefined;
    return yieldIfTimeSliceOver(this.tenant, this.signal)?.then(() => this.signal.throwIfAborted());
  }

  /** The handling options hold only for the replica that they were made for. @throws TercetError `service_unavailable` */
  mustBeRoutedTo(database: Database): void {
    if (this.replica !== undefined && this.replica !== database)
      throw failure('service_unavailable', 'The database was replaced while the request waited; try again.');
  }

  /** A header that may occur once. */
  header(name: string): string | undefined {
    const value = this.headers[name];
    return Array.isArray(value) ? value[0] : value;
  }
}

export class HttpExchange extends ClientExchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** The client holds its body back until {@link askForBody}. */
  awaitsContinue: boolean;
  /** Set by the router once the user is known to have the right to the route. Until then only a small body is read. */
  hasRight = false;
  /** Headers for the answer, as alternating names and values. */
  loginRenewal: readonly string[] | undefined;
  closesConnection: boolean;
  /** Attachments of the body that went to the disk while it arrived. */
  attachmentSpooler: AttachmentSpooler | undefined;
  /** The small body of an admin's request, or a handler's summary of a larger one, for the audit log. */
  requested: JsonObject | undefined;
  isAnsweredByPeer = false;

  /** @throws TercetError `bad_request` for a target that cannot be understood */
  constructor(
    shared: HttpServerState,
    request: IncomingMessage,
    response: ServerResponse,
    { expectsContinue, takeOver }: HttpExchangeOptions,
  ) {
    super(shared, { method: methodOf(request), url: request.url ?? '/', headers: request.headers });
    this.request = request;
    this.response = response;
    this.awaitsContinue = expectsContinue;
    this.takeOver = takeOver;
    // An editor that is turned away may have sent frames already.
    this.closesConnection = takeOver !== undefined;
  }

  get remoteAddress(): string | undefined {
    return this.request.socket.remoteAddress;
  }

  get isClientGone(): boolean {
    return this.response.destroyed;
  }

  get hasBegunAnswer(): boolean {
    return this.response.headersSent;
  }

  askForBody(): void {
    if (this.awaitsContinue) this.response.writeContinue();
    this.awaitsContinue = false;
  }

  mustHaveLogin(): void {
    this.shared.bodyWatchdog.throwIfAborted(this.request);
  }

  whenOver(then: () => void): () => void {
    if (this.response.destroyed) then();
    else this.response.on('close', then);
    return () => this.response.off('close', then);
  }

  /**
   * Treats a client that closes its half of the connection as gone. Most answers are still sent to such a client. But it cannot
   * be told from one that has vanished, so an endless wait, or a wait for another node, has to end.
   */
  endWithClient(): void {
    this.shared.endWithClient.add(this.response);
    if (clientConnectionOf(this.request).isHalfClosed) this.response.destroy();
  }
}

function methodOf({ headers, method = 'GET' }: IncomingMessage): string {
  const override = headers['x-http-method-override'];
  // A peer's proof covers the method of the request line, not this header.
  if (method !== 'POST' || override === undefined || headers[peerAuthProofHeader] !== undefined) return method;
  return overriddenMethods.get(String(override).trim().toUpperCase()) ?? method;
}

/** Node decodes headers as Latin-1. A value that is valid UTF-8 was meant as UTF-8, as curl sends it. */
export function decodeHeaderValue(value: string): string {
  const bytes = Buffer.from(value, 'latin1');
  return isUtf8(bytes) ? bytes.toString('utf8') : value;
}
