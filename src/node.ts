/**
 * A node of Tercet, wired together: the only place that names real implementations.
 *
 *   import { openNode } from 'tercet';
 *
 *   const node = await openNode({ dataDirectory: 'data' });
 *   console.log(node.url); // http://127.0.0.1:5984
 *   await node.close();
 *
 * A node opens from the disk outwards (store, databases, access, replications, HTTP, links to peers), and closes the other way
 * round. So every part that can be reached has the parts that it needs.
 */

import { createHmac } from 'node:crypto';
import { join } from 'node:path';
import { createAccess } from './access/access.ts';
import { onBehalfOfHeader, parseOnBehalfOf } from './access/on-behalf-of.ts';
import { type ProvenRequest, peerProofHeader, peerProofs, provePeer } from './access/peer-proof.ts';
import { WrittenSettings } from './access/written-settings.ts';
import { Addresses } from './cluster/addresses.ts';
import { Cluster } from './cluster/cluster.ts';
import { NodeDepartures } from './cluster/departures.ts';
import {
  type NodeIdentity,
  openIdentity,
  rememberLearned,
  rememberPlace,
  rememberSeparated,
} from './cluster/identity.ts';
import { openCluster } from './cluster/open-cluster.ts';
import {
  askAgain,
  askForLeader,
  askForMembership,
  askForNodes,
  askPeerUuid,
} from './cluster/peer-questions.ts';
import { separate } from './cluster/separating.ts';
import { Pages } from './collaborate/pages.ts';
import {
  limits as defaultLimits,
  type NodeOptions,
  type NodeSettings,
  OptionsError,
  type Peer,
  peersInTheOpen,
  resolveOptions,
} from './config.ts';
import { type Databases, openDatabases } from './database/databases.ts';
import { DocumentRepair } from './database/document-repair.ts';
import type { DocumentRevision } from './database/model.ts';
import { failure } from './errors.ts';
import { NodeFunctions } from './functions/node-functions.ts';
import { type App, createApp } from './http/app.ts';
import { definitionsInUse } from './http/endpoints/views.ts';
import { corsSettings } from './http/exchange/cors.ts';
import { writtenCorsSettings } from './http/exchange/written-cors.ts';
import { isWildcard, listen, schemeOf, shownHost } from './http/listening.ts';
import { NodeIndexes } from './indexes/indexes.ts';
import { placementOf } from './leaderless/core/placement.ts';
import { nowhere, openReplicas } from './leaderless/open-replicas.ts';
import { OwnersUpkeep } from './leaderless/owners-upkeep.ts';
import { Replicas } from './leaderless/replicas.ts';
import { diskOf, nameOf, nodeIdOf } from './log/group/node-id.ts';
import { groupTickMs } from './log/group/settings.ts';
import type { ForwardedEditsContext } from './log/writes/forwarded-edits.ts';
import { type LedContext, type LedDatabases, ledDatabases } from './multi-leader/ends.ts';
import { MultiLeader } from './multi-leader/multi-leader.ts';
import { pulledFrom, startPeerLinks } from './multi-leader/peer-links.ts';
import { MovingIn } from './multi-leader/regions/moving-in.ts';
import { Region } from './multi-leader/regions/region.ts';
import { createReplications, type NodeReplications } from './multi-leader/replications.ts';
import { PeersOfClients } from './multi-leader/roaming-clients.ts';
import { SecondLooks } from './multi-leader/second-look.ts';
import { PeerRefusal } from './peers/peer-acceptor.ts';
import { createPeerTransport, type PeerTransport } from './peers/peer-transport.ts';
import type { NodeId } from './replication/strategy.ts';
import { Certificates, type Trust } from './runtime/certificates.ts';
import { digest128 } from './runtime/digest.ts';
import type { Log } from './runtime/log.ts';
import { createLog } from './runtime/pino-log.ts';
import { systemClock } from './runtime/system-clock.ts';
import { systemRandom } from './runtime/system-random.ts';
import type { Access, RoamingClients } from './services/services.ts';
import type { Strategies } from './services/strategy.ts';
import { SingleLeader } from './single-leader/single-leader.ts';
import { diskRoom } from './store/disk-room.ts';
import { type Damage, type LevelStore, openLevelStore } from './store/level-store.ts';
import type { Store } from './store/store.ts';
import { checkNodeVersion, version } from './version.ts';

