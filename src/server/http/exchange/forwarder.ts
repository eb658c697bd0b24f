/**
 * Proxies a client's request or call to another node by HTTP, and relays the response. Routing uses it to take a request to the
 * leader, or to an owner of a leaderless database.
 *
 *     client ──► follower: who asks? ──► leader: the same request, with the follower's proof and the client's name
 *
 * A body is passed on as it arrives, and so is the answer. The difficult case is a node that vanishes in between. The error
 * must then be exact, so that no client repeats a write that happened, or gives up one that did not:
 *
 * 1. There was no connection, or the other node says that it does not lead: the write did not happen, and may be tried
 *    elsewhere (`not_taken`).
 * 2. The connection broke before the whole body was sent: the write did not happen, because nothing is written before a
 *    body is complete. The body is gone, so the client has to repeat it.
 * 3. In all other cases the outcome is unknown.
 * 4. If part of the answer has been sent, the connection to the client is cut.
 *
 * Bytes that change between the nodes break the connection (peers/checksummed-socket.ts), so they are no further case.
 *
 * A paused or disconnected leader closes no connection. So a request also ends, as in case 3, when this node has known for a
 * moment that another node leads, or none.
 *
 * Some requests must not be carried out late, or have a body that can be read only once. For those the other node asks first:
 * it says "100 Continue" when it works on the request, and only then gets the body. A paused node finds only the head when it
 * wakes up. Its request to continue reaches no one, so it does nothing: that is case 2. The other node asks only after it has
 * checked the client's rights, so no large body of a stranger travels between nodes.
 */

import { type ClientRequest, Agent as HttpAgent, request as httpRequest, type IncomingMessage } from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import { callSocketProtocol } from '../../../core/calls/socket-protocol.ts';
import type { PeerNode } from '../../../core/config/config.ts';
import { failure, TercetError } from '../../../core/errors/errors.ts';
import { relayedCachePolicy } from '../../../core/runtime/cache-control.ts';
import { sharedDnsLookup } from '../../../core/runtime/dns-lookups.ts';
import { peerAuthProofHeader, secondSignatureHeader } from '../../../core/runtime/peer-proof-headers.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { TimerGroup } from '../../../core/runtime/timer-group.ts';
import { defaultTlsConnectOptions, type TlsConnectOptionsSource } from '../../../core/runtime/tls-certificates.ts';
import type { LeadershipServices } from '../../../replication/services/node-services.ts';
import { strategySwitchedError } from '../../../storage/database/write-gate.ts';
import { formatOnBehalfOfHeader, onBehalfOfHeader } from '../../access/on-behalf-of.ts';
import { formatUrlPath } from '../input/request-url.ts';
import {
  type ClientExchange,
  clientDisconnectedError,
  forwardedByNodeHeader,
  HttpExchange,
  routedDatabaseReferenceHeader,
} from './exchange.ts';
import { hasRequestBody, hasStreamingBody } from './request-body.ts';
import { leaderAddressHeader, writeResponseHead } from './respond.ts';
import { callDeclinedError, SocketCall } from './socket-call.ts';

/** How long a replaced leader may take to report the outcome of a request itself. */
const graceMs = 1_000;
const connectMsMax = 2_000;

const hopByHopHeaders = ['connection', 'keep-alive', 'proxy-connection', 'trailer', 'transfer-encoding', 'upgrade'];
/** Headers that belong to one connection, or that this node has already handled. */
const notForwarded: ReadonlySet<string> = new Set([
  ...hopByHopHeaders,
  'te',
  'host',
  'expect',
  'authorization',
  'cookie',
  'origin',
  'content-length',
  'x-http-method-override',
  peerAuthProofHeader,
  secondSignatureHeader,
  onBehalfOfHeader,
  forwardedByNodeHeader,
  callSocketProtocol.offerHeader,
]);
const notRelayed: ReadonlySet<string> = new Set([...hopByHopHeaders, 'cache-control', 'date', 'x-couch-request-id']);

export type RequestForwardingResult =
  /** The client has the other node's answer, or the part of it that arrived. */
  | { readonly kind: 'answered' }
  /** The other node certainly did nothing, and the client has no answer yet. `isRepeatable`: the body is still available. */
  | { readonly kind: 'not_taken'; readonly isRepeatable: boolean; readonly error: TercetError };

/**
 * How long to wait. `always`: without a limit. `whileLeading`: until another node leads there. A time: the body is held back until
 * the other node asks for it.
 */
