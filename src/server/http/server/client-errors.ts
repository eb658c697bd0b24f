/**
 * Answers malformed HTTP that Node's parser refuses before any handler runs; the HTTP server and its time-outs call it.
 * The answer is written by hand, in the same shape as every other error.
 */

import type { Duplex } from 'node:stream';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import { unstoredHeaderLine } from '../../../core/runtime/cache-control.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import type { HttpServerState } from '../exchange/exchange.ts';
import type { ClientSocket, HttpRequestAndResponse } from '../memory/client-socket.ts';

const lingerMs = 1_000;
/** How long an answer on its way may take on a connection whose further bytes cannot be read. */
const answerMsMax = 10_000;

interface ParserError extends Error {
  readonly code?: string;
  readonly rawPacket?: Buffer;
}

/** Connections that wait for an answer; the node ignores all further bytes from them. */
const finishing = new WeakSet<ClientSocket>();

/** Unreadable bytes may be the body of a request that has been carried out already. Its client gets that answer, and no other. */
export function respondToHttpParseError(
  thrown: Error,
  socket: ClientSocket,
  { bodyWatchdog, services }: HttpServerState,
): void {
  if (finishing.has(socket)) return;
  const error = errorFor(thrown as ParserError);
  const { clock } = services;
  const { latest, open } = socket;
  if (!socket.writable) socket.destroy();
  else if (open !== undefined) {
    const isReaderNotified = !open.request.complete && bodyWatchdog.abort(open.request, error);
    if (!isReaderNotified && isOnlyBeingRead(open)) endSocketWithError(clock, socket, error);
    else endAfter(clock, open, socket);
  } else if (latest?.request.complete === false) {
    // These bytes are the rest of a body whose request has its answer.
    endSoon(clock, socket);
  } else endSocketWithError(clock, socket, error);
}

/** A body that never ends is followed by no other request, and its handler writes nothing until the end. */
function isOnlyBeingRead({ request, response }: HttpRequestAndResponse): boolean {
  return !request.complete && !response.headersSent && request.listenerCount('data') > 0;
}

function endAfter(clock: Clock, { response }: HttpRequestAndResponse, socket: ClientSocket): void {
  finishing.add(socket);
  destroyAfter(clock, socket, answerMsMax);
  response.once('finish', () => endSoon(clock, socket));
}

/** Sends the last answer on a connection that no handler uses. */
export function endSocketWithError(clock: Clock, socket: Duplex, error: TercetError): void {
  endSoon(clock, socket, rawResponse(error));
}

/** Like {@link endSocketWithError}, where the connection has to be gone at once. A client that is still sending may miss the answer. */
export function destroySocketWithError(socket: Duplex, error: TercetError): void {
  if (socket.writable) socket.write(rawResponse(error));
  socket.destroy();
}

function endSoon(clock: Clock, socket: Duplex, last?: string): void {
  socket.end(last);
  // Closing at once, with unread bytes left, would reset the connection and lose the answer.
  destroyAfter(clock, socket, lingerMs);
}

function destroyAfter(clock: Clock, socket: Duplex, delayMs: number): void {
  if (socket.destroyed) return;
  const cancel = clock.after(delayMs, () => socket.destroy());
  socket.once('close', cancel);
}

function errorFor(error: ParserError): TercetError {
  switch (error.code) {
    case 'HPE_HEADER_OVERFLOW':
      return failure('headers_too_large');
    case 'HPE_CHUNK_EXTENSIONS_OVERFLOW':
      return failure('too_large');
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
      return invalidHttpError();
  }
}

export function invalidHttpError(): TercetError {
  return failure('bad_request', 'The request is not valid HTTP/1.1.');
}

function looksLikeRequest(packet: Buffer | undefined): boolean {
  return packet !== undefined && /^[A-Z-]{1,32} \S+ HTTP\/1\.[01]\r?\n/.test(packet.toString('latin1', 0, 8_192));
}

function rawResponse(error: TercetError): string {
  const body = `${JSON.stringify({ error: error.error, reason: error.reason })}\n`;
  return [
    `HTTP/1.1 ${error.status} ${error.error}`,
    'Content-Type: application/json',
    `Content-Length: ${Buffer.byteLength(body)}`,
    unstoredHeaderLine,
    'Tercet-Write: did_not_happen',
    'Connection: close',
    '',
    body,
  ].join('\r\n');
}