// biome-ignore lint/performance/noBarrelFile: this is the entry of the package, which must name what callers need.
export { type LogLevel, type NodeOptions, OptionsError } from './config.ts';
export type { Database } from './database/database.ts';
export type { Databases } from './database/databases.ts';
export { DataDirectoryError } from './store/data-directory.ts';

/** Room for the method, path and headers of a forwarded request, which `headerBytesMax` limits to much less. */
const forwardedHeadBytesMax = 1_000_000;

/** A running node. */
export interface TercetNode {
  readonly name: string;
  /**
   * Where the node listens, without a slash at the end. If the options ask for port 0, this has the port that the system chose.
   */
  readonly url: string;
  /** Its databases, for a program that embeds the node. */
  readonly databases: Databases;
  /**
   * Hands leadership over, answers requests that still come, and tells clients that their connections close; then closes the
   * store. Another call does nothing more.
   */
  close(): Promise<void>;
  /**
   * Reads the files of `tlsCert`, `tlsKey` and `tlsCa` again at once; without this call the node looks at them every ten seconds.
   * The log names files that the node cannot use, and the node goes on with the last good ones.
   */
  renewCertificates(): Promise<void>;
}

/**
 * Opens the data directory, making it when absent, and listens.
 * @throws OptionsError when the options do not fit together or the port is taken; the message says what to do
 * @throws DataDirectoryError when the directory is in use, unreadable, damaged or of a newer version
 */
export async function openNode(options: NodeOptions): Promise<TercetNode> {
  checkNodeVersion(process.versions.node);
  const settings = resolveOptions(options);
  const log = createLog(settings.logLevel, settings.name);
  const closers: (() => Promise<void>)[] = [];
  let closing: Promise<void> | undefined;
  const close = () => {
    closing ??= closeAll(closers);
    return closing;
  };
  try {
    return await assemble(settings, log, closers, close);
  } catch (error) {
    await close();
    throw error;
  }
}

/** Closes the parts in the opposite order of their opening. A part that fails does not keep the others open. */
async function closeAll(closers: readonly (() => Promise<void>)[]): Promise<void> {
  const failures: unknown[] = [];
  for (const close of [...closers].reverse()) await close().catch((error: unknown) => failures.push(error));
  if (failures.length > 0) throw new AggregateError(failures, 'The node did not close cleanly.');
}

