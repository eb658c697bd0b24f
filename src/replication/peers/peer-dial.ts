/** One attempt of PeerLink to connect to another node: sends the HTTP upgrade, and checks the peer's proof. */

import { type IncomingMessage, request as requestHttp } from 'node:http';
import { request as requestHttps } from 'node:https';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { sharedDnsLookup } from '../../core/runtime/dns-lookups.ts';
import { peerProofFromHeaders, peerProofToHeaders } from '../../core/runtime/peer-proof-headers.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { defaultTlsConnectOptions, type TlsConnectOptionsSource } from '../../core/runtime/tls-certificates.ts';
import { explainTlsError } from '../../core/runtime/tls-errors.ts';
import { type BlockChecksums, createBlockChecksums } from './block-checksums.ts';
import {
  connectionIdOfProof,
  explainPeerAuthFailure,
  handshakeResponseToSign,
  offersRetiredPeerProtocol,
  type PeerAuthenticator,
  type PeerHandshakeParameters,
  peerHandshakeRequestUrlPath,
  peerJustStartedErrorCode,
} from './peer-handshake.ts';
import {
  bucketPeerProtocol,
  currentPeerProtocol,
  explainPeerLacksBuckets,
  explainPeerTooOld,
  heartbeatOnlyPeerProtocol,
  httpPeerProtocol,
  oldestPeerProtocol,
} from './peer-versions.ts';

const refusalBytesMax = 4_096;

export interface PeerDialOptions {
  readonly url: string;
  readonly handshake: PeerHandshakeParameters;
  readonly prover: PeerAuthenticator;
  readonly clock: Clock;
  readonly connectMsMax: number;
  /** See PeerHandshakeContext. */
  readonly hasBucket?: (() => boolean) | undefined;
  readonly tlsOptions?: TlsConnectOptionsSource | undefined;
}

export type PeerDialOutcome =
  | {
      readonly kind: 'open';
      readonly socket: Socket;
      readonly head: Buffer;
      readonly version: string;
      /** Undefined: the peer runs a release before 0.6.0. */
      readonly checksums: BlockChecksums | undefined;
    }
  /** The peer answered and refused. Unless the refusal `isPassing`, further attempts fail until a person changes something. */
  | {
      readonly kind: 'refused';
      readonly reason: string;
      readonly isTooOld?: boolean;
      readonly isPassing?: true;
      /** The peer does not accept the proof, because the clocks or the secrets differ. */
      readonly isUnproven?: true;
    }
  | { readonly kind: 'unreachable'; readonly reason: string };

/**
 * @param onOutcome called once, after this function has returned
 * @returns a function that gives up the attempt, so that `onOutcome` is not called
 */
export function dialPeer(options: PeerDialOptions, onOutcome: (outcome: PeerDialOutcome) => void): () => void {
  let cancel = offer([bucketPeerProtocol, currentPeerProtocol, heartbeatOnlyPeerProtocol], options, (outcome) => {
    if (outcome.kind !== 'open' || outcome.version === bucketPeerProtocol) return onOutcome(outcome);
    if (options.hasBucket?.() === true) {
      discard(outcome.socket);
      return onOutcome({ kind: 'refused', reason: explainPeerLacksBuckets(options.handshake.to), isTooOld: true });
    }
    if (outcome.version === currentPeerProtocol) return onOutcome(outcome);
    // The peer chose the heartbeat-only protocol, so it runs the oldest release that may be a peer: see peer-versions.ts.
    discard(outcome.socket);
    cancel = offer([oldestPeerProtocol], options, onOutcome);
  });
  return () => cancel();
}

/** Like {@link dialPeer}, for a connection that carries HTTP. A peer without checksums refuses it. */
export function dialPeerForHttp(options: PeerDialOptions, onOutcome: (outcome: PeerDialOutcome) => void): () => void {
  return offer([httpPeerProtocol], options, onOutcome);
}

