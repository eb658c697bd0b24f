/**
 * Forwards whole requests to another node, as a follower does with a write. The client gets the other node's answer.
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
import { formatOnBehalfOf, onBehalfOfHeader } from '../../access/on-behalf-of.ts';
import { switched } from '../../database/gate.ts';
import { failure, TercetError } from '../../errors/errors.ts';
import { type ConnectOptionsSource, systemConnectOptions } from '../../runtime/certificates.ts';
import { lookup } from '../../runtime/name-lookups.ts';
import type { Clock } from '../../runtime/ports.ts';
import { Timers } from '../../runtime/timers.ts';
import type { LeaderServices } from '../../services/services.ts';
import { formatPath } from '../input/path.ts';
import { hasBody, isReadOnce } from './body.ts';
import { clientGone, type Exchange, forwardedHeader, settledForHeader } from './exchange.ts';
import { leaderHeader, writeHead } from './respond.ts';

/** How long a replaced leader may take to report the outcome of a request itself. */
const graceMs = 1_000;
const connectMsMax = 2_000;

/** Headers that belong to one connection, or that this node has already handled. */
const notForwarded: ReadonlySet<string> = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
  'host',
  'expect',
  'authorization',
  'cookie',
  'origin',
  'content-length',
  'x-http-method-override',
  'tercet-peer',
  onBehalfOfHeader,
  forwardedHeader,
]);
const notRelayed: ReadonlySet<string> = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'trailer',
  'transfer-encoding',
  'upgrade',
  'date',
  'x-couch-request-id',
]);

export interface Destination {
  readonly name: string;
  readonly url: string;
}

export type Forwarded =
  /** The client has the other node's answer, or the part of it that arrived. */
  | { readonly kind: 'answered' }
  /** The other node certainly did nothing, and the client has no answer yet. `isRepeatable`: the body is still available. */
  | { readonly kind: 'not_taken'; readonly isRepeatable: boolean; readonly error: TercetError };

/**
 * How long to wait. `always`: without a limit. `whileLeading`: until another node leads there. A time: the body is held back until
 * the other node asks for it.
 */
export type Patience = 'always' | { readonly whileLeading: LeaderServices } | { readonly answerMsMax: number };

export interface Forwarder {
  /**
   * @param patience whether to give up when the other node stops leading, or when it has not begun to answer in time
   * @throws TercetError, clientGone when the request cannot be tried again
   */
  forward(exchange: Exchange, to: Destination, patience: Patience): Promise<Forwarded>;
  close(): void;
}

interface Waiting {
  readonly to: Destination;
  readonly outgoing: ClientRequest;
}

