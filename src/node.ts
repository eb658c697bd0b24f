/**
 * The entry of the package: `openNode` builds a database node from its parts and starts it, for `tercet serve` and for
 * programs that embed a node. This file and wiring/ are the only places that name real implementations.
 *
 *   import { openNode } from 'tercet';
 *
 *   const node = await openNode({ dataDirectory: 'data' });
 *   console.log(node.url); // http://127.0.0.1:5984
 *   await node.close();
 *
 * Each part is made from the parts above it. They start in the order in which they are added, and close backwards
 * (runtime/lifecycle.ts).
 */

import { join } from 'node:path';
import { type NodeSettings, type OpenOptions, resolveNodeOptions } from './core/config/config.ts';
import { sha256Digest128 } from './core/runtime/digest.ts';
import { NodeLifecycle } from './core/runtime/lifecycle.ts';
import { TlsCertificates } from './core/runtime/tls-certificates.ts';
import { checkNodeJsVersion } from './core/runtime/version.ts';
import { BackupCatchUp } from './replication/cluster/backup-catch-up.ts';
import { CatchUpWaiter } from './replication/cluster/catch-up-waiter.ts';
import { ClusterNode } from './replication/cluster/cluster.ts';
import { PullFromPeersProgress } from './replication/cluster/copy-progress-tracker.ts';
import { MemberReleases } from './replication/cluster/member-releases.ts';
import { NodeRemovalDriver } from './replication/cluster/node-removal-driver.ts';
import { openClusterRaftLog } from './replication/cluster/open-cluster-log.ts';
import { serveOutgrownLeaves } from './replication/cluster/outgrown-leaves.ts';
import { addReadinessGuardsToWrites } from './replication/cluster/readiness/guarded-writes.ts';
import { EmptyNodeBootstrapper } from './replication/cluster/readiness/node-bootstrapper.ts';
import { openReadinessStageTracker } from './replication/cluster/readiness/stage-tracker.ts';
import { StartupCatchUp } from './replication/cluster/readiness/startup-catch-up.ts';
import { doAllPeersLogContents } from './replication/cluster/release-gates.ts';
import { openLeavingNodeWriteGate } from './replication/cluster/stored-write-gate.ts';
import { StrategySwitchManager } from './replication/cluster/switching/switch-manager.ts';
import { createTemplateUpdates } from './replication/cluster/template-updates.ts';
import { LeaderlessStrategy } from './replication/leaderless/leaderless-strategy.ts';
import { openLeaderlessStrategy } from './replication/leaderless/open-leaderless.ts';
import { ReplicaPlacementReconciler } from './replication/leaderless/owners/owner-reconciler.ts';
import { RaftGroupRouter } from './replication/log/group/group-router.ts';
import { buildNodeId, diskIdOfNodeId } from './replication/log/group/node-id.ts';
import type { RaftGroup } from './replication/log/group/raft-group.ts';
import { RaftLogSubsystem } from './replication/log/replicated-log.ts';
import { MultiLeaderStrategy } from './replication/multi-leader/multi-leader-strategy.ts';
import { RegionManager } from './replication/multi-leader/regions/region-manager.ts';
import { ReplacedReplicaMerger } from './replication/multi-leader/regions/replaced-replica-merger.ts';
import { CrossNodeClientSync } from './replication/multi-leader/roaming-clients.ts';
import { LinkDamageRecorder } from './replication/peers/link-damage.ts';
import { createLeaderRoutedDatabases } from './replication/replicator/create-endpoints.ts';
import { createNodeReplicator } from './replication/replicator/node-replicator.ts';
import { ReplicatorDatabaseMigration } from './replication/replicator/replicator-database-migration.ts';
import type { CompareDatabases } from './replication/services/replica-check.ts';
import type { ReplicationStrategies } from './replication/services/strategy.ts';
import { SingleLeaderStrategy } from './replication/single-leader/single-leader.ts';
import { writtenQuotaOf } from './server/access/database-quotas.ts';
import { DynamicClusterConfig } from './server/access/dynamic-settings.ts';
import { BucketMaintenance } from './server/bucket/maintenance/bucket-maintenance.ts';
import type { NodeBucket } from './server/bucket/node-bucket.ts';
import { LiveDocumentRegistry } from './server/collaborate/live-document-registry.ts';
import { ErasureTask } from './server/erasure/erasure-task.ts';
import { DesignFunctionDispatcher } from './server/functions/design-function-dispatcher.ts';
import { httpLimitsInForce } from './server/http/exchange/stored-http-settings.ts';
import { isWildcardHost, listenOnHttpPort } from './server/http/listening.ts';
import { type InProcessFetch, InProcessHttpClient } from './server/http/server/in-process.ts';
import { listIndexDefinitionsInUse } from './server/http/views/design-views.ts';
import { IndexManager } from './server/indexes/index-manager.ts';
import { SessionConsistencyManager } from './server/sessions/session-consistency.ts';
import { createSignOutService } from './server/sessions/sign-outs.ts';
import type { DatabaseSharing } from './server/sharing/database-sharing.ts';
import { ClusterWriteTracer } from './server/traces/write-tracer.ts';
import {
  authorizeForwardedWrite,
  createJwtVerifier,
  createNodeAccessControl,
  createPerUserDatabases,
} from './server/wiring/access.ts';
import { createNodeBucket } from './server/wiring/bucket.ts';
import { buildClusterOptions, createReplicatorDocumentWriter } from './server/wiring/cluster.ts';
import {
  createLocalDatabases,
  establishNodeIdentity,
  openStoredDatabases,
  recordDataDirectoryLocation,
} from './server/wiring/disk.ts';
import type { Databases } from './server/wiring/embedded.ts';
import { createEmbeddedDatabasesApi } from './server/wiring/embedded-guards.ts';
import { createHttpPortListener, type NodePlatform, nodePlatformOf } from './server/wiring/host-machine.ts';
import { createNodeHttpApp } from './server/wiring/http.ts';
import { createMultiLeaderLinks } from './server/wiring/multi-leader-links.ts';
import { openPeerNetwork, warnOfUnencryptedPeers } from './server/wiring/peer-network.ts';
import { openReadinessAndDbDropGuards } from './server/wiring/readiness-guards.ts';
import { addReplicaCheck } from './server/wiring/replica-check.ts';
import { createDatabaseSharing } from './server/wiring/sharing.ts';
import { addStrategySwitchCopier } from './server/wiring/switch-copying.ts';
import { DocumentRepairTask } from './storage/database/repair/document-repair.ts';
import { readDiskSpace } from './storage/store/disk-space.ts';

