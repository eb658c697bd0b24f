import * as crypto from 'node:crypto';
import { createHash } from 'node:crypto';
import type { Digest } from '../document/graph/revision.ts';

// crypto.hash (Node 20.12 and later) makes no Hash object, which is about twice as fast on short inputs.
const sha256: (bytes: Uint8Array) => string =
  typeof crypto.hash === 'function'
    ? (bytes) => crypto.hash('sha256', bytes, 'hex')
    : (bytes) => createHash('sha256').update(bytes).digest('hex');

/** SHA-256 cut to 128 bits, as 32 lowercase hex digits. Revision digests have this form. */
export const digest128: Digest = (bytes, behind) => {
  const digits =
    behind === undefined ? sha256(bytes) : createHash('sha256').update(bytes).update(behind).digest('hex');
  return digits.slice(0, 32);
};
