/** Builds the network between nodes for node.ts: the address book, the authenticated transport and the inbox. */

import {
  limits as defaultLimits,
  type NodeSettings,
  normalizeNodeUrl,
  OptionsError,
  type PeerNode,
  unencryptedRemotePeers,
} from '../../core/config/config.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import { peerProofToHeaders } from '../../core/runtime/peer-proof-headers.ts';
import type { Clock, RandomSource } from '../../core/runtime/ports.ts';
import { sleepOnClock } from '../../core/runtime/sleep.ts';
import type { TlsConnectOptionsSource } from '../../core/runtime/tls-certificates.ts';
import { NodeAddressBook } from '../../replication/cluster/address-book.ts';
import { type NodeIdentity, saveLearnedPeerAddresses } from '../../replication/cluster/node-identity.ts';
import {
  fetchClusterNodeUrls,
  type PeerHttpRequestContext,
  retryUntilPeerResponds,
} from '../../replication/cluster/peer-http-requests.ts';
import { PeerInbox } from '../../replication/peers/inbox.ts';
import type { LinkDamageRecorder } from '../../replication/peers/link-damage.ts';
import {
  createPeerTransport,
  noopPeerTransport,
  type PeerTransport,
  type PeerTransportOptions,
} from '../../replication/peers/peer-transport.ts';
import { type PeerWiretap, tapPeerHandlers, tapPeerTransport } from '../../replication/peers/wiretap.ts';
import type { KeyRing } from '../access/key-ring.ts';
import { createPeerAuthProofVerifier, type SignedPeerRequest, signPeerRequest } from '../access/peer-proof.ts';
import { formatUrlHost, isWildcardHost, urlSchemeOf } from '../http/listening.ts';

/** Space for the method, path and headers of a forwarded request, which `headerBytesMax` limits to much less. */
const forwardedHeadBytesMax = 1_000_000;

export interface PeerNetwork {
  readonly addresses: NodeAddressBook;
  readonly transport: PeerTransport;
  readonly inbox: PeerInbox;
  readonly wiretap: PeerWiretap;
  readonly linkDamage: LinkDamageRecorder;
  readonly tlsOptions: TlsConnectOptionsSource;
  /** Empty: this node takes no peers. */
  readonly peerSecrets: KeyRing;
  /** Headers that prove this node to another one, for one request. */
  readonly peerHeaders: (request: SignedPeerRequest) => Record<string, string>;
  /** For each peer, why the two nodes do not speak with each other. This changes with every link. */
  readonly refusals: Map<string, string>;
  /** The refusals whose cause is the peer's release. Such a peer must not copy or forward over HTTP either. */
  readonly tooOldPeers: Map<string, string>;
  /** Each is called when a handshake has shown something of a peer's release. */
  readonly linkListeners: Set<() => void>;
}

/** What the parts of a node get from the world outside, so that a test can replace it. */
export interface ClockRandomAndLogger {
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly log: Logger;
}

type PeerNetworkContext = ClockRandomAndLogger &
  Pick<PeerTransportOptions, 'hasBucket'> &
  Pick<PeerNetwork, 'linkDamage'>;

export const clusterStatusRequest: SignedPeerRequest = { method: 'GET', target: '/_cluster' };
const joinRetryMs = 300;

/** The transport dials nobody until it is started. */
export async function openPeerNetwork(
  settings: NodeSettings,
  identity: NodeIdentity,
  tlsOptions: TlsConnectOptionsSource,
  ports: PeerNetworkContext,
): Promise<PeerNetwork> {
  const { name, oldSecret, secret = loopbackSecret(settings) } = settings;
  const peerSecrets = [oldSecret, secret].filter((each) => each !== undefined);
  const peerHeaders: PeerNetwork['peerHeaders'] = (request) =>
    secret === undefined ? {} : peerProofToHeaders(signPeerRequest(peerSecrets, name, request, ports.clock.now()));
  const { clock, linkDamage } = ports;
  const addresses = await openAddresses(settings, identity, { clock, linkDamage, peerHeaders, tlsOptions });
  const wiretap = { listener: undefined };
  const network = {
    addresses,
    wiretap,
    linkDamage,
    tlsOptions,
    peerSecrets,
    peerHeaders,
    inbox: new PeerInbox(name),
    refusals: new Map(),
    tooOldPeers: new Map(),
    linkListeners: new Set<() => void>(),
  };
  return { ...network, transport: tapPeerTransport(wiretap, createTransport(settings, identity, network, ports)) };
}

