/**
 * What caches and compressors may do with an HTTP answer. All servers of Tercet take these headers from here.
 *
 * Nearly every answer depends on who asks, and a shared cache keys its entries by URL alone. It ignores cookies, and
 * `must-revalidate` even allows it to reuse the answer to a request with `Authorization` (RFC 9111 §3.5). So an answer is
 * `private` and not stored, unless its handler names another policy.
 */

const name = 'Cache-Control';

/** Each policy is a header's name and value. */
export const cachePolicies = {
  unstored: [name, 'private, no-store'],
  /** A compressor gathers bytes until its block is full, which may take a quiet feed hours. */
  stream: [name, 'private, no-store, no-transform'],
  /** A browser keeps the answer, and asks before each use. Equal validators must mean equal answers, for every user. */
  revalidated: [name, 'private, no-cache'],
  /** For files whose names contain a hash of their content. */
  privateAsset: [name, 'private, max-age=31536000, immutable'],
  publicAsset: [name, 'public, max-age=31536000, immutable'],
} as const;

/** For answers that are written by hand. */
export const unstoredHeaderLine = cachePolicies.unstored.join(': ');

/** nginx ignores `no-transform`. This header makes it and its compressor pass each piece on at once. */
export const unbufferedHeader = ['X-Accel-Buffering', 'no'] as const;

/** Adds the default policy to alternating names and values that have none. An answer without a length is a stream. */
export function withCachePolicy(headers: readonly string[]): readonly string[] {
  let policy: readonly string[] = cachePolicies.stream;
  for (let at = 0; at < headers.length; at += 2) {
    if (headers[at] === name) return headers;
    if (headers[at] === 'Content-Length') policy = cachePolicies.unstored;
  }
  return headers.concat(policy);
}

/** The policy of another node's answer, if this release has it too. Nodes up to 0.5.0 let shared caches reuse their answers. */
export function relayedCachePolicy(value: string | undefined): readonly string[] {
  return Object.values(cachePolicies).find((policy) => policy[1] === value) ?? [];
}