async function assemble(
  settings: NodeSettings,
  log: Log,
  closers: (() => Promise<void>)[],
  close: () => Promise<void>,
): Promise<TercetNode> {
  const { name, dataDirectory } = settings;
  const certificates = await Certificates.open(settings.tls, { clock: systemClock, log });
  closers.push(async () => certificates.close());
  const { trust } = certificates;
  const store = await openLevelStore(dataDirectory, {
    createdBy: version,
    onDamage: (damage) => logDamage(log, damage),
    report: (what) => log.warn({ data: dataDirectory }, what),
  });
  closers.push(() => store.close());
  const identity = await openIdentity({
    settings,
    directoryUuid: store.identity,
    askPeer: (url) => askPeerUuid(url, trust),
  });
  const { clusterUuid } = identity;
  if (identity.mustSeparate === true) await separateHere(settings, { store, identity, log });
  const peerSecret = settings.secret ?? openSecret(settings);
  const addresses = await openAddresses(settings, identity, { secret: peerSecret, trust });
  const refusals = new Map<string, string>();
  const transport = openTransport(settings, {
    secret: peerSecret,
    cluster: clusterUuid,
    addresses,
    log,
    refusals,
    trust,
    serve: (from, kind, bytes) =>
      opened.serve(from, kind, bytes) ??
      served.serve(from, kind, bytes) ??
      roamingClients?.serve(kind, bytes) ??
      region.serve(from, kind, bytes) ??
      departures.serve(kind, bytes) ??
      collaboration.serve(from, kind, bytes),
    receive: (from, kind, bytes) => served.receive(from, kind) || opened.receive(from, kind, bytes),
    gone: (peer) => {
      opened.peerGone(peer);
      region.peerGone(peer);
    },
  });
  const cluster = createCluster(settings, { addresses, transport, secret: peerSecret, trust });
  const region = new Region({
    name: settings.region,
    topology: settings.topology,
    clusterUuid,
    self: name,
    store,
    addresses,
    transport,
    followerWrites: settings.followerWrites,
    changeSettings: (database, change) => cluster.changeSettings(database, change),
    requireWriter: writerCheck(() => access),
    removal: () => cluster.removal(),
    members: () => cluster.status().members,
    clock: systemClock,
    random: systemRandom,
    log,
  });
  const singleLeader = createSingleLeader(cluster, () => access);
  const peers = () => addresses.peers().map((peer) => peer.name);
  const replicas = createReplicas(nodeIdOf(name, store.identity), { addresses, cluster });
  const multiLeader = new MultiLeader({
    routeWrites: (...routed) => region.routeWrites(...routed) ?? cluster.routeWrites(...routed),
    peers: () => addresses.peers(),
    isInTouch: (peer) => transport?.linkState(peer).kind === 'up',
    createEnds: (request) => replications.createEnds(request),
    copyAll: async () => [...(await departures.catchUp()), ...(await region.catchUp())],
  });
  const strategies: Strategies = {
    'single-leader': singleLeader,
    'multi-leader': multiLeader,
    leaderless: replicas,
  };
  const functions = new NodeFunctions();
  const databases = await openNodeDatabases(store, name, { functions, strategies, log });
  closers.push(() => functions.close());
  closers.push(() => databases.close());
  const written = new WrittenSettings({
    users: () => (databases.has('_users') ? databases.get('_users') : undefined),
    clock: systemClock,
  });
  const access = await createNodeAccess(settings, { cluster, databases, identity, log, peerSecret, written });
  let ownUrl: string | undefined;
  const onDefect = (error: unknown) => log.error({ err: error }, 'a defect in replication');
  const replications = createReplications({
    databases,
    functions,
    digest: digest128,
    clock: systemClock,
    random: systemRandom,
    onDefect,
    nodeName: name,
    clusterUuid,
    trust,
    onRefused: (passedOver) => log.warn(passedOver, 'a replication passes over a document'),
    peerHeaders: (request) => proofHeaders(peerSecret, name, request),
    // A node without peers leads all its databases.
    led: led(cluster, databases, () => (addresses.peers().length > 0 ? ownUrl : undefined)),
  });
  closers.push(() => replications.close());
  // HTTP closes after the parts that follow here: it would wait for the streams of peers, and a leader still gets requests while
  // it hands over.
  const closersBefore = closers.length;
  if (transport !== undefined) closers.push(() => transport.close());
  const common = { store, databases, log, clock: systemClock, random: systemRandom, self: name };
  const opened = await openCluster(cluster, {
    ...common,
    transport,
    addresses,
    diskUuid: store.identity,
    ...groupRules(settings, peers),
    askMembership: (at) => askForMembership(at, clusterProof(peerSecret, name), trust),
    openContent: singleLeader.openContent,
    region: () => region.id(),
  });
  closers.push(() => opened.close());
  await region.open({ ...opened, databases });
  closers.push(() => region.close());
  const roamingClients =
    transport &&
    new PeersOfClients({
      databases,
      transport,
      strategies,
      peers: () => addresses.peers(),
    });
  const served = await openReplicas(replicas, {
    ...common,
    onDefect,
    peers,
    transport: transport ?? nowhere,
    onCaughtUp: (...told) => void roamingClients?.tellCaughtUp(...told).catch(onDefect),
  });
  closers.push(() => served.close());
  const secondLooks = new SecondLooks(replications.scheduler);
  const departures = new NodeDepartures({
    self: name,
    clock: systemClock,
    databases,
    leaderless: replicas,
    transport: transport ?? nowhere,
    members: () => cluster.status().members,
    applied: () => cluster.status().applied,
    region: () => region.ofNode(),
    copiedFrom: (peer) => pulledFrom(replications.scheduler, region.sourceOf(peer)),
    wantLink: (peer) => region.wantLink(peer),
    lookAgain: (peer, database) => secondLooks.look(region.sourceOf(peer), database),
  });
  const indexes = new NodeIndexes({
    directory: join(settings.dataDirectory, 'indexes'),
    databases,
    clock: systemClock,
    onDefect,
    usedIn: definitionsInUse,
  });
  closers.push(() => indexes.close());
  const owners = new OwnersUpkeep({
    cluster,
    databases,
    leaderless: replicas,
    clock: systemClock,
    log,
    onDefect,
    isHeard: () => departures.isHeard(),
  });
  closers.push(() => owners.close());
  owners.start();
  const repair = repairDocuments({
    store,
    databases,
    log,
    onDefect,
    addresses,
    strategies,
    transport,
    roamingClients,
  });
  closers.push(() => repair.stop());
  const collaboration = new Pages({
    node: name,
    databases,
    clock: systemClock,
    digest: digest128,
    log,
    documentBytesMax: settings.limits.documentBytesMax,
    peers,
    leader: (database) =>
      (databases.replication(database).region === undefined ? cluster.status() : region.standing()).leader,
    request: (...asked) => (transport ?? nowhere).request(...asked),
    onDefect: (error) => log.error({ err: error }, 'a defect in live editing'),
  });
  const parts = {
    certificates,
    store,
    databases,
    access,
    replications,
    log,
    transport,
    cluster,
    addresses,
    replicas,
    functions,
    refusals,
    roamingClients,
    strategies,
    written,
    departures,
    owners,
    indexes,
    collaboration,
    region,
  };
  const app = createNodeApp(settings, clusterUuid, parts);
  const url = await listen(app, settings);
  followPlace(settings, addresses, onDefect);
  // A certificate is for the name by which others know the node, which may differ from the address where it listens.
  ownUrl = settings.tls.cert === undefined ? url : (settings.advertise ?? url);
  closers.splice(closersBefore, 0, () => app.close());
  if (!isWildcard(settings.listen.host)) addresses.listensAt(url);
  transport?.start();
  repair.start();
  const links = linkToPeers(parts, onDefect);
  closers.push(() => links.close());
  region.start();
  const movingIn = new MovingIn({
    databases,
    scheduler: replications.scheduler,
    clock: systemClock,
    log,
    onDefect,
  });
  movingIn.start();
  closers.push(async () => movingIn.stop());
  // All requests are answered to their end: the node still has all its parts here, and then follows another leader.
  closers.push(() => app.leave(() => Promise.all([opened.handOver(), region.handOver()]).then(nothing)));
  // Pages are stored while there is still a leader, and their editors go to other nodes.
  closers.push(() => collaboration.close());
  tellOfOpenPeers(addresses.peers(), log);
  log.info({ url, data: dataDirectory, peers: addresses.peers().map((peer) => peer.name) }, 'listening');
  return { name, url, databases, close, renewCertificates: () => certificates.renew() };
}

