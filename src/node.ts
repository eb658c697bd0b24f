/**
 * A node of Tercet, as the list of its parts. This file and wiring/ are the only places that name real implementations.
 *
 *   import { openNode } from 'tercet';
 *
 *   const node = await openNode({ dataDirectory: 'data' });
 *   console.log(node.url); // http://127.0.0.1:5984
 *   await node.close();
 *
 * Each part is made from the parts above it. They start in the order in which they are added, and close backwards
 * (runtime/parts.ts).
 */

import { join } from 'node:path';
import { WrittenSettings } from './access/written-settings.ts';
import { Cluster } from './cluster/cluster.ts';
import { NodeCopyProgress } from './cluster/copy-progress.ts';
import { NodeDepartures } from './cluster/departures.ts';
import { openCluster } from './cluster/open-cluster.ts';
import { Switches } from './cluster/switching/switches.ts';
import { Filling } from './cluster/wholeness/filling.ts';
import { guardWrites } from './cluster/wholeness/guarded-writes.ts';
import { openStage } from './cluster/wholeness/stage.ts';
import { Pages } from './collaborate/pages.ts';
import type { OpenOptions } from './config/config.ts';
import { type NodeSettings, resolveOptions } from './config/config.ts';
import { DocumentRepair } from './database/repair/document-repair.ts';
import { NodeFunctions } from './functions/node-functions.ts';
import { isWildcard, listen } from './http/listening.ts';
import { InProcessClients, type InProcessFetch } from './http/server/in-process.ts';
import { definitionsInUse } from './http/views/design-views.ts';
import { NodeIndexes } from './indexes/indexes.ts';
import { openReplicas } from './leaderless/open-replicas.ts';
import { OwnersUpkeep } from './leaderless/owners/owners-upkeep.ts';
import { Replicas } from './leaderless/replicas.ts';
import { NodeGroups } from './log/group/node-groups.ts';
import { diskOf, nodeIdOf } from './log/group/node-id.ts';
import { ReplicatedLog } from './log/replicated-log.ts';
import { MovingIn } from './multi-leader/regions/moving-in.ts';
import { Region } from './multi-leader/regions/region.ts';
import { PeersOfClients } from './multi-leader/roaming-clients.ts';
import { MultiLeader } from './multi-leader/stream/multi-leader.ts';
import { WriteGate } from './replication/removal.ts';
import { ledDatabases } from './replicator/ends.ts';
import { createReplications } from './replicator/replications.ts';
import { StoredReplications } from './replicator/stored-replications.ts';
import { Certificates } from './runtime/certificates.ts';
import { digest128 } from './runtime/digest.ts';
import { Parts } from './runtime/parts.ts';
import { checkNodeVersion } from './runtime/version.ts';
import type { Strategies } from './services/strategy.ts';
import { NodeSessions } from './sessions/sessions.ts';
import type { Sharing } from './sharing/sharing.ts';
import { SingleLeader } from './single-leader/single-leader.ts';
import { diskRoom } from './store/disk-room.ts';
import { NodeTraces } from './traces/traces.ts';
import { createNodeAccess, createProviderTokens, createUserDatabases, requireWriter } from './wiring/access.ts';
import { clusterRules, editReplicator } from './wiring/cluster.ts';
import { createDatabases, followPlace, identify, loadDatabases } from './wiring/disk.ts';
import type { Databases } from './wiring/embedded.ts';
import { embeddedDatabases } from './wiring/embedded-guards.ts';
import { createNodeApp } from './wiring/http.ts';
import { linkToPeers } from './wiring/links.ts';
import { type Machine, machineOf, portOn } from './wiring/machine.ts';
import { openNetwork, tellOfOpenPeers } from './wiring/network.ts';
import { createSharing } from './wiring/sharing.ts';
import { addSwitchCopying } from './wiring/switch-copying.ts';
import { openGuards } from './wiring/wholeness.ts';

