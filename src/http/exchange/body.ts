/**
 * Reads request bodies, with limits on their bytes, their time, and their decompressed size.
 *
 * Rights come before work: every reader here takes only a small body until the router has set `exchange.hasRight`.
 *
 * A refused body is not read to its end. The connection still stays open for `lingerMs`, because a client that is sending when
 * its peer closes may never see the answer.
 */

import type { IncomingMessage } from 'node:http';
import { limits } from '../../config/config.ts';
import { failure, type TercetError } from '../../errors/errors.ts';
import { inflated } from '../../runtime/gzip-content.ts';
import type { Clock } from '../../runtime/ports.ts';
import { Ticker } from '../../runtime/ticker.ts';
import type { Tenant } from '../../runtime/time-slices.ts';
import type { HttpLimits, JsonObject } from '../../services/services.ts';
import { asObject, parseJson, parseLongJson } from '../input/json-guard.ts';
import type { JsonWeight } from '../input/json-weight.ts';
import type { BodyShare } from '../memory/body-memory.ts';
import { type BodyArrival, type BodyWatch, clientGone, type Exchange } from './exchange.ts';

/** Smaller bodies are kept in memory, so that their requests can begin anew, or go to the next leader. */
export const heldBytesMax = 65_536;
const lingerMs = 2_000;
/** Levels of nesting around a document, as in `{"docs":[…]}`. parseDocument checks the documents themselves. */
const envelopeDepth = 4;
/** Documents are read down to this depth, so that one that is nested too deep is refused alone, and not with its request. */
export const documentsDepthMax = 1_000;
const watchIntervalMs = 250;
/** A body may take longer than `requestTimeMsMax` while it arrives at least at this pace. */
const paceBytesPerSecondMin = 16_384;
/** Bytes of a streamed body that may wait for the handler before the sender is made to wait. */
const queueBytesMax = 262_144;
/** The memory of a piece beside its bytes. A sender may cut his body into single bytes. */
const pieceBytes = 128;

/** What a compressed content holds while it is stored, however short it is: the decoder, and a few chunks for the disk. */
export const unpackingBytes = 1_000_000;
/** The memory of a larger body stays counted until the request is answered, because its documents need as much again. */
const passingBytesMax = 1_048_576;
/** A shorter text is parsed at once. It cannot become much more than the buffers of its connection. */
const unweighedBytesMax = 2_048;
/** The shortest member of an object with very many: `"abc":0,`. */
const memberBytesMin = 8;

/** How long a body may be, and the refusal of a longer one. */
interface Bound {
  readonly bytesMax: number;
  tooLong(): TercetError;
}

const strangersBound: Bound = {
  bytesMax: limits.strangerBodyBytesMax,
  tooLong: () =>
    failure(
      'too_large',
      `A body of more than ${limits.strangerBodyBytesMax} bytes needs more rights here (strangerBodyBytesMax).`,
      { limit: 'strangerBodyBytesMax' },
    ),
};

function boundOf({ hasRight }: Exchange, bytesMax: number, tooLong = () => failure('too_large')): Bound {
  return hasRight || bytesMax <= strangersBound.bytesMax ? { bytesMax, tooLong } : strangersBound;
}

export function hasBody(request: IncomingMessage): boolean {
  return request.headers['transfer-encoding'] !== undefined || Number(request.headers['content-length'] ?? 0) > 0;
}

/** Whether the body may be too long to keep. */
export function hasLongBody(request: IncomingMessage, bytesMax = heldBytesMax): boolean {
  const length = request.headers['content-length'];
  return hasBody(request) && (length === undefined || Number(length) > bytesMax);
}

/** Whether the request has a body that is not in memory, so that only one reader can have it. */
export function isReadOnce({ heldBody, request }: Exchange): boolean {
  return heldBody === undefined && hasBody(request);
}

/** The whole body, decompressed. @throws TercetError `too_large`, `request_timeout`, `bad_content_type`, `bad_request` */
export async function readBody(exchange: Exchange, bytesMax: number, tooLong?: () => TercetError): Promise<Buffer> {
  if (isGzip(exchange)) return gather(exchange, streamBody(exchange, bytesMax, tooLong), bytesMax, tooLong);
  return await holdBody(exchange, bytesMax, tooLong);
}

/** Reads the body without decompressing it, and keeps a small one for a later reader or for another node. @throws as readBody */
export async function holdBody(exchange: Exchange, bytesMax: number, tooLong?: () => TercetError): Promise<Buffer> {
  const bound = boundOf(exchange, bytesMax, tooLong);
  startReading(exchange, bound);
  return exchange.heldBody ?? (await collectAndKeep(exchange, bound));
}