export function createForwarder(clock: Clock, trust: ConnectOptionsSource = systemConnectOptions): Forwarder {
  const settings = { keepAlive: true, scheduling: 'lifo', lookup } as const;
  const agents = { http: new HttpAgent(settings), https: new HttpsAgent(settings) };
  const watches = new Map<LeaderServices, LeaderWatch>();
  const watchOf = (leadership: LeaderServices): LeaderWatch => {
    const watch = watches.get(leadership) ?? new LeaderWatch(clock, leadership);
    watches.set(leadership, watch);
    return watch;
  };
  return {
    forward: (exchange, to, patience) => {
      exchange.endWithClient();
      exchange.trace?.pass('sent', 'forward', to.name);
      const agent = to.url.startsWith('https:') ? agents.https : agents.http;
      const outgoing = open(exchange, to, { agent, ...trust() });
      const isBounded = typeof patience === 'object' && 'answerMsMax' in patience;
      const isAsked = isBounded || isReadOnce(exchange);
      if (isAsked) outgoing.setHeader('Expect', '100-continue');
      if (isBounded) endUnanswered(clock, outgoing, patience.answerMsMax);
      else if (patience !== 'always') watchOf(patience.whileLeading).add({ to, outgoing });
      return relay(exchange, to, { outgoing, isAsked });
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
  readonly #leadership: LeaderServices;
  readonly #waiting = new Set<Waiting>();
  readonly #timers = new Timers();
  readonly #stop: () => void;

  constructor(clock: Clock, leadership: LeaderServices) {
    this.#leadership = leadership;
    this.#stop = leadership.onLeaderChange(() => {
      if (this.#waiting.size > 0) this.#timers.after(clock, graceMs, () => void this.#abandonReplaced());
    });
  }

  add(entry: Waiting): void {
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

function endUnanswered(clock: Clock, outgoing: ClientRequest, answerMsMax: number): void {
  const cancel = clock.after(answerMsMax, () => outgoing.destroy(new Error('no answer in time')));
  outgoing.once('response', cancel).once('close', cancel);
}

function open(
  exchange: Exchange,
  to: Destination,
  connection: { readonly agent: HttpAgent | HttpsAgent },
): ClientRequest {
  const { protocol, hostname, port } = new URL(to.url);
  const send = protocol === 'https:' ? httpsRequest : httpRequest;
  const { method } = exchange;
  const [, query] = /(\?.*)$/s.exec(exchange.request.url ?? '') ?? [];
  const target = `${formatPath(exchange.segments)}${query ?? ''}`;
  return send({
    ...connection,
    method,
    port,
    path: target,
    host: hostname.replace(/^\[|\]$/g, ''),
    headers: headersFor(exchange, target),
  });
}

function headersFor(exchange: Exchange, target: string): Record<string, string | string[]> {
  const { headers } = exchange.request;
  const kept = Object.entries(headers).filter(
    (entry): entry is [string, string | string[]] => entry[1] !== undefined && !notForwarded.has(entry[0]),
  );
  const onBehalfOf = formatOnBehalfOf(exchange.principal);
  const { cluster, node } = exchange.services;
  return {
    ...Object.fromEntries(kept),
    ...lengthHeader(exchange),
    [onBehalfOfHeader]: onBehalfOf,
    [forwardedHeader]: node.name,
    [settledForHeader]: String(exchange.settledFor ?? 'none'),
    ...cluster?.peerHeaders({ method: exchange.method, target, onBehalfOf }),
  };
}

function lengthHeader({ heldBody, request }: Exchange): Record<string, string> {
  if (heldBody !== undefined) return { 'content-length': String(heldBody.length) };
  if (!hasBody(request)) return { 'content-length': '0' };
  const length = request.headers['content-length'];
  return length === undefined ? { 'transfer-encoding': 'chunked' } : { 'content-length': length };
}

interface Outgoing {
  readonly outgoing: ClientRequest;
  /** Whether the other node has asked for the body. */
  readonly isAsked: boolean;
}

function relay(exchange: Exchange, to: Destination, { outgoing, isAsked }: Outgoing): Promise<Forwarded> {
  const link = { isConnected: false };
  watchConnecting(exchange.services.clock, outgoing, link);
  const stopWatching = exchange.whenOver(() => outgoing.destroy(clientGone));
  let isRepeatable = !isReadOnce(exchange) || isAsked;
  const notTaken = (error: TercetError): Forwarded => ({ kind: 'not_taken', isRepeatable, error });
  const answered = new Promise<Forwarded>((resolve, reject) => {
    outgoing.once('response', (reply) => {
      exchange.trace?.pass('arrived', 'reply', to.name);
      if (isNotTaken(reply)) {
        reply.resume();
        resolve(notTaken(failure('not_leader', `${to.name} does not lead any more.`)));
        return;
      }
      if (isSentBack(reply)) {
        reply.resume();
        reject(switched());
        return;
      }
      try {
        relayAnswer(exchange, reply);
        resolve({ kind: 'answered' });
      } catch (error) {
        reply.destroy();
        reject(error);
      }
    });
    outgoing.on('error', (cause) => {
      if (cause === clientGone || exchange.response.destroyed) reject(clientGone);
      else if (cause instanceof TercetError) reject(cause);
      else if (link.isConnected) reject(brokenOff(to, outgoing));
      else resolve(notTaken(unreachable(to)));
    });
  });
  if (isAsked) {
    outgoing.once('continue', () => {
      isRepeatable = !isReadOnce(exchange);
      sendBody(exchange, outgoing);
    });
    outgoing.flushHeaders();
  } else sendBody(exchange, outgoing);
  return answered.finally(stopWatching);
}

/** Notes when the connection is made, and gives up if that takes too long. */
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

function sendBody(exchange: Exchange, outgoing: ClientRequest): void {
  const { heldBody, request, expectsContinue, response, shared } = exchange;
  if (!isReadOnce(exchange)) {
    outgoing.end(heldBody);
    return;
  }
  try {
    shared.bodies.mustBeWhole(request);
  } catch (cause) {
    outgoing.destroy(cause as TercetError);
    return;
  }
  if (request.destroyed) {
    outgoing.destroy(clientGone);
    return;
  }
  if (expectsContinue) response.writeContinue();
  request.pipe(outgoing);
}

/** The other node refused the request before it began, because it is not the leader. */
function isNotTaken(reply: IncomingMessage): boolean {
  return reply.statusCode === 503 && reply.headers[leaderHeader.toLowerCase()] !== undefined;
}

/** The database has another strategy there, so this node has to settle the request anew (request/replaced-replica.ts). */
function isSentBack(reply: IncomingMessage): boolean {
  return reply.statusCode === 503 && reply.headers['tercet-subcode'] === 'switched';
}

function relayAnswer(exchange: Exchange, reply: IncomingMessage): void {
  const headers: string[] = [];
  for (let at = 0; at < reply.rawHeaders.length; at += 2) {
    const name = reply.rawHeaders[at] ?? '';
    if (!notRelayed.has(name.toLowerCase())) headers.push(name, reply.rawHeaders[at + 1] ?? '');
  }
  writeHead(exchange, reply.statusCode ?? 502, headers);
  // The client of a quiet feed learns from the head that it is connected.
  if (reply.headers['content-length'] === undefined) exchange.response.flushHeaders();
  void passOn(exchange, reply);
}

async function passOn(exchange: Exchange, reply: IncomingMessage): Promise<void> {
  const { response, shared } = exchange;
  const answer = { response, target: response };
  // Once the client is gone no one reads the rest, and a live feed would go on for ever.
  exchange.whenOver(() => reply.destroy());
  try {
    for await (const chunk of reply) await shared.answers.writeAndRest(answer, [chunk]);
    await shared.answers.end(answer, []);
  } catch {
    // The other node broke off, so this answer is cut too: otherwise it would look complete.
    response.destroy();
  }
}

function unreachable(to: Destination): TercetError {
  return failure('no_leader', `${to.name} leads, and cannot be reached; the write did not happen.`);
}

function brokenOff(to: Destination, outgoing: ClientRequest): TercetError {
  return outgoing.writableEnded
    ? failure('write_outcome_unknown', `${to.name} did not answer; the write may or may not have happened.`)
    : failure('service_unavailable', `${to.name} went away before it had the whole request; the write did not happen.`);
}