export type RequestForwardingTimeout =
  'always' | { readonly whileLeading: LeadershipServices } | { readonly answerMsMax: number };

export interface RequestForwarder {
  /**
   * @param timeout whether to give up when the other node stops leading, or when it has not begun to answer in time
   * @param beforeSuccess an answer that tells of success waits for this
   * @throws TercetError, clientDisconnectedError when the request cannot be tried again
   */
  forward(
    exchange: ClientExchange,
    to: PeerNode,
    timeout: RequestForwardingTimeout,
    beforeSuccess?: () => Promise<void>,
  ): Promise<RequestForwardingResult>;
  close(): void;
}

interface PendingForward {
  readonly to: PeerNode;
  readonly outgoing: ClientRequest;
}

interface RelayOptions {
  readonly outgoing: ClientRequest;
  /** The body is held back until the other node asks for it. */
  readonly awaitsContinue: boolean;
  readonly beforeSuccess: (() => Promise<void>) | undefined;
}

interface Connection {
  readonly send: typeof httpRequest;
  readonly agent: HttpAgent;
}

export function createRequestForwarder(
  clock: Clock,
  tlsOptions: TlsConnectOptionsSource = defaultTlsConnectOptions,
): RequestForwarder {
  const settings = { keepAlive: true, scheduling: 'lifo', lookup: sharedDnsLookup } as const;
  const agents = { http: new HttpAgent(settings), https: new HttpsAgent(settings) };
  const watches = new Map<LeadershipServices, LeaderWatch>();
  const watchOf = (leadership: LeadershipServices): LeaderWatch => {
    const watch = watches.get(leadership) ?? new LeaderWatch(clock, leadership);
    watches.set(leadership, watch);
    return watch;
  };
  const connectionTo = ({ services }: ClientExchange, { name, url }: PeerNode): Connection => {
    // The agent of a peer does the TLS itself, below its checksums.
    const agent = services.peerAgentOf?.(name);
    if (agent !== undefined) return { send: httpRequest, agent };
    const isTls = url.startsWith('https:');
    return { send: isTls ? httpsRequest : httpRequest, agent: isTls ? agents.https : agents.http, ...tlsOptions() };
  };
  return {
    forward: (exchange, to, timeout, beforeSuccess) => {
      if (exchange instanceof HttpExchange) exchange.endWithClient();
      exchange.trace?.recordHop('sent', 'forward', to.name);
      const outgoing = open(exchange, to, connectionTo(exchange, to));
      const isBounded = typeof timeout === 'object' && 'answerMsMax' in timeout;
      const awaitsContinue = isBounded || hasStreamingBody(exchange);
      if (awaitsContinue) outgoing.setHeader('Expect', '100-continue');
      if (isBounded) abortAfterTimeout(clock, outgoing, timeout.answerMsMax);
      else if (timeout !== 'always') watchOf(timeout.whileLeading).add({ to, outgoing });
      return relay(exchange, to, { outgoing, awaitsContinue, beforeSuccess });
    },
    close: () => {
      for (const watch of watches.values()) watch.close();
      agents.http.destroy();
      agents.https.destroy();
    },
  };
}

/** Ends requests to a node that leads no longer, a moment after another one does. */
class LeaderWatch {
  readonly #leadership: LeadershipServices;
  readonly #waiting = new Set<PendingForward>();
  readonly #timers = new TimerGroup();
  readonly #stop: () => void;

  constructor(clock: Clock, leadership: LeadershipServices) {
    this.#leadership = leadership;
    this.#stop = leadership.onLeaderChange(() => {
      if (this.#waiting.size > 0) this.#timers.after(clock, graceMs, () => void this.#abandonReplaced());
    });
  }

  add(entry: PendingForward): void {
    const forget = () => this.#waiting.delete(entry);
    this.#waiting.add(entry);
    entry.outgoing.once('response', forget).once('close', forget);
  }

  close(): void {
    this.#stop();
    this.#timers.cancelAll();
  }

  async #abandonReplaced(): Promise<void> {
    const leader = await this.#leadership.leader(0);
    for (const { to, outgoing } of this.#waiting) {
      if (leader.kind !== 'there' || leader.name !== to.name) outgoing.destroy(new Error('leads no longer'));
    }
  }
}

