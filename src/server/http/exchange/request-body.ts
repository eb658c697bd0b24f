/**
 * Reads the bodies of HTTP requests for all endpoints, buffered or streamed, with limits on their bytes, time and
 * memory.
 *
 * Rights come before work: every reader here takes only a small body until the router has set `exchange.hasRight`.
 *
 * A refused body is not read to its end. The connection still stays open for `lingerMs`, because a client that is sending when
 * its peer closes may never see the answer.
 */

import type { IncomingMessage } from 'node:http';
import { limits } from '../../../core/config/config.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import { gunzipStream } from '../../../core/runtime/gzip-content.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { Ticker } from '../../../core/runtime/ticker.ts';
import type { HttpLimits } from '../../../replication/services/node-services.ts';
import { requireJsonObject } from '../../operations/json-arguments.ts';
import type { BodyMemoryReservation } from '../memory/body-memory.ts';
import {
  type BodyUploadProgress,
  type ClientExchange,
  clientDisconnectedError,
  type HttpExchange,
  type SlowBodyWatchdog,
} from './exchange.ts';
import { limitedTenant, parseJsonBody } from './json-body.ts';

/** Smaller bodies are kept in memory, so that their requests can begin anew, or go to the next leader. */
export const bufferedBodyBytesMax = 65_536;
const lingerMs = 2_000;
const watchIntervalMs = 250;
/** A body may take longer than `requestTimeMsMax` while it arrives at least at this pace. */
const paceBytesPerSecondMin = 16_384;
/** Bytes of a streamed body that may wait for the handler before the sender is made to wait. */
const queueBytesMax = 262_144;
/** The memory of a piece beside its bytes. A sender may cut his body into single bytes. */
const chunkOverheadBytes = 128;

/** The memory that a compressed content needs while it is stored, however short it is: the decoder, and a few chunks for the disk. */
export const gunzipMemoryBytes = 1_000_000;
/** The memory of a larger body stays counted until the request is answered, because its documents need as much again. */
const releasedEarlyBytesMax = 1_048_576;

interface BodyLimit {
  readonly bytesMax: number;
  tooLong(): TercetError;
}

const unauthorizedBodyLimit: BodyLimit = {
  bytesMax: limits.strangerBodyBytesMax,
  tooLong: () =>
    failure(
      'too_large',
      `A body of more than ${limits.strangerBodyBytesMax} bytes needs more rights here (strangerBodyBytesMax).`,
      { limit: 'strangerBodyBytesMax' },
    ),
};

function bodyLimitOf({ hasRight }: HttpExchange, bytesMax: number, tooLong = () => failure('too_large')): BodyLimit {
  return hasRight || bytesMax <= unauthorizedBodyLimit.bytesMax ? { bytesMax, tooLong } : unauthorizedBodyLimit;
}

export function hasRequestBody(request: Pick<IncomingMessage, 'headers'>): boolean {
  return request.headers['transfer-encoding'] !== undefined || Number(request.headers['content-length'] ?? 0) > 0;
}

/** Whether the body may be too long to keep. */
export function hasLargeRequestBody(request: IncomingMessage, bytesMax = bufferedBodyBytesMax): boolean {
  const length = request.headers['content-length'];
  return hasRequestBody(request) && (length === undefined || Number(length) > bytesMax);
}

/** Whether the request has a body that is not in memory, so that only one reader can have it. */
export function hasStreamingBody(exchange: ClientExchange): boolean {
  return exchange.bufferedBody === undefined && hasRequestBody(exchange);
}

/** The whole body, decompressed. @throws TercetError `too_large`, `request_timeout`, `bad_content_type`, `bad_request` */
export async function readRequestBody(
  exchange: HttpExchange,
  bytesMax: number,
  tooLong?: () => TercetError,
): Promise<Buffer> {
  if (isBodyGzipped(exchange))
    return collectBodyChunks(exchange, streamRequestBody(exchange, bytesMax, tooLong), bytesMax, tooLong);
  return await bufferRawBody(exchange, bytesMax, tooLong);
}

/** Reads the body without decompressing it, and keeps a small one for a later reader or for another node. @throws as readRequestBody */
export async function bufferRawBody(
  exchange: HttpExchange,
  bytesMax: number,
  tooLong?: () => TercetError,
): Promise<Buffer> {
  const bodyLimit = bodyLimitOf(exchange, bytesMax, tooLong);
  startReading(exchange, bodyLimit);
  return exchange.bufferedBody ?? (await collectAndBuffer(exchange, bodyLimit));
}

async function collectAndBuffer(exchange: HttpExchange, bodyLimit: BodyLimit): Promise<Buffer> {
  const body = await collect(exchange, bodyLimit);
  if (body.length <= bufferedBodyBytesMax) exchange.bufferedBody = body;
  return body;
}

