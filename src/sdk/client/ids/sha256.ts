/**
 * Synchronous SHA-256 (FIPS 180-4) in plain JavaScript, for the revision ids and other digests of the client library,
 * the browser device and imports. A browser's own one answers with a promise, and pages without TLS lack it.
 */

import type { DigestFunction } from '../../../core/document/graph/revision.ts';

/** The first 32 bits of the fractional parts of the roots of the first primes (§4.2.2 and §5.3.3). */
const roundConstants = primes(64).map((prime) => fractionalBits(Math.cbrt(prime)));
const initialState = primes(8).map((prime) => fractionalBits(Math.sqrt(prime)));

const blockBytes = 64;
const lengthBytes = 8;

/** SHA-256 cut to 128 bits, as 32 lowercase hex digits. Nodes use the same digest. */
export const portableDigest128: DigestFunction = (bytes, behind) => sha256Hex(bytes, behind).slice(0, 32);

export function sha256Hex(bytes: Uint8Array, behind: Uint8Array = new Uint8Array()): string {
  const padded = withPadding(bytes, behind);
  const schedule = new Int32Array(64);
  let state = initialState;
  for (let start = 0; start < padded.byteLength; start += blockBytes) {
    for (let t = 0; t < 16; t++) schedule[t] = padded.getInt32(start + 4 * t);
    state = afterBlock(state, schedule);
  }
  return state.map((word) => (word >>> 0).toString(16).padStart(8, '0')).join('');
}

/** A one bit, zeros, and the length in bits, up to whole blocks (§5.1.1). */
function withPadding(bytes: Uint8Array, behind: Uint8Array): DataView {
  const length = bytes.length + behind.length;
  const blocks = Math.ceil((length + 1 + lengthBytes) / blockBytes);
  const padded = new Uint8Array(blocks * blockBytes);
  padded.set(bytes);
  padded.set(behind, bytes.length);
  padded[length] = 0x80;
  const view = new DataView(padded.buffer);
  view.setBigUint64(padded.length - lengthBytes, BigInt(length) * 8n);
  return view;
}

/** One round of the compression function (§6.2.2); the first 16 words of the schedule are the block. */
function afterBlock(state: readonly number[], w: Int32Array): number[] {
  for (let t = 16; t < 64; t++) {
    const [early, late] = [w[t - 15]!, w[t - 2]!];
    const sigma0 = rotated(early, 7) ^ rotated(early, 18) ^ (early >>> 3);
    const sigma1 = rotated(late, 17) ^ rotated(late, 19) ^ (late >>> 10);
    w[t] = (w[t - 16]! + sigma0 + w[t - 7]! + sigma1) | 0;
  }
  let [a, b, c, d, e, f, g, h] = state as [number, number, number, number, number, number, number, number];
  for (let t = 0; t < 64; t++) {
    const choice = (e & f) ^ (~e & g);
    const majority = (a & b) ^ (a & c) ^ (b & c);
    const sum1 = rotated(e, 6) ^ rotated(e, 11) ^ rotated(e, 25);
    const sum0 = rotated(a, 2) ^ rotated(a, 13) ^ rotated(a, 22);
    const first = (h + sum1 + choice + roundConstants[t]! + w[t]!) | 0;
    h = g;
    g = f;
    f = e;
    e = (d + first) | 0;
    d = c;
    c = b;
    b = a;
    a = (first + sum0 + majority) | 0;
  }
  return [a, b, c, d, e, f, g, h].map((word, index) => (word + state[index]!) | 0);
}

function rotated(word: number, bits: number): number {
  return (word >>> bits) | (word << (32 - bits));
}

function fractionalBits(value: number): number {
  return ((value % 1) * 2 ** 32) | 0;
}

function primes(count: number): number[] {
  const found: number[] = [];
  for (let candidate = 2; found.length < count; candidate++) {
    if (found.every((prime) => candidate % prime !== 0)) found.push(candidate);
  }
  return found;
}
