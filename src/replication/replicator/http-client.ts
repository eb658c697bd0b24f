/**
 * The HTTP client by which the replicator talks to one remote database: kept-alive connections, idle timeouts, bounded
 * responses. It tells which failures may pass, and request-retrier.ts has those requests repeated.
 *
 * It uses node:http instead of fetch for two reasons: replication makes many small requests, for which fetch needs
 * several times the CPU, and an idle time-out (instead of a total one) needs access to the socket.
 */

import { setMaxListeners } from 'node:events';
import type { ClientRequest, IncomingMessage } from 'node:http';
import { Agent as HttpAgent, request as httpRequest } from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { parseLosslessJson } from '../../core/document/json/lossless-json.ts';
import { TercetError } from '../../core/errors/errors.ts';
import { sharedDnsLookup } from '../../core/runtime/dns-lookups.ts';
import { defaultTlsConnectOptions, type TlsConnectOptionsSource } from '../../core/runtime/tls-certificates.ts';
import { explainTlsError } from '../../core/runtime/tls-errors.ts';
import {
  describeErrorResponse,
  isDatabaseErrorBody,
  isFirewallRefusal,
  isPassingStatus,
  passingResponseError,
  type RemoteJsonResponse,
} from './error-responses.ts';
import { httpRedirectStatuses, joinUrlPath, redirectedDatabaseUrl } from './redirects.ts';
import { AttachmentReadError, DocumentTransferError, ReplicationEndpointError } from './replication-endpoint.ts';
import { PassingRequestError, type RequestRetrier } from './request-retrier.ts';

export interface RemoteDatabaseAddress {
  /** The URL without credentials, query and closing slash. */
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  /** Makes further headers for each request. */
  readonly prove?: (request: { readonly method: string; readonly target: string }) => Readonly<Record<string, string>>;
}

export interface ReplicatorHttpClientOptions {
  /** A connection that is silent for this time is closed. */
  readonly idleMs: number;
  readonly connectionsMax: number;
  readonly tlsOptions?: TlsConnectOptionsSource | undefined;
  readonly retrier: RequestRetrier;
}

export interface RemoteDatabaseRequest {
  readonly method: 'GET' | 'PUT' | 'POST';
  /** An encoded path that begins with a slash. It may have a query. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** A function gives a streamed body, and is called for each try. */
  readonly body?: Uint8Array | (() => AsyncIterable<Uint8Array>);
  readonly signal: AbortSignal;
  /**
   * Makes this a long poll, and names the request that is answered at once. A repeat uses that one: a proxy may end every quiet long
   * poll, and only an answer tells such a proxy from a dead server.
   */
  readonly pathWithoutWaiting?: string | undefined;
  /**
   * One document may make this request fail every time: by a 500 of the database, and a `large` one also by a limit of a proxy.
   * The request then ends with a {@link DocumentTransferError}.
   */
  readonly carries?: 'documents' | 'large' | undefined;
  /** Finds an error in the rows of a reply that is not about its document. The request is then repeated. */
  readonly findPassingRowError?: (body: unknown) => unknown;
}

interface DownloadOptions {
  readonly encoding: 'gzip' | 'identity';
  readonly refuse: (response: RemoteJsonResponse) => never;
}

/** The size limit of one JSON reply. Attachments of larger documents are streamed, so this limits documents only. */
const responseBytesMax = 64_000_000;

/** A new attempt may help. A database may be deleted and created again, or be behind a proxy that is starting. */
const transientStatuses: ReadonlySet<number> = new Set([404, 409]);
/** What a proxy answers when a request is too large or too slow for it, or for the server behind it. */
const overloadStatuses: ReadonlySet<number> = new Set([500, 502, 504]);
/** After so many failures that its documents may have caused, a request gets one last try. */
const suspectFailuresMax = 3;

export class ResponseTooLargeError extends ReplicationEndpointError {
  constructor(displayName: string) {
    super('transient', 'bad_reply', `a reply of ${displayName} is larger than ${responseBytesMax} bytes`);
  }
}