function tellOfOpenPeers(peers: readonly Peer[], log: Log): void {
  const open = peersInTheOpen(peers);
  if (open.length === 0) return;
  log.warn(
    { peers: open.map(({ name }) => name) },
    'messages between this node and these peers leave the machine without TLS: see --tls-cert, or use a network that nobody else reaches',
  );
}

function repairDocuments({
  onDefect,
  ...parts
}: Pick<
  Parts,
  'addresses' | 'databases' | 'log' | 'roamingClients' | 'store' | 'strategies' | 'transport'
> & {
  readonly onDefect: (error: unknown) => void;
}): DocumentRepair {
  const { addresses, databases, log, store, strategies, transport } = parts;
  return new DocumentRepair({
    databases,
    store,
    clock: systemClock,
    log,
    onDefect,
    // The replicas of a region are equal, so a damaged one comes whole from another node.
    copiesFor: ({ region, strategy }) => (region === undefined ? strategies[strategy].copies : undefined),
    catchUpLocal: async (database, id) => {
      await parts.roamingClients?.catchUp(database, id);
      const names = addresses.peers().map(({ name }) => name);
      return names.filter((peer) => transport?.linkState(peer).kind !== 'up');
    },
  });
}

function logDamage(log: Log, damage: Damage): void {
  if (damage.kind === 'mended') {
    log.warn(damage, 'the disk had changed bytes; the node restored them from their checksums');
  } else log.error({ what: damage.what }, 'the disk changed data, which is lost on this node');
}