/** Joins pieces of a body, and counts their memory while they come. @throws as readRequestBody, and `service_unavailable` */
export async function collectBodyChunks(
  exchange: HttpExchange,
  pieces: AsyncIterable<Uint8Array>,
  bytesMax: number,
  tooLong?: () => TercetError,
): Promise<Buffer> {
  const reservation = reserveBodyMemory(exchange);
  const buffer = new GrowingBuffer();
  for await (const piece of limitBytes(pieces, bodyLimitOf(exchange, bytesMax, tooLong))) {
    buffer.add(piece);
    reservation.resize(buffer.length);
  }
  reservation.complete();
  return buffer.toBuffer();
}

/** Counts the memory of a streamed body until its answer. Its functions throw once the body has lost its reservation. */
export function reserveBodyMemory(exchange: HttpExchange): Pick<BodyMemoryReservation, 'complete' | 'resize'> {
  const { request, shared } = exchange;
  const reservation = reserveUntilEvicted(exchange);
  // A compressed body may have arrived long ago, so that no sender is left to break off.
  const mustGoOn = (): void => {
    shared.bodyWatchdog.throwIfAborted(request);
    exchange.mustHaveClient();
  };
  exchange.whenOver(() => reservation.release());
  return {
    resize: (bytes) => {
      mustGoOn();
      reservation.resize(bytes);
    },
    complete: () => {
      mustGoOn();
      reservation.complete();
    },
  };
}

function reserveUntilEvicted(exchange: HttpExchange): BodyMemoryReservation {
  const { bodyMemory, bodyWatchdog } = exchange.shared;
  return bodyMemory.reserve((error) => bodyWatchdog.abort(exchange.request, error), limitedTenant(exchange));
}

/**
 * Reads a JSON body of any content type, nested as deep as the limits or `depthMin` allow. @throws as readRequestBody, and
 * `bad_request` for invalid JSON
 */
export async function readJsonBody(exchange: HttpExchange, depthMin = 0): Promise<unknown> {
  const { requestBodyBytesMax } = exchange.services.http.limits;
  const tooLong = () => bodyTooLargeError('requestBodyBytesMax', requestBodyBytesMax);
  const bytes = await readRequestBody(exchange, requestBodyBytesMax, tooLong);
  return parseJsonBody(exchange, bytes, { depthMin, contentType: exchange.header('content-type') });
}

/**
 * Reads a JSON object. As in CouchDB, a POST needs a JSON content type, which browsers do not send to another origin without
 * asking.
 */
export async function readJsonObjectBody(exchange: HttpExchange, depthMin?: number): Promise<JsonObject> {
  requireJsonContentType(exchange);
  return requireJsonObject(await readJsonBody(exchange, depthMin));
}

/** Names the limit, and the remedy for the most frequent case. */
export function bodyTooLargeError(limit: keyof HttpLimits, bytesMax: number): TercetError {
  const what = limit === 'requestBodyBytesMax' ? 'body without its attachments' : 'body with its attachments';
  return failure(
    'too_large',
    `The request's ${what} has more than ${bytesMax} bytes (${limit}). Send fewer documents at once: with PouchDB, ` +
      'replicate with a smaller batch_size.',
    { limit },
  );
}

export function tooManyDocumentsError(): TercetError {
  return failure('too_large', 'The request has too many documents.', { limit: 'bulkDocumentsMax' });
}

/** As readJsonObjectBody, but an empty body counts as `{}`. */
export async function readOptionalJsonBody(exchange: HttpExchange): Promise<JsonObject> {
  return hasRequestBody(exchange.request) ? readJsonObjectBody(exchange) : {};
}

export function requireJsonContentType(exchange: HttpExchange): void {
  if (exchange.method !== 'POST' || !hasRequestBody(exchange.request)) return;
  const type = exchange.header('content-type') ?? '';
  if (!/^\s*application\/([\w.-]+\+)?json\b/i.test(type)) throw failure('bad_content_type');
}

/** Streams the decompressed body. The sender waits while the handler is busy. */
export function streamRequestBody(
  exchange: HttpExchange,
  bytesMax: number,
  tooLong?: () => TercetError,
): AsyncIterable<Uint8Array> {
  const compressed = isBodyGzipped(exchange);
  const sent = streamRawBody(exchange, bytesMax, tooLong);
  return compressed ? limitBytes(gunzipStream(sent), bodyLimitOf(exchange, bytesMax, tooLong)) : sent;
}

async function* limitBytes(pieces: AsyncIterable<Uint8Array>, bodyLimit: BodyLimit): AsyncGenerator<Uint8Array> {
  let bytes = 0;
  for await (const piece of pieces) {
    bytes += piece.length;
    if (bytes > bodyLimit.bytesMax) throw bodyLimit.tooLong();
    yield piece;
  }
}

