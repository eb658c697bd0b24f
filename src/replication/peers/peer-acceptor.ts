/**
 * The server side of the transport between nodes: accepts the streams that peers dial, passes their messages to
 * handlers, and sends the responses. peer-transport.ts gives it the upgraded HTTP connections.
 *
 * A peer has one stream. A second one that it dials replaces the first, which the peer must have lost, so messages of an old
 * stream never arrive after those of a new one. Another process with the same name is refused as long as the first one is
 * heard.
 */

import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { TercetError } from '../../core/errors/errors.ts';
import { peerProofFromHeaders } from '../../core/runtime/peer-proof-headers.ts';
import { type BlockChecksums, createBlockChecksums } from './block-checksums.ts';
import { ChecksummedSocket } from './checksummed-socket.ts';
import { monitorPeerHeartbeat } from './heartbeat/heartbeat-monitor.ts';
import {
  applicationFrameKindMax,
  failedRequestFrameKind,
  MalformedMessageError,
  type PeerFrame,
  refusedRequestFrameKind,
  responseFrameKind,
} from './peer-frames.ts';
import {
  buildHandshakeRefusal,
  connectionIdOfProof,
  decidePeerHandshake,
  formatHandshakeAcceptance,
  formatHandshakeRefusal,
  handshakeResponseToSign,
  type PeerHandshakeAcceptance,
  type PeerHandshakeContext,
  type PeerHandshakeRefusal,
} from './peer-handshake.ts';
import type { PeerEndpointOptions, PeerLinkStateAfterDial } from './peer-link.ts';
import { PeerStream } from './peer-stream.ts';
import { heartbeatOnlyPeerProtocol, httpPeerProtocol, oldestPeerProtocol } from './peer-versions.ts';

/** Thrown by a handler that did not begin the request. The peer then knows that the request had no effect. */
export class PeerRequestRefusal extends Error {
  override readonly name = 'PeerRequestRefusal';
}

/** Turns an operating error into a refusal, for a request that a peer may repeat without harm. Any other error stays a defect. */
export function toPeerRequestRefusal(cause: unknown): unknown {
  return cause instanceof TercetError ? new PeerRequestRefusal(cause.reason, { cause }) : cause;
}

export type PeerMessageHandler = (from: string, kind: number, bytes: Uint8Array) => void;
/** `isOldest`: the peer speaks the oldest version; see peer-versions.ts. */
export type PeerRequestHandler = (
  from: string,
  kind: number,
  bytes: Uint8Array,
  isOldest?: boolean,
) => Uint8Array | Promise<Uint8Array>;

export interface PeerAcceptorOptions extends PeerEndpointOptions {
  readonly isPeer: PeerHandshakeContext['isPeer'];
  readonly onMessage: PeerMessageHandler;
  readonly onRequest: PeerRequestHandler;
  /** Called when the peer has just asked for a stream. */
  readonly onPeerDialled: (peer: string, at: string | undefined) => void;
  /** Calls back with the state of this node's own link to the peer, when no dial is under way. */
  readonly afterDial: (peer: string, callback: (state: PeerLinkStateAfterDial) => void) => void;
  /** Called when the heartbeats of a peer have stopped: its machine is probably gone. */
  readonly onHeartbeatStopped?: (peer: string) => void;
}

interface AcceptedStream {
  readonly peer: string;
  readonly process: string;
  readonly isOldest: boolean;
  readonly address: string;
  readonly stream: PeerStream;
  readonly closed: Promise<void>;
  requests: number;
  requestBytes: number;
}

export class PeerAcceptor {
  readonly #options: PeerAcceptorOptions;
  readonly #accepted = new Map<string, AcceptedStream>();
  readonly #heartbeatSockets = new Map<string, Socket>();
  #loggedRefusal = '';
  #isClosed = false;

  constructor(options: PeerAcceptorOptions) {
    this.#options = options;
  }