export class ReplicatorHttpClient {
  readonly #address: RemoteDatabaseAddress;
  readonly #idleMs: number;
  readonly #agents: { readonly plain: HttpAgent; readonly tls: HttpsAgent };
  readonly #tlsOptions: TlsConnectOptionsSource;
  readonly #retrier: RequestRetrier;
  /** The server with the credentials, because a server may limit or lock out one account alone. */
  readonly #server: string;
  /** The URL of the database. A redirect changes it for all later requests. */
  #base: URL;
  #hasAnswered = false;

  constructor(address: RemoteDatabaseAddress, options: ReplicatorHttpClientOptions) {
    const settings = {
      keepAlive: true,
      maxSockets: options.connectionsMax,
      scheduling: 'lifo',
      lookup: sharedDnsLookup,
    } as const;
    this.#address = address;
    this.#base = new URL(address.url);
    this.#server = JSON.stringify([this.#base.origin, address.headers]);
    this.#retrier = options.retrier;
    this.#idleMs = options.idleMs;
    this.#agents = { plain: new HttpAgent(settings), tls: new HttpsAgent(settings) };
    this.#tlsOptions = options.tlsOptions ?? defaultTlsConnectOptions;
  }

  /** Sends a request and reads its JSON reply. An empty reply gives `undefined`. */
  json(request: RemoteDatabaseRequest): Promise<RemoteJsonResponse> {
    const type = request.body === undefined ? {} : { 'content-type': 'application/json' };
    const headers = { accept: 'application/json', ...type, ...request.headers };
    return this.#repeat({ ...request, headers }, async (sent) => this.#readJson(await this.#exchange(sent), sent));
  }

  /** @throws ReplicationEndpointError unless the status is one of success */
  requireSuccess(response: RemoteJsonResponse, action: string): void {
    const { status } = response;
    if (status >= 200 && status < 300) return;
    const reason = describeErrorResponse(response, `${action} at ${this.#address.url}`);
    if (status === 401) throw new ReplicationEndpointError('fatal', 'unauthorized', reason);
    // A proxy may close a site for a while.
    if (isFirewallRefusal(response)) throw new ReplicationEndpointError('transient', 'forbidden', reason);
    if (status === 403) throw new ReplicationEndpointError('fatal', 'forbidden', reason);
    if (status >= 300 && status < 500 && !transientStatuses.has(status))
      throw new ReplicationEndpointError('fatal', 'bad_request', reason);
    throw new ReplicationEndpointError('transient', 'failed', reason);
  }

