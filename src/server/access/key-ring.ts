/**
 * The keys with which a node signs and verifies: proofs between nodes, login cookies and editors' tokens. A ring has one key, or
 * two while the cluster's secret is rotated.
 *
 *   rolling restart      n1          n2          n3
 *                        old         old         old
 *   the first            old, new    old, new    old         a node signs with each of its keys,
 *   the second           new         old, new    old, new    and accepts a signature of any of them
 *                        new         new         new
 *
 * So any two nodes have a key in common at every step, and no node has to know how far the others are.
 */

import { createHmac, timingSafeEqual } from 'node:crypto';

/** The old key comes first, because a node before 0.5.0 reads only the first signature of a peer. */
export type KeyRing = readonly string[];

/** HMAC-SHA256 in base64url, which has 43 characters. */
export function signWithKey(key: string, text: string): string {
  return createHmac('sha256', key).update(text).digest('base64url');
}

export function isSignedWithKey(key: string, text: string, signatures: readonly string[]): boolean {
  const wanted = signWithKey(key, text);
  return signatures.some((signature) => equalsInConstantTime(signature, wanted));
}

export function equalsInConstantTime(given: string, wanted: string): boolean {
  const [left, right] = [Buffer.from(given), Buffer.from(wanted)];
  return left.length === right.length && timingSafeEqual(left, right);
}

/** Derives the key that signs cookies and tokens. The secret itself is not used, so that the key is of no use for anything else. */
export function loginKeyOfSecret(secret: string): string {
  return createHmac('sha256', secret).update('tercet session cookies').digest('hex');
}

/** Lets `tercet status` tell whether nodes have the same secret. It is too short to stand for the secret. */
export function fingerprintOfSecret(secret: string): string {
  return createHmac('sha256', secret).update('tercet fingerprint').digest('hex').slice(0, 6);
}
