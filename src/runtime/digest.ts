/** The hash function for revision ids and other content digests. Drivers pass it to code that cannot import Node. */

import { createHash, hash } from 'node:crypto';
import type { DigestFunction } from '../document/graph/revision.ts';

/** SHA-256 cut to 128 bits, as 32 lowercase hex digits. Revision digests have this form. */
export const sha256Digest128: DigestFunction = (bytes, suffix) => {
  // `hash` makes no Hash object, which is about twice as fast on short inputs.
  if (suffix === undefined) return hash('sha256', bytes, 'hex').slice(0, 32);
  return createHash('sha256').update(bytes).update(suffix).digest('hex').slice(0, 32);
};
