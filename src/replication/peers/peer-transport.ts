/**
 * The transport between the nodes of a cluster: messages, which may be lost, and requests, which get a response. Raft,
 * all replication strategies and monitoring send through it; wiring/peer-network.ts creates it.
 *
 *   const transport = createPeerTransport({ self: 'n1', peers, …, onMessage, onRequest });
 *   server.on('upgrade', transport.accept);
 *   transport.start();
 *   transport.send('n2', 16, bytes);                                       // 'sent', or the reason why not
 *   const response = await transport.request('n2', 17, bytes, { timeoutMs: 1_000 });
 *
 * 1. Messages to one peer arrive in the order in which they were sent, each at most once; a broken stream loses some. One that
 *    is sent as `any` may arrive before long ones that were sent earlier.
 * 2. Requests to one peer go over the same stream, and may arrive before long messages and requests that were sent earlier.
 * 3. The bytes that wait for a peer are limited. Beyond the limit `send` drops the message and reports that.
 * 4. A request that failed as `not_delivered` was not begun by the peer and never will be.
 * 5. Invalid bytes close the stream on which they arrived, and have no other effect.
 * 6. So do bytes that changed on their way, unless the peer runs a release before 0.6.0 (block-checksums.ts).
 *
 * peer-link.ts is the dialling end, peer-acceptor.ts the accepting end, and peer-stream.ts their common part. TLS encrypts the
 * streams to a peer whose address begins with https://. Left out: the membership of groups. A peer here is only a name and an
 * address.
 */

