/**
 * A small HTTP client for one remote database: kept-alive connections, idle time-outs, bounded replies.
 *
 * It uses node:http instead of fetch for two reasons: replication makes many small requests, for which fetch needs
 * several times the CPU, and an idle time-out (instead of a total one) needs access to the socket.
 */

import type { ClientRequest, IncomingMessage } from 'node:http';
import { Agent as HttpAgent, request as httpRequest } from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { readJsonText } from '../document/json/json-text.ts';
import { isJsonObject } from '../document/json/json-values.ts';
import { type ConnectOptionsSource, systemConnectOptions } from '../runtime/certificates.ts';
import { lookup } from '../runtime/name-lookups.ts';
import { tlsReason } from '../runtime/tls-errors.ts';
import { badReply, ContentFault, EndpointFault } from './endpoint.ts';
import { movedDatabase, pathIn, redirectStatuses } from './redirects.ts';

/** The address of a remote database, and the credentials for it. */
export interface RemoteAddress {
  /** The URL without credentials, query and closing slash. */
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  /** Makes further headers for each request. */
  readonly prove?: (request: { readonly method: string; readonly target: string }) => Readonly<Record<string, string>>;
}

export interface HttpClientOptions {
  /** A connection that is silent for this time is closed. */
  readonly idleMs: number;
  readonly connectionsMax: number;
  readonly trust?: ConnectOptionsSource | undefined;
}

export interface RemoteRequest {
  readonly method: 'GET' | 'PUT' | 'POST';
  /** An encoded path that begins with a slash. It may have a query. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | AsyncIterable<Uint8Array>;
  readonly signal: AbortSignal;
}

export interface JsonReply {
  readonly status: number;
  readonly body: unknown;
}

/** The size limit of one JSON reply. Attachments of larger documents are streamed, so this limits documents only. */
const replyBytesMax = 64_000_000;
/** White space and control characters of ASCII are not greater than this. */
const space = 0x20;

/** 404 is retried too: a database may be deleted and created again, or be behind a proxy that is starting. */
const retriedStatuses: ReadonlySet<number> = new Set([404, 408, 409, 425, 429]);

export function whatWasSaid({ status, body }: JsonReply, doing: string): string {
  const said = isJsonObject(body) ? `: ${String(body.error)}, ${String(body.reason)}` : '';
  return `${doing} was answered ${status}${said}`.slice(0, 500);
}

export class ReplyTooLarge extends EndpointFault {
  constructor(shownName: string) {
    super('transient', 'bad_reply', `a reply of ${shownName} is larger than ${replyBytesMax} bytes`);
  }
}

/** The other side closed a kept connection at the moment when it was used again. That is no fault of either side. */
class StaleConnection extends EndpointFault {
  constructor(url: string) {
    super('transient', 'unreachable', `${url}: the connection was closed`);
  }
}

export class HttpClient {
  readonly #address: RemoteAddress;
  readonly #idleMs: number;
  readonly #agents: { readonly plain: HttpAgent; readonly tls: HttpsAgent };
  readonly #trust: ConnectOptionsSource;
  /** The URL of the database. A redirect changes it for all later requests, because a streamed body cannot be sent twice. */
  #base: URL;

  constructor(address: RemoteAddress, options: HttpClientOptions) {
    const settings = {
      keepAlive: true,
      maxSockets: options.connectionsMax,
      scheduling: 'lifo',
      lookup,
    } as const;
    this.#address = address;
    this.#base = new URL(address.url);
    this.#idleMs = options.idleMs;
    this.#agents = { plain: new HttpAgent(settings), tls: new HttpsAgent(settings) };
    this.#trust = options.trust ?? systemConnectOptions;
  }

  /** Sends a request and reads its JSON reply. An empty reply gives `undefined`. */
  async json(request: RemoteRequest): Promise<JsonReply> {
    const reply = await this.#exchange({
      ...request,
      headers: {
        accept: 'application/json',
        ...(request.body === undefined ? {} : { 'content-type': 'application/json' }),
        ...request.headers,
      },
    });
    const bytes = await this.#readAll(reply, request);
    return { status: reply.statusCode ?? 0, body: this.#parse(bytes, reply.statusCode ?? 0) };
  }

  /** @throws EndpointFault unless the status is one of success */
  requireSuccess(reply: JsonReply, doing: string): void {
    const { status } = reply;
    if (status >= 200 && status < 300) return;
    const reason = whatWasSaid(reply, `${doing} at ${this.#address.url}`);
    if (status === 401) throw new EndpointFault('fatal', 'unauthorized', reason);
    if (status === 403) throw new EndpointFault('fatal', 'forbidden', reason);
    if (status >= 300 && status < 500 && !retriedStatuses.has(status))
      throw new EndpointFault('fatal', 'bad_request', reason);
    throw new EndpointFault('transient', 'failed', reason);
  }