// biome-ignore lint/performance/noBarrelFile: this is the entry of the package, which must name what callers need.
export {
  type LogLevel,
  type NodeOptions,
  type OpenOptions,
  OptionsError,
  type ProviderOptions,
} from './config/config.ts';
export { DataDirectoryError } from './store/data-directory.ts';
export type { Database, Databases } from './wiring/embedded.ts';

/** A running node. */
export interface TercetNode {
  readonly name: string;
  /**
   * Where the node listens, without a slash at the end. If the options ask for port 0, this has the port that the system chose.
   * With `listen: false` it is `http://localhost`, which only {@link fetch} understands.
   */
  readonly url: string;
  /**
   * Answers a request as the node's port does, without a socket. It also mounts the node in a web framework.
   * @example const { doc_count } = await (await node.fetch('/orders')).json();
   */
  readonly fetch: InProcessFetch;
  /** Its databases, for a program that embeds the node. `get` throws `service_unavailable` while the node has only a part. */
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
export async function openNode(options: OpenOptions): Promise<TercetNode> {
  checkNodeVersion(process.versions.node);
  const settings = resolveOptions(options);
  const parts = new Parts();
  try {
    return await assemble(settings, machineOf(options), parts);
  } catch (error) {
    await parts.close();
    throw error;
  }
}

async function assemble(settings: NodeSettings, machine: Machine, parts: Parts): Promise<TercetNode> {
  const { dataDirectory, followerWrites, isInMemory, name, topology } = settings;
  const { clock, random } = machine;
  const log = machine.openLog(settings);
  const onDefect = (error: unknown) => log.error({ err: error }, 'a defect in replication');
  const ports = { self: name, log, onDefect, clock, random, digest: digest128 };

  // The disk and the network.
  const certificates = parts.add(await Certificates.open(settings.tls, ports));
  const trust = () => ({ ...certificates.trust(), ...(machine.network && { agent: machine.network.agent }) });
  const tokens = createProviderTokens(settings, ports, certificates.trust);
  if (tokens !== undefined) parts.add(tokens);
  const store = parts.add(await machine.openStore(settings, log));
  const identity = await identify(settings, { ...ports, store }, trust);
  const network = await openNetwork(settings, identity, trust, ports);
  const { addresses, inbox, transport } = network;
  parts.add(inbox);
  const functions = parts.add(new NodeFunctions());
  const databases = parts.add(createDatabases({ ...ports, store }, functions));
  const stage = await openStage(store, { hasPeers: addresses.peers().length > 0 });
  const { clusterUuid } = identity;
  const base = { ...ports, ...network, store, stage, functions, databases, clusterUuid };
  const peers = () => addresses.peers();
  const peerNames = () => peers().map((peer) => peer.name);
  const isInTouch = (peer: string) => transport.linkState(peer).kind === 'up';

  // The three ways of a write: the cluster's log, the region's log, a quorum.
  const traces: NodeTraces = parts.add(new NodeTraces({ ...base, members: () => members() }));
  const groups = new NodeGroups(transport, inbox);
  const ofLogs = { ...base, followerWrites, requireWriter, groups, watchPersist: traces.watchPersist };
  const ofCluster = { ...ofLogs, ...clusterRules(settings, base), diskUuid: store.identity };
  const clusterLog = parts.add(new ReplicatedLog('cluster', ofLogs));
  const cluster = new Cluster(clusterLog, ofCluster);
  const members = () => cluster.status().members;
  const changeSettings = cluster.changeSettings.bind(cluster);
  const removal = () => cluster.removal();
  const singleLeader = new SingleLeader({ ...base, cluster, replicated: clusterLog });
  const region = parts.add(
    new Region({ ...ofLogs, name: settings.region, topology, members, changeSettings, removal }),
  );
  const leaderless = new Replicas({
    ...ports,
    changeSettings,
    disk: diskOf(nodeIdOf(name, store.identity)),
    renewedDisk: () => cluster.renewedDisk(),
    nodes: () => [name, ...peerNames()],
    members: () => addresses.replicaNodes(),
  });

  // The stored databases, and then the logs, which apply their entries to them.
  const guards = await openGuards({ ...base, cluster, region, leaderless, peers: peerNames });
  const { drops, keepsDropped, moving, wholeness } = guards;
  const gate = new WriteGate(() => clock.monotonic());
  await loadDatabases(databases, {
    'single-leader': singleLeader.routeWrites,
    'multi-leader': guardWrites(
      { ...guards, leaving: { gate, region } },
      (...opened) => region.routeWrites(...opened) ?? cluster.routeWrites(...opened),
    ),
    leaderless: guardWrites(guards, leaderless.routeWrites),
  });
  const content = { openRecovery: singleLeader.openRecovery, region: () => region.id(), keepsDropped };
  await region.open(parts.add(await openCluster(cluster, clusterLog, { ...ofCluster, ...content })));

  // Copying and repair between replicas.
  let ownUrl: string | undefined;
  const led = ledDatabases({
    databases,
    create: (...wished) => cluster.createDatabase(...wished),
    // A node without peers leads all its databases.
    ownUrl: () => (peers().length > 0 ? ownUrl : undefined),
  });
  const onRefused = (passedOver: object) => log.warn(passedOver, 'a replication passes over a document');
  const ofLasting = { ...base, cluster, isInTouch, edit: editReplicator(databases) };
  const replications = parts.add(createReplications({ ...ofLasting, led, wholeness, onRefused }));
  const links = linkToPeers({ ...base, region, replications, onRefused });
  const ofCopies = { ...base, members, region: () => region.ofNode() };
  const copyProgress = new NodeCopyProgress({
    ...ofCopies,
    applied: () => cluster.status().applied,
    copiedFrom: links.copiedFrom,
    wantLink: (peer) => region.wantLink(peer),
    lookAgain: links.lookAgain,
  });
  const ownersWanted = () => owners.wanted();
  const storeLiveTexts = (): Promise<readonly string[]> => collaboration.storeAndDismiss();
  const departures = new NodeDepartures({
    ...ofCopies,
    copyProgress,
    gate,
    leaderless,
    ownersWanted,
    storeLiveTexts,
  });
  parts.add(new Filling({ ...base, cluster, region, copyProgress, members, peers: peerNames }));
  const copyAll = async () => [...(await copyProgress.catchUp()), ...(await region.catchUp())];
  const multiLeader = new MultiLeader({ ...base, copied: links.copied, peers: peerNames, copyAll });
  const strategies: Strategies = { 'single-leader': singleLeader, 'multi-leader': multiLeader, leaderless };
  const roamingClients = new PeersOfClients({ ...base, strategies, peers });
  parts.add(
    await openReplicas(leaderless, {
      ...base,
      cluster,
      peers: peerNames,
      isReplaying: () => stage.now === 'replaying',
      onCaughtUp: (...told) => void roamingClients.tellCaughtUp(...told).catch(onDefect),
    }),
  );
  const owners = parts.add(new OwnersUpkeep({ ...base, cluster, leaderless, isHeard: () => copyProgress.isHeard() }));
  parts.add(
    new DocumentRepair({
      ...base,
      // The replicas of a region are equal, so a damaged one comes whole from another node.
      copiesFor: ({ region, strategy }) => (region === undefined ? strategies[strategy].copies : undefined),
      catchUpLocal: async (database, id) => {
        await roamingClients.catchUp(database, id);
        return peerNames().filter((peer) => !isInTouch(peer));
      },
    }),
  );

  // Services for clients.
  const users = () => (databases.has('_users') ? databases.get('_users') : undefined);
  const written = new WrittenSettings({ ...base, users });
  const sharing: Sharing = createSharing(settings, {
    ...base,
    cluster,
    isOfUser: (database) => userDatabases.ownerOf(database) !== undefined,
    isAdmin: (user) => access.admins?.hashes().has(user) === true,
  });
  const userDatabases = createUserDatabases(settings, { ...base, cluster, sharing, written });
  const access = await createNodeAccess(settings, {
    ...base,
    cluster,
    identity,
    sharing,
    tokens,
    userDatabases,
    written,
  });
  const indexes = parts.add(
    new NodeIndexes({
      ...base,
      directory: isInMemory ? undefined : join(dataDirectory, 'indexes'),
      usedIn: definitionsInUse,
    }),
  );
  databases.limitSizes({
    bytesMax: (database) => sharing.bytesMax(database) ?? userDatabases.bytesMax(database),
    indexBytes: (database, options) => indexes.bytesOf(database, options),
  });
  databases.inherit((database) => sharing.inheritedBy(database));
  const copying = addSwitchCopying(parts, { ...base, indexes });
  const freeBytes = async () => (isInMemory ? undefined : (await diskRoom(dataDirectory))?.freeBytes);
  const switches = parts.add(new Switches({ ...base, cluster, region, leaderless, wholeness, copying, freeBytes }));
  const collaboration = new Pages({
    ...base,
    node: name,
    documentBytesMax: settings.limits.documentBytesMax,
    memoryOfUserBytesMax: settings.limits.liveMemoryOfUserBytesMax,
    peers: peerNames,
    leader: (database) =>
      (databases.replication(database).region === undefined ? cluster.status() : region.standing()).leader,
    isLeaving: () => departures.isLeaving() || cluster.removal() !== undefined,
    request: transport.request,
    onDefect: (error) => log.error({ err: error }, 'a defect in live editing'),
  });
  const sessions = parts.add(new NodeSessions({ ...base, leaderless, peers: peerNames }));
  const app = createNodeApp(
    settings,
    { ...base, certificates, written },
    {
      ...{ databases, access, functions, indexes, collaboration, replications, roamingClients, sessions },
      ...{ cluster, region, leaderless, strategies, owners, wholeness, userDatabases, traces },
      ...{ departures, copyProgress, sharing, switches },
    },
  );

  // The port, and the parts that need it: the streams of peers arrive there, too.
  const { fetch } = parts.add(new InProcessClients(app.server));
  let url = 'http://localhost';
  const port = portOn(machine, app);
  const start = async () => {
    if (!settings.isListening) return;
    url = await listen(port, settings);
    if (!isInMemory) followPlace(settings, addresses, onDefect);
    // A certificate is for the name by which others know the node, which may differ from the address where it listens.
    ownUrl = settings.tls.cert === undefined ? url : (settings.advertise ?? url);
    if (!isWildcard(settings.listen.host)) addresses.listensAt(url);
  };
  parts.add({ start, close: port.close });
  parts.add(transport);
  parts.add(userDatabases.upkeep);
  parts.add(sharing.deletedAccounts);
  parts.add(links);
  parts.add(new MovingIn({ ...base, scheduler: replications.scheduler, moving }));
  parts.add(new StoredReplications({ ...ofLasting, peers }));
  parts.add(drops);

  // A node that closes first stores its open pages, while there is a leader. Then it hands over, and answers its last requests.
  parts.add({ close: () => app.leave(() => parts.handOver()) });
  parts.add(wholeness);
  parts.add(collaboration);

  await parts.start();
  tellOfOpenPeers(peers(), log);
  if (settings.admins.size === 0) log.info({}, 'this node has no admin, so everybody may do everything');
  log.info({ url, data: dataDirectory, peers: peerNames() }, 'listening');
  return {
    name,
    url,
    fetch,
    databases: embeddedDatabases(databases, wholeness, (err) => log.error({ err }, 'a listener of onUpdate threw')),
    close: () => parts.close(),
    renewCertificates: () => certificates.renew(),
  };
}
