/**
 * Streams an HTTP response of any size in constant memory, for endpoints that send lists, feeds, attachments or
 * backups. Rows are gathered into writes of about 64 KB, and a handler that is faster than its client waits. A small
 * answer leaves in one write with its length.
 *
 * A handler adds whole rows with `text` and `bytes`, and awaits `flush()` whenever `isFull`. When the client goes away
 * `flush` throws clientDisconnectedError, which ends the handler and so frees the data that it was reading.
 */

import { createGzip, type Gzip } from 'node:zlib';
import { unbufferedHeader } from '../../../core/runtime/cache-control.ts';
import type { HttpExchange } from './exchange.ts';
import {
  clientAcceptsGzip,
  type FlatHeaderList,
  sendBytesResponse,
  sendResponseFromBuffers,
  writeResponseHead,
} from './respond.ts';

const chunkBytes = 65_536;
/** Most answers are far smaller than a chunk, so the first buffer is small. */
const firstBufferBytes = 8_192;
/** Thousands of feeds may wait at once, and each of them keeps a buffer. */
const restingBufferBytes = 512;
/** Larger pieces are sent without a copy. */
const ownPieceBytesMin = 16_384;
/** Approximate memory of a compressor. */
const gzipBytes = 262_144;
/** Memory beside the pieces that a client has not taken: small documents that were read with them, and their buffers. */
const heldBesideBytes = 131_072;
const nothing = Buffer.alloc(0);

export interface StreamedResponseOptions {
  readonly status?: number;
  readonly contentType?: string;
  readonly headers?: FlatHeaderList;
  /** Turns compression off, for feeds whose rows must not wait for each other. */
  readonly live?: boolean;
  readonly hasHeartbeat?: boolean;
}

/** Undefined for HEAD, which is answered here, so that no handler reads a list that is not sent. */
export function startStreamedResponse(
  exchange: HttpExchange,
  settings: StreamedResponseOptions = {},
): StreamedResponse | undefined {
  if (exchange.method !== 'HEAD') return new StreamedResponse(exchange, settings);
  writeResponseHead(exchange, settings.status ?? 200, streamHeaders(settings));
  exchange.response.end();
  return undefined;
}

/** Sends items with commas between them, in time slices. */
export async function sendJsonListInSlices<Item>(
  exchange: HttpExchange,
  { around, status = 200 }: { readonly around: readonly [before: string, after: string]; readonly status?: number },
  items: readonly Item[],
  textOf: (item: Item) => string,
): Promise<void> {
  const stream = new StreamedResponse(exchange, { status });
  stream.text(around[0]);
  for (const [index, item] of items.entries()) {
    stream.text(index === 0 ? textOf(item) : `,${textOf(item)}`);
    if (stream.isFull) await stream.flush();
  }
  stream.text(`${around[1]}\n`);
  stream.end();
}

export class StreamedResponse {
  readonly #exchange: HttpExchange;
  readonly #settings: StreamedResponseOptions;
  /** A row may leave in several writes, and nothing else may be written between them. */
  isInsideRow = false;
  /** Counts the writes of rows, so that a feed can tell when it is quiet. */
  writeCount = 0;
  /** Complete pieces, which precede the content of the buffer. */
  #pieces: Uint8Array[] = [];
  #piecesBytes = 0;
  #buffer = nothing;
  #bufferBytes: number;
  #used = 0;
  #gzip: Gzip | undefined;
  #isWaiting = false;

  constructor(exchange: HttpExchange, settings: StreamedResponseOptions) {
    this.#exchange = exchange;
    this.#settings = settings;
    this.#bufferBytes = settings.live === true ? restingBufferBytes : firstBufferBytes;
  }

  /** Sends the head now, so that the client of a quiet feed knows that it is connected. */
  open(): void {
    const { request, response, shared } = this.#exchange;
    // A node that stops ends its feeds at once.
    if (shared.connections.closesAfter(request, true)) this.#exchange.closesConnection = true;
    this.#begin();
    response.flushHeaders();
  }

  /** If this returns a promise, await it right before reading large data for this answer. It may reject like `flush`. */
  throttle(bytes = 0): Promise<void> | undefined {
    const { response, shared } = this.#exchange;
    const pause = this.#exchange.yieldWhileConnected();
    if (pause === undefined) return shared.responseMemory.throttle(response, bytes);
    return pause.then(() => shared.responseMemory.throttle(response, bytes));
  }

  get isFull(): boolean {
    return this.#piecesBytes + this.#used >= chunkBytes / 2;
  }

  text(text: string): void {
    if (text.length >= ownPieceBytesMin) {
      this.bytes(Buffer.from(text));
      return;
    }
    // A UTF-16 unit takes at most three bytes in UTF-8.
    this.#reserve(text.length * 3);
    this.#used += this.#buffer.write(text, this.#used);
  }

  /** The caller must not change the bytes afterwards. */
  bytes(bytes: Uint8Array): void {
    if (bytes.length >= ownPieceBytesMin) {
      this.#exchange.shared.responseMemory.countRead(bytes.length);
      this.#closePiece();
      this.#pieces.push(bytes);
      this.#piecesBytes += bytes.length;
      return;
    }
    this.#reserve(bytes.length);
    this.#buffer.set(bytes, this.#used);
    this.#used += bytes.length;
  }

