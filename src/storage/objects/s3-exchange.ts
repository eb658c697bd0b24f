/**
 * Sends one HTTP request for the S3 client, and reads its whole answer. It uses node:http instead of fetch, which does not tell
 * whether an upload advances. It follows no redirect.
 */

import { type ClientRequest, request as httpRequest, type IncomingHttpHeaders, type RequestOptions } from 'node:http';
import { request as httpsRequest } from 'node:https';
import type { Clock } from '../../core/runtime/ports.ts';
import { objectBytesMax } from './object-store.ts';

export interface S3Answer {
  readonly kind: 'answered';
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

export type S3ExchangeOutcome =
  | S3Answer
  | { readonly kind: 'silent'; readonly silenceMs: number }
  | { readonly kind: 'too_large' }
  /** `isStale`: the server had closed a kept connection, which says nothing about its health. */
  | { readonly kind: 'broken'; readonly error: NodeJS.ErrnoException; readonly isStale: boolean };

interface ExchangeOptions extends RequestOptions {
  readonly body: Uint8Array;
  readonly clock: Clock;
  readonly silenceMs: number;
}

/** Each piece that the socket takes counts as progress, so a slow line is not taken for a silent store. */
const pieceBytes = 64 * 1_024;

/** Never rejects. An aborted signal gives `broken`. */
export function exchangeWithS3(url: URL, options: ExchangeOptions): Promise<S3ExchangeOutcome> {
  const { body, clock, silenceMs, ...connection } = options;
  return new Promise((resolve) => {
    const request = (url.protocol === 'https:' ? httpsRequest : httpRequest)(url, connection);
    let isOver = false;
    let cancelTimer = () => {};
    const end = (outcome: S3ExchangeOutcome) => {
      if (isOver) return;
      isOver = true;
      cancelTimer();
      // A store may answer before it has read the body. Such a connection cannot take another request.
      if (outcome.kind !== 'answered' || !request.writableEnded) request.destroy();
      resolve(outcome);
    };
    const advance = () => {
      cancelTimer();
      if (!isOver) cancelTimer = clock.after(silenceMs, () => end({ kind: 'silent', silenceMs }));
    };
    request.on('error', (error: NodeJS.ErrnoException) => {
      const isStale = request.reusedSocket && (error.code === 'ECONNRESET' || error.code === 'EPIPE');
      end({ kind: 'broken', error, isStale });
    });
    request.once('response', (response) => {
      const { statusCode: status = 0, headers } = response;
      const chunks: Buffer[] = [];
      let length = 0;
      advance();
      response.on('data', (chunk: Buffer) => {
        chunks.push(chunk);
        length += chunk.length;
        if (length > objectBytesMax) end({ kind: 'too_large' });
        else advance();
      });
      response.on('error', (error) => end({ kind: 'broken', error, isStale: false }));
      response.once('end', () => end({ kind: 'answered', status, headers, body: Buffer.concat(chunks, length) }));
    });
    writeInPieces(request, body, advance);
  });
}

function writeInPieces(request: ClientRequest, rest: Uint8Array, advance: () => void): void {
  if (request.destroyed) return;
  advance();
  if (rest.length <= pieceBytes) request.end(rest, advance);
  else {
    // The request gets the error too.
    request.write(rest.subarray(0, pieceBytes), (error) => {
      if (!error) writeInPieces(request, rest.subarray(pieceBytes), advance);
    });
  }
}
