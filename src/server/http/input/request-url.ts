/**
 * Splits the URL of each HTTP request into decoded path segments and the raw query, for `HttpExchange` and the router.
 *
 * In the name of a document or attachment `+` is a space, as in CouchDB, because Java's and PHP's encoders write it so; a plus
 * is `%2B`. The name of a database may have a plus but no space, so there `+` stays a plus.
 */

import { failure } from '../../../core/errors/errors.ts';
import { decodeFormUrlEncoding, decodePercentEncoding } from './query-parameters.ts';

export interface ParsedRequestUrl {
  /** Decoded; empty for `/`. One trailing slash is dropped. */
  readonly segments: readonly string[];
  /** The text after `?`, not decoded yet. */
  readonly query: string;
}

/** @throws TercetError `bad_request` */
export function parseRequestUrl(url: string): ParsedRequestUrl {
  const origin = url.startsWith('/') ? url : withoutOrigin(url);
  const queryStart = origin.indexOf('?');
  const path = queryStart < 0 ? origin : origin.slice(0, queryStart);
  const query = queryStart < 0 ? '' : origin.slice(queryStart + 1);
  const end = path.endsWith('/') ? path.length - 1 : path.length;
  if (end <= 0) return { segments: [], query };
  const segments = path.slice(1, end).split('/');
  if (path.includes('//')) dropEmptyNames(segments);
  // Most paths have nothing to decode, so the array is rewritten only if necessary.
  if (!/[%+]/.test(path)) return { segments, query };
  return {
    segments: segments.map((part, index) => (index === 0 ? decodePercentEncoding(part) : decodeFormUrlEncoding(part))),
    query,
  };
}

/** The inverse of {@link parseRequestUrl}. An empty last name gets a slash behind it. */
export function formatUrlPath(segments: readonly string[]): string {
  return `/${segments.map(encodeURIComponent).join('/')}${segments.at(-1) === '' ? '/' : ''}`;
}

/**
 * Removes empty names from `//db/id`, which clients send that join an address with a final slash and a path. Names of
 * attachments may be empty.
 */
function dropEmptyNames(segments: string[]): void {
  for (const index of [0, 1]) while (segments.length > index && segments[index] === '') segments.splice(index, 1);
}

/** Proxies may send the whole URL (`GET http://host/db`), and `OPTIONS` may ask for `*`. */
function withoutOrigin(url: string): string {
  if (url === '*') return '/';
  const match = /^https?:\/\/[^/?]*(.*)$/i.exec(url);
  if (match === null) throw failure('bad_request', 'The request target is not a path.');
  const rest = match[1] ?? '';
  return rest.startsWith('/') ? rest : `/${rest}`;
}

export interface DocumentOrAttachmentPath {
  readonly id: string;
  readonly attachment: string | undefined;
}

/** `_design/x` and `_local/x` are ids of two segments, unless the client encoded their slash. */
export function parseDocumentPath(segments: readonly string[]): DocumentOrAttachmentPath {
  const second = segments[1] as string;
  const isReserved = second === '_design' || second === '_local';
  const idSegments = isReserved ? 2 : 1;
  const id = segments.slice(1, 1 + idSegments).join('/');
  const rest = segments.slice(1 + idSegments);
  return { id, attachment: rest.length === 0 ? undefined : rest.join('/') };
}