  /**
   * Hands the gathered rows to the connection, and waits while the client is behind. An answer that is not full has
   * nothing more to send for now, and rests.
   * @param source bytes of the data from which the rows were made, if these are separate and large
   * @throws clientDisconnectedError
   */
  async flush(source = 0): Promise<void> {
    const { response, shared } = this.#exchange;
    this.#exchange.mustHaveClient();
    const { isFull } = this;
    const pieces = this.#take();
    if (pieces.length > 0) {
      this.#begin();
      this.writeCount += 1;
    }
    this.#isWaiting = true;
    const target = this.#gzip ?? response;
    const beside = source + heldBesideBytes + (this.#gzip === undefined ? 0 : gzipBytes);
    if (isFull) await shared.responseMemory.write({ response, target }, pieces, beside);
    else await shared.responseMemory.writeAndRest({ response, target }, pieces, beside);
    this.#isWaiting = false;
    const pause = isFull ? this.#exchange.yieldWhileConnected() : undefined;
    if (pause !== undefined) await pause;
    this.#exchange.mustHaveClient();
  }

  /** Sends a heartbeat between rows, together with gathered rows. Left out if the client is behind anyway. */
  heartbeat(text: string): void {
    const { response, shared } = this.#exchange;
    if (this.isInsideRow || this.#isWaiting || response.destroyed || response.writableNeedDrain) return;
    try {
      this.#begin();
    } catch {
      // The handler gets the same error at its next row or at its end, and can report it.
      return;
    }
    this.text(text);
    for (const piece of this.#take()) (this.#gzip ?? response).write(piece);
    this.#gzip?.flush();
    if (response.writableNeedDrain) shared.responseMemory.watch(response);
  }

  /** Sends whole rows of an open live feed in one write, without a copy. Returns false and sends nothing if the client is behind. */
  sendUnlessBehind(rows: readonly Uint8Array[]): boolean {
    const { request, response, shared } = this.#exchange;
    // After a large write that the kernel has taken at once, `drain` follows only in the next tick.
    const isBehind = response.writableNeedDrain && response.writableLength > 0;
    if (isBehind || this.isInsideRow || response.destroyed || response.writableEnded) return false;
    // Otherwise the system call waits for the end of the tick, and escapes the caller's time slice.
    request.socket.cork();
    for (const row of rows) response.write(row);
    request.socket.uncork();
    this.writeCount += 1;
    if (response.writableNeedDrain) shared.responseMemory.watch(response);
    return true;
  }

  end(): void {
    const { response, shared } = this.#exchange;
    this.#exchange.mustHaveClient();
    if (!response.headersSent) {
      this.#sendInOnePiece();
    } else {
      // The handler is finished, and the client takes the last bytes in its own time.
      void shared.responseMemory.end({ response, target: this.#gzip ?? response }, this.#take());
    }
  }

  /** Sends the whole answer with its length, unless it is large and the client accepts compression. */
  #sendInOnePiece(): void {
    const { status = 200, contentType = 'application/json', headers } = this.#settings;
    const pieces = this.#take();
    const bytes = pieces.reduce((sum, { length }) => sum + length, 0);
    if (bytes < chunkBytes) sendBytesResponse(this.#exchange, status, contentType, concatPieces(pieces), headers);
    else if (!clientAcceptsGzip(this.#exchange))
      sendResponseFromBuffers(this.#exchange, status, contentType, pieces, headers);
    else {
      this.#begin();
      const { response, shared } = this.#exchange;
      void shared.responseMemory.end({ response, target: this.#gzip ?? response }, pieces, gzipBytes);
    }
  }

  #begin(): void {
    const { response } = this.#exchange;
    if (response.headersSent) return;
    const headers = streamHeaders(this.#settings);
    const isWanted = this.#settings.live !== true && clientAcceptsGzip(this.#exchange);
    const releaseCompressor = isWanted ? this.#exchange.shared.compressors.tryAcquire() : undefined;
    if (releaseCompressor !== undefined) headers.push('Content-Encoding', 'gzip', 'Vary', 'Accept-Encoding');
    writeResponseHead(this.#exchange, this.#settings.status ?? 200, headers);
    if (releaseCompressor === undefined) return;
    const gzip = createGzip({ level: 1 });
    gzip.pipe(response);
    response.once('close', () => {
      gzip.destroy();
      releaseCompressor();
    });
    this.#gzip = gzip;
  }

  #take(): readonly Uint8Array[] {
    this.#closePiece();
    this.#bufferBytes = this.isFull ? chunkBytes : restingBufferBytes;
    if (!this.isFull && this.#buffer.buffer.byteLength > firstBufferBytes) this.#buffer = nothing;
    const pieces = this.#pieces;
    this.#pieces = [];
    this.#piecesBytes = 0;
    return pieces;
  }

  /** Turns the buffer's content into a piece. The connection may keep it for long, so later text goes only behind it. */
  #closePiece(): void {
    if (this.#used === 0) return;
    this.#pieces.push(this.#buffer.subarray(0, this.#used));
    this.#piecesBytes += this.#used;
    this.#buffer = this.#buffer.subarray(this.#used);
    this.#used = 0;
  }

  #reserve(bytes: number): void {
    const needed = this.#used + bytes;
    if (needed <= this.#buffer.length) return;
    const larger = Buffer.allocUnsafe(Math.max(needed, this.#buffer.length * 2, this.#bufferBytes));
    larger.set(this.#buffer.subarray(0, this.#used));
    this.#buffer = larger;
  }
}

function streamHeaders(settings: StreamedResponseOptions): string[] {
  const { contentType = 'application/json', headers = [], live, hasHeartbeat } = settings;
  // Other answers may be gathered by a proxy, which frees the node from slow clients.
  const unbuffered = live === true || hasHeartbeat === true ? unbufferedHeader : [];
  return ['Content-Type', contentType, ...unbuffered, ...headers];
}

function concatPieces(pieces: readonly Uint8Array[]): Uint8Array {
  const [first = nothing] = pieces;
  return pieces.length <= 1 ? first : Buffer.concat(pieces);
}
