/** How a node reaches the other nodes and proves itself to them. */

import { type ProvenRequest, peerProofHeader, peerProofs, provePeer } from '../access/peer-proof.ts';
import { Addresses } from '../cluster/addresses.ts';
import { type NodeIdentity, rememberLearned } from '../cluster/identity.ts';
import { type Asker, askAgain, askForNodes } from '../cluster/peer-questions.ts';
import {
  limits as defaultLimits,
  type NodeSettings,
  nodeUrl,
  OptionsError,
  type Peer,
  peersInTheOpen,
} from '../config/config.ts';
import { isWildcard, schemeOf, shownHost } from '../http/listening.ts';
import { Inbox } from '../peers/inbox.ts';
import { createPeerTransport, noPeers, type PeerTransport } from '../peers/peer-transport.ts';
import { tapHandlers, tapTransport, type Wiretap } from '../peers/wiretap.ts';
import type { ConnectOptionsSource } from '../runtime/certificates.ts';
import type { Log } from '../runtime/log.ts';
import type { Clock, Random } from '../runtime/ports.ts';

/** Room for the method, path and headers of a forwarded request, which `headerBytesMax` limits to much less. */
const forwardedHeadBytesMax = 1_000_000;

export interface Network {
  readonly addresses: Addresses;
  readonly transport: PeerTransport;
  readonly inbox: Inbox;
  readonly wiretap: Wiretap;
  readonly trust: ConnectOptionsSource;
  /** Undefined: this node takes no peers. */
  readonly peerSecret: string | undefined;
  /** Headers that prove this node to another one, for one request. */
  readonly peerHeaders: (request: ProvenRequest) => Record<string, string>;
  /** For each peer, why the two nodes do not speak with each other. This changes with every link. */
  readonly refusals: Map<string, string>;
  /** The refusals whose cause is the peer's release. Such a peer must not copy or forward over HTTP either. */
  readonly tooOldPeers: Map<string, string>;
}

interface Ports {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
}

/** The request by which a node asks another one about the cluster. */
export const clusterQuestion: ProvenRequest = { method: 'GET', target: '/_cluster' };

/** The transport dials nobody until it is started. */
export async function openNetwork(
  settings: NodeSettings,
  identity: NodeIdentity,
  trust: ConnectOptionsSource,
  ports: Ports,
): Promise<Network> {
  const { name, secret: peerSecret = openSecret(settings) } = settings;
  const peerHeaders: Network['peerHeaders'] = (request) =>
    peerSecret === undefined ? {} : { [peerProofHeader]: provePeer(peerSecret, name, request, ports.clock.now()) };
  const addresses = await openAddresses(settings, identity, { clock: ports.clock, peerHeaders, trust });
  const wiretap = { listener: undefined };
  const means = {
    addresses,
    wiretap,
    trust,
    peerSecret,
    peerHeaders,
    inbox: new Inbox(name),
    refusals: new Map(),
    tooOldPeers: new Map(),
  };
  return { ...means, transport: tapTransport(wiretap, createTransport(settings, identity, means, ports)) };
}

export function tellOfOpenPeers(peers: readonly Peer[], log: Log): void {
  const open = peersInTheOpen(peers);
  if (open.length === 0) return;
  log.warn(
    { peers: open.map(({ name }) => name) },
    'messages between this node and these peers leave the machine without TLS: see --tls-cert, or use a network that nobody else reaches',
  );
}

/**
 * Nodes without admins and secret are all on one machine, where everybody is an admin. This text protects nothing, but it lets
 * them recognise each other.
 */
function openSecret({ admins }: NodeSettings): string | undefined {
  return admins.size > 0 ? undefined : 'tercet on loopback';
}

/** A node that joins a cluster asks there for the other nodes. If it gets no answer, it uses the nodes of the last answer. */
async function openAddresses(
  settings: NodeSettings,
  identity: NodeIdentity,
  { peerHeaders, ...asker }: Pick<Network, 'peerHeaders'> & Asker,
): Promise<Addresses> {
  const { name, advertise, join, listen: address, peers } = settings;
  const asked =
    join === undefined ? undefined : await askAgain(() => askForNodes(join, peerHeaders(clusterQuestion), asker));
  if (asked !== undefined && !settings.isInMemory) await rememberLearned(settings, identity, asked);
  const learned = asked ?? identity.learned ?? [];
  if (join !== undefined && learned.length === 0) {
    throw new OptionsError(
      `The node at ${join} (--join) does not show its cluster to this one: give both the same secret.`,
    );
  }
  const isKnown = address.port !== 0 && !isWildcard(address.host);
  const url =
    advertise ?? (isKnown ? `${schemeOf(settings.tls)}://${shownHost(address.host)}:${address.port}` : undefined);
  return new Addresses({ self: name, url, fixed: peers, learned });
}

/**
 * A forwarded request carries its head beside its body. An operator's low limit for requests does not count between nodes: if an
 * entry of the log could not be sent, the group would commit nothing from then on.
 */
function frameBytesMaxOf({ requestBodyBytesMax }: NodeSettings['limits']): number {
  return Math.max(requestBodyBytesMax, defaultLimits.requestBodyBytesMax) + forwardedHeadBytesMax;
}

function createTransport(
  { name, limits }: NodeSettings,
  { clusterUuid: cluster }: NodeIdentity,
  { addresses, inbox, peerSecret: secret, refusals, tooOldPeers, trust, wiretap }: Omit<Network, 'transport'>,
  { clock, log, random }: Ports,
): PeerTransport {
  if (secret === undefined) return noPeers;
  const { check } = peerProofs(secret, clock);
  return createPeerTransport({
    self: name,
    cluster,
    peers: addresses.peers(),
    clock,
    random,
    log,
    trust,
    ownUrl: () => addresses.urlOf(name),
    onMoved: (peer) => {
      const before = addresses.urlOfPeer(peer.name);
      log.warn(
        { peer: peer.name, url: peer.url, before },
        'a peer is at another address now: correct --peers where it is named there',
      );
      addresses.found(peer);
    },
    onStranger: (stranger) => {
      const url = nodeUrl(stranger.url);
      if (url !== undefined) addresses.dialledBy({ name: stranger.name, url });
    },
    prover: { prove: (request) => provePeer(secret, name, request, clock.now()), check },
    onState: (peer, state) => {
      if (state.kind === 'down' && state.isRefused) refusals.set(peer, state.reason.replace(/^\d{3}: /, ''));
      else if (state.kind !== 'connecting') refusals.delete(peer);
      if (state.kind === 'down' && state.isTooOld === true) tooOldPeers.set(peer, state.reason);
      else if (state.kind !== 'connecting') tooOldPeers.delete(peer);
      if (state.kind === 'down' && state.isGone === true) inbox.tellGone(peer);
    },
    onPulseStopped: (peer) => inbox.tellGone(peer),
    limits: { frameBytesMax: frameBytesMaxOf(limits) },
    ...tapHandlers(wiretap, inbox),
    onDefect: (error) => log.error({ err: error }, 'a defect in a message to or from a peer'),
  });
}
