/**
 * The handshake that authenticates a connection between two nodes: an HTTP upgrade, after which the connection carries
 * frames. peer-dial.ts sends it, and PeerAcceptor decides on it.
 *
 *   n1 → n2   GET /_peer?from=n1&to=n2&cluster=<uuid>&process=<hex>&checksums=crc32 HTTP/1.1
 *             Connection: Upgrade          Upgrade: tercet-peer/3
 *             Tercet-Peer: <n1's proof of this method and target>
 *   n2 → n1   HTTP/1.1 101 Switching Protocols
 *             Connection: Upgrade          Upgrade: tercet-peer/3
 *             Tercet-Peer: <n2's proof of n1's proof>
 *
 * Both ends prove that they have the secret, so a stranger at a peer's address gets no documents. `to` and `cluster` detect
 * mistakes: a list of peers with two addresses swapped, or two clusters with the same secret. `process` changes at every start,
 * and detects two nodes that run under one name. Without it they would close each other's streams again and again, and look to
 * all others like one node with a bad connection.
 *
 * Versions: the dialling node lists versions, best first. The other node takes the first one that it
 * supports too, or answers 426 with its own list. peer-versions.ts names them.
 *
 * Checksums: a node of 0.6.0 or later takes the offer in the target, and says so by the text that it proves. An older one ignores
 * the offer. The proofs cover both, so damage can fail a handshake, but cannot leave a connection unchecked.
 */

import { STATUS_CODES } from 'node:http';
import { unstoredHeaderLine } from '../../core/runtime/cache-control.ts';
import { peerAuthProofHeader, peerProofToHeaders } from '../../core/runtime/peer-proof-headers.ts';
import {
  bucketPeerProtocol,
  explainPeerLacksBuckets,
  explainPeerTooOld,
  heartbeatOnlyPeerProtocol,
  httpPeerProtocol,
  retiredPeerProtocol,
  supportedPeerProtocols,
} from './peer-versions.ts';

const peerPath = '/_peer';
const checksums = 'crc32';

/** The code of a refusal that ends by itself, when the peer's clock has passed the start of the refusing node. */
export const peerJustStartedErrorCode = 'just_started';

export interface PeerRequestToSign {
  readonly method: string;
  readonly target: string;
}

/** The functions of src/server/access/peer-proof.ts, for this node. */
export interface PeerAuthenticator {
  readonly prove: (request: PeerRequestToSign) => string;
  readonly check: (
    proof: string,
    request: PeerRequestToSign,
  ) => { readonly kind: 'proven'; readonly node: string } | PeerAuthFailure;
}

export type PeerAuthFailure =
  | { readonly kind: 'refused' }
  | { readonly kind: 'before_start'; readonly waitMs: number }
  | { readonly kind: 'clocks_differ'; readonly differenceMs: number };

export interface PeerHandshakeParameters {
  readonly from: string;
  readonly to: string;
  readonly cluster: string;
  /** Identifies the present run of the dialling node. */
  readonly process: string;
  /** The address at which the dialling node can be reached. Undefined: it does not know. */
  readonly at?: string | undefined;
}

export function peerHandshakeRequestUrlPath({ at, from, to, cluster, process }: PeerHandshakeParameters): string {
  return `${peerPath}?${new URLSearchParams({ from, to, cluster, process, checksums, ...(at !== undefined && { at }) })}`;
}

/** The text that the accepting node proves: it shows that the node has seen this very request. */
export function handshakeResponseToSign(requestProof: string, hasChecksums = false): PeerRequestToSign {
  return { method: hasChecksums ? `101 ${checksums}` : '101', target: connectionIdOfProof(requestProof) };
}

/** A text that both ends know, and that no other connection has. */
export function connectionIdOfProof(requestProof: string): string {
  return peerProofToHeaders(requestProof)[peerAuthProofHeader]!;
}

/** Whether the `Upgrade` header asks for a stream between nodes, in any version. */
export function isPeerUpgradeHeader(upgrade: string | undefined): boolean {
  return tokensOf(upgrade).some((token) => token.startsWith('tercet-peer/'));
}

export type PeerHandshakeDecision = PeerHandshakeAcceptance | PeerHandshakeRefusal;

export interface PeerHandshakeAcceptance {
  readonly kind: 'accepted';
  readonly peer: string;
  readonly process: string;
  /** Undefined: the node did not send it. */
  readonly at: string | undefined;
  readonly version: string;
  readonly hasChecksums: boolean;
  readonly proof: string;
}

export interface PeerHandshakeRefusal {
  readonly kind: 'refused';
  readonly status: number;
  readonly error: string;
  readonly reason: string;
}

export interface PeerHandshakeContext {
  readonly self: string;
  readonly cluster: string;
  readonly prover: PeerAuthenticator;
  /** Whether only nodes that know buckets may be peers. */
  readonly hasBucket?: (() => boolean) | undefined;
  /** Asked only about a node that has proved the secret. `at` is the address that the node reports. */
  readonly isPeer: (name: string, at: string | undefined) => boolean;
  /** The address of another running process with that name. Undefined: none is known. */
  readonly findNameClash: (name: string, process: string) => string | undefined;
}

export interface PeerHttpUpgradeRequest {
  readonly method: string;
  readonly target: string;
  readonly upgrade: string | undefined;
  readonly proof: string | undefined;
}

