/**
 * An answer of any size in constant memory. Rows are gathered into writes of about 64 KB, and a handler that is faster than its
 * client waits. A small answer leaves in one write with its length.
 *
 * A handler adds whole rows with `text` and `bytes`, and awaits `flush()` whenever `isFull`. When the client goes away
 * `flush` throws clientGone, which ends the handler and so frees the data that it was reading.
 */

import { createGzip, type Gzip } from 'node:zlib';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import type { Exchange } from './exchange.ts';
import { acceptsGzip, type Headers, sendBytes, sendPieces, writeHead } from './respond.ts';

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

export interface StreamSettings {
  readonly status?: number;
  readonly contentType?: string;
  readonly headers?: Headers;
  /** Turns compression off, for feeds whose rows must not wait for each other. */
  readonly live?: boolean;
}

/** Undefined for HEAD, which is answered here, so that no handler reads a list that is not sent. */
export function startStream(exchange: Exchange, settings: StreamSettings = {}): StreamedAnswer | undefined {
  if (exchange.method !== 'HEAD') return new StreamedAnswer(exchange, settings);
  writeHead(exchange, settings.status ?? 200, streamHeaders(settings));
  exchange.response.end();
  return undefined;
}

/** Sends items with commas between them, in time slices. */
export async function sendList<Item>(
  exchange: Exchange,
  { around, status = 200 }: { readonly around: readonly [before: string, after: string]; readonly status?: number },
  items: readonly Item[],
  textOf: (item: Item) => string,
): Promise<void> {
  const answer = new StreamedAnswer(exchange, { status });
  answer.text(around[0]);
  for (const [place, item] of items.entries()) {
    answer.text(place === 0 ? textOf(item) : `,${textOf(item)}`);
    if (answer.isFull) await answer.flush();
  }
  answer.text(`${around[1]}\n`);
  answer.end();
}

export class StreamedAnswer {
  readonly #exchange: Exchange;
  readonly #settings: StreamSettings;
  /** A row may leave in several writes, and nothing else may be written between them. */
  isInsideRow = false;
  /** Complete pieces, which precede the content of the buffer. */
  #pieces: Uint8Array[] = [];
  #piecesBytes = 0;
  #buffer = nothing;
  #bufferBytes: number;
  #used = 0;
  #gzip: Gzip | undefined;
  #isWaiting = false;

  constructor(exchange: Exchange, settings: StreamSettings) {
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

  /** If this returns a promise, await it right before reading large data for this answer. */
  turn(bytes = 0): Promise<void> | undefined {
    const { response, shared, tenant } = this.#exchange;
    const pause = yieldIfDue(tenant);
    if (pause === undefined) return shared.answers.turn(response, bytes);
    return pause.then(() => shared.answers.turn(response, bytes));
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
      this.#exchange.shared.answers.read(bytes.length);
      this.#cut();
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
   * @throws clientGone
   */
  async flush(source = 0): Promise<void> {
    const { response, shared } = this.#exchange;
    this.#exchange.mustHaveClient();
    const { isFull } = this;
    const pieces = this.#take();
    if (pieces.length > 0) this.#begin();
    this.#isWaiting = true;
    const target = this.#gzip ?? response;
    const beside = source + heldBesideBytes + (this.#gzip === undefined ? 0 : gzipBytes);
    if (isFull) await shared.answers.write({ response, target }, pieces, beside);
    else await shared.answers.writeAndRest({ response, target }, pieces, beside);
    this.#isWaiting = false;
    const pause = isFull ? yieldIfDue(this.#exchange.tenant) : undefined;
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
    if (response.writableNeedDrain) shared.answers.watch(response);
  }

  end(): void {
    const { response, shared } = this.#exchange;
    this.#exchange.mustHaveClient();
    if (!response.headersSent) {
      this.#endWhole();
    } else {
      // The handler is finished, and the client takes the last bytes in its own time.
      void shared.answers.end({ response, target: this.#gzip ?? response }, this.#take());
    }
  }

  /** Sends the whole answer with its length, unless it is large and the client accepts compression. */
  #endWhole(): void {
    const { status = 200, contentType = 'application/json', headers } = this.#settings;
    const pieces = this.#take();
    const bytes = pieces.reduce((sum, { length }) => sum + length, 0);
    if (bytes < chunkBytes) sendBytes(this.#exchange, status, contentType, joined(pieces), headers);
    else if (!acceptsGzip(this.#exchange)) sendPieces(this.#exchange, status, contentType, pieces, headers);
    else {
      this.#begin();
      const { response, shared } = this.#exchange;
      void shared.answers.end({ response, target: this.#gzip ?? response }, pieces, gzipBytes);
    }
  }

  #begin(): void {
    const { response } = this.#exchange;
    if (response.headersSent) return;
    const headers = streamHeaders(this.#settings);
    const isWanted = this.#settings.live !== true && acceptsGzip(this.#exchange);
    const compressed = isWanted ? this.#exchange.shared.compressors.begin() : undefined;
    if (compressed === undefined) {
      writeHead(this.#exchange, this.#settings.status ?? 200, headers);
      return;
    }
    headers.push('Content-Encoding', 'gzip', 'Vary', 'Accept-Encoding');
    writeHead(this.#exchange, this.#settings.status ?? 200, headers);
    const gzip = createGzip({ level: 1 });
    gzip.pipe(response);
    response.once('close', () => {
      gzip.destroy();
      compressed();
    });
    this.#gzip = gzip;
  }

  #take(): readonly Uint8Array[] {
    this.#cut();
    this.#bufferBytes = this.isFull ? chunkBytes : restingBufferBytes;
    if (!this.isFull && this.#buffer.buffer.byteLength > firstBufferBytes) this.#buffer = nothing;
    const pieces = this.#pieces;
    this.#pieces = [];
    this.#piecesBytes = 0;
    return pieces;
  }

  /** Turns the buffer's content into a piece. The connection may keep it for long, so later text goes only behind it. */
  #cut(): void {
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

function streamHeaders(settings: StreamSettings): string[] {
  const { contentType = 'application/json', headers = [], live } = settings;
  // By default nginx gathers answers, which would delay rows.
  const unbuffered = live === true ? ['X-Accel-Buffering', 'no'] : [];
  return ['Content-Type', contentType, 'Cache-Control', 'must-revalidate', ...unbuffered, ...headers];
}

function joined(pieces: readonly Uint8Array[]): Uint8Array {
  const [first = nothing] = pieces;
  return pieces.length <= 1 ? first : Buffer.concat(pieces);
}
