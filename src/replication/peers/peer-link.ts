/**
 * The client side of the transport between nodes: keeps a stream to one peer open, dials again when it breaks, and
 * matches responses to requests. peer-transport.ts has one link for each peer.
 *
 * Each of two nodes dials the other and sends on the stream that it dialled; only responses come back on it. So two nodes that
 * dial at once need no rule for which stream counts. A request and its response share a stream: when that breaks, this node knows
 * which requests it affects.
 *
 *   request   waiting in the queue ──────► handed to the socket ──────► answered
 *                │ withdrawn                  │ stream lost, or too late
 *                ▼                            ▼
 *             not_delivered                unknown
 */

import type { Agent } from 'node:http';
import type { PeerNode } from '../../core/config/config.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import type { Clock, RandomSource } from '../../core/runtime/ports.ts';
import type { TlsConnectOptionsSource } from '../../core/runtime/tls-certificates.ts';
import { choosePeerUrlToDial } from './dialled-address.ts';
import { dialPeer, type PeerDialOptions, type PeerDialOutcome } from './peer-dial.ts';
import {
  failedRequestFrameKind,
  MalformedMessageError,
  messageByteLength,
  type OutgoingPeerFrame,
  type PeerFrame,
  type PeerMessageBytes,
  refusedRequestFrameKind,
  responseFrameKind,
} from './peer-frames.ts';
import type { PeerAuthenticator, PeerHandshakeContext } from './peer-handshake.ts';
import { PeerHttpAgent } from './peer-http-agent.ts';
import type { PeerTransportLimits } from './peer-limits.ts';
import { type PeerFrameDeliveryOrder, PeerStream, type QueuedPeerFrame } from './peer-stream.ts';
import { oldestPeerProtocol } from './peer-versions.ts';

export type PeerLinkState =
  | { readonly kind: 'connecting' }
  /** `sinceMs`: milliseconds since 1970. `isOldest`: the peer speaks the oldest version; see peer-versions.ts. */
  | { readonly kind: 'up'; readonly sinceMs: number; readonly isOldest?: true }
  /**
   * `isRefused`: the peer answered and refused the stream, so a person has to change something, unless the refusal `isPassing`.
   * `isTooOld`: the cause is the peer's release. `isGone`: the peer's machine answered that no process listens there.
   */
  | {
      readonly kind: 'down';
      readonly reason: string;
      readonly isRefused: boolean;
      readonly isPassing?: true;
      readonly isTooOld?: boolean;
      readonly isGone?: boolean;
    };

export type PeerLinkStateAfterDial = Exclude<PeerLinkState, { kind: 'connecting' }>;

/** The outcome of a message as far as this node can know. A message that was sent may still be lost. */
export type PeerSendOutcome = 'sent' | 'link_down' | 'queue_full' | 'too_large';

export type PeerRequestFailureKind =
  | Exclude<PeerSendOutcome, 'sent'>
  /** The peer did not begin it. */
  | 'refused'
  | 'failed_there'
  | 'timed_out'
  | 'link_lost';

export class PeerRequestError extends Error {
  readonly kind: PeerRequestFailureKind;
  /**
   * `not_delivered`: the peer certainly did not begin it. `unknown`: the peer may have done it, may still do it, or may never
   * get it.
   */
  readonly delivery: 'not_delivered' | 'unknown';

  constructor(kind: PeerRequestFailureKind, delivery: 'not_delivered' | 'unknown', detail: string) {
    super(detail);
    this.name = 'PeerRequestError';
    this.kind = kind;
    this.delivery = delivery;
  }
}

/** The options that the dialling end and the accepting end have in common. */
export interface PeerEndpointOptions extends Pick<PeerHandshakeContext, 'hasBucket'> {
  readonly self: string;
  readonly cluster: string;
  readonly prover: PeerAuthenticator;
  readonly clock: Clock;
  readonly log: Logger;
  readonly limits: PeerTransportLimits;
  readonly onDamage: (peer: string, error: Error) => void;
  readonly onDefect: (error: unknown) => void;
}

export interface PeerLinkOptions extends PeerEndpointOptions {
  readonly peer: PeerNode;
  readonly process: string;
  readonly random: Pick<RandomSource, 'next'>;
  readonly ownUrl?: (() => string | undefined) | undefined;
  readonly tlsOptions?: TlsConnectOptionsSource | undefined;
  readonly onMoved?: ((peer: PeerNode) => void) | undefined;
  readonly onState: (state: PeerLinkState) => void;
}

interface PendingRequest {
  readonly stream: PeerStream;
  readonly outgoing: QueuedPeerFrame;
  readonly cancelTimeout: () => void;
  readonly resolve: (bytes: Uint8Array) => void;
  readonly reject: (error: PeerRequestError) => void;
}

