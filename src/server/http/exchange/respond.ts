/** Sends the HTTP responses of all endpoints: JSON, bytes and CouchDB-style errors, with common headers and gzip. */

import { gzip } from 'node:zlib';
import { callSocketProtocol } from '../../../core/calls/socket-protocol.ts';
import { type FailedWriteOutcome, failure, TercetError } from '../../../core/errors/errors.ts';
import { withCachePolicy } from '../../../core/runtime/cache-control.ts';
import { contentDigestOf, wantedContentDigest } from '../../../core/runtime/content-digest.ts';
import { corsResponseHeaders } from './cors.ts';
import { matchesEntityTag } from './entity-tag.ts';
import { type ClientExchange, clientDisconnectedError, type HttpExchange } from './exchange.ts';
import { countResponseStatus, incrementLimitRefusals, recordRequestLatency } from './http-counters.ts';
import { hasRequestBody, lingerThenCloseSocket } from './request-body.ts';
import { storedAuthChallenge } from './stored-http-settings.ts';

/** A smaller answer fits into a few packets, and compressing it costs more than it saves. */
const gzipBytesMin = 4_096;

/** For smaller bodies a copy costs less than a second system call. */
const joinedBytesMax = 8_192;

/** After an attempt to send one of these, Node sends no body, even if the status changes. */
const bodiless: ReadonlySet<number> = new Set([204, 304]);

/** A header of every refusal by a node that does not lead. */
export const leaderAddressHeader = 'Tercet-Leader';

/** A reason may quote a part of the request, which can have megabytes. */
const reasonLengthMax = 65_536;

const jsonType = 'application/json';

/** Alternating names and values, a form that `writeResponseHead` accepts without building an object. */
export type FlatHeaderList = readonly string[];

const noHeaders: FlatHeaderList = [];

/** Counts an answer, and adds what the routing has to say. Every answer of the node passes here. */
export function completeAnswerHead(
  exchange: ClientExchange,
  status: number,
  headers: FlatHeaderList,
): { readonly status: number; readonly headers: FlatHeaderList } {
  const { consistencyHeaders, position } = exchange.handling;
  const finalStatus = consistencyHeaders?.status?.(status) ?? status;
  countResponseStatus(exchange.shared.counters, finalStatus);
  recordRequestLatency(exchange.shared.counters, (exchange.services.clock.monotonic() - exchange.startedAtMs) / 1_000);
  let all = headers;
  if (consistencyHeaders !== undefined) all = [...all, ...consistencyHeaders.headers()];
  if (position !== undefined) all = [...all, 'Tercet-Position', position()];
  if (exchange.trace !== undefined) all = exchange.trace.recordResponse(finalStatus, all);
  return { status: finalStatus, headers: all };
}

/** A client says whether it has signed its request. If something in between signs for it, its calls have to stay on HTTP. */
function offersSocket({ headers }: HttpExchange): boolean {
  const arrived = headers.authorization === undefined ? 'anonymous' : 'signed';
  return headers[callSocketProtocol.offerHeader] === arrived && headers.cookie === undefined;
}

export function writeResponseHead(exchange: HttpExchange, status: number, headers: readonly string[]): void {
  const { request, response } = exchange;
  let { status: finalStatus, headers: all } = completeAnswerHead(exchange, status, withCachePolicy(headers));
  const cors = corsResponseHeaders(exchange);
  if (cors !== undefined) all = [...all, ...cors];
  if (exchange.loginRenewal !== undefined) all = [...all, ...exchange.loginRenewal];
  if (offersSocket(exchange)) all = [...all, callSocketProtocol.offerHeader, exchange.services.node.clusterUuid];
  const requestId = exchange.header('x-couch-request-id');
  if (requestId !== undefined && /^[\w-]{1,36}$/.test(requestId)) all = [...all, 'X-Couch-Request-ID', requestId];
  // A handler may leave a body unread. After the answer the node does not wait much longer for the rest.
  if (!request.complete && hasRequestBody(request)) response.once('finish', () => lingerThenCloseSocket(exchange));
  if (exchange.shared.connections.closesAfter(request, finalStatus === 503) || exchange.closesConnection)
    all = [...all, 'Connection', 'close'];
  response.writeHead(finalStatus, all as string[]);
}

export function sendJsonResponse(
  exchange: HttpExchange,
  status: number,
  value: unknown,
  headers: FlatHeaderList = noHeaders,
): void {
  const text = `${JSON.stringify(value)}\n`;
  // Most answers are ASCII, with one byte for each character.
  const isShort = text.length < gzipBytesMin;
  if (isShort && Buffer.byteLength(text) === text.length) finish(exchange, status, jsonType, text, headers);
  else sendBytesResponse(exchange, status, jsonType, Buffer.from(text), headers);
}