/** As streamRequestBody, without decompressing. */
export function streamRawBody(
  exchange: HttpExchange,
  bytesMax: number,
  tooLong?: () => TercetError,
): AsyncIterable<Uint8Array> {
  const bodyLimit = bodyLimitOf(exchange, bytesMax, tooLong);
  startReading(exchange, bodyLimit);
  if (exchange.bufferedBody !== undefined) return singleChunkStream(exchange.bufferedBody);
  return hasLargeRequestBody(exchange.request)
    ? streamAsItArrives(exchange, bodyLimit)
    : yieldWhenComplete(exchange, bodyLimit);
}

async function* yieldWhenComplete(exchange: HttpExchange, bodyLimit: BodyLimit): AsyncGenerator<Uint8Array> {
  yield await collectAndBuffer(exchange, bodyLimit);
}

/** Cuts the connection soon if an unread body goes on arriving. */
export function lingerThenCloseSocket({ request, services }: HttpExchange): void {
  if (request.complete || request.destroyed || request.socket.destroyed) return;
  request.resume();
  const { socket } = request;
  const cancel = services.clock.after(lingerMs, () => {
    if (!request.complete) socket.destroy();
  });
  // A request that has its answer does not close with its connection.
  socket.once('close', cancel);
  request.once('close', () => {
    socket.off('close', cancel);
    cancel();
  });
}

/** Gives up on senders that are too slow. One timer serves all bodies, because one for each would cost more. */
export function createSlowBodyWatchdog(
  clock: Clock,
  { requestTimeMsMax }: HttpLimits,
): SlowBodyWatchdog & { close(): void } {
  const arrivals = new Set<BodyUploadProgress>();
  const broken = new WeakMap<IncomingMessage, TercetError>();
  const ticker = new Ticker(clock, watchIntervalMs, () => {
    const now = clock.monotonic();
    for (const arrival of arrivals) {
      const elapsedMs = now - arrival.startedAtMs;
      const expectedBytes = (elapsedMs / 1_000) * paceBytesPerSecondMin;
      if (elapsedMs > requestTimeMsMax && arrival.bytes < expectedBytes) arrival.giveUp(failure('request_timeout'));
    }
    return arrivals.size > 0 ? 'again' : 'done';
  });
  return {
    watch: (arrival) => {
      arrivals.add(arrival);
      ticker.start();
    },
    forget: (arrival) => arrivals.delete(arrival),
    abort: (request, cause) => {
      broken.set(request, cause);
      for (const arrival of arrivals) {
        if (arrival.request !== request) continue;
        arrival.giveUp(cause);
        return true;
      }
      return request.listenerCount('data') === 0;
    },
    throwIfAborted: (request) => {
      const cause = broken.get(request);
      if (cause !== undefined) throw cause;
    },
    close: () => ticker.close(),
  };
}

/**
 * Decompresses the content of an attachment piece by piece, and counts the memory for that.
 * @throws TercetError `bad_request`, `service_unavailable`
 */
export async function* gunzipAttachment(
  exchange: HttpExchange,
  content: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const { bodyWatchdog, bodyMemory } = exchange.shared;
  const reservation = reserveUntilEvicted(exchange);
  // The contents of one request have to fit, however low the operator has set the limit.
  const bytes = Math.min(gunzipMemoryBytes, Math.floor(bodyMemory.tenantBytesMax / 16));
  const hold = () => {
    reservation.resize(bytes);
    bodyWatchdog.throwIfAborted(exchange.request);
  };
  try {
    hold();
    for await (const piece of gunzipStream(content)) {
      hold();
      yield piece;
    }
  } finally {
    reservation.release();
  }
}

export function isBodyGzipped(exchange: HttpExchange): boolean {
  const encoding = exchange.header('content-encoding');
  if (encoding === undefined || encoding === 'identity') return false;
  if (encoding === 'gzip' || encoding === 'x-gzip') return true;
  throw failure('bad_content_type', `Unsupported Content-Encoding: ${encoding}`);
}

/** Refuses a body by its declared length, before the client is invited to send it. */
function startReading(exchange: HttpExchange, { bytesMax, tooLong }: BodyLimit): void {
  exchange.shared.bodyWatchdog.throwIfAborted(exchange.request);
  if (Number(exchange.request.headers['content-length'] ?? 0) > bytesMax) throw tooLong();
  exchange.askForBody();
}

function beginUpload({ request, services }: HttpExchange, giveUp: BodyUploadProgress['giveUp']) {
  return { request, startedAtMs: services.clock.monotonic(), bytes: 0, giveUp };
}

