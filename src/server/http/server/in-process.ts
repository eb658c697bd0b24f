/**
 * A `fetch` that reaches a node's HTTP server without a socket, for programs that embed the node. Each travels as HTTP
 * over a pair of streams in memory, so limits, rights and errors are those of the port.
 */

import { type IncomingMessage, request as send } from 'node:http';
import { Duplex, Readable } from 'node:stream';
import type { ReadableStream as NodeStream } from 'node:stream/web';
import type { HttpServer } from './http-server.ts';

export interface InProcessFetchInit extends RequestInit {
  /** The address of the client. Wrong passwords lock out one address at a time. Default `127.0.0.1`. */
  readonly remoteAddress?: string;
}

export type InProcessFetch = (input: Request | string | URL, init?: InProcessFetchInit) => Promise<Response>;

/** These headers describe one connection, so they are not passed on. */
const hopByHopHeaders: ReadonlySet<string> = new Set([
  'connection',
  'expect',
  'keep-alive',
  'transfer-encoding',
  'upgrade',
]);
const bodiless: ReadonlySet<number> = new Set([204, 205, 304]);

export class InProcessHttpClient {
  readonly #server: HttpServer;
  readonly #sockets = new Set<MemorySocket>();
  #isClosed = false;

  constructor(server: HttpServer) {
    this.#server = server;
  }

  readonly fetch: InProcessFetch = async (input, init = {}) => {
    const request = new Request(typeof input === 'string' ? new URL(input, 'http://localhost') : input, init);
    // A request forgets its signal when it is collected as garbage, so the caller's own signal is used.
    const signal = init.signal ?? (input instanceof Request ? input : request).signal;
    signal.throwIfAborted();
    if (this.#isClosed) throw new TypeError('fetch failed', { cause: new Error('The node is closed.') });
    const socket = this.#connect(init.remoteAddress ?? '127.0.0.1');
    const { pathname, search } = new URL(request.url);
    const outgoing = send({
      method: request.method,
      path: pathname + search,
      headers: headersOf(request, init),
      createConnection: () => socket,
    });
    return new Promise((resolve, reject) => {
      let incoming: IncomingMessage | undefined;
      const abort = () => (incoming ?? outgoing).destroy(signal.reason);
      signal.addEventListener('abort', abort);
      socket.once('close', () => signal.removeEventListener('abort', abort));
      outgoing.on('error', (cause) =>
        reject(signal.aborted ? signal.reason : new TypeError('fetch failed', { cause })),
      );
      outgoing.once('response', (answer) => {
        incoming = answer;
        answer.once('close', () => socket.destroy());
        resolve(responseOf(answer, request.method, signal));
      });
      if (request.body === null) return void outgoing.end();
      const body = Readable.fromWeb(request.body as NodeStream);
      body.on('error', (error) => outgoing.destroy(error)).pipe(outgoing);
      socket.once('close', () => body.destroy());
    });
  };

  close(): void {
    this.#isClosed = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  #connect(remoteAddress: string): MemorySocket {
    const near = new MemorySocket(remoteAddress);
    const far = new MemorySocket(remoteAddress);
    [near.other, far.other] = [far, near];
    this.#sockets.add(far);
    far.once('close', () => this.#sockets.delete(far));
    this.#server.accept(far);
    return near;
  }
}

function headersOf(request: Request, { body }: RequestInit): Record<string, string> {
  const { host, protocol } = new URL(request.url);
  const given = Object.fromEntries([...request.headers].filter(([name]) => !hopByHopHeaders.has(name)));
  const headers: Record<string, string> = { host, ...given };
  if (protocol === 'https:') headers['x-forwarded-proto'] ??= 'https';
  // With a length, the node can refuse a body early, and send a short one to the next leader.
  if (typeof body === 'string' || body instanceof Uint8Array)
    headers['content-length'] = String(Buffer.byteLength(body));
  if (request.body === null) delete headers['content-length'];
  else if (headers['content-length'] === undefined) headers['transfer-encoding'] = 'chunked';
  return headers;
}

function responseOf(answer: IncomingMessage, method: string, signal: AbortSignal): Response {
  const { statusCode: status = 500, statusMessage: statusText = '' } = answer;
  const headers = Object.entries(answer.headersDistinct).flatMap(([name, values = []]) =>
    hopByHopHeaders.has(name) ? [] : values.map((value): [string, string] => [name, value]),
  );
  if (method === 'HEAD' || bodiless.has(status)) {
    answer.resume();
    return new Response(null, { status, statusText, headers });
  }
  const chunks = answer[Symbol.asyncIterator]();
  const body = new ReadableStream<Uint8Array>({
    async pull(controller) {
      const { done, value } = await chunks.next().catch((cause: unknown) => {
        // Callers know a broken answer by the error that the platform's `fetch` gives.
        throw signal.aborted ? signal.reason : new TypeError('terminated', { cause });
      });
      if (done) controller.close();
      else controller.enqueue(value);
    },
    cancel: () => void answer.destroy(),
  });
  return new Response(body, { status, statusText, headers });
}

/** One end of a connection in memory, with the properties of a socket that the server uses. A slow reader holds the writer up. */
class MemorySocket extends Duplex {
  readonly remoteAddress: string;
  other: MemorySocket = this;
  bytesRead = 0;
  #wakeWriter: (() => void) | undefined;

  constructor(remoteAddress: string) {
    super({ highWaterMark: 65_536 });
    this.remoteAddress = remoteAddress;
  }

  override _write(chunk: Buffer, _encoding: string, done: (error?: Error) => void): void {
    const { other } = this;
    // Bytes arrive in a later tick, as from a socket. A loop of requests would otherwise keep the node's timers from
    // running.
    setImmediate(() => {
      if (other.destroyed || this.destroyed) return done();
      other.bytesRead += chunk.length;
      if (other.push(chunk)) done();
      else other.#wakeWriter = done;
    });
  }

  override _read(): void {
    const wake = this.#wakeWriter;
    this.#wakeWriter = undefined;
    wake?.();
  }

  override _final(done: () => void): void {
    this.other.push(null);
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    const { other } = this;
    // The other end still reads the bytes that were sent before an orderly end.
    if (!this.writableFinished || other.readableEnded) other.destroy();
    else other.once('end', () => other.destroy());
    done(error);
  }
}
