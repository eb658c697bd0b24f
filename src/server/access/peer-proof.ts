/**
 * Signs and verifies requests between nodes with the cluster's shared secret, also over plain HTTP. The authentication
 * of HTTP requests and the handshake of the peer transport use it.
 *
 *   Tercet-Peer: <node> <time, ms> <nonce> <HMAC-SHA256 of node, time, nonce, method, target and on whose behalf>
 *
 * While the secret is rotated, a proof ends with one signature for each secret (key-ring.ts).
 *
 * The secret itself never travels. A proof is good for one request, at this method and target, within a minute of its
 * time, and only once: a node remembers the nonces of that minute. When too many arrive to remember, the node refuses
 * the oldest proofs instead of forgetting their nonces. A node that has just started does not know which proofs were
 * used before, so it refuses all that are older than its start. A peer whose clock is behind is told how long to
 * wait.
 *
 * What is left out: the proof does not cover the body, because the body is streamed, and nothing is encrypted.
 * Somebody who can read and change the traffic between nodes can read and change documents. Use TLS across networks
 * that others use.
 */

import { randomBytes } from 'node:crypto';
import type { Clock } from '../../core/runtime/ports.ts';
import type { RequestCredentials } from '../../replication/services/node-services.ts';
import { isSignedWithKey, type KeyRing, signWithKey } from './key-ring.ts';

const windowMs = 60_000;
const noncesMaxDefault = 100_000;

export type SignedPeerRequest = Pick<RequestCredentials, 'method' | 'target' | 'onBehalfOf'>;

export type PeerAuthOutcome =
  | { readonly kind: 'proven'; readonly node: string }
  /** The proof was made with another secret or for another request, or it was used before. */
  | { readonly kind: 'refused' }
  /** The proof is genuine, but older than this node's start, so it may have been used already. */
  | { readonly kind: 'before_start'; readonly waitMs: number }
  /** The proof is genuine, but its time is too far from this node's: the clocks of the two nodes differ. */
  | { readonly kind: 'clocks_differ'; readonly differenceMs: number };

export function signPeerRequest(secrets: KeyRing, node: string, request: SignedPeerRequest, nowMs: number): string {
  const claim = `${node} ${nowMs} ${randomBytes(12).toString('base64url')}`;
  const text = signedTextOf(claim, request);
  return [claim, ...secrets.map((secret) => signWithKey(keyOf(secret), text))].join(' ');
}

export interface PeerAuthProofVerifier {
  check(header: string, request: SignedPeerRequest): PeerAuthOutcome;
}

export function createPeerAuthProofVerifier(
  secrets: KeyRing,
  clock: Clock,
  noncesMax = noncesMaxDefault,
): PeerAuthProofVerifier {
  const nonces = createNonceCache(noncesMax);
  const startedAtMonotonic = clock.monotonic();
  // The start is computed back from today's wall clock. A start time from a clock that was ahead, and was corrected
  // later, would refuse proofs until the clock reaches that time again.
  const startedAt = () => Math.floor(clock.now() - (clock.monotonic() - startedAtMonotonic));
  return {
    check(header, request) {
      const match = /^(([\w.-]{1,63}) (\d{1,15}) [\w-]{16}) ([\w-]{43}(?: [\w-]{43})?)$/.exec(header);
      if (match === null) return { kind: 'refused' };
      const [, claim = '', node = '', time = '', signatures = ''] = match;
      const text = signedTextOf(claim, request);
      if (!secrets.some((secret) => isSignedWithKey(keyOf(secret), text, signatures.split(' '))))
        return { kind: 'refused' };
      const differenceMs = Number(time) - clock.now();
      if (Math.abs(differenceMs) > windowMs) return { kind: 'clocks_differ', differenceMs };
      const waitMs = startedAt() - Number(time);
      if (waitMs > 0) return { kind: 'before_start', waitMs };
      return nonces.isFirst(claim, Number(time), clock.now()) ? { kind: 'proven', node } : { kind: 'refused' };
    },
  };
}

function keyOf(secret: string): string {
  return `tercet peer ${secret}`;
}

function signedTextOf(claim: string, { method, target, onBehalfOf }: SignedPeerRequest): string {
  const behalf = onBehalfOf === undefined ? '' : `\n${onBehalfOf}`;
  return `${claim}\n${method}\n${target}${behalf}`;
}

/** Remembers nonces in two generations, each of at most `noncesMax`, so that forgetting means dropping one set. */
function createNonceCache(noncesMax: number) {
  let recent = new Set<string>();
  let older = new Set<string>();
  let newestTime = 0;
  let newestOfOlder = 0;
  let acceptedFrom = 0;
  let rotatedAt = 0;
  return {
    isFirst(claim: string, time: number, now: number): boolean {
      // A proof may be a window early and is good until a window late, so a generation lives for two windows.
      if (now - rotatedAt > 2 * windowMs || recent.size >= noncesMax) {
        const isEarly = now - rotatedAt <= 2 * windowMs;
        if (isEarly) acceptedFrom = Math.max(acceptedFrom, newestOfOlder + 1);
        older = recent;
        newestOfOlder = newestTime;
        recent = new Set();
        rotatedAt = now;
      }
      if (time < acceptedFrom || recent.has(claim) || older.has(claim)) return false;
      recent.add(claim);
      newestTime = Math.max(newestTime, time);
      return true;
    },
  };
}