// biome-ignore lint/performance/noBarrelFile: this is the entry of the package, which must name what callers need.
export {
  type LogLevel,
  type NodeOptions,
  type OpenOptions,
  OptionsError,
  type ProviderOptions,
  type S3Options,
} from './core/config/config.ts';
export type { Database, Databases } from './server/wiring/embedded.ts';
export { DataDirectoryError } from './storage/store/data-directory.ts';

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
  checkNodeJsVersion(process.versions.node);
  const settings = resolveNodeOptions(options);
  const parts = new NodeLifecycle();
  try {
    return await assemble(settings, nodePlatformOf(options), parts);
  } catch (error) {
    await parts.close();
    throw error;
  }
}

async function assemble(settings: NodeSettings, machine: NodePlatform, parts: NodeLifecycle): Promise<TercetNode> {
  const { dataDirectory, followerWrites, isInMemory, name, topology } = settings;
  const { clock, random } = machine;
  const log = machine.openLog(settings);
  const onDefect = (error: unknown) => log.error({ err: error }, 'a defect in replication');
  const ports = { self: name, log, onDefect, clock, random, digest: sha256Digest128 };

  // The disk and the network.
  const certificates = parts.add(await TlsCertificates.open(settings.tls, ports));
  const tlsOptions = () => ({ ...certificates.tlsOptions(), ...(machine.network && { agent: machine.network.agent }) });
  const tokens = createJwtVerifier(settings, ports, certificates.tlsOptions);
  if (tokens !== undefined) parts.add(tokens);
  const store = parts.add(await machine.openStore(settings, log));
  const linkDamage = new LinkDamageRecorder(log);
  const identity = await establishNodeIdentity(settings, { ...ports, store }, { linkDamage, tlsOptions });
  const hasBucket = (): boolean => bucket.isRecorded;
  const network = await openPeerNetwork(settings, identity, tlsOptions, { ...ports, hasBucket, linkDamage });
  const { addresses, inbox, transport } = network;
  parts.add(inbox);
  const functions = parts.add(new DesignFunctionDispatcher());
  const bucket: NodeBucket = createNodeBucket(settings, machine, {
    ...{ ...ports, ...network, store, clusterUuid: identity.clusterUuid },
    databases: () => databases,
    cluster: () => cluster,
  });
  const databases = parts.add(createLocalDatabases({ ...ports, store, bucket }, functions));
  const stage = await openReadinessStageTracker(store, { hasPeers: addresses.peers().length > 0 });
  const { clusterUuid } = identity;
  const peers = () => addresses.peers();
  const peerNames = () => peers().map((peer) => peer.name);
  const clusterGroup = (): RaftGroup => clusterLog.group;
  const releases = new MemberReleases({ ...ports, ...network, databases, peers: peerNames, group: clusterGroup });
  const base = { ...ports, ...network, store, stage, functions, databases, clusterUuid, releases };
  const isInTouch = (peer: string) => transport.linkState(peer).kind === 'up';

  // The three paths of a write: the cluster's log, the region's log, a quorum.
  const traces: ClusterWriteTracer = parts.add(new ClusterWriteTracer({ ...base, members: () => members() }));
  const groups = new RaftGroupRouter(transport, inbox);
  const logContext = {
    ...base,
    followerWrites,
    requireWriter: authorizeForwardedWrite,
    groups,
    watchPersist: traces.watchPersist,
  };
  const clusterContext = { ...logContext, ...buildClusterOptions(settings, base), diskUuid: store.identity };
  const clusterLog = parts.add(new RaftLogSubsystem('cluster', logContext));
  const cluster = new ClusterNode(clusterLog, clusterContext);
  const members = () => cluster.status().members;
  const changeSettings = cluster.changeSettings.bind(cluster);
  const removal = () => cluster.removal();
  const compareDatabases: CompareDatabases = (names, options) => replicaCheck.compare(names, options);
  const singleLeader = new SingleLeaderStrategy({ ...base, cluster, replicated: clusterLog });
  const region = parts.add(
    new RegionManager({
      ...logContext,
      name: settings.region,
      topology,
      members,
      changeSettings,
      removal,
      compareDatabases,
    }),
  );
  const leaderless = new LeaderlessStrategy({
    ...ports,
    changeSettings,
    disk: diskIdOfNodeId(buildNodeId(name, store.identity)),
    renewedDisk: () => cluster.renewedDisk(),
    nodes: () => [name, ...peerNames()],
    members: () => addresses.replicaNodes(),
  });

  // The stored databases, and then the logs, which apply their entries to them.
  const guards = await openReadinessAndDbDropGuards({ ...base, cluster, region, leaderless, peers: peerNames });
  const { drops, keepsDropped, moving, readiness } = guards;
  const gate = openLeavingNodeWriteGate(store, clock, (err) =>
    log.warn({ err }, 'the note about a removal stays as it is'),
  );
  await openStoredDatabases(
    databases,
    {
      'single-leader': singleLeader.routeWrites,
      'multi-leader': addReadinessGuardsToWrites(
        { ...guards, leaving: { gate, region } },
        (...opened) => region.routeWrites(...opened) ?? cluster.routeWrites(...opened),
      ),
      leaderless: addReadinessGuardsToWrites(guards, leaderless.routeWrites),
    },
    log,
  );
  const content = { openRecovery: singleLeader.openRecovery, region: () => region.id(), keepsDropped };
  await region.open(parts.add(await openClusterRaftLog(cluster, clusterLog, { ...clusterContext, ...content })));
  parts.add(releases);
  const hasOlderPeer = () => peerNames().some((peer) => releases.runsAtLeast(peer, '0.6.0') === false);
  databases.mergeLikeOlderPeersWhile(hasOlderPeer);
  parts.add(bucket);

  // Copying and repair between replicas.
  let ownUrl: string | undefined;
  const led = createLeaderRoutedDatabases({
    databases,
    create: (...creation) => cluster.createDatabase(...creation),
    // A node without peers leads all its databases.
    ownUrl: () => (peers().length > 0 ? ownUrl : undefined),
  });
  const onRefused = (skipped: object) => log.warn(skipped, 'a replication passes over a document');
  const replicatorContext = { ...base, cluster, isInTouch, edit: createReplicatorDocumentWriter(databases) };
  const replications = parts.add(createNodeReplicator({ ...replicatorContext, led, readiness, onRefused }));
  const waiter = new CatchUpWaiter(base);
  const links = createMultiLeaderLinks({ ...base, region, replications, onRefused, members, waiter });
  const copyContext = { ...base, members, region: () => region.ofNode() };
  const copyProgress = new PullFromPeersProgress({
    ...copyContext,
    applied: () => cluster.status().applied,
    copiedFrom: links.copiedFrom,
    wantLink: (peer) => region.wantLink(peer),
    recheckSkipped: links.recheckSkipped,
  });
  const ownersWanted = () => owners.wanted();
  const storeLiveTexts = (): Promise<readonly string[]> => collaboration.storeAndDismiss();
  const departures = new NodeRemovalDriver({
    ...copyContext,
    copyProgress,
    gate,
    leaderless,
    ownersWanted,
    storeLiveTexts,
  });
  parts.add(new EmptyNodeBootstrapper({ ...base, cluster, region, copyProgress, members, peers: peerNames }));
  const copyAll = async () => [...(await copyProgress.catchUp()), ...(await region.catchUp())];
  const multiLeader = new MultiLeaderStrategy({ ...base, copied: links.copied, peers: peerNames, copyAll });
  const strategies: ReplicationStrategies = { 'single-leader': singleLeader, 'multi-leader': multiLeader, leaderless };
  const backupCatchUp = new BackupCatchUp({
    ...base,
    peers: () => copyProgress.replicaNodesExcept(name),
    isInTouch,
    multiLeader: async (peer, names) => (await copyProgress.catchUpWith(peer, names)) ?? names,
    leaderless: (peer, names) => leaderless.catchUpWith(peer, names),
    region: () => region.catchUp(),
  });
  const roamingClients = new CrossNodeClientSync({ ...base, strategies, peers });
  const replicas = parts.add(
    await openLeaderlessStrategy(leaderless, {
      ...base,
      cluster,
      peers: peerNames,
      isReplaying: () => stage.current === 'replaying',
      onCaughtUp: (...notice) => void roamingClients.notifyCaughtUp(...notice).catch(onDefect),
    }),
  );
  const catchUps = { 'multi-leader': links.catchUp, leaderless: () => replicas.catchUp(waiter) };
  const startupCatchUp = new StartupCatchUp({ ...base, cluster, region, peers: peerNames, waiter, catchUps });
  const owners = parts.add(
    new ReplicaPlacementReconciler({
      ...base,
      cluster,
      leaderless,
      isAppliedEverywhere: () => copyProgress.haveAllMembersApplied(),
    }),
  );
  parts.add(
    new DocumentRepairTask({
      ...base,
      // The replicas of a region are equal, so a damaged one is fetched in full from another node.
      copiesFor: ({ region, strategy }) => (region === undefined ? strategies[strategy].copies : undefined),
      catchUpLocal: async (database, id) => {
        await roamingClients.catchUp(database, id);
        return peerNames().filter((peer) => !isInTouch(peer));
      },
    }),
  );
  const replicaCheck = addReplicaCheck(parts, {
    ...base,
    cluster,
    clusterLog,
    region,
    leaderless,
    strategies,
    copyProgress,
    readiness,
  });

  // Services for clients.
  const users = () => (databases.has('_users') ? databases.get('_users') : undefined);
  const written = new DynamicClusterConfig({ ...base, users });
  const sharing: DatabaseSharing = createDatabaseSharing(settings, {
    ...base,
    cluster,
    isOfUser: (database) => userDatabases.ownerOf(database) !== undefined,
    isAdmin: (user) => access.admins?.hashes().has(user) === true,
  });
  const userDatabases = createPerUserDatabases(settings, { ...base, cluster, sharing, written });
  const access = await createNodeAccessControl(settings, {
    ...base,
    cluster,
    identity,
    sharing,
    tokens,
    userDatabases,
    written,
  });
  const indexes = parts.add(
    new IndexManager({
      ...base,
      directory: machine.indexDirectory ?? (isInMemory ? undefined : join(dataDirectory, 'indexes')),
      usedIn: (database) => listIndexDefinitionsInUse(sharing, database),
    }),
  );
  parts.add(new ErasureTask({ ...base, indexes, refreshReplica: leaderless.prepareErasure }));
  databases.limitSizes({
    bytesMax: (database) =>
      writtenQuotaOf(written, database) ?? sharing.bytesMax(database) ?? userDatabases.bytesMax(database),
    indexBytes: (database, options) => indexes.bytesOf(database, options),
  });
  databases.inherit((database) => sharing.inheritedBy(database), access.findUser);
  const copying = addStrategySwitchCopier(parts, { ...base, indexes });
  const freeBytes = async () => (isInMemory ? undefined : (await readDiskSpace(dataDirectory))?.freeBytes);
  const switches = parts.add(
    new StrategySwitchManager({
      ...base,
      cluster,
      region,
      leaderless,
      readiness,
      copying,
      freeBytes,
      compareDatabases,
    }),
  );
  const collaboration = new LiveDocumentRegistry({
    ...base,
    node: name,
    get documentBytesMax() {
      return httpLimitsInForce({ settings: written }, settings.limits).documentBytesMax;
    },
    memoryOfUserBytesMax: settings.limits.liveMemoryOfUserBytesMax,
    peers: peerNames,
    leader: (database) =>
      (databases.replication(database).region === undefined ? cluster.status() : region.regionStatus()).leader,
    isLeaving: () => departures.isLeaving() || cluster.removal() !== undefined,
    mayStampEditors: () => !hasOlderPeer(),
    request: transport.request,
    onDefect: (error) => log.error({ err: error }, 'a defect in live editing'),
  });
  const sessions = parts.add(new SessionConsistencyManager({ ...base, leaderless, peers: peerNames }));
  const signOuts = createSignOutService({ ...base, peers: peerNames });
  const templateUpdates = createTemplateUpdates({ ...base, leaderless, sharing, peers: peerNames });
  const bucketMaintenance = parts.add(
    new BucketMaintenance({ ...base, bucket, cluster, region, readiness, strategies }),
  );
  const app = createNodeHttpApp(
    settings,
    { ...base, certificates, written },
    {
      ...{ databases, access, functions, indexes, collaboration, replications, roamingClients, sessions },
      ...{ cluster, region, leaderless, strategies, owners, readiness, userDatabases, traces },
      ...{
        departures,
        copyProgress,
        sharing,
        signOuts,
        switches,
        startupCatchUp,
        bucketMaintenance,
        bucket,
        backupCatchUp,
        replicaCheck,
        templateUpdates,
      },
    },
  );

  // The port, and the parts that need it: the streams of peers arrive there, too.
  const { fetch } = parts.add(new InProcessHttpClient(app.server));
  let url = 'http://localhost';
  const port = createHttpPortListener(machine, app);
  const start = async () => {
    if (!settings.isListening) return;
    url = await listenOnHttpPort(port, settings);
    if (!isInMemory) recordDataDirectoryLocation(settings, addresses, onDefect);
    // A certificate is for the name by which others know the node, which may differ from the address where it listens.
    ownUrl = settings.tls.cert === undefined ? url : (settings.advertise ?? url);
    if (!isWildcardHost(settings.listen.host)) addresses.setListeningUrl(url);
  };
  parts.add({ start, close: port.close });
  parts.add(transport);
  parts.add(userDatabases.provisioner);
  parts.add(sharing.deletedAccountCleanup);
  parts.add(links);
  parts.add(startupCatchUp);
  parts.add(new ReplacedReplicaMerger({ ...base, scheduler: replications.scheduler, moving }));
  parts.add(new ReplicatorDatabaseMigration({ ...replicatorContext, peers }));
  parts.add(drops);
  const doAllLeadersLogContents = () => doAllPeersLogContents(releases, peerNames());
  const fetchPeerLeaves = serveOutgrownLeaves({ ...base, peers: peerNames });
  parts.add({ start: () => databases.compactions.start({ ...settings, doAllLeadersLogContents, fetchPeerLeaves }) });

  // A node that closes first stores its live documents, while there is a leader. Then it hands over, and answers its last requests.
  parts.add({ close: () => app.leave(() => parts.handOver()) });
  parts.add(readiness);
  parts.add(collaboration);

  await parts.start();
  warnOfUnencryptedPeers(peers(), log);
  if (settings.admins.size === 0) log.info({}, 'this node has no admin, so everybody may do everything');
  if (settings.oldSecret !== undefined)
    log.warn({ endsLogins: settings.endsLogins }, 'this node accepts an old secret too');
  log.info({ url, data: dataDirectory, peers: peerNames() }, 'listening');
  return {
    name,
    url,
    fetch,
    databases: createEmbeddedDatabasesApi(databases, readiness, log),
    close: () => parts.close(),
    renewCertificates: () => certificates.renew(),
  };
}
