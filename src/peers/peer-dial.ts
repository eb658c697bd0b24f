/** One attempt to open a stream to a peer; peer-handshake.ts describes the messages. */

import { type IncomingMessage, request as requestHttp } from 'node:http';
import { request as requestHttps } from 'node:https';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { type ConnectOptionsSource, systemConnectOptions } from '../runtime/certificates.ts';
import { lookup } from '../runtime/name-lookups.ts';
import type { Clock } from '../runtime/ports.ts';
import { tlsReason } from '../runtime/tls-errors.ts';
import {
  answerToProve,
  type Invitation,
  justStarted,
  namesRetiredVersion,
  type PeerProver,
  proofHeader,
  targetOf,
  whyNotProven,
} from './peer-handshake.ts';
import { oldestVersion, presentVersion, pulseVersion, whyTooOld } from './peer-versions.ts';

const refusalBytesMax = 4_096;

export interface DialOptions {
  readonly url: string;
  readonly invitation: Invitation;
  readonly prover: PeerProver;
  readonly clock: Clock;
  readonly connectMsMax: number;
  readonly trust?: ConnectOptionsSource | undefined;
}

export type DialOutcome =
  | { readonly kind: 'open'; readonly socket: Socket; readonly head: Buffer; readonly version: string }
  /** The peer answered and refused. Unless the refusal `isPassing`, further attempts fail until a person changes something. */
  | {
      readonly kind: 'refused';
      readonly reason: string;
      readonly isTooOld?: boolean;
      readonly isPassing?: true;
    }
  | { readonly kind: 'unreachable'; readonly reason: string };

/**
 * @param settled called once, after this function has returned
 * @returns a function that gives up the attempt, so that `settled` is not called
 */
export function dialPeer(options: DialOptions, settled: (outcome: DialOutcome) => void): () => void {
  let cancel = offer([presentVersion, pulseVersion], options, (outcome) => {
    if (outcome.kind !== 'open' || outcome.version === presentVersion) return settled(outcome);
    // The peer chose the pulse, so it runs the oldest release that may be a peer: see peer-versions.ts.
    discard(outcome.socket);
    cancel = offer([oldestVersion], options, settled);
  });
  return () => cancel();
}

function offer(versions: readonly string[], options: DialOptions, settled: (outcome: DialOutcome) => void): () => void {
  const { url, invitation, prover, clock, connectMsMax, trust = systemConnectOptions } = options;
  const target = targetOf(invitation);
  const proof = prover.prove({ method: 'GET', target });
  const request = (url.startsWith('https:') ? requestHttps : requestHttp)(`${url}${target}`, {
    agent: false,
    ...trust(),
    lookup,
    headers: { Connection: 'Upgrade', Upgrade: versions.join(', '), [proofHeader]: proof },
  });
  let isSettled = false;
  const cancelDeadline = clock.after(connectMsMax, () =>
    settle({ kind: 'unreachable', reason: `no answer within ${connectMsMax} ms` }),
  );
  function settle(outcome: DialOutcome | undefined): void {
    if (isSettled) return;
    isSettled = true;
    cancelDeadline();
    if (outcome?.kind !== 'open') request.destroy();
    if (outcome !== undefined) settled(outcome);
  }
  request.on('upgrade', (answer, socket, head) => {
    const reason = whyNotTrusted(answer, { proof, to: invitation.to, prover, versions });
    if (reason === undefined && !isSettled) {
      const version = answer.headers.upgrade ?? '';
      return settle({ kind: 'open', socket: socket as Socket, head, version });
    }
    discard(socket);
    if (reason !== undefined) settle({ kind: 'refused', reason });
  });
  request.on('response', (answer) => {
    const isTooOld = answer.statusCode === 426 && namesRetiredVersion(answer.headers.upgrade);
    readRefusal(answer, ({ error, reason }) =>
      settle({
        kind: 'refused',
        reason: isTooOld ? whyTooOld(invitation.to) : `${answer.statusCode}: ${reason}`,
        isTooOld,
        ...(error === justStarted && { isPassing: true }),
      }),
    );
  });
  request.on('error', (error: NodeJS.ErrnoException) => {
    const reason = tlsReason(error);
    if (reason !== undefined) settle({ kind: 'refused', reason: `No TLS with ${url}: ${reason}.` });
    else settle({ kind: 'unreachable', reason: error.code ?? error.message });
  });
  request.end();
  return () => settle(undefined);
}

function discard(socket: Duplex): void {
  // Node has removed its own listeners, and an error of an unused socket must not end the process.
  socket.on('error', () => undefined);
  socket.destroy();
}

interface Offered {
  readonly proof: string;
  readonly to: string;
  readonly prover: PeerProver;
  readonly versions: readonly string[];
}

function whyNotTrusted(
  { statusCode, headers }: IncomingMessage,
  { proof, to, prover, versions }: Offered,
): string | undefined {
  if (statusCode !== 101 || !versions.includes(headers.upgrade ?? '')) return 'It is not a node of Tercet.';
  const answered = headers[proofHeader];
  const outcome = prover.check(typeof answered === 'string' ? answered : '', answerToProve(proof));
  if (outcome.kind !== 'proven') return whyNotProven(outcome);
  return outcome.node === to ? undefined : `It is ${outcome.node}, not ${to}.`;
}

interface ToldRefusal {
  readonly error?: unknown;
  readonly reason: string;
}

function readRefusal(answer: IncomingMessage, done: (refusal: ToldRefusal) => void): void {
  let text = '';
  answer.setEncoding('utf8');
  answer.on('data', (chunk: string) => {
    text += chunk;
    if (text.length > refusalBytesMax) answer.destroy();
  });
  // If the answer is cut off, `close` follows, and the text so far is the reason.
  answer.on('error', () => answer.destroy());
  answer.on('close', () => done(refusalIn(text)));
}

function refusalIn(text: string): ToldRefusal {
  try {
    const { error, reason } = JSON.parse(text) as { error?: unknown; reason?: unknown };
    return { error, reason: typeof reason === 'string' ? reason : 'no reason was given' };
  } catch {
    return { reason: 'it is not a node of Tercet' };
  }
}