function offer(
  versions: readonly string[],
  options: PeerDialOptions,
  onOutcome: (outcome: PeerDialOutcome) => void,
): () => void {
  const { url, handshake, prover, clock, connectMsMax, tlsOptions = defaultTlsConnectOptions } = options;
  const target = peerHandshakeRequestUrlPath(handshake);
  const proof = prover.prove({ method: 'GET', target });
  const request = (url.startsWith('https:') ? requestHttps : requestHttp)(`${url}${target}`, {
    agent: false,
    ...tlsOptions(),
    lookup: sharedDnsLookup,
    headers: { Connection: 'Upgrade', Upgrade: versions.join(', '), ...peerProofToHeaders(proof) },
  });
  let isFinished = false;
  const cancelDeadline = clock.after(connectMsMax, () =>
    finish({ kind: 'unreachable', reason: `no answer within ${connectMsMax} ms` }),
  );
  function finish(outcome: PeerDialOutcome | undefined): void {
    if (isFinished) return;
    isFinished = true;
    cancelDeadline();
    if (outcome?.kind !== 'open') request.destroy();
    if (outcome !== undefined) onOutcome(outcome);
  }
  request.on('upgrade', (response, socket, head) => {
    const checked = checkAcceptance(response, { proof, to: handshake.to, prover, versions });
    if (checked.kind === 'refused' || isFinished) discard(socket);
    finish(checked.kind === 'refused' ? checked : { ...checked, socket: socket as Socket, head });
  });
  request.on('response', (response) => {
    const isTooOld = response.statusCode === 426 && offersRetiredPeerProtocol(response.headers.upgrade);
    readRefusal(response, ({ error, reason }) =>
      finish({
        kind: 'refused',
        reason: isTooOld ? explainPeerTooOld(handshake.to) : `${response.statusCode}: ${reason}`,
        isTooOld,
        ...(error === peerJustStartedErrorCode && { isPassing: true }),
        ...(error === 'unauthorized' && { isUnproven: true }),
      }),
    );
  });
  request.on('error', (error: NodeJS.ErrnoException) => {
    const reason = explainTlsError(error);
    if (reason !== undefined) finish({ kind: 'refused', reason: `No TLS with ${url}: ${reason}.` });
    else finish({ kind: 'unreachable', reason: error.code ?? error.message });
  });
  request.end();
  return () => finish(undefined);
}

function discard(socket: Duplex): void {
  // Node has removed its own listeners, and an error of an unused socket must not end the process.
  socket.on('error', () => undefined);
  socket.destroy();
}

interface Offered {
  readonly proof: string;
  readonly to: string;
  readonly prover: PeerAuthenticator;
  readonly versions: readonly string[];
}

function checkAcceptance({ statusCode, headers }: IncomingMessage, { proof, to, prover, versions }: Offered) {
  const refusal = (reason: string) => ({ kind: 'refused', reason }) as const;
  const version = headers.upgrade ?? '';
  if (statusCode !== 101 || !versions.includes(version)) return refusal('It is not a node of Tercet.');
  const check = (hasChecksums: boolean) =>
    prover.check(peerProofFromHeaders(headers) ?? '', handshakeResponseToSign(proof, hasChecksums));
  const withChecksums = check(true);
  const hasChecksums = withChecksums.kind !== 'refused';
  const outcome = hasChecksums ? withChecksums : check(false);
  if (outcome.kind !== 'proven') return refusal(explainPeerAuthFailure(outcome));
  if (outcome.node !== to) return refusal(`It is ${outcome.node}, not ${to}.`);
  const checksums = hasChecksums ? createBlockChecksums(connectionIdOfProof(proof), 'dialling') : undefined;
  return { kind: 'open', version, checksums } as const;
}

interface RefusalBody {
  readonly error?: unknown;
  readonly reason: string;
}

function readRefusal(response: IncomingMessage, done: (refusal: RefusalBody) => void): void {
  let text = '';
  response.setEncoding('utf8');
  response.on('data', (chunk: string) => {
    text += chunk;
    if (text.length > refusalBytesMax) response.destroy();
  });
  // If the answer is cut off, `close` follows, and the text so far is the reason.
  response.on('error', () => response.destroy());
  response.on('close', () => done(parseRefusal(text)));
}

function parseRefusal(text: string): RefusalBody {
  try {
    const { error, reason } = JSON.parse(text) as { error?: unknown; reason?: unknown };
    return { error, reason: typeof reason === 'string' ? reason : 'no reason was given' };
  } catch {
    return { reason: 'it is not a node of Tercet' };
  }
}