function abortAfterTimeout(clock: Clock, outgoing: ClientRequest, answerMsMax: number): void {
  const cancel = clock.after(answerMsMax, () => outgoing.destroy(new Error('no answer in time')));
  outgoing.once('response', cancel).once('close', cancel);
}

function open(exchange: ClientExchange, to: PeerNode, { send, ...connection }: Connection): ClientRequest {
  const { hostname, port } = new URL(to.url);
  const { method } = exchange;
  const [, query] = /(\?.*)$/s.exec(exchange.url) ?? [];
  const target = `${formatUrlPath(exchange.segments)}${query ?? ''}`;
  return send({
    ...connection,
    method,
    port,
    path: target,
    host: hostname.replace(/^\[|\]$/g, ''),
    headers: headersFor(exchange, target),
  });
}

function headersFor(exchange: ClientExchange, target: string): Record<string, string | string[]> {
  const { headers } = exchange;
  const kept = Object.entries(headers).filter(
    (entry): entry is [string, string | string[]] => entry[1] !== undefined && !notForwarded.has(entry[0]),
  );
  const { audit, principal } = exchange;
  // Only the audit log needs the address, and a header without it can be reused.
  const onBehalfOf = formatOnBehalfOfHeader(audit ? { ...principal, address: exchange.clientAddress } : principal);
  const { cluster, node } = exchange.services;
  return {
    ...Object.fromEntries(kept),
    ...(exchange instanceof SocketCall && { 'content-type': 'application/json' }),
    ...lengthHeader(exchange),
    [onBehalfOfHeader]: onBehalfOf,
    [forwardedByNodeHeader]: node.name,
    [routedDatabaseReferenceHeader]: String(exchange.routedReference ?? 'none'),
    ...cluster?.peerHeaders({ method: exchange.method, target, onBehalfOf }),
  };
}

function lengthHeader({ bufferedBody, headers }: ClientExchange): Record<string, string> {
  if (bufferedBody !== undefined) return { 'content-length': String(bufferedBody.length) };
  if (!hasRequestBody({ headers })) return { 'content-length': '0' };
  const length = headers['content-length'];
  return length === undefined ? { 'transfer-encoding': 'chunked' } : { 'content-length': length };
}

function relay(
  exchange: ClientExchange,
  to: PeerNode,
  { outgoing, awaitsContinue, beforeSuccess }: RelayOptions,
): Promise<RequestForwardingResult> {
  const link = { isConnected: false };
  watchConnecting(exchange.services.clock, outgoing, link);
  const stopWatching = exchange.whenOver(() => outgoing.destroy(clientDisconnectedError));
  let isRepeatable = !hasStreamingBody(exchange) || awaitsContinue;
  const notTaken = (error: TercetError): RequestForwardingResult => ({ kind: 'not_taken', isRepeatable, error });
  const passOn = async (reply: IncomingMessage): Promise<RequestForwardingResult> => {
    try {
      if (beforeSuccess !== undefined && (reply.statusCode ?? 502) < 300) await beforeSuccess();
      if (exchange instanceof SocketCall)
        return relayToSocket(exchange, reply, () => connectionLostError(to, outgoing));
      relayResponse(exchange as HttpExchange, reply);
      return { kind: 'answered' };
    } catch (error) {
      reply.destroy();
      throw error;
    }
  };
  const answered = new Promise<RequestForwardingResult>((resolve, reject) => {
    outgoing.once('response', (reply) => {
      exchange.trace?.recordHop('arrived', 'reply', to.name);
      if (isNotTaken(reply)) {
        reply.resume();
        resolve(notTaken(failure('not_leader', `${to.name} does not lead any more.`)));
        return;
      }
      if (isSentBack(reply)) {
        reply.resume();
        reject(strategySwitchedError());
        return;
      }
      // Unless the client is still sending its body, the way between the nodes was slow, and not the client.
      if (reply.statusCode === 408 && isRepeatable) {
        reply.resume();
        reject(failure('service_unavailable', `${to.name} did not get the request in time; the write did not happen.`));
        return;
      }
      resolve(passOn(reply));
    });
    outgoing.on('error', (cause) => {
      if (cause === clientDisconnectedError || exchange.isClientGone) reject(clientDisconnectedError);
      else if (cause instanceof TercetError) reject(cause);
      else if (link.isConnected) reject(connectionLostError(to, outgoing));
      else resolve(notTaken(unreachableError(to)));
    });
  });
  if (awaitsContinue) {
    outgoing.once('continue', () => {
      isRepeatable = !hasStreamingBody(exchange);
      sendBody(exchange, outgoing);
    });
    outgoing.flushHeaders();
  } else sendBody(exchange, outgoing);
  return answered.finally(stopWatching);
}