import type { Agent, IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { PeerNode } from '../../core/config/config.ts';
import { peerProofToHeaders } from '../../core/runtime/peer-proof-headers.ts';
import type { RandomSource } from '../../core/runtime/ports.ts';
import type { TlsConnectOptionsSource } from '../../core/runtime/tls-certificates.ts';
import type { ChecksummedSocket } from './checksummed-socket.ts';
import { HeartbeatSender, type HeartbeatTarget } from './heartbeat/heartbeat-sender.ts';
import { PeerAcceptor, type PeerMessageHandler, type PeerRequestHandler } from './peer-acceptor.ts';
import type { PeerMessageBytes } from './peer-frames.ts';
import { peerHandshakeRequestUrlPath } from './peer-handshake.ts';
import { defaultPeerTransportLimits, type PeerTransportLimits } from './peer-limits.ts';
import {
  type PeerEndpointOptions,
  PeerLink,
  type PeerLinkState,
  PeerRequestError,
  type PeerSendOutcome,
} from './peer-link.ts';
import type { PeerFrameDeliveryOrder } from './peer-stream.ts';
import { heartbeatOnlyPeerProtocol } from './peer-versions.ts';

export interface PeerTransportOptions extends Omit<PeerEndpointOptions, 'limits'> {
  readonly peers: readonly PeerNode[];
  readonly random: Pick<RandomSource, 'next' | 'hex'>;
  /** May throw MalformedMessageError, which closes the stream. The bytes are a view of what arrived. */
  readonly onMessage: PeerMessageHandler;
  /** May throw PeerRequestRefusal for a request that it did not begin. Any other error is a defect. */
  readonly onRequest: PeerRequestHandler;
  /** The address at which other nodes reach this one, if it is known. */
  readonly ownUrl?: () => string | undefined;
  /** The authorities whose certificates peers may have. Default: those of the system. */
  readonly tlsOptions?: TlsConnectOptionsSource;
  /** Called when a peer answers at another address than the known one. */
  readonly onMoved?: (peer: PeerNode) => void;
  /** Called when a node that is no peer has proved the secret. Its stream is accepted if the callback adds it as a peer. */
  readonly onUnknownPeer?: (peer: PeerNode) => void;
  readonly onState?: (peer: string, state: PeerLinkState) => void;
  readonly onHeartbeatStopped?: (peer: string) => void;
  readonly limits?: Partial<PeerTransportLimits>;
}

export interface PeerTransport {
  /** False for {@link noopPeerTransport}. */
  readonly takesPeers: boolean;
  /** Starts to dial. Call it once this node listens itself. */
  start(): void;
  /** For the HTTP server: takes over a connection that asks for a stream between nodes. It gets back one that carries HTTP. */
  readonly accept: (request: IncomingMessage, socket: Duplex, head: Uint8Array) => ChecksummedSocket | undefined;
  /** The agent for HTTP requests to a peer, whatever its URL's scheme is. Undefined: the peer takes only plain HTTP. */
  readonly httpAgentOf: (peer: string) => Agent | undefined;
  /** Adds a peer, or changes the address of a known one. */
  addPeer(peer: PeerNode): void;
  removePeer(name: string): Promise<void>;
  /** Returns at once. The bytes must not change afterwards. By default the order of messages is kept. */
  send(peer: string, kind: number, bytes: PeerMessageBytes, order?: PeerFrameDeliveryOrder): PeerSendOutcome;
  /** @throws PeerRequestError, which says whether the peer certainly did not begin it */
  request(
    peer: string,
    kind: number,
    bytes: PeerMessageBytes,
    options: { readonly timeoutMs: number },
  ): Promise<Uint8Array>;
  /** Logs a response that its reader could not decode. */
  reportMalformed(error: Error): void;
  linkState(peer: string): PeerLinkState;
  /** Tells that this node leads a write. A busy leader sends its peers heartbeats from a thread. */
  recordLeaderWrite(): void;
  /** Gives queued frames a moment to leave. Resolves when no socket or timer is left. */
  close(): Promise<void>;
}

/** The transport of a node that has no secret to share: it reaches no peer, and no peer reaches it. */
export const noopPeerTransport: PeerTransport = {
  takesPeers: false,
  start() {},
  accept: (_request, socket) => void socket.destroy(),
  httpAgentOf: () => undefined,
  addPeer() {},
  removePeer: async () => {},
  send: () => 'link_down',
  request: () => Promise.reject(new PeerRequestError('link_down', 'not_delivered', 'This node has no peers.')),
  reportMalformed() {},
  linkState: () => ({ kind: 'down', reason: 'This node has no peers.', isRefused: false }),
  recordLeaderWrite() {},
  close: async () => {},
};

const processBytes = 8;

export function createPeerTransport(options: PeerTransportOptions): PeerTransport {
  const limits = { ...defaultPeerTransportLimits, ...options.limits };
  const links = new Map<string, PeerLink>();
  const process = options.random.hex(processBytes);
  const leaving = new Set<Promise<void>>();
  let isStarted = false;
  let isClosed = false;
  const acceptor = new PeerAcceptor({
    ...options,
    limits,
    isPeer: (name, url) => {
      if (!links.has(name) && url !== undefined) options.onUnknownPeer?.({ name, url });
      return links.has(name);
    },
    onPeerDialled: (peer, at) => links.get(peer)?.onPeerDialled(at),
    afterDial: (peer, callback) => links.get(peer)?.afterDial(callback),
  });
  const heartbeat = new HeartbeatSender({
    ...options,
    dials: () => [...links].filter(([, { state }]) => state.kind === 'up').flatMap(heartbeatTargetOf),
  });
  function heartbeatTargetOf([peer, { address, url }]: readonly [string, PeerLink]): readonly HeartbeatTarget[] {
    if (address === undefined) return [];
    const target = peerHandshakeRequestUrlPath({ from: options.self, to: peer, cluster: options.cluster, process });
    const proof = options.prover.prove({ method: 'GET', target });
    const headers = { Connection: 'Upgrade', Upgrade: heartbeatOnlyPeerProtocol, ...peerProofToHeaders(proof) };
    return [{ peer, url: url + target, address, headers }];
  }
  async function leave(link: PeerLink): Promise<void> {
    const left = link.close();
    leaving.add(left);
    await left;
    leaving.delete(left);
  }
  function addPeer(peer: PeerNode): void {
    const present = links.get(peer.name);
    if (isClosed || present?.url === peer.url) return;
    if (present !== undefined) void leave(present);
    const link: PeerLink = new PeerLink({
      ...options,
      limits,
      peer,
      process,
      onState: (state) => {
        if (links.get(peer.name) === link) options.onState?.(peer.name, state);
      },
    });
    links.set(peer.name, link);
    if (isStarted) link.wake();
  }
  for (const peer of options.peers) addPeer(peer);
  return {
    takesPeers: true,
    start() {
      isStarted = true;
      for (const link of links.values()) link.wake();
    },
    accept: (request, socket, head) => acceptor.accept(request, socket as Socket, head),
    httpAgentOf: (peer) => links.get(peer)?.httpAgent,
    addPeer,
    async removePeer(name) {
      const link = links.get(name);
      links.delete(name);
      acceptor.drop(name);
      if (link !== undefined) await leave(link);
    },
    send: (peer, kind, bytes, order = 'kept') => links.get(peer)?.send(kind, bytes, order) ?? 'link_down',
    request(peer, kind, bytes, { timeoutMs }) {
      const link = links.get(peer);
      if (link !== undefined) return link.request(kind, bytes, timeoutMs);
      return Promise.reject(new PeerRequestError('link_down', 'not_delivered', `${peer} is no peer`));
    },
    reportMalformed: options.onDefect,
    linkState: (peer) => links.get(peer)?.state ?? { kind: 'down', reason: 'no peer', isRefused: false },
    recordLeaderWrite: () => heartbeat.recordLeaderWrite(),
    async close() {
      isClosed = true;
      await Promise.all([acceptor.close(), heartbeat.close(), ...leaving, ...[...links.values()].map(leave)]);
    },
  };
}