/** Accepts or refuses a handshake request. A caller without a valid proof learns nothing about the node. */
export function decidePeerHandshake(
  request: PeerHttpUpgradeRequest,
  context: PeerHandshakeContext,
): PeerHandshakeDecision {
  const { self, cluster, prover, isPeer } = context;
  const { method, target, upgrade, proof } = request;
  const [path, query = ''] = target.split('?', 2);
  if (method !== 'GET' || path !== peerPath)
    return buildHandshakeRefusal(404, 'not_found', `Peers are met at ${peerPath}.`);
  if (proof === undefined)
    return buildHandshakeRefusal(401, 'unauthorized', 'The peer did not prove that it has the secret.');
  const proven = prover.check(proof, { method, target });
  if (proven.kind === 'before_start')
    return buildHandshakeRefusal(401, peerJustStartedErrorCode, explainPeerAuthFailure(proven));
  if (proven.kind !== 'proven') return buildHandshakeRefusal(401, 'unauthorized', explainPeerAuthFailure(proven));
  const parameters = new URLSearchParams(query);
  const from = parameters.get('from') ?? '';
  if (from !== proven.node) return buildHandshakeRefusal(401, 'unauthorized', 'The proof is that of another node.');
  if (parameters.get('to') !== self) {
    const reason = `This is ${self}, not ${quoteShort(parameters.get('to'))}: correct the addresses in --peers.`;
    return buildHandshakeRefusal(409, 'wrong_node', reason);
  }
  if (parameters.get('cluster') !== cluster) {
    const reason = `This cluster is ${cluster}, the peer's is ${quoteShort(parameters.get('cluster'))}: if one of the two ran alone before, start it with an empty data directory; else give all nodes the same --cluster.`;
    return buildHandshakeRefusal(409, 'wrong_cluster', reason);
  }
  const at = parameters.get('at') ?? undefined;
  const process = parameters.get('process') ?? '';
  const hasChecksums = parameters.get('checksums') === checksums;
  const acceptance = { kind: 'accepted', peer: from, process, at, hasChecksums, proof } as const;
  // Each request on such a connection has to prove itself, as on any other.
  if (upgrade === httpPeerProtocol && hasChecksums) return { ...acceptance, version: httpPeerProtocol };
  if (!isPeer(from, at)) {
    const reason = `${self} does not know a peer ${from}: add it with "tercet node add", or to its peers.`;
    return buildHandshakeRefusal(403, 'forbidden', reason);
  }
  const other = context.findNameClash(from, process);
  if (other !== undefined) {
    const reason = `Another node called ${from} is connected to ${self}, from ${other}: give each node a name of its own (--node), or stop one of the two.`;
    return buildHandshakeRefusal(409, 'name_taken', reason);
  }
  const version = tokensOf(upgrade).find(
    (token) => supportedPeerProtocols.includes(token) || token === heartbeatOnlyPeerProtocol,
  );
  const knowsBuckets = version === bucketPeerProtocol || version === heartbeatOnlyPeerProtocol;
  if (!knowsBuckets && context.hasBucket?.() === true)
    return buildHandshakeRefusal(426, 'wrong_version', explainPeerLacksBuckets(from));
  if (version !== undefined) return { ...acceptance, version };
  const reason = offersRetiredPeerProtocol(upgrade)
    ? explainPeerTooOld(from)
    : `This node speaks ${supportedPeerProtocols.join(', ')}: update the older of the two.`;
  return buildHandshakeRefusal(426, 'wrong_version', reason);
}

export function offersRetiredPeerProtocol(upgrade: string | undefined): boolean {
  return tokensOf(upgrade).includes(retiredPeerProtocol);
}

export function explainPeerAuthFailure(outcome: PeerAuthFailure): string {
  switch (outcome.kind) {
    case 'refused':
      return 'The proof of the peer is not valid: the nodes need the same secret. To change it, use --old-secret-file.';
    case 'before_start':
      return `The node has just started, and the peer's clock is ${Math.ceil(outcome.waitMs / 1_000)} s behind: it is taken after that.`;
    case 'clocks_differ':
      return `The clocks of the two nodes differ by ${Math.round(Math.abs(outcome.differenceMs) / 1_000)} s: set them (NTP).`;
  }
}

export function formatHandshakeAcceptance(version: string, proof: string): string {
  const proofLines = Object.entries(peerProofToHeaders(proof)).map(([name, value]) => `${name}: ${value}`);
  return headOf(101, ['Connection: Upgrade', `Upgrade: ${version}`, ...proofLines]);
}

export function formatHandshakeRefusal({ status, error, reason }: PeerHandshakeRefusal): string {
  const body = `${JSON.stringify({ error, reason })}\n`;
  const versions =
    status === 426
      ? [`Upgrade: ${supportedPeerProtocols.join(', ')}`, 'Connection: Upgrade, close']
      : ['Connection: close'];
  const headers = [...versions, 'Content-Type: application/json', `Content-Length: ${Buffer.byteLength(body)}`];
  return headOf(status, [...headers, unstoredHeaderLine]) + body;
}

function headOf(status: number, headers: readonly string[]): string {
  return [`HTTP/1.1 ${status} ${STATUS_CODES[status]}`, ...headers, '', ''].join('\r\n');
}

export function buildHandshakeRefusal(status: number, error: string, reason: string): PeerHandshakeRefusal {
  return { kind: 'refused', status, error, reason };
}

/** Short, because it becomes a part of a log line and of an answer. */
function quoteShort(text: string | null): string {
  return JSON.stringify(text?.slice(0, 64) ?? '');
}

function tokensOf(header: string | undefined): string[] {
  return (header ?? '').split(',', 16).map((token) => token.trim().toLowerCase());
}