/** A node that joins a cluster founds no group, and has learned from that cluster which nodes there are. */
function groupRules(
  { join, leaderChoice, readLease, peers }: NodeSettings,
  learned: () => readonly string[],
) {
  const named = join === undefined ? peers.map((peer) => peer.name) : learned();
  return { leaderChoice, readLease, mayFound: join === undefined, peers: named };
}

/** Notes where the data directory is, as soon as there are peers: a copy of it is dangerous only to them. */
function followPlace(
  { dataDirectory }: NodeSettings,
  addresses: Addresses,
  onDefect: (error: unknown) => void,
) {
  const note = () => {
    if (addresses.peers().length === 0) return;
    stop();
    rememberPlace(dataDirectory).catch(onDefect);
  };
  const stop = addresses.onChange(note);
  note();
}

async function separateHere(
  settings: NodeSettings,
  {
    identity,
    log,
    store,
  }: { readonly identity: NodeIdentity; readonly log: Log; readonly store: LevelStore },
): Promise<void> {
  const { name } = settings;
  await separate({
    store,
    diskUuid: store.identity,
    name,
    clock: systemClock,
    random: systemRandom,
    log,
    contentOf: (cluster) =>
      new SingleLeader({
        cluster,
        clock: systemClock,
        requireWriter: () => {
          throw failure('forbidden');
        },
      }),
    openDatabases: (routeWrites) =>
      openDatabases({
        store,
        node: name,
        digest: digest128,
        clock: systemClock,
        random: systemRandom,
        routeWrites,
        onBackgroundFailure: (work, cause) => log.error({ err: cause }, `${work} failed`),
      }),
  });
  await rememberSeparated(settings, identity);
  log.info({ cluster: identity.clusterUuid }, 'the copied data directory is a cluster of its own now');
}

/** Links this node to its peers, also to those that come later. */
function linkToPeers(
  { addresses, databases, region, replications }: Parts,
  onDefect: (error: unknown) => void,
) {
  const links = startPeerLinks({ databases, scheduler: replications.scheduler, onDefect });
  let followed = '';
  const follow = (): void => {
    const { into, peers } = region.sources();
    const wanted = JSON.stringify([into, peers]);
    if (wanted === followed) return;
    followed = wanted;
    links.follow(peers, into).catch(onDefect);
  };
  follow();
  addresses.onChange(follow);
  region.onChange(follow);
  return links;
}

function led(cluster: Cluster, databases: Databases, ownUrl: () => string | undefined): LedDatabases {
  const create: LedContext['create'] = (name, replication) => cluster.createDatabase(name, replication);
  return ledDatabases({ databases, ownUrl, create });
}