/** Records when the connection is made, and gives up if that takes too long. */
function watchConnecting(clock: Clock, outgoing: ClientRequest, link: { isConnected: boolean }): void {
  outgoing.once('socket', (socket) => {
    if (!socket.connecting) {
      link.isConnected = true;
      return;
    }
    const cancel = clock.after(connectMsMax, () => outgoing.destroy(new Error('no connection')));
    socket.once('connect', () => {
      link.isConnected = true;
    });
    socket.once('connect', cancel).once('close', cancel);
  });
}

function sendBody(exchange: ClientExchange, outgoing: ClientRequest): void {
  if (!(exchange instanceof HttpExchange) || !hasStreamingBody(exchange)) {
    outgoing.end(exchange.bufferedBody);
    return;
  }
  const { request, shared } = exchange;
  try {
    shared.bodyWatchdog.throwIfAborted(request);
  } catch (cause) {
    outgoing.destroy(cause as TercetError);
    return;
  }
  if (request.destroyed) {
    outgoing.destroy(clientDisconnectedError);
    return;
  }
  exchange.askForBody();
  request.pipe(outgoing);
  // The other node may refuse before it has the whole body. The rest is dropped here, or the client's connection would stall.
  exchange.whenOver(() => {
    if (outgoing.writableEnded) return;
    request.unpipe(outgoing).resume();
    outgoing.destroy();
  });
}

/** The other node refused the request before it began, because it is not the leader. */
function isNotTaken(reply: IncomingMessage): boolean {
  return reply.statusCode === 503 && reply.headers[leaderAddressHeader.toLowerCase()] !== undefined;
}

/** The database has another strategy there, so this node has to route the request anew (request/replaced-replica.ts). */
function isSentBack(reply: IncomingMessage): boolean {
  return reply.statusCode === 503 && reply.headers['tercet-subcode'] === 'switched';
}

function relayResponse(exchange: HttpExchange, reply: IncomingMessage): void {
  const headers = [...relayedCachePolicy(reply.headers['cache-control'])];
  for (let at = 0; at < reply.rawHeaders.length; at += 2) {
    const name = reply.rawHeaders[at] ?? '';
    if (!notRelayed.has(name.toLowerCase())) headers.push(name, reply.rawHeaders[at + 1] ?? '');
  }
  exchange.isAnsweredByPeer = true;
  writeResponseHead(exchange, reply.statusCode ?? 502, headers);
  // The client of a quiet feed learns from the head that it is connected.
  if (reply.headers['content-length'] === undefined) exchange.response.flushHeaders();
  void pipeResponse(exchange, reply);
}

async function pipeResponse(exchange: HttpExchange, reply: IncomingMessage): Promise<void> {
  const { response, shared } = exchange;
  const answer = { response, target: response };
  // Once the client is gone no one reads the rest, and a live feed would go on for ever.
  exchange.whenOver(() => reply.destroy());
  try {
    for await (const chunk of reply) await shared.responseMemory.writeAndRest(answer, [chunk]);
    await shared.responseMemory.end(answer, []);
  } catch {
    // The other node broke off, so this answer is cut too: otherwise it would look complete.
    response.destroy();
  }
}

async function relayToSocket(
  call: SocketCall,
  reply: IncomingMessage,
  lostError: () => TercetError,
): Promise<RequestForwardingResult> {
  call.result = [];
  try {
    for await (const chunk of reply) call.addToResult(chunk);
  } catch (cause) {
    throw cause === callDeclinedError ? cause : lostError();
  }
  const headers = reply.rawHeaders.filter((_, at, all) => /^(tercet-|retry-after$|etag$)/i.test(all[at - (at % 2)]!));
  call.answer = { status: reply.statusCode ?? 502, headers };
  return { kind: 'answered' };
}

function unreachableError(to: PeerNode): TercetError {
  return failure('no_leader', `${to.name} leads, and cannot be reached; the write did not happen.`);
}

function connectionLostError(to: PeerNode, outgoing: ClientRequest): TercetError {
  return outgoing.writableEnded
    ? failure('write_outcome_unknown', `${to.name} did not answer; the write may or may not have happened.`)
    : failure('service_unavailable', `${to.name} went away before it had the whole request; the write did not happen.`);
}