  /**
   * Sends a request and streams a reply with status 200. Other replies go to `refuse`, which must throw. Throws a ContentFault
   * when the reply has another encoding.
   */
  async *stream(
    request: RemoteRequest,
    refuse: (reply: JsonReply) => never,
    encoding: 'gzip' | 'identity',
  ): AsyncIterable<Uint8Array> {
    const headers = { ...request.headers, ...(encoding === 'gzip' && { 'accept-encoding': 'gzip' }) };
    const reply = await this.#exchange({ ...request, headers });
    const status = reply.statusCode ?? 0;
    if (status !== 200) {
      const body = this.#parse(await this.#readAll(reply, request), status);
      return refuse({ status, body });
    }
    if ((reply.headers['content-encoding'] ?? 'identity') !== encoding) {
      reply.destroy();
      throw new ContentFault(`${this.#address.url} sent a content in another encoding than requested`);
    }
    try {
      for await (const chunk of reply) yield chunk as Uint8Array;
    } catch (error) {
      throw this.#unreachable(error);
    } finally {
      reply.destroy();
    }
  }

  close(): void {
    this.#agents.plain.destroy();
    this.#agents.tls.destroy();
  }

  async #exchange(request: RemoteRequest): Promise<IncomingMessage> {
    for (let followed = 0; ; followed += 1) {
      const base = this.#base;
      const reply = await this.#send(base, request);
      const { location } = reply.headers;
      // Nodes do not redirect each other, and the proof of a node is for the address of its peer alone.
      const isRedirect = redirectStatuses.has(reply.statusCode) && this.#address.prove === undefined;
      if (!isRedirect || location === undefined) return reply;
      reply.destroy();
      this.#base = movedDatabase(base, { path: request.path, location, followed });
      if (request.body !== undefined && !(request.body instanceof Uint8Array))
        throw new EndpointFault('transient', 'unreachable', `${base} has moved to ${this.#base}`);
    }
  }

  /** All requests of replication may be repeated. */
  async #send(base: URL, request: RemoteRequest): Promise<IncomingMessage> {
    try {
      return await this.#attempt(base, request);
    } catch (error) {
      if (!(error instanceof StaleConnection)) throw error;
      return this.#attempt(base, request);
    }
  }

  async #attempt(base: URL, request: RemoteRequest): Promise<IncomingMessage> {
    request.signal.throwIfAborted();
    const body = request.body;
    const fixedLength = body instanceof Uint8Array ? { 'content-length': String(body.byteLength) } : {};
    const path = pathIn(base, request.path);
    const isTls = base.protocol === 'https:';
    const proof = this.#address.prove?.({ method: request.method, target: path });
    const outgoing = (isTls ? httpsRequest : httpRequest)({
      agent: isTls ? this.#agents.tls : this.#agents.plain,
      ...this.#trust(),
      host: base.hostname.replace(/^\[|\]$/g, ''),
      port: base.port,
      path,
      method: request.method,
      headers: { ...this.#address.headers, ...request.headers, ...fixedLength, ...proof },
      signal: request.signal,
      timeout: this.#idleMs,
    });
    const isWhole = body === undefined || body instanceof Uint8Array;
    const replied = this.#reply(outgoing, isWhole);
    if (isWhole) {
      outgoing.end(body);
      return replied;
    }
    const sent = pipeline(Readable.from(body, { objectMode: false }), outgoing);
    // A target may answer before it has read everything, for example to refuse the request.
    sent.catch((error: Error) => outgoing.destroy(error));
    return replied;
  }

  #reply(outgoing: ClientRequest, isRepeatable: boolean): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      outgoing.once('response', (reply) => {
        reply.on('error', () => undefined); // The reader of the reply gets this error too. Without a reader it does not matter.
        resolve(reply);
      });
      outgoing.on('error', (error: NodeJS.ErrnoException) => {
        // The error may come from the body that is being sent. Then it is a fault of the source, not of this end.
        if (error instanceof ContentFault || error instanceof EndpointFault) return reject(error);
        const isStale = outgoing.reusedSocket && error.code === 'ECONNRESET' && isRepeatable;
        return reject(isStale ? new StaleConnection(this.#address.url) : this.#unreachable(error));
      });
      outgoing.once('timeout', () => {
        outgoing.destroy(new Error(`silent for ${this.#idleMs} ms`));
      });
    });
  }

  async #readAll(reply: IncomingMessage, request: RemoteRequest): Promise<Buffer> {
    const chunks: Buffer[] = [];
    let bytes = 0;
    try {
      for await (const chunk of reply as AsyncIterable<Buffer>) {
        bytes += chunk.byteLength;
        if (bytes > replyBytesMax) throw new ReplyTooLarge(`${this.#address.url}${request.path}`);
        chunks.push(chunk);
      }
    } catch (error) {
      reply.destroy();
      throw error instanceof EndpointFault ? error : this.#unreachable(error);
    }
    return Buffer.concat(chunks, bytes);
  }

  #parse(bytes: Buffer, status: number): unknown {
    if (bytes.every((byte) => byte <= space)) return undefined;
    try {
      return readJsonText(bytes);
    } catch {
      // An error page of a proxy is not JSON. Its status says enough.
      if (status !== 200) return undefined;
      throw badReply(`${this.#address.url} answered something that is not JSON`);
    }
  }

  #unreachable(error: unknown): EndpointFault {
    const detail = tlsReason(error) ?? (error instanceof Error ? error.message : String(error));
    return new EndpointFault('transient', 'unreachable', `${this.#address.url}: ${detail}`);
  }
}
