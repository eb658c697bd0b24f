/**
 * SHA-256 cut to 128 bits, for revision ids and other digests. HTTP handlers, merges and indexes call it, and node.ts
 * passes it to the pure code, which cannot import Node's modules.
 */

import { createHash, hash } from 'node:crypto';
import type { DigestFunction } from '../document/graph/revision.ts';

/** SHA-256 cut to 128 bits, as 32 lowercase hex digits. Revision digests have this form. */
export const sha256Digest128: DigestFunction = (bytes, suffix) => {
  // `hash` makes no Hash object, which is about twice as fast on short inputs.
  if (suffix === undefined) return hash('sha256', bytes, 'hex').slice(0, 32);
  return createHash('sha256').update(bytes).update(suffix).digest('hex').slice(0, 32);
};