async function openNodeDatabases(
  store: Store,
  node: string,
  { functions, log, strategies }: Pick<Parts, 'functions' | 'log' | 'strategies'>,
): Promise<Databases> {
  const databases = await openDatabases({
    store,
    node,
    digest: digest128,
    clock: systemClock,
    random: systemRandom,
    judge: functions.judge,
    routeWrites: (database, replication, local) =>
      strategies[replication.strategy].routeWrites(database, replication, local) ?? local,
    onBackgroundFailure: (work, cause) => log.error({ err: cause }, `${work} failed`),
  });
  if (!databases.has('_replicator')) await databases.create('_replicator');
  return databases;
}

interface AccessContext {
  readonly cluster: Cluster;
  readonly databases: Databases;
  readonly identity: NodeIdentity;
  readonly log: Log;
  readonly peerSecret: string | undefined;
  readonly written: WrittenSettings;
}

function createNodeAccess(
  { admins, secret, sessionMs }: NodeSettings,
  { cluster, databases, identity, log, peerSecret, written }: AccessContext,
): Promise<Access> {
  return createAccess({
    admins,
    sessionMs,
    secret: peerSecret,
    clock: systemClock,
    settings: written,
    tell: (text) => log.warn({}, text),
    readUser: (id) => readUser(databases, cluster, id),
    // Without a quorum, the users and settings that are here have to be enough.
    catchUp: () =>
      cluster
        .readBarrier()
        .then(nothing, nothing)
        .then(() => written.refresh()),
    cookieSecret: Buffer.from(cookieSecretOf(secret) ?? identity.cookieSecret),
  });
}

/** @throws TercetError `service_unavailable` on a node that keeps no users: it cannot say that a user does not exist */
function readUser(databases: Databases, cluster: Cluster, id: string): DocumentRevision | undefined {
  if (!databases.has('_users')) {
    const why = cluster.hasDocuments() ? undefined : 'is a witness, which keeps no users';
    const reason =
      cluster.status().kind === undefined ? 'has no part in its cluster yet, and none of its users' : why;
    if (reason === undefined) return undefined;
    throw failure(
      'service_unavailable',
      `This node ${reason}: it knows the admins of its own options only. Ask another node.`,
    );
  }
  const outcome = databases.get('_users').read(id);
  return outcome.kind === 'found' ? outcome.document : undefined;
}

function nothing(): void {}

/** Derives the key that signs cookies. The secret itself is not used, so that the key is of no use for anything else. */
function cookieSecretOf(secret: string | undefined): string | undefined {
  return secret && createHmac('sha256', secret).update('tercet session cookies').digest('hex');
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
  { secret, trust }: { readonly secret: string | undefined; readonly trust: Trust },
): Promise<Addresses> {
  const { name, advertise, join, listen: address, peers } = settings;
  const asked =
    join === undefined
      ? undefined
      : await askAgain(() => askForNodes(join, clusterProof(secret, name), trust));
  if (asked !== undefined) await rememberLearned(settings, identity, asked);
  const learned = asked ?? identity.learned ?? [];
  if (join !== undefined && learned.length === 0) {
    throw new OptionsError(
      `The node at ${join} (--join) does not show its cluster to this one: give both the same secret.`,
    );
  }
  const isKnown = address.port !== 0 && !isWildcard(address.host);
  const url =
    advertise ??
    (isKnown ? `${schemeOf(settings.tls)}://${shownHost(address.host)}:${address.port}` : undefined);
  return new Addresses({ self: name, url, fixed: peers, learned });
}

/** Proves this node to another one that it asks for `/_cluster`. */
function clusterProof(secret: string | undefined, name: string): Record<string, string> {
  return proofHeaders(secret, name, { method: 'GET', target: '/_cluster' });
}