function collect(exchange: HttpExchange, { bytesMax, tooLong }: BodyLimit): Promise<Buffer> {
  const { request, shared } = exchange;
  return new Promise((resolve, reject) => {
    const buffer = new GrowingBuffer(Number(request.headers['content-length'] ?? 0));
    const reservation = shared.bodyMemory.reserve((error) => stop(error), limitedTenant(exchange));
    const arrival = beginUpload(exchange, (cause) => stop(cause));
    let isOver = false;
    const stop = (error: Error | undefined): void => {
      if (isOver) return;
      isOver = true;
      shared.bodyWatchdog.forget(arrival);
      // A complete body has no more events, so removing its listeners would only cost time.
      if (error !== undefined) request.off('data', onData).off('end', onEnd).off('close', onClose);
      reservation.complete();
      if (error === undefined && arrival.bytes > releasedEarlyBytesMax) exchange.whenOver(() => reservation.release());
      else reservation.release();
      if (error !== undefined) reject(error);
      else resolve(buffer.toBuffer());
    };
    const onData = (chunk: Buffer): void => {
      arrival.bytes += chunk.length;
      if (arrival.bytes > bytesMax) stop(tooLong());
      else {
        buffer.add(chunk);
        reservation.resize(arrival.bytes);
      }
    };
    const onEnd = (): void => stop(undefined);
    const onClose = (): void => stop(clientDisconnectedError);
    request.on('data', onData).on('end', onEnd).on('close', onClose);
    shared.bodyWatchdog.watch(arrival);
    // The client may have gone while its request was checked. No event tells that again.
    if (request.destroyed) onClose();
  });
}

/** Large, because unwritten memory costs nothing, while outgrown buffers are freed late. */
const growthFactor = 8;

/** Gathers the pieces of a body in one growing buffer: many small pieces of a large body would need far more memory. */
export class GrowingBuffer {
  readonly #expected: number;
  #first: Buffer | undefined;
  #buffer: Buffer | undefined;
  #length = 0;

  /** @param expected the announced length; it is not reserved at once, because the sender may send less */
  constructor(expected = 0) {
    this.#expected = expected;
  }

  get length(): number {
    return this.#length;
  }

  add(chunk: Uint8Array): void {
    if (this.#length === 0) this.#first = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
    else this.#append(chunk);
    this.#length += chunk.length;
  }

  /** Most bodies are a single piece, which is not copied. */
  toBuffer(): Buffer {
    return this.#buffer?.subarray(0, this.#length) ?? this.#first ?? Buffer.alloc(0);
  }

  #append(chunk: Uint8Array): void {
    const needed = this.#length + chunk.length;
    if (this.#buffer === undefined || this.#buffer.length < needed) {
      const capacity = Math.max(needed, Math.min(growthFactor * needed, this.#expected || 2 * needed));
      const larger = Buffer.allocUnsafeSlow(capacity);
      this.toBuffer().copy(larger);
      this.#buffer = larger;
      this.#first = undefined;
    }
    this.#buffer.set(chunk, this.#length);
  }
}

export async function* singleChunkStream(bytes: Buffer): AsyncGenerator<Uint8Array> {
  yield bytes;
}

async function* streamAsItArrives(
  exchange: HttpExchange,
  { bytesMax, tooLong }: BodyLimit,
): AsyncGenerator<Uint8Array> {
  const { request, shared } = exchange;
  const queue: Buffer[] = [];
  let queuedBytes = 0;
  let outcome = 'open' as 'open' | 'complete' | Error;
  let wake: (() => void) | undefined;
  const finish = (value: 'complete' | Error): void => {
    if (outcome === 'open') outcome = value;
    wake?.();
  };
  const arrival = beginUpload(exchange, finish);
  const onData = (chunk: Buffer): void => {
    arrival.bytes += chunk.length;
    if (arrival.bytes > bytesMax) finish(tooLong());
    queue.push(chunk);
    queuedBytes += chunk.length + chunkOverheadBytes;
    if (queuedBytes > queueBytesMax) request.pause();
    wake?.();
  };
  const onEnd = (): void => finish('complete');
  const onClose = (): void => finish(clientDisconnectedError);
  request.on('data', onData).on('end', onEnd).on('close', onClose);
  shared.bodyWatchdog.watch(arrival);
  if (request.destroyed) onClose();
  try {
    while (true) {
      const chunk = queue.shift();
      if (outcome instanceof Error) throw outcome;
      if (chunk !== undefined) {
        queuedBytes -= chunk.length + chunkOverheadBytes;
        yield chunk;
      } else if (outcome === 'complete') {
        return;
      } else {
        request.resume();
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      }
    }
  } finally {
    shared.bodyWatchdog.forget(arrival);
    request.off('data', onData).off('end', onEnd).off('close', onClose);
  }
}