  /**
   * Sends a request and streams a reply with status 200. Other replies go to `refuse`, which must throw. Throws an
   * AttachmentReadError when the reply has another encoding. A download that is cut goes on where it was, so the path must name
   * a content that never changes.
   */
  async *stream(request: RemoteDatabaseRequest, options: DownloadOptions): AsyncIterable<Uint8Array> {
    for (let offset = 0; ;) {
      // A try has succeeded when it brings a new byte, so any number of cuts is survived as long as the download advances.
      const { first, rest } = await this.#repeat(request, async (sent) => {
        const chunks = this.#download(sent, options, offset);
        return { first: await chunks.next(), rest: chunks };
      });
      try {
        for (let next = first; !next.done; next = await rest.next()) {
          offset += next.value.byteLength;
          yield next.value;
        }
        return;
      } catch (error) {
        if (!(error instanceof PassingRequestError)) throw error;
      } finally {
        await rest.return();
      }
    }
  }

  close(): void {
    this.#agents.plain.destroy();
    this.#agents.tls.destroy();
  }

  #repeat<Result>(
    request: RemoteDatabaseRequest,
    tryOnce: (request: RemoteDatabaseRequest) => Promise<Result>,
  ): Promise<Result> {
    const { pathWithoutWaiting, signal } = request;
    // All requests of an attempt listen to one signal.
    setMaxListeners(0, signal);
    const isLongPoll = pathWithoutWaiting !== undefined;
    // Nodes do not wait for each other, so their first failure is their last.
    const failuresMax = this.#address.prove === undefined ? suspectFailuresMax : 0;
    let failures = 0;
    const retried = { server: this.#server, hasServerAnswered: this.#hasAnswered, isLongPoll, signal };
    return this.#retrier.run(retried, async (isDelayed) => {
      const path = isDelayed && isLongPoll ? pathWithoutWaiting : request.path;
      try {
        const result = await tryOnce({ ...request, path });
        this.#hasAnswered = true;
        return result;
      } catch (error) {
        if (signal.aborted || !this.#mayBeCausedByDocuments(error, request)) throw error;
        failures += 1;
        if (failures > failuresMax) throw new DocumentTransferError(error.message);
        // The documents are the cause only if the database answers another request in between.
        if (failures === failuresMax) await this.json({ method: 'GET', path: '', signal });
        throw error;
      }
    });
  }

  #mayBeCausedByDocuments(error: unknown, { carries }: RemoteDatabaseRequest): error is PassingRequestError {
    if (!(error instanceof PassingRequestError) || carries === undefined) return false;
    const { response } = error.failure;
    if (response !== undefined && isDatabaseErrorBody(response.body)) return response.status === 500;
    const isLarge = carries === 'large' && this.#address.prove === undefined;
    return isLarge && (response === undefined || overloadStatuses.has(response.status));
  }

  /** The bytes of a content from `offset` on. */
  async *#download(
    request: RemoteDatabaseRequest,
    { encoding, refuse }: DownloadOptions,
    offset: number,
  ): AsyncGenerator<Uint8Array, void> {
    // The range begins with a known byte, because a range behind the last byte is refused.
    const range = offset > 0 && { range: `bytes=${offset - 1}-` };
    const headers = { ...request.headers, ...(encoding === 'gzip' ? { 'accept-encoding': 'gzip' } : range) };
    const response = await this.#exchange({ ...request, headers });
    const isRest = response.statusCode === 206 && response.headers['content-range']?.startsWith(`bytes ${offset - 1}-`);
    if (response.statusCode !== 200 && !isRest) refuse(await this.#readJson(response, request));
    if ((response.headers['content-encoding'] ?? 'identity') !== encoding) {
      response.destroy();
      throw new AttachmentReadError(`${this.#address.url} sent a content in another encoding than requested`);
    }
    try {
      let known = isRest ? 1 : offset;
      for await (const chunk of response as AsyncIterable<Buffer>) {
        if (chunk.byteLength > known) yield chunk.subarray(known);
        known = Math.max(0, known - chunk.byteLength);
      }
    } catch (error) {
      throw this.#connectionError(error);
    } finally {
      response.destroy();
    }
  }

  async #exchange(request: RemoteDatabaseRequest): Promise<IncomingMessage> {
    for (let followed = 0; ; followed += 1) {
      const base = this.#base;
      const response = await this.#send(base, request);
      const { location } = response.headers;
      // Nodes do not redirect each other, and the proof of a node is for the address of its peer alone.
      const isRedirect = httpRedirectStatuses.has(response.statusCode) && this.#address.prove === undefined;
      if (!isRedirect || location === undefined) return response;
      response.destroy();
      this.#base = redirectedDatabaseUrl(base, { path: request.path, location, followed });
    }
  }

  async #send(base: URL, request: RemoteDatabaseRequest): Promise<IncomingMessage> {
    request.signal.throwIfAborted();
    const body = request.body;
    const fixedLength = body instanceof Uint8Array ? { 'content-length': String(body.byteLength) } : {};
    const path = joinUrlPath(base, request.path);
    const isTls = base.protocol === 'https:';
    const proof = this.#address.prove?.({ method: request.method, target: path });
    const outgoing = (isTls ? httpsRequest : httpRequest)({
      agent: isTls ? this.#agents.tls : this.#agents.plain,
      ...this.#tlsOptions(),
      host: base.hostname.replace(/^\[|\]$/g, ''),
      port: base.port,
      path,
      method: request.method,
      headers: { ...this.#address.headers, ...request.headers, ...fixedLength, ...proof },
      signal: request.signal,
      timeout: this.#idleMs,
    });
    const responded = this.#awaitResponse(outgoing);
    if (typeof body !== 'function') {
      outgoing.end(body);
      return responded;
    }
    const sent = pipeline(Readable.from(body(), { objectMode: false }), outgoing).catch((error: unknown) => error);
    try {
      const response = await responded;
      // A target may answer before it has read everything, for example to refuse the request. The rest is then not fetched.
      return response.once('close', () => outgoing.writableEnded || outgoing.destroy());
    } catch (error) {
      // The target may have given up because the source of the body waits. A repeat makes sense only after that wait.
      const cause = await sent;
      throw isClassifiedError(cause) ? cause : error;
    }
  }

  #awaitResponse(outgoing: ClientRequest): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      let answer: IncomingMessage | undefined;
      outgoing.once('response', (response) => {
        response.on('error', () => undefined); // The reader of the reply gets this error too. Without a reader it does not matter.
        answer = response;
        resolve(response);
      });
      outgoing.on('error', (error) => reject(this.#connectionError(error)));
      outgoing.once('timeout', () => {
        const reason = `${this.#address.url}: silent for ${this.#idleMs} ms`;
        (answer ?? outgoing).destroy(new PassingRequestError({ kind: 'silent', error: 'unreachable', reason }));
      });
    });
  }

  /** @throws PassingRequestError when the reply tells of a failure that may pass */
  async #readJson(incoming: IncomingMessage, request: RemoteDatabaseRequest): Promise<RemoteJsonResponse> {
    const { headers, statusCode: status = 0 } = incoming;
    const bytes = await this.#readAll(incoming, request);
    const body = parseJsonOrUndefined(bytes);
    const action = `${request.method} ${this.#address.url}${request.path.split('?')[0]}`;
    const rowError = request.findPassingRowError?.(body);
    if (isPassingStatus(status) || rowError !== undefined)
      throw passingResponseError({ status, headers, body: rowError ?? body }, action, this.#retrier.clock.now());
    // A proxy may end a reply early without breaking the connection.
    if (status === 200 && body === undefined && (bytes.byteLength > 0 || request.pathWithoutWaiting !== undefined)) {
      const isPage = /^\s*</.test(bytes.toString('utf8', 0, 100));
      const reason = isPage
        ? describeErrorResponse({ status, headers, body }, action)
        : `${this.#address.url} answered something that is not JSON`;
      throw new PassingRequestError({ kind: 'failed', error: 'bad_reply', reason });
    }
    return { status, headers, body };
  }

  async #readAll(response: IncomingMessage, request: RemoteDatabaseRequest): Promise<Buffer> {
    const chunks: Buffer[] = [];
    let bytes = 0;
    try {
      for await (const chunk of response as AsyncIterable<Buffer>) {
        bytes += chunk.byteLength;
        if (bytes > responseBytesMax) throw new ResponseTooLargeError(`${this.#address.url}${request.path}`);
        chunks.push(chunk);
      }
    } catch (error) {
      response.destroy();
      throw this.#connectionError(error);
    }
    return Buffer.concat(chunks, bytes);
  }

  #connectionError(error: unknown): unknown {
    if (isClassifiedError(error)) return error;
    const detail = explainTlsError(error) ?? (error instanceof Error ? error.message : String(error));
    return new PassingRequestError({ kind: 'failed', error: 'unreachable', reason: `${this.#address.url}: ${detail}` });
  }
}

/** Such an error is not one of Node's about a connection. It may come from the source of a streamed body. */
function isClassifiedError(error: unknown): boolean {
  const kinds = [PassingRequestError, ReplicationEndpointError, DocumentTransferError, TercetError];
  return kinds.some((kind) => error instanceof kind);
}

/** An error page of a proxy is not JSON. */
function parseJsonOrUndefined(bytes: Buffer): unknown {
  try {
    return parseLosslessJson(bytes);
  } catch {
    return undefined;
  }
}