const idMax = 0xffff_ffff;
const nobodyListens = 'ECONNREFUSED';

export class PeerLink {
  readonly #options: PeerLinkOptions;
  readonly #pending = new Map<number, PendingRequest>();
  readonly #awaitingDial: ((state: PeerLinkStateAfterDial) => void)[] = [];
  readonly #httpAgent: PeerHttpAgent;
  /** Only a handshake can tell this, so a peer that has never answered gets checksums. */
  #lacksChecksums = false;
  #state: PeerLinkState = { kind: 'down', reason: 'not started', isRefused: false };
  #stream: PeerStream | undefined;
  #address: string | undefined;
  #lastId = 0;
  #failures = 0;
  /** The address that the peer reports. Undefined: it has not reported one. */
  #reportedUrl: string | undefined;
  #loggedReason: string | undefined;
  /** Cancels the dial that is under way, or the timer until the next one. */
  #cancelWait: () => void = () => {};
  #isClosed = false;
  #whenClosed: () => void = () => {};

  constructor(options: PeerLinkOptions) {
    this.#options = options;
    const { onDamage, peer } = options;
    this.#httpAgent = new PeerHttpAgent(
      () => this.#dialOptions(peer.url),
      (error) => onDamage(peer.name, error),
    );
  }

  /** Undefined: the peer runs a release before 0.6.0, and takes only plain HTTP. */
  get httpAgent(): Agent | undefined {
    return this.#lacksChecksums ? undefined : this.#httpAgent;
  }

  get url(): string {
    return this.#options.peer.url;
  }

  /** The IP address at which the last stream has reached the peer. */
  get address(): string | undefined {
    return this.#address;
  }

  get state(): PeerLinkState {
    return this.#state;
  }

  /** The peer has dialled this node, and reported its address. */
  onPeerDialled(at: string | undefined): void {
    this.#reportedUrl = at;
    this.wake();
  }

  /** Calls back when the dial that is under way has ended, or at once. */
  afterDial(callback: (state: PeerLinkStateAfterDial) => void): void {
    if (this.#state.kind === 'connecting') this.#awaitingDial.push(callback);
    else callback(this.#state);
  }

  /** Dials now, unless a dial is under way or the link is up. Called at the start, and when the peer was heard from. */
  wake(): void {
    if (this.#isClosed || this.#state.kind !== 'down') return;
    this.#cancelWait();
    const { peer } = this.#options;
    this.#setState({ kind: 'connecting' });
    const url = choosePeerUrlToDial({ url: peer.url, reportedUrl: this.#reportedUrl, failures: this.#failures });
    this.#cancelWait = dialPeer(this.#dialOptions(url), (outcome) => {
      if (outcome.kind !== 'open') return this.#onDown(outcome);
      this.#onOpen(outcome);
      if (url !== peer.url) this.#options.onMoved?.({ name: peer.name, url });
    });
  }

  send(kind: number, body: PeerMessageBytes, order: PeerFrameDeliveryOrder): PeerSendOutcome {
    const outgoing = this.#offer({ kind, id: 0, body }, order);
    return typeof outgoing === 'string' ? outgoing : 'sent';
  }

  request(kind: number, body: PeerMessageBytes, timeoutMs: number): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const isFull = this.#pending.size >= this.#options.limits.requestsMax;
      const id = this.#nextId();
      const outgoing = isFull ? 'queue_full' : this.#offer({ kind, id, body }, 'any');
      const stream = this.#stream;
      if (typeof outgoing === 'string' || stream === undefined) {
        const failed = typeof outgoing === 'string' ? outgoing : 'link_down';
        reject(new PeerRequestError(failed, 'not_delivered', `${this.#options.peer.name}: ${failed}`));
        return;
      }
      const cancelTimeout = this.#options.clock.after(timeoutMs, () => this.#fail(id, 'timed_out'));
      this.#pending.set(id, { stream, outgoing, cancelTimeout, resolve, reject });
    });
  }

  /** Gives queued frames a moment to leave. Requests without a response fail. */
  close(): Promise<void> {
    if (this.#isClosed) return Promise.resolve();
    this.#isClosed = true;
    this.#cancelWait();
    this.#httpAgent.retire();
    const stream = this.#stream;
    if (stream === undefined) {
      this.#setState({ kind: 'down', reason: 'closed', isRefused: false });
      return Promise.resolve();
    }
    return new Promise((resolve) => {
      this.#whenClosed = resolve;
      stream.end('closed');
    });
  }

  #dialOptions(url: string): PeerDialOptions {
    const { peer, self, process, cluster, prover, clock, limits, tlsOptions, hasBucket } = this.#options;
    const handshake = { from: self, to: peer.name, cluster, process, at: this.#options.ownUrl?.() };
    return { url, handshake, prover, clock, tlsOptions, hasBucket, connectMsMax: limits.connectMsMax };
  }

  #offer(frame: OutgoingPeerFrame, order: PeerFrameDeliveryOrder): QueuedPeerFrame | Exclude<PeerSendOutcome, 'sent'> {
    if (messageByteLength(frame.body) > this.#options.limits.frameBytesMax) return 'too_large';
    if (this.#stream === undefined || this.#state.kind !== 'up' || this.#isClosed) return 'link_down';
    return this.#stream.offer(frame, order) ?? 'queue_full';
  }

  #nextId(): number {
    do this.#lastId = (this.#lastId % idMax) + 1;
    while (this.#pending.has(this.#lastId));
    return this.#lastId;
  }

  #onOpen({ checksums, socket, head, version }: Extract<PeerDialOutcome, { kind: 'open' }>): void {
    const { clock, limits, log, peer, onDamage, onDefect } = this.#options;
    const stream = new PeerStream({
      socket,
      clock,
      limits,
      checksums,
      onDamage: (error) => onDamage(peer.name, error),
      onDefect,
      onFrame: (frame) => this.#onFrame(frame),
      onSteady: () => {
        this.#failures = 0;
      },
      onClosed: (reason) => this.#onStreamClosed(reason),
    });
    this.#stream = stream;
    this.#address = socket.remoteAddress;
    this.#lacksChecksums = checksums === undefined;
    this.#loggedReason = undefined;
    log.info({ peer: peer.name, url: peer.url, checksums: checksums !== undefined }, 'linked to a peer');
    stream.start(head);
    this.#setState({ kind: 'up', sinceMs: clock.now(), ...(version === oldestPeerProtocol && { isOldest: true }) });
  }

  #onStreamClosed(reason: string): void {
    this.#stream = undefined;
    for (const id of [...this.#pending.keys()]) this.#fail(id, 'link_lost');
    this.#onDown({ kind: 'unreachable', reason }, 'at_once');
    this.#whenClosed();
  }

  /** @param again `at_once` after a lost stream: a follower has to know quickly whether its leader is still there */
  #onDown(cause: Exclude<PeerDialOutcome, { kind: 'open' }>, again: 'at_once' | 'later' = 'later'): void {
    const { peer, clock, limits, log, random } = this.#options;
    const { reason } = cause;
    const isRefused = cause.kind === 'refused';
    if (!this.#isClosed) {
      // A reason that repeats is logged once.
      if (reason !== this.#loggedReason)
        log[isRefused ? 'warn' : 'info']({ peer: peer.name, url: peer.url, reason }, 'no link to a peer');
      this.#loggedReason = reason;
      const isFirst = again === 'at_once' && this.#failures === 0;
      const delayMs = isFirst ? 0 : Math.min(limits.retryMsMin * 2 ** this.#failures, limits.retryMsMax);
      this.#failures += 1;
      // Half of the delay is random, so that nodes that lost each other at the same time do not dial at the same time.
      this.#cancelWait = clock.after(delayMs * (0.5 + random.next() / 2), () => this.wake());
    }
    this.#setState({ ...cause, kind: 'down', isRefused, isGone: reason === nobodyListens });
  }

  #onFrame({ kind, id, body }: PeerFrame): void {
    if (kind !== responseFrameKind && kind !== refusedRequestFrameKind && kind !== failedRequestFrameKind)
      throw new MalformedMessageError(`a frame of kind ${kind}, which is no answer`);
    const pending = this.#pending.get(id);
    // This response came too late: its request has failed already.
    if (pending === undefined) return;
    if (kind === responseFrameKind) {
      this.#forget(id, pending);
      pending.resolve(body);
    } else if (kind === refusedRequestFrameKind) {
      this.#fail(id, 'refused', Buffer.from(body).toString());
    } else {
      this.#fail(id, 'failed_there');
    }
  }

  #fail(id: number, kind: PeerRequestFailureKind, detail: string = kind): void {
    const pending = this.#pending.get(id);
    if (pending === undefined) return;
    this.#forget(id, pending);
    const isHere = !pending.outgoing.isHanded;
    if (isHere) pending.stream.withdraw(pending.outgoing);
    const delivery = isHere || kind === 'refused' ? 'not_delivered' : 'unknown';
    pending.reject(new PeerRequestError(kind, delivery, `${this.#options.peer.name}: ${detail}`));
  }

  #forget(id: number, { cancelTimeout }: PendingRequest): void {
    cancelTimeout();
    this.#pending.delete(id);
  }

  #setState(state: PeerLinkState): void {
    this.#state = state;
    this.#options.onState(state);
    if (state.kind !== 'connecting') for (const callback of this.#awaitingDial.splice(0)) callback(state);
  }
}
