/**
 * Lets the handler of attachments see which content type a browser has in its cache.
 *
 * An attachment's ETag is the digest of its bytes, on which programs rely, and a 304 does not replace a browser's stored type. But
 * a browser also sends `Last-Modified` back, as `If-Modified-Since`. So that header carries a hash of the type, as a time before 1979.
 */

import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import type { FlatHeaderList } from '../exchange/respond.ts';

const hashDigits = 7;
const hashTimeMsMax = 16 ** hashDigits * 1_000;

/** Only for browsers: `wget -N` and `curl -z` would take the time for the file's age, and skip a changed file. */
export function contentTypeValidatorHeader(exchange: HttpExchange, contentType: string): FlatHeaderList {
  const isBrowser = exchange.header('user-agent')?.startsWith('Mozilla/');
  return isBrowser ? ['Last-Modified', new Date(hashTimeMsOf(contentType)).toUTCString()] : [];
}

/** A time that is no hash comes from the client itself, and says nothing about the type. */
export function hasCachedOtherContentType(exchange: HttpExchange, contentType: string): boolean {
  const timeMs = Date.parse(exchange.header('if-modified-since') ?? '');
  return timeMs > 0 && timeMs <= hashTimeMsMax && timeMs !== hashTimeMsOf(contentType);
}

function hashTimeMsOf(contentType: string): number {
  return (Number.parseInt(sha256Digest128(Buffer.from(contentType)).slice(0, hashDigits), 16) + 1) * 1_000;
}