type MaybePromise = Uint8Array | Promise<Uint8Array>;

interface TransportContext {
  /** Undefined: this node has no peers. */
  readonly secret: string | undefined;
  readonly cluster: string;
  readonly addresses: Addresses;
  readonly log: Log;
  readonly trust: Trust;
  /** For each peer, why the two nodes do not speak with each other. This changes with every link. */
  readonly refusals: Map<string, string>;
  /** Undefined for a kind that this version does not know. */
  readonly serve: (from: string, kind: number, bytes: Uint8Array) => MaybePromise | undefined;
  readonly receive: (from: string, kind: number, bytes: Uint8Array) => unknown;
  /** The process of that peer has ended: its address refuses connections. */
  readonly gone: (peer: string) => void;
}

interface ClusterMeans {
  readonly addresses: Addresses;
  readonly transport: PeerTransport | undefined;
  readonly secret: string | undefined;
  readonly trust: Trust;
}

/** The part of the cluster that exists before anything is opened; open-cluster.ts adds the group. */
function createCluster(
  settings: NodeSettings,
  { addresses, secret, transport, trust }: ClusterMeans,
): Cluster {
  return new Cluster({
    clock: systemClock,
    random: systemRandom,
    tickMs: groupTickMs,
    followerWrites: settings.followerWrites,
    addresses,
    transport,
    hasSecret: settings.secret !== undefined,
    askLeader: (url) => askForLeader(url, clusterProof(secret, settings.name), trust),
    leaderChoice: settings.leaderChoice,
    readLease: settings.readLease,
    placeOwners: ({ identity, n, nodes }) => placementOf({ database: identity, nodes, n }, digest128).owners,
    peerHeaders: (request) => ({
      ...proofHeaders(secret, settings.name, request),
      [onBehalfOfHeader]: request.onBehalfOf,
    }),
  });
}

/** @param access exists before any client or peer is heard */
function createSingleLeader(cluster: Cluster, access: () => Access): SingleLeader {
  return new SingleLeader({ cluster, clock: systemClock, requireWriter: writerCheck(access) });
}

/** Finds out on the leader whether the author of a forwarded edit may write. */
function writerCheck(access: () => Access): ForwardedEditsContext['requireWriter'] {
  return (onBehalfOf, database) => {
    const principal = parseOnBehalfOf(onBehalfOf);
    if (principal === undefined) throw failure('unauthorized');
    if (!principal.isAdmin) access().requireDatabaseMember(principal, database.security());
    return principal;
  };
}

/** The part of leaderless databases that exists before anything is opened; open-replicas.ts adds the peers. */
function createReplicas(id: NodeId, { addresses, cluster }: Pick<Parts, 'addresses' | 'cluster'>): Replicas {
  const name = nameOf(id);
  return new Replicas({
    self: name,
    disk: diskOf(id),
    digest: digest128,
    renewedDisk: () => cluster.renewedDisk(),
    nodes: () => [name, ...addresses.peers().map((peer) => peer.name)],
    members: () => addresses.replicaNodes(),
    changeSettings: (database, change) => cluster.changeSettings(database, change),
  });
}

function proofHeaders(
  secret: string | undefined,
  node: string,
  request: ProvenRequest,
): Record<string, string> {
  return secret === undefined
    ? {}
    : { [peerProofHeader]: provePeer(secret, node, request, systemClock.now()) };
}

/**
 * A forwarded request carries its head beside its body. An operator's low limit for requests does not count between nodes: if an
 * entry of the log could not be sent, the group would commit nothing from then on.
 */
function frameBytesMaxOf({ requestBodyBytesMax }: NodeSettings['limits']): number {
  return Math.max(requestBodyBytesMax, defaultLimits.requestBodyBytesMax) + forwardedHeadBytesMax;
}