/** For the answers that other nodes ask for by plain HTTP: see cluster/peer-http-requests.ts. */
export function sendJsonWithDigestIfWanted(exchange: HttpExchange, value: unknown): void {
  if (exchange.header('want-content-digest') !== wantedContentDigest) {
    sendJsonResponse(exchange, 200, value);
    return;
  }
  const bytes = Buffer.from(`${JSON.stringify(value)}\n`);
  finish(exchange, 200, jsonType, bytes, ['Content-Digest', contentDigestOf(bytes)]);
}

/** Sends one answer of known bytes, compressed if the client accepts that and it saves enough. */
export function sendBytesResponse(
  exchange: HttpExchange,
  status: number,
  contentType: string,
  bytes: Uint8Array,
  headers: FlatHeaderList = noHeaders,
): void {
  const isWorthIt = bytes.length >= gzipBytesMin && exchange.method !== 'HEAD' && clientAcceptsGzip(exchange);
  const releaseCompressor = isWorthIt ? exchange.shared.compressors.tryAcquire() : undefined;
  if (releaseCompressor === undefined) {
    finish(exchange, status, contentType, bytes, headers);
    return;
  }
  gzip(bytes, { level: 1 }, (error, smaller) => {
    releaseCompressor();
    if (exchange.response.destroyed) return;
    const encoded = [...headers, 'Content-Encoding', 'gzip', 'Vary', 'Accept-Encoding'];
    try {
      if (error !== null) finish(exchange, status, contentType, bytes, headers);
      else finish(exchange, status, contentType, smaller, encoded);
    } catch (thrown) {
      respondToThrownError(exchange, thrown);
    }
  });
}

/** Sends one large answer of known length, uncompressed. */
export function sendResponseFromBuffers(
  exchange: HttpExchange,
  status: number,
  contentType: string,
  pieces: readonly Uint8Array[],
  headers: FlatHeaderList = noHeaders,
): void {
  const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
  writeResponseHead(exchange, status, [...contentHeaders(contentType, length), ...headers]);
  const { response, shared } = exchange;
  void shared.responseMemory.end({ response, target: response }, pieces);
}

export function sendEmptyResponse(exchange: HttpExchange, status: number, headers: FlatHeaderList = noHeaders): void {
  writeResponseHead(exchange, status, headers);
  exchange.response.end();
}

/**
 * Turns any error of a handler into an answer. After the head is sent no other status is possible, so the connection is cut:
 * the client sees a truncated answer instead of a wrong one that looks complete. The connection is also cut if no answer can be
 * given, so that the client does not wait for one.
 */
export function respondToThrownError(exchange: HttpExchange, thrown: unknown): void {
  const { request, response } = exchange;
  if (thrown === clientDisconnectedError || response.destroyed) {
    request.socket.destroy();
    return;
  }
  const error = toErrorForClient(exchange, thrown);
  if (response.headersSent || bodiless.has(response.statusCode)) {
    request.socket.destroy();
    return;
  }
  try {
    sendErrorResponse(exchange, error);
  } catch (again) {
    reportDefect(exchange, again);
    request.socket.destroy();
  }
}

/** A refusal whose answer also has a `hint`. Its reason stays as CouchDB words it, because clients compare that. */
export class ErrorWithHint extends TercetError {
  readonly hint: string;

  constructor(refusal: TercetError, hint: string) {
    const { code, error, limit, reason, status, subcode } = refusal;
    super(code, { status, error, reason }, reason, { subcode, ...(limit !== undefined && { limit }) });
    this.hint = hint;
  }
}

export function sendErrorResponse(
  exchange: HttpExchange,
  error: TercetError,
  headers: FlatHeaderList = noHeaders,
): void {
  const { request } = exchange;
  // A client that was not told to continue will not send its body, so the start of its next request could not be found.
  if (exchange.awaitsContinue && hasRequestBody(request) && !request.complete) exchange.closesConnection = true;
  const hint = error instanceof ErrorWithHint ? error.hint : undefined;
  sendJsonResponse(exchange, error.status, { ...toErrorJson(error), hint }, [
    ...headers,
    ...refusalHeaders(exchange, error),
    ...(error.status === 401 ? challengeHeaders(exchange) : noHeaders),
  ]);
}