async function collectAndKeep(exchange: Exchange, bound: Bound): Promise<Buffer> {
  const body = await collect(exchange, bound);
  if (body.length <= heldBytesMax) exchange.heldBody = body;
  return body;
}

/** Joins pieces of a body, and counts their memory while they come. @throws as readBody, and `service_unavailable` */
export async function gather(
  exchange: Exchange,
  pieces: AsyncIterable<Uint8Array>,
  bytesMax: number,
  tooLong?: () => TercetError,
): Promise<Buffer> {
  const share = arrivingShare(exchange);
  const gathered = new Pieces();
  for await (const piece of within(pieces, boundOf(exchange, bytesMax, tooLong))) {
    gathered.add(piece);
    share.holds(gathered.length);
  }
  share.complete();
  return gathered.joined();
}

/** Counts the memory of a streamed body until its answer. Its functions throw once the body has lost its room. */
export function arrivingShare(exchange: Exchange): Pick<BodyShare, 'complete' | 'holds'> {
  const { request, shared } = exchange;
  const share = shared.bodyMemory.share((error) => shared.bodies.breakOff(request, error), limitedTenant(exchange));
  // A compressed body may have arrived long ago, so that no sender is left to break off.
  const mustGoOn = (): void => {
    shared.bodies.mustBeWhole(request);
    exchange.mustHaveClient();
  };
  exchange.whenOver(() => share.release());
  return {
    holds: (bytes) => {
      mustGoOn();
      share.holds(bytes);
    },
    complete: () => {
      mustGoOn();
      share.complete();
    },
  };
}

function limitedTenant(exchange: Exchange): Tenant | undefined {
  return exchange.principal.isAdmin ? undefined : exchange.tenant;
}

/**
 * Reads a JSON body of any content type, nested as deep as the limits or `depthMin` allow. @throws as readBody, and
 * `bad_request` for invalid JSON
 */
export async function readJson(exchange: Exchange, depthMin = 0): Promise<unknown> {
  const { requestBodyBytesMax } = exchange.services.http.limits;
  const tooLong = () => tooLarge('requestBodyBytesMax', requestBodyBytesMax);
  const bytes = await readBody(exchange, requestBodyBytesMax, tooLong);
  return parseBody(exchange, bytes, { depthMin, contentType: exchange.header('content-type') });
}

/**
 * Parses JSON of a request, if the node has room for its values. For all but short texts it returns a promise.
 * @throws TercetError `bad_request`, `too_large`, `service_unavailable`
 */
export function parseBody(
  exchange: Exchange,
  bytes: Buffer,
  { contentType, depthMin }: { readonly depthMin: number; readonly contentType?: string | undefined },
): unknown {
  const depthMax = Math.max(exchange.services.http.limits.jsonDepthMax + envelopeDepth, depthMin);
  if (bytes.length <= unweighedBytesMax) return parseJson(bytes, depthMax, contentType);
  // Nodes copy what one of them has acknowledged, so they do not refuse each other.
  const admit = exchange.principal.isPeer ? () => undefined : admission(exchange, depthMin === documentsDepthMax);
  return parseLongJson(bytes, { admit, contentType, depthMax, tenant: exchange.tenant });
}

/** Keeps room for the values of a body until the request is answered. */
function admission(exchange: Exchange, hasDocuments: boolean): (weight: JsonWeight) => void {
  const { parsedMemory } = exchange.shared;
  const { documentBytesMax } = exchange.contentLimits;
  // The widest object outside of documents is the body of `_revs_diff`.
  const [limit, membersMax] = !hasDocuments
    ? ['comparedRevisionsMax', limits.comparedRevisionsMax]
    : exchange.principal.isAdmin
      ? ['documentBytesMax', Math.max(limits.objectMembersMax, documentBytesMax / memberBytesMin)]
      : ['objectMembersMax', limits.objectMembersMax];
  let share: BodyShare | undefined;
  exchange.whenOver(() => share?.release());
  return ({ bytes, members }) => {
    exchange.mustHaveClient();
    if (bytes > parsedMemory.tenantBytesMax) {
      const reason =
        `The values of the request's body need more than ${parsedMemory.tenantBytesMax} bytes of memory ` +
        '(parsedMemoryBytesMax). Send fewer at once.';
      throw failure('too_large', reason, { limit: 'parsedMemoryBytesMax' });
    }
    if (members > membersMax)
      throw failure('too_large', `An object of the request has too many fields (${limit}).`, { limit });
    share?.release();
    share = parsedMemory.take(bytes, limitedTenant(exchange));
  };
}

