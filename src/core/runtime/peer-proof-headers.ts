/**
 * Puts the proof of a node (access/peer-proof.ts) into HTTP headers and reads it back, for requests between nodes and for their
 * handshake. A second signature has a header of its own, which nodes before 0.5.0 ignore.
 */

import type { IncomingHttpHeaders } from 'node:http';

export const peerAuthProofHeader = 'tercet-peer';
export const secondSignatureHeader = 'tercet-peer-second';

/** Node, time, nonce and the first signature. */
const wordsInFirstHeader = 4;

export function peerProofToHeaders(proof: string): Record<string, string> {
  const words = proof.split(' ');
  const second = words[wordsInFirstHeader];
  return {
    [peerAuthProofHeader]: words.slice(0, wordsInFirstHeader).join(' '),
    ...(second !== undefined && { [secondSignatureHeader]: second }),
  };
}

export function peerProofFromHeaders(headers: IncomingHttpHeaders): string | undefined {
  const first = headers[peerAuthProofHeader];
  if (typeof first !== 'string') return undefined;
  const second = headers[secondSignatureHeader];
  return second === undefined ? first : `${first} ${second}`;
}