  /** Returns the connection, if the peer wants to send HTTP requests on it. */
  accept(request: IncomingMessage, socket: Socket, head: Uint8Array): ChecksummedSocket | undefined {
    if (this.#isClosed) {
      socket.destroy();
      return undefined;
    }
    const { method = '', url: target = '', headers } = request;
    const decision = decidePeerHandshake(
      { method, target, upgrade: headers.upgrade, proof: peerProofFromHeaders(headers) },
      { ...this.#options, findNameClash: (name, process) => this.#findNameClash(name, process) },
    );
    if (decision.kind === 'refused') this.#refuse(socket, decision);
    else if (decision.version === httpPeerProtocol) return this.#acceptHttp(decision, socket, head);
    else if (decision.version === heartbeatOnlyPeerProtocol) this.#monitorHeartbeat(decision, socket);
    else if (decision.version === oldestPeerProtocol) this.#acceptUnlessTooOld(decision, socket, head);
    else {
      this.#acceptStream(decision, socket, head);
      this.#options.onPeerDialled(decision.peer, decision.at);
    }
    return undefined;
  }

  drop(peer: string): void {
    this.#accepted.get(peer)?.stream.end('no peer any more');
    this.#heartbeatSockets.get(peer)?.destroy();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const socket of this.#heartbeatSockets.values()) socket.destroy();
    const all = [...this.#accepted.values()];
    for (const { stream } of all) stream.end('closed');
    await Promise.all(all.map(({ closed }) => closed));
  }

  #findNameClash(name: string, process: string): string | undefined {
    const present = this.#accepted.get(name);
    if (present === undefined) return undefined;
    return present.process === process || present.stream.isSilent ? undefined : present.address;
  }

  #refuse(socket: Socket, decision: PeerHandshakeRefusal): void {
    const { clock, limits, log } = this.#options;
    const line = `${socket.remoteAddress} ${decision.reason}`;
    // Repeated refusals are logged once. Only the last one is remembered, so many different callers use no memory.
    if (line !== this.#loggedRefusal)
      log.warn({ address: socket.remoteAddress, reason: decision.reason }, 'refused a peer');
    this.#loggedRefusal = line;
    socket.on('error', () => socket.destroy());
    socket.resume();
    const cancel = clock.after(limits.closeMsMax, () => socket.destroy());
    socket.on('close', cancel);
    socket.end(formatHandshakeRefusal(decision));
  }

  /** The handshake request does not show the peer's release. This node's own dial does: see peer-versions.ts. */
  #acceptUnlessTooOld(decision: PeerHandshakeAcceptance, socket: Socket, head: Uint8Array): void {
    const { afterDial, onPeerDialled, self } = this.#options;
    const { at, peer } = decision;
    socket.on('error', () => socket.destroy());
    onPeerDialled(peer, at);
    afterDial(peer, (link) => {
      if (this.#isClosed) socket.destroy();
      else if (link.kind === 'up') this.#acceptStream(decision, socket, head);
      else if (link.isTooOld === true) this.#refuse(socket, buildHandshakeRefusal(426, 'wrong_version', link.reason));
      else {
        const reason = `${self} has to reach ${peer} to learn its release, and cannot: ${link.reason}`;
        this.#refuse(socket, buildHandshakeRefusal(503, 'service_unavailable', reason));
      }
    });
  }

  #confirm({ hasChecksums, proof, version }: PeerHandshakeAcceptance, socket: Socket): void {
    const ownProof = this.#options.prover.prove(handshakeResponseToSign(proof, hasChecksums));
    socket.write(formatHandshakeAcceptance(version, ownProof));
  }