/**
 * Reads a JSON object. As in CouchDB, a POST needs a JSON content type, which browsers do not send to another origin without
 * asking.
 */
export async function readJsonObject(exchange: Exchange, depthMin?: number): Promise<JsonObject> {
  requireJsonType(exchange);
  return asObject(await readJson(exchange, depthMin));
}

/** Names the limit, and the remedy for the most frequent case. */
export function tooLarge(limit: keyof HttpLimits, bytesMax: number): TercetError {
  const what = limit === 'requestBodyBytesMax' ? 'body without its attachments' : 'body with its attachments';
  return failure(
    'too_large',
    `The request's ${what} has more than ${bytesMax} bytes (${limit}). Send fewer documents at once: with PouchDB, ` +
      'replicate with a smaller batch_size.',
    { limit },
  );
}

export function tooManyDocuments(): TercetError {
  return failure('too_large', 'The request has too many documents.', { limit: 'bulkDocumentsMax' });
}

/** As readJsonObject, but an empty body counts as `{}`. */
export async function readOptionalJsonObject(exchange: Exchange): Promise<JsonObject> {
  return hasBody(exchange.request) ? readJsonObject(exchange) : {};
}

export function requireJsonType(exchange: Exchange): void {
  if (exchange.method !== 'POST' || !hasBody(exchange.request)) return;
  const type = exchange.header('content-type') ?? '';
  if (!/^\s*application\/([\w.-]+\+)?json\b/i.test(type)) throw failure('bad_content_type');
}

/** Streams the decompressed body. The sender waits while the handler is busy. */
export function streamBody(
  exchange: Exchange,
  bytesMax: number,
  tooLong = () => failure('too_large'),
): AsyncIterable<Uint8Array> {
  const compressed = isGzip(exchange);
  const sent = streamSentBody(exchange, bytesMax, tooLong);
  return compressed ? within(inflated(sent), boundOf(exchange, bytesMax, tooLong)) : sent;
}

async function* within(pieces: AsyncIterable<Uint8Array>, bound: Bound): AsyncGenerator<Uint8Array> {
  let bytes = 0;
  for await (const piece of pieces) {
    bytes += piece.length;
    if (bytes > bound.bytesMax) throw bound.tooLong();
    yield piece;
  }
}

/** As streamBody, without decompressing. */
export function streamSentBody(
  exchange: Exchange,
  bytesMax: number,
  tooLong = () => failure('too_large'),
): AsyncIterable<Uint8Array> {
  const bound = boundOf(exchange, bytesMax, tooLong);
  startReading(exchange, bound);
  if (exchange.heldBody !== undefined) return inOnePiece(exchange.heldBody);
  return hasLongBody(exchange.request) ? arriving(exchange, bound) : onceWhole(exchange, bound);
}

async function* onceWhole(exchange: Exchange, bound: Bound): AsyncGenerator<Uint8Array> {
  yield await collectAndKeep(exchange, bound);
}

