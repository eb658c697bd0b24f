/**
 * The HTTP client by which the replicator talks to one remote database: kept-alive connections, idle timeouts, bounded
 * responses.
 *
 * It uses node:http instead of fetch for two reasons: replication makes many small requests, for which fetch needs
 * several times the CPU, and an idle time-out (instead of a total one) needs access to the socket.
 */

import type { ClientRequest, IncomingMessage } from 'node:http';
import { Agent as HttpAgent, request as httpRequest } from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { isJsonObject } from '../document/json/json-values.ts';
import { parseLosslessJson } from '../document/json/lossless-json.ts';
import { sharedDnsLookup } from '../runtime/dns-lookups.ts';
import { defaultTlsConnectOptions, type TlsConnectOptionsSource } from '../runtime/tls-certificates.ts';
import { explainTlsError } from '../runtime/tls-errors.ts';
import { httpRedirectStatuses, joinUrlPath, redirectedDatabaseUrl } from './redirects.ts';
import { AttachmentReadError, malformedResponseError, ReplicationEndpointError } from './replication-endpoint.ts';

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
}

export interface RemoteDatabaseRequest {
  readonly method: 'GET' | 'PUT' | 'POST';
  /** An encoded path that begins with a slash. It may have a query. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | AsyncIterable<Uint8Array>;
  readonly signal: AbortSignal;
}

export interface RemoteJsonResponse {
  readonly status: number;
  readonly body: unknown;
}

/** The size limit of one JSON reply. Attachments of larger documents are streamed, so this limits documents only. */
const responseBytesMax = 64_000_000;
/** White space and control characters of ASCII are not greater than this. */
const space = 0x20;

/** 404 is retried too: a database may be deleted and created again, or be behind a proxy that is starting. */
const retriedStatuses: ReadonlySet<number> = new Set([404, 408, 409, 425, 429]);

export function describeErrorResponse({ status, body }: RemoteJsonResponse, action: string): string {
  const detail = isJsonObject(body) ? `: ${String(body.error)}, ${String(body.reason)}` : '';
  return `${action} was answered ${status}${detail}`.slice(0, 500);
}

export class ResponseTooLargeError extends ReplicationEndpointError {
  constructor(displayName: string) {
    super('transient', 'bad_reply', `a reply of ${displayName} is larger than ${responseBytesMax} bytes`);
  }
}

/** The other side closed a kept connection just when it was used again. That is no fault of either side. */
class StaleConnectionError extends ReplicationEndpointError {
  constructor(url: string) {
    super('transient', 'unreachable', `${url}: the connection was closed`);
  }
}

export class ReplicatorHttpClient {
  readonly #address: RemoteDatabaseAddress;
  readonly #idleMs: number;
  readonly #agents: { readonly plain: HttpAgent; readonly tls: HttpsAgent };
  readonly #tlsOptions: TlsConnectOptionsSource;
  /** The URL of the database. A redirect changes it for all later requests, because a streamed body cannot be sent twice. */
  #base: URL;

  constructor(address: RemoteDatabaseAddress, options: ReplicatorHttpClientOptions) {
    const settings = {
      keepAlive: true,
      maxSockets: options.connectionsMax,
      scheduling: 'lifo',
      lookup: sharedDnsLookup,
    } as const;
    this.#address = address;
    this.#base = new URL(address.url);
    this.#idleMs = options.idleMs;
    this.#agents = { plain: new HttpAgent(settings), tls: new HttpsAgent(settings) };
    this.#tlsOptions = options.tlsOptions ?? defaultTlsConnectOptions;
  }

  /** Sends a request and reads its JSON reply. An empty reply gives `undefined`. */
  async json(request: RemoteDatabaseRequest): Promise<RemoteJsonResponse> {
    const response = await this.#exchange({
      ...request,
      headers: {
        accept: 'application/json',
        ...(request.body === undefined ? {} : { 'content-type': 'application/json' }),
        ...request.headers,
      },
    });
    const bytes = await this.#readAll(response, request);
    return { status: response.statusCode ?? 0, body: this.#parse(bytes, response.statusCode ?? 0) };
  }