export function warnOfUnencryptedPeers(peers: readonly PeerNode[], log: Logger): void {
  const unencrypted = unencryptedRemotePeers(peers);
  if (unencrypted.length === 0) return;
  log.warn(
    { peers: unencrypted.map(({ name }) => name) },
    'messages between this node and these peers leave the machine without TLS: see --tls-cert, or use a network that nobody else reaches',
  );
}

/**
 * Nodes without admins and secret are all on one machine, where everybody is an admin. This text protects nothing, but it lets
 * them recognise each other.
 */
function loopbackSecret({ admins }: NodeSettings): string | undefined {
  return admins.size > 0 ? undefined : 'tercet on loopback';
}

/** A node that joins a cluster asks there for the other nodes. If it gets no answer, it uses the nodes of the last answer. */
async function openAddresses(
  settings: NodeSettings,
  identity: NodeIdentity,
  { peerHeaders, ...requester }: Pick<PeerNetwork, 'peerHeaders'> & PeerHttpRequestContext,
): Promise<NodeAddressBook> {
  const { name, advertise, join, listen: address, peers } = settings;
  // A node that has just started refuses a peer whose clock is behind, until that clock has passed the start.
  const pause = identity.learned?.length ? undefined : () => sleepOnClock(requester.clock, joinRetryMs);
  const fetched =
    join === undefined
      ? undefined
      : await retryUntilPeerResponds(
          () => fetchClusterNodeUrls(join, peerHeaders(clusterStatusRequest), requester),
          pause,
        );
  if (fetched !== undefined && !settings.isInMemory) await saveLearnedPeerAddresses(settings, identity, fetched);
  const learned = fetched ?? identity.learned ?? [];
  if (join !== undefined && learned.length === 0) {
    throw new OptionsError(
      `The node at ${join} (--join) does not show its cluster to this one: give both the same secret, or try again if that node has just started.`,
    );
  }
  const isKnown = address.port !== 0 && !isWildcardHost(address.host);
  const url =
    advertise ??
    (isKnown ? `${urlSchemeOf(settings.tls)}://${formatUrlHost(address.host)}:${address.port}` : undefined);
  return new NodeAddressBook({ self: name, url, fixed: peers, learned });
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
  network: Omit<PeerNetwork, 'transport'>,
  { clock, hasBucket, linkDamage, log, random }: PeerNetworkContext,
): PeerTransport {
  const { addresses, inbox, linkListeners, peerSecrets, refusals, tooOldPeers, tlsOptions, wiretap } = network;
  if (peerSecrets.length === 0) return noopPeerTransport;
  const { check } = createPeerAuthProofVerifier(peerSecrets, clock);
  return createPeerTransport({
    self: name,
    cluster,
    peers: addresses.peers(),
    clock,
    random,
    log,
    tlsOptions,
    hasBucket,
    ownUrl: () => addresses.urlOf(name),
    onMoved: (peer) => {
      const before = addresses.urlOfPeer(peer.name);
      log.warn(
        { peer: peer.name, url: peer.url, before },
        'a peer is at another address now: correct --peers where it is named there',
      );
      addresses.recordMovedPeer(peer);
    },
    onUnknownPeer: (unknownPeer) => {
      const url = normalizeNodeUrl(unknownPeer.url);
      if (url !== undefined) addresses.recordInboundPeer({ name: unknownPeer.name, url });
    },
    prover: { prove: (request) => signPeerRequest(peerSecrets, name, request, clock.now()), check },
    onState: (peer, state) => {
      if (state.kind === 'down' && state.isRefused) refusals.set(peer, state.reason.replace(/^\d{3}: /, ''));
      else if (state.kind !== 'connecting') refusals.delete(peer);
      if (state.kind === 'down' && state.isTooOld === true) tooOldPeers.set(peer, state.reason);
      else if (state.kind !== 'connecting') tooOldPeers.delete(peer);
      if (state.kind === 'down' && state.isGone === true) inbox.notifyPeerGone(peer);
      if (state.kind === 'up' || tooOldPeers.has(peer)) for (const listener of linkListeners) listener();
    },
    onHeartbeatStopped: (peer) => inbox.notifyPeerGone(peer),
    limits: { frameBytesMax: frameBytesMaxOf(limits) },
    ...tapPeerHandlers(wiretap, inbox),
    onDamage: linkDamage.record,
    onDefect: (error) => log.error({ err: error }, 'a defect in a message to or from a peer'),
  });
}