/** Cuts the connection soon if an unread body goes on arriving. */
export function lingerThenCut({ request, services }: Exchange): void {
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

/**
 * Gives up on senders that are slower than allowed. One timer serves all bodies, because a timer for each request would cost
 * more.
 */
export function createBodyWatch(clock: Clock, { requestTimeMsMax }: HttpLimits): BodyWatch & { close(): void } {
  const arrivals = new Set<BodyArrival>();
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
    breakOff: (request, cause) => {
      broken.set(request, cause);
      for (const arrival of arrivals) {
        if (arrival.request !== request) continue;
        arrival.giveUp(cause);
        return true;
      }
      return request.listenerCount('data') === 0;
    },
    mustBeWhole: (request) => {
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
export async function* unpacked(exchange: Exchange, content: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const { bodies, bodyMemory } = exchange.shared;
  const share = bodyMemory.share((error) => bodies.breakOff(exchange.request, error), limitedTenant(exchange));
  // The contents of one request have to fit, however low the operator has set the limit.
  const bytes = Math.min(unpackingBytes, Math.floor(bodyMemory.tenantBytesMax / 16));
  const hold = () => {
    share.holds(bytes);
    bodies.mustBeWhole(exchange.request);
  };
  try {
    hold();
    for await (const piece of inflated(content)) {
      hold();
      yield piece;
    }
  } finally {
    share.release();
  }
}

export function isGzip(exchange: Exchange): boolean {
  const encoding = exchange.header('content-encoding');
  if (encoding === undefined || encoding === 'identity') return false;
  if (encoding === 'gzip' || encoding === 'x-gzip') return true;
  throw failure('bad_content_type', `Unsupported Content-Encoding: ${encoding}`);
}

/** Refuses a body by its declared length, before the client is invited to send it. */
function startReading(exchange: Exchange, { bytesMax, tooLong }: Bound): void {
  exchange.shared.bodies.mustBeWhole(exchange.request);
  if (Number(exchange.request.headers['content-length'] ?? 0) > bytesMax) throw tooLong();
  if (exchange.expectsContinue && exchange.heldBody === undefined) exchange.response.writeContinue();
}

function collect(exchange: Exchange, { bytesMax, tooLong }: Bound): Promise<Buffer> {
  const { request, shared } = exchange;
  return new Promise((resolve, reject) => {
    const pieces = new Pieces(Number(request.headers['content-length'] ?? 0));
    const share = shared.bodyMemory.share((error) => stop(error), limitedTenant(exchange));
    const arrival = {
      request,
      startedAtMs: exchange.services.clock.monotonic(),
      bytes: 0,
      giveUp: (cause: TercetError) => stop(cause),
    };
    let isOver = false;
    const stop = (error: Error | undefined): void => {
      if (isOver) return;
      isOver = true;
      shared.bodies.forget(arrival);
      // A complete body has no more events, so removing its listeners would only cost time.
      if (error !== undefined) request.off('data', onData).off('end', onEnd).off('close', onClose);
      share.complete();
      if (error === undefined && arrival.bytes > passingBytesMax) exchange.whenOver(() => share.release());
      else share.release();
      if (error !== undefined) reject(error);
      else resolve(pieces.joined());
    };
    const onData = (chunk: Buffer): void => {
      arrival.bytes += chunk.length;
      if (arrival.bytes > bytesMax) stop(tooLong());
      else {
        pieces.add(chunk);
        share.holds(arrival.bytes);
      }
    };
    const onEnd = (): void => stop(undefined);
    const onClose = (): void => stop(clientGone);
    request.on('data', onData).on('end', onEnd).on('close', onClose);
    shared.bodies.watch(arrival);
    // The client may have gone while its request was checked. No event tells that again.
    if (request.destroyed) onClose();
  });
}

/**
 * The buffer grows towards the announced length by this factor. Unwritten memory costs nothing, while outgrown buffers are
 * freed late.
 */
const growthFactor = 8;

/** Gathers the pieces of a body in one growing buffer: many small pieces of a large body would need far more memory. */
export class Pieces {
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
  joined(): Buffer {
    return this.#buffer?.subarray(0, this.#length) ?? this.#first ?? Buffer.alloc(0);
  }

  #append(chunk: Uint8Array): void {
    const needed = this.#length + chunk.length;
    if (this.#buffer === undefined || this.#buffer.length < needed) {
      const capacity = Math.max(needed, Math.min(growthFactor * needed, this.#expected || 2 * needed));
      const larger = Buffer.allocUnsafeSlow(capacity);
      this.joined().copy(larger);
      this.#buffer = larger;
      this.#first = undefined;
    }
    this.#buffer.set(chunk, this.#length);
  }
}

export async function* inOnePiece(bytes: Buffer): AsyncGenerator<Uint8Array> {
  yield bytes;
}

async function* arriving(exchange: Exchange, { bytesMax, tooLong }: Bound): AsyncGenerator<Uint8Array> {
  const { request, shared } = exchange;
  const queue: Buffer[] = [];
  let queuedBytes = 0;
  let outcome = 'open' as 'open' | 'complete' | Error;
  let wake: (() => void) | undefined;
  const settle = (value: 'complete' | Error): void => {
    if (outcome === 'open') outcome = value;
    wake?.();
  };
  const arrival = {
    request,
    startedAtMs: exchange.services.clock.monotonic(),
    bytes: 0,
    giveUp: (cause: TercetError) => settle(cause),
  };
  const onData = (chunk: Buffer): void => {
    arrival.bytes += chunk.length;
    if (arrival.bytes > bytesMax) settle(tooLong());
    queue.push(chunk);
    queuedBytes += chunk.length + pieceBytes;
    if (queuedBytes > queueBytesMax) request.pause();
    wake?.();
  };
  const onEnd = (): void => settle('complete');
  const onClose = (): void => settle(clientGone);
  request.on('data', onData).on('end', onEnd).on('close', onClose);
  shared.bodies.watch(arrival);
  if (request.destroyed) onClose();
  try {
    while (true) {
      const chunk = queue.shift();
      if (outcome instanceof Error) throw outcome;
      if (chunk !== undefined) {
        queuedBytes -= chunk.length + pieceBytes;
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
    shared.bodies.forget(arrival);
    request.off('data', onData).off('end', onEnd).off('close', onClose);
  }
}