/** A browser gets no challenge. It would ask for a password, and then send it for pages of other sites too (request/browser-guard.ts). */
function challengeHeaders({ headers, services }: HttpExchange): FlatHeaderList {
  const challenge = headers['user-agent']?.startsWith('Mozilla/') ? undefined : storedAuthChallenge(services);
  return challenge === undefined ? noHeaders : ['WWW-Authenticate', challenge];
}

/** Also counts a refusal by a limit. */
export function refusalHeaders(exchange: ClientExchange, error: TercetError): FlatHeaderList {
  const isWrite = exchange.method !== 'GET' && exchange.method !== 'HEAD';
  if (error.limit !== undefined) incrementLimitRefusals(exchange.shared.counters, error.limit);
  let all = isWrite ? ['Tercet-Write', writeOutcome(exchange, error)] : noHeaders;
  if (error.subcode !== undefined) all = [...all, 'Tercet-Subcode', error.subcode];
  if (error.retryAfterSeconds !== undefined) all = [...all, 'Retry-After', String(error.retryAfterSeconds)];
  if (error.code === 'not_leader') all = [...all, leaderAddressHeader, leaderAddress(exchange)];
  return all;
}

/** The leader's address, for clients that want to ask it directly. Empty: this node does not know a leader. */
function leaderAddress(exchange: ClientExchange): string {
  const { cluster, databases, node, region } = exchange.services;
  const isOfRegion = databases.replication(exchange.segments[0] ?? '').region !== undefined;
  const leader = isOfRegion ? region?.regionStatus().leader : cluster?.status().leader;
  return node.peers.find((peer) => peer.name === leader)?.url ?? '';
}

function writeOutcome(exchange: ClientExchange, error: TercetError): FailedWriteOutcome {
  // A defect may have happened after the write, so only errors from the table promise that the write did not happen.
  if (error.code === 'internal_server_error') return 'unknown';
  if (!exchange.isRetry) return error.writeOutcome;
  // Nodes alter the documents of `_users`, and so do not recognise an earlier attempt there.
  return error.coversEarlierAttempts && exchange.segments[0] !== '_users' ? 'did_not_happen' : 'unknown';
}

/** The row for a failed item inside a larger answer. */
export function toErrorJson(error: TercetError): { error: string; reason: string } {
  return { error: error.error, reason: error.reason.slice(0, reasonLengthMax) };
}

/** Any other error is a defect of the program: it is logged here, and the client does not see its details. */
export function toErrorForClient(exchange: ClientExchange, thrown: unknown): TercetError {
  if (thrown instanceof TercetError) return thrown;
  reportDefect(exchange, thrown);
  return failure('internal_server_error');
}

function reportDefect({ method, services, url }: ClientExchange, thrown: unknown): void {
  services.reportDefect?.(thrown, `${method} ${url}`);
}

export function clientAcceptsGzip(exchange: HttpExchange): boolean {
  const accepted = exchange.header('accept-encoding');
  return accepted?.includes('gzip') === true && !/gzip\s*;\s*q=0(\.0*)?\s*(,|$)/.test(accepted);
}

/**
 * Sends 304 if the client already has the version that `etag` (with its quotes) names.
 * @param cachePolicy that of the whole answer, because a browser replaces its stored headers by those of the 304
 */
export function sendIfNotModified(exchange: HttpExchange, etag: string, cachePolicy: FlatHeaderList): boolean {
  const known = exchange.header('if-none-match');
  if (known === undefined || !matchesEntityTag(known, etag)) return false;
  sendEmptyResponse(exchange, 304, ['ETag', etag, ...cachePolicy]);
  return true;
}

/** @param content bytes, or text with one byte for each character */
function finish(
  exchange: HttpExchange,
  status: number,
  contentType: string,
  content: Uint8Array | string,
  headers: FlatHeaderList,
): void {
  const own = contentHeaders(contentType, content.length);
  writeResponseHead(exchange, status, headers.length === 0 ? own : own.concat(headers));
  const { response, shared } = exchange;
  // Node joins a text with the head in one system call, and would send bytes in a second one. Latin-1 keeps every byte.
  if (typeof content === 'string') response.end(content, 'latin1');
  else if (content.length <= joinedBytesMax) response.end(latin1Of(content), 'latin1');
  else {
    void shared.responseMemory.end({ response, target: response }, [content]);
    return;
  }
  shared.responseMemory.watch(response);
}

function contentHeaders(contentType: string, length: number): string[] {
  return ['Content-Type', contentType, 'Content-Length', String(length)];
}

function latin1Of(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');
}