  #acceptHttp(decision: PeerHandshakeAcceptance, socket: Socket, head: Uint8Array): ChecksummedSocket {
    this.#confirm(decision, socket);
    const onDamage = (error: Error) => this.#options.onDamage(decision.peer, error);
    return new ChecksummedSocket({ socket, head, checksums: checksumsOf(decision), onDamage });
  }

  #monitorHeartbeat(decision: PeerHandshakeAcceptance, socket: Socket): void {
    const { clock, log, onHeartbeatStopped } = this.#options;
    const { peer } = decision;
    const end = () => socket.destroy();
    const stop = monitorPeerHeartbeat({
      clock,
      bytesReceived: () => socket.bytesRead + (this.#accepted.get(peer)?.stream.bytesRead ?? 0),
      onStopped: () => {
        log.info({ peer }, 'the heartbeat of a peer has stopped');
        onHeartbeatStopped?.(peer);
      },
      onLost: end,
    });
    this.#heartbeatSockets.get(peer)?.destroy();
    this.#heartbeatSockets.set(peer, socket);
    socket.on('error', end).on('end', end).on('close', stop).setTimeout(0).resume();
    this.#confirm(decision, socket);
  }

  #acceptStream(decision: PeerHandshakeAcceptance, socket: Socket, head: Uint8Array): void {
    const { hasChecksums, peer, process, version } = decision;
    const { clock, limits, onDamage, onDefect } = this.#options;
    this.#accepted.get(peer)?.stream.destroy('replaced by a newer stream');
    this.#confirm(decision, socket);
    let resolve = () => {};
    const closed = new Promise<void>((done) => {
      resolve = done;
    });
    const stream = new PeerStream({
      socket,
      clock,
      limits,
      checksums: hasChecksums ? checksumsOf(decision) : undefined,
      onDamage: (error) => onDamage(peer, error),
      onDefect,
      onFrame: (frame) => this.#onFrame(accepted, frame),
      onClosed: (reason) => {
        if (this.#accepted.get(peer) === accepted) this.#accepted.delete(peer);
        this.#options.log.info({ peer, reason }, 'the stream of a peer ended');
        resolve();
      },
    });
    const address = socket.remoteAddress ?? 'an address that is not known';
    const isOldest = version === oldestPeerProtocol;
    const accepted: AcceptedStream = { peer, process, isOldest, address, stream, closed, requests: 0, requestBytes: 0 };
    this.#accepted.set(peer, accepted);
    stream.start(head);
  }

  #onFrame(accepted: AcceptedStream, { kind, id, body }: PeerFrame): void {
    if (kind === 0 || kind > applicationFrameKindMax)
      throw new MalformedMessageError(`an unexpected frame of kind ${kind}`);
    if (id === 0) this.#options.onMessage(accepted.peer, kind, body);
    else this.#serve(accepted, { kind, id, body });
  }

  #serve(accepted: AcceptedStream, { kind, id, body }: PeerFrame): void {
    const { limits, onRequest } = this.#options;
    const { isOldest, peer, stream } = accepted;
    const held = accepted.requestBytes + stream.queuedBytes;
    const isFull = accepted.requests >= limits.requestsMax || (held > 0 && held + body.length > limits.servingBytesMax);
    if (isFull) {
      this.#respondWithRefusal(stream, id, 'it has too much to do for this peer already');
      return;
    }
    accepted.requests += 1;
    accepted.requestBytes += body.length;
    new Promise<Uint8Array>((resolve) => resolve(onRequest(peer, kind, body, isOldest)))
      .finally(() => {
        accepted.requests -= 1;
        accepted.requestBytes -= body.length;
      })
      .then(
        (response) => this.#respond(stream, id, response),
        (error: unknown) => this.#respondWithError(stream, id, error),
      );
  }

  #respond(stream: PeerStream, id: number, body: Uint8Array): void {
    if (body.length <= this.#options.limits.frameBytesMax) stream.push({ kind: responseFrameKind, id, body }, 'any');
    else this.#respondWithError(stream, id, new Error(`an answer of ${body.length} bytes to a peer is too large`));
  }

  #respondWithError(stream: PeerStream, id: number, error: unknown): void {
    if (error instanceof PeerRequestRefusal) {
      // The sender may take a refusal for silence, so a malformed request would go unnoticed.
      if (error.cause instanceof MalformedMessageError) this.#options.onDefect(error);
      this.#respondWithRefusal(stream, id, error.message);
      return;
    }
    this.#options.onDefect(error);
    stream.push({ kind: failedRequestFrameKind, id, body: new Uint8Array(0) }, 'any');
  }

  #respondWithRefusal(stream: PeerStream, id: number, reason: string): void {
    if (stream.offer({ kind: refusedRequestFrameKind, id, body: Buffer.from(reason) }, 'any') === undefined)
      stream.destroy('the peer does not read its answers');
  }
}

function checksumsOf({ proof }: PeerHandshakeAcceptance): BlockChecksums {
  return createBlockChecksums(connectionIdOfProof(proof), 'accepting');
}
