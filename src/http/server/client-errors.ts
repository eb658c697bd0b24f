/**
 * Answers bytes that Node's parser refuses before any handler runs. The answer is written by hand, in the same shape as every
 * other error.
 */

import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { failure, type TercetError } from '../../errors.ts';
import type { BodyWatch } from '../exchange/exchange.ts';
import type { OpenRequest } from '../exchange/open-requests.ts';

const lingerMs = 1_000;
/** How long answers on their way may take on a connection whose further bytes cannot be read. */
const answersMsMax = 10_000;

/** The state of a connection whose further bytes cannot be read. */
export interface Connection {
  readonly bodies: BodyWatch;
  /** Requests without their whole answer, oldest first. */
  readonly open: readonly OpenRequest[];
  /** The newest request, answered or not. */
  readonly latest: OpenRequest | undefined;
}

interface ParserError extends Error {
  readonly code?: string;
  readonly rawPacket?: Buffer;
}

/** Connections that wait for answers; the node ignores all further bytes from them. */
const finishing = new WeakSet<Socket>();

/** Whether the headers of a request took too long. */
export function isLate(error: Error): boolean {
  return (error as ParserError).code === 'ERR_HTTP_REQUEST_TIMEOUT';
}

/**
 * Runs `then` after all bytes that have already arrived are read. A node that was paused or overloaded would otherwise call
 * requests late that had arrived in time. Node reports a late connection only once, so this check has to be right.
 */
export function onceArrivedIsRead(then: () => void): void {
  // From a timer, the first callback runs after one look at all connections.
  setImmediate(() => setImmediate(then));
}

/**
 * Unreadable bytes may follow requests that are still being answered, and that may have been carried out already. Their clients
 * get those answers first. Only the unreadable rest is answered as having had no effect.
 */
export function answerParserError(thrown: Error, socket: Socket, { bodies, latest, open }: Connection): void {
  if (finishing.has(socket)) return;
  const error = thrown as ParserError;
  if (error.code === 'ECONNRESET' || !socket.writable) {
    socket.destroy();
    return;
  }
  const last = open.at(-1);
  if (last !== undefined) {
    const isTold = !last.request.complete && bodies.breakOff(last.request, errorFor(error));
    if (!isTold && open.length === 1 && isOnlyBeingRead(last)) refuse(socket, error);
    else answerAfter(last, socket, error);
  } else if (latest?.request.complete === false) {
    // These bytes are the rest of a body whose request has its answer.
    endSoon(socket);
  } else refuse(socket, error);
}

/** A body that never ends leaves no room for another request, and its handler writes nothing until the end. */
function isOnlyBeingRead({ request, response }: OpenRequest): boolean {
  return !request.complete && !response.headersSent && request.listenerCount('data') > 0;
}

function answerAfter({ request, response }: OpenRequest, socket: Socket, error: ParserError): void {
  finishing.add(socket);
  const timer = setTimeout(() => socket.destroy(), answersMsMax);
  timer.unref();
  socket.once('close', () => clearTimeout(timer));
  response.once('finish', () => {
    // If the body has no end, the request itself is unreadable, and it has its answer already.
    if (request.complete && socket.writable) refuse(socket, error);
    else endSoon(socket);
  });
}

function refuse(socket: Socket, error: ParserError): void {
  endWith(socket, errorFor(error));
}

/** Sends the last answer on a connection that no handler uses. */
export function endWith(socket: Duplex, error: TercetError): void {
  endSoon(socket, rawAnswer(error));
}

/** Like {@link endWith}, where the connection has to be gone at once. A client that is still sending may miss the answer. */
export function cutWith(socket: Duplex, error: TercetError): void {
  if (socket.writable) socket.write(rawAnswer(error));
  socket.destroy();
}

function endSoon(socket: Duplex, last?: string): void {
  socket.end(last);
  // Closing at once, with unread bytes left, would reset the connection and lose the answer.
  const timer = setTimeout(() => socket.destroy(), lingerMs);
  timer.unref();
  socket.once('close', () => clearTimeout(timer));
}

function errorFor(error: ParserError): TercetError {
  switch (error.code) {
    case 'HPE_HEADER_OVERFLOW':
      return failure('headers_too_large');
    case 'HPE_CHUNK_EXTENSIONS_OVERFLOW':
      return failure('too_large');
    case 'ERR_HTTP_REQUEST_TIMEOUT':
      return failure('request_timeout');
    case 'HPE_INVALID_METHOD':
      return looksLikeRequest(error.rawPacket)
        ? failure('method_not_allowed', 'The method is not known.')
        : failure('bad_request');
    case 'HPE_INVALID_URL':
      return failure('bad_request', 'The path has characters that must be percent-encoded.');
    case 'HPE_UNEXPECTED_CONTENT_LENGTH':
    case 'HPE_INVALID_CONTENT_LENGTH':
    case 'HPE_INVALID_TRANSFER_ENCODING':
    case 'HPE_UNEXPECTED_TRANSFER_ENCODING':
      return failure('bad_request', 'The length of the request body is not stated in one valid way.');
    default:
      return failure('bad_request', 'The request is not valid HTTP/1.1.');
  }
}

function looksLikeRequest(packet: Buffer | undefined): boolean {
  return (
    packet !== undefined && /^[A-Z-]{1,32} \S+ HTTP\/1\.[01]\r?\n/.test(packet.toString('latin1', 0, 8_192))
  );
}

function rawAnswer(error: TercetError): string {
  const body = `${JSON.stringify({ error: error.error, reason: error.reason })}\n`;
  return [
    `HTTP/1.1 ${error.status} ${error.error}`,
    'Content-Type: application/json',
    `Content-Length: ${Buffer.byteLength(body)}`,
    'Tercet-Write: did_not_happen',
    'Connection: close',
    '',
    body,
  ].join('\r\n');
}
