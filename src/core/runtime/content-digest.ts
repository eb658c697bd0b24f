/** The headers of RFC 9530, by which a node checks an answer of another node where no connection with checksums can be made. */

import { createHash } from 'node:crypto';

/** A value of `Want-Content-Digest`. */
export const wantedContentDigest = 'sha-256=1';

/** The value of `Content-Digest` for a body. */
export function contentDigestOf(body: Uint8Array): string {
  return `sha-256=:${createHash('sha256').update(body).digest('base64')}:`;
}
