/**
 * Limits the size of an HTTP request's headers, before the server routes it. A node that forwards a request adds its
 * proof and the client's name and roles. So Node's parser takes more than the limit, and clients are held to the limit
 * here.
 */

import type { IncomingMessage } from 'node:http';
import { failure } from '../../../core/errors/errors.ts';
import { forwardedByNodeHeader } from '../exchange/exchange.ts';

/** The allowance for the headers that forwarding adds. */
export const leaderForwardHeaderBytesMax = 8_192;

/** Counts as Node's parser does: the target, and the names and values of headers. @throws TercetError `headers_too_large` */
export function rejectOversizedHeaders({ headers, rawHeaders, url = '' }: IncomingMessage, bytesMax: number): void {
  let bytes = url.length;
  for (const text of rawHeaders) bytes += text.length;
  if (bytes > bytesMax && headers[forwardedByNodeHeader] === undefined) throw failure('headers_too_large');
}