  /** @throws ReplicationEndpointError unless the status is one of success */
  requireSuccess(response: RemoteJsonResponse, action: string): void {
    const { status } = response;
    if (status >= 200 && status < 300) return;
    const reason = describeErrorResponse(response, `${action} at ${this.#address.url}`);
    if (status === 401) throw new ReplicationEndpointError('fatal', 'unauthorized', reason);
    if (status === 403) throw new ReplicationEndpointError('fatal', 'forbidden', reason);
    if (status >= 300 && status < 500 && !retriedStatuses.has(status))
      throw new ReplicationEndpointError('fatal', 'bad_request', reason);
    throw new ReplicationEndpointError('transient', 'failed', reason);
  }

  /**
   * Sends a request and streams a reply with status 200. Other replies go to `refuse`, which must throw. Throws an
   * AttachmentReadError when the reply has another encoding.
   */
  async *stream(
    request: RemoteDatabaseRequest,
    refuse: (response: RemoteJsonResponse) => never,
    encoding: 'gzip' | 'identity',
  ): AsyncIterable<Uint8Array> {
    const headers = { ...request.headers, ...(encoding === 'gzip' && { 'accept-encoding': 'gzip' }) };
    const response = await this.#exchange({ ...request, headers });
    const status = response.statusCode ?? 0;
    if (status !== 200) {
      const body = this.#parse(await this.#readAll(response, request), status);
      return refuse({ status, body });
    }
    if ((response.headers['content-encoding'] ?? 'identity') !== encoding) {
      response.destroy();
      throw new AttachmentReadError(`${this.#address.url} sent a content in another encoding than requested`);
    }
    try {
      for await (const chunk of response) yield chunk as Uint8Array;
    } catch (error) {
      throw this.#unreachableError(error);
    } finally {
      response.destroy();
    }
  }

  close(): void {
    this.#agents.plain.destroy();
    this.#agents.tls.destroy();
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
      if (request.body !== undefined && !(request.body instanceof Uint8Array))
        throw new ReplicationEndpointError('transient', 'unreachable', `${base} has moved to ${this.#base}`);
    }
  }

  /** All requests of replication may be repeated. */
  async #send(base: URL, request: RemoteDatabaseRequest): Promise<IncomingMessage> {
    try {
      return await this.#attempt(base, request);
    } catch (error) {
      if (!(error instanceof StaleConnectionError)) throw error;
      return this.#attempt(base, request);
    }
  }

  async #attempt(base: URL, request: RemoteDatabaseRequest): Promise<IncomingMessage> {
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
    const isBuffered = body === undefined || body instanceof Uint8Array;
    const responded = this.#awaitResponse(outgoing, isBuffered);
    if (isBuffered) {
      outgoing.end(body);
      return responded;
    }
    const sent = pipeline(Readable.from(body, { objectMode: false }), outgoing);
    // A target may answer before it has read everything, for example to refuse the request.
    sent.catch((error: Error) => outgoing.destroy(error));
    return responded;
  }

  #awaitResponse(outgoing: ClientRequest, isRepeatable: boolean): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      outgoing.once('response', (response) => {
        response.on('error', () => undefined); // The reader of the reply gets this error too. Without a reader it does not matter.
        resolve(response);
      });
      outgoing.on('error', (error: NodeJS.ErrnoException) => {
        // The error may come from the body that is being sent. Then it is a fault of the source, not of this end.
        if (error instanceof AttachmentReadError || error instanceof ReplicationEndpointError) return reject(error);
        const isStale = outgoing.reusedSocket && error.code === 'ECONNRESET' && isRepeatable;
        return reject(isStale ? new StaleConnectionError(this.#address.url) : this.#unreachableError(error));
      });
      outgoing.once('timeout', () => {
        outgoing.destroy(new Error(`silent for ${this.#idleMs} ms`));
      });
    });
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
      throw error instanceof ReplicationEndpointError ? error : this.#unreachableError(error);
    }
    return Buffer.concat(chunks, bytes);
  }

  #parse(bytes: Buffer, status: number): unknown {
    if (bytes.every((byte) => byte <= space)) return undefined;
    try {
      return parseLosslessJson(bytes);
    } catch {
      // An error page of a proxy is not JSON. Its status says enough.
      if (status !== 200) return undefined;
      throw malformedResponseError(`${this.#address.url} answered something that is not JSON`);
    }
  }

  #unreachableError(error: unknown): ReplicationEndpointError {
    const detail = explainTlsError(error) ?? (error instanceof Error ? error.message : String(error));
    return new ReplicationEndpointError('transient', 'unreachable', `${this.#address.url}: ${detail}`);
  }
}