/** Opens the streams to the peers. This node refuses a request that only a later version knows. */
function openTransport(
  { name, limits }: NodeSettings,
  { secret, cluster, addresses, log, gone, receive, refusals, serve, trust }: TransportContext,
): PeerTransport | undefined {
  if (secret === undefined) return undefined;
  const { check } = peerProofs(secret, systemClock);
  return createPeerTransport({
    self: name,
    cluster,
    peers: addresses.peers(),
    clock: systemClock,
    random: systemRandom,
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
    prover: { prove: (request) => provePeer(secret, name, request, systemClock.now()), check },
    onState: (peer, state) => {
      if (state.kind === 'down' && state.isRefused) refusals.set(peer, state.reason.replace(/^\d{3}: /, ''));
      else if (state.kind !== 'connecting') refusals.delete(peer);
      if (state.kind === 'down' && state.isGone === true) gone(peer);
    },
    limits: { frameBytesMax: frameBytesMaxOf(limits) },
    onMessage: receive,
    onRequest: (peer, kind, bytes) => {
      const answer = serve(peer, kind, bytes);
      if (answer === undefined) throw new PeerRefusal(`${name} does not know requests of kind ${kind}`);
      return answer;
    },
    onDefect: (error) => log.error({ err: error }, 'a defect in a message to or from a peer'),
  });
}

interface Parts {
  readonly certificates: Certificates;
  readonly store: Store;
  readonly databases: Databases;
  readonly access: Access;
  readonly replications: NodeReplications;
  readonly log: Log;
  readonly transport: PeerTransport | undefined;
  readonly cluster: Cluster;
  readonly addresses: Addresses;
  readonly replicas: Replicas;
  readonly strategies: Strategies;
  readonly functions: NodeFunctions;
  readonly written: WrittenSettings;
  readonly refusals: ReadonlyMap<string, string>;
  readonly roamingClients: RoamingClients | undefined;
  readonly departures: NodeDepartures;
  readonly owners: OwnersUpkeep;
  readonly indexes: NodeIndexes;
  readonly collaboration: Pages;
  readonly region: Region;
}

function createNodeApp(settings: NodeSettings, clusterUuid: string, parts: Parts): App {
  const { store, databases, access, replications, log, transport, cluster, addresses, replicas, written } =
    parts;
  const { certificates } = parts;
  const cors = corsSettings(settings.corsOrigins);
  return createApp({
    databases,
    access,
    replications,
    cluster,
    leaderless: replicas,
    strategies: parts.strategies,
    functions: parts.functions,
    ...(parts.roamingClients && { roamingClients: parts.roamingClients }),
    departures: parts.departures,
    owners: parts.owners,
    indexes: parts.indexes,
    collaboration: parts.collaboration,
    region: parts.region,
    node: {
      name: settings.name,
      region: settings.region,
      clusterUuid,
      version,
      get url() {
        return addresses.urlOf(settings.name);
      },
      get peers() {
        return addresses.peers();
      },
      isOpen: settings.admins.size === 0,
      storeHealth: () => store.health(),
      peerRefusals: () => [...parts.refusals].map(([peer, reason]) => ({ peer, reason })),
      diskRoom: () => diskRoom(settings.dataDirectory),
      storeDamage: () => {
        const { keys, mendedBytes } = store.damage();
        return { lost: keys.length, mendedBytes };
      },
    },
    http: {
      get cors() {
        return cors ?? writtenCorsSettings(written);
      },
      isCorsByOption: cors !== undefined,
      limits: settings.limits,
    },
    settings: written,
    tls: {
      get shown() {
        return certificates.shown;
      },
      isOptional: settings.tls.isOptional,
      trust: certificates.trust,
      onRenewed: (listener) => certificates.onRenewed(listener),
    },
    ...(transport && { acceptPeer: transport.accept }),
    reportPage: (text) => log.warn({}, text),
    reportDefect: (error, request) => log.error({ err: error, request }, 'answered 500, which is a defect'),
    warn: (fields, message) => log.warn(fields, message),
  });
}
