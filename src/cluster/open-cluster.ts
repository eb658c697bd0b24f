/**
 * Opens a node's part in the cluster: its group, the catalog, and the answers to peers. The strategy whose content travels by the
 * log takes part as {@link LoggedContent}.
 */

import type { LeaderChoice } from '../config.ts';
import type { Databases } from '../database/databases.ts';
import { failure } from '../errors.ts';
import { Catalog } from '../log/catalog/catalog.ts';
import { DamageRepair } from '../log/damage-repair.ts';
import { type Group, type GroupOptions, openGroup } from '../log/group/group.ts';
import { clusterGroup } from '../log/group/kinds.ts';
import { NodeGroups } from '../log/group/node-groups.ts';
import type { RaftOptions } from '../log/group/raft/state.ts';
import type { CommittedMembership } from '../log/group/removal.ts';
import { type GroupSettings, groupDefaults, groupTickMs } from '../log/group/settings.ts';
import { arrangeCluster } from '../log/state-transfer/arrangement.ts';
import { StateSource, stateSourceDefaults } from '../log/state-transfer/source.ts';
import { StateTarget } from '../log/state-transfer/target.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import type { Log } from '../runtime/log.ts';
import { pause } from '../runtime/pause.ts';
import type { Clock, Random } from '../runtime/ports.ts';
import type { Store } from '../store/store.ts';
import type { Addresses } from './addresses.ts';
import type { Cluster } from './cluster.ts';
import { followMembers } from './followed-members.ts';
import { openSystemDatabases } from './system-databases.ts';

/** Kind of the requests that fetch the state of all single-leader databases. */
const STATE_KIND = 33;
/** The parts of this node that the strategy whose content travels by the log works with. */
export interface ContentParts {
  readonly catalog: Catalog;
  readonly databases: Databases;
  readonly group: () => Group;
  readonly store: Store;
  readonly log: Log;
  readonly request: PeerTransport['request'];
  readonly onDefect: (error: unknown) => void;
}

/** The strategy whose content travels by the log, as the group sees it. */
export interface LoggedContent {
  /** Called when the group is open. */
  readonly begin: () => void;
  /** Answers other nodes; undefined for a kind that another part answers. */
  readonly serve: (kind: number, bytes: Uint8Array) => Promise<Uint8Array> | undefined;
  /** See {@link GroupOptions.onRecovered}. */
  readonly onRecovered: GroupOptions['onRecovered'];
  readonly close: () => void;
}

export interface OpenClusterOptions {
  readonly databases: Databases;
  readonly store: Store;
  readonly diskUuid: string;
  readonly self: string;
  readonly peers: readonly string[];
  /** Whether the node may found a group. Otherwise it waits until its peers take it into theirs. */
  readonly mayFound: boolean;
  readonly addresses: Addresses;
  readonly leaderChoice: LeaderChoice;
  /** Whether the leader answers linearizable reads by a lease. */
  readonly readLease: boolean;
  /** Undefined for a node that has no secret to share. */
  readonly transport: PeerTransport | undefined;
  /** See {@link GroupOptions.askMembership}. Asks the node at that URL. */
  readonly askMembership: (url: string) => Promise<CommittedMembership | undefined>;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly settings?: Partial<GroupSettings>;
  /** See {@link CatalogContext.region}. */
  readonly region?: () => string | undefined;
  readonly openContent: (parts: ContentParts) => LoggedContent;
}

export interface OpenCluster {
  readonly catalog: Catalog;
  readonly group: Group;
  /** All groups of this node. */
  readonly groups: NodeGroups;
  /** For the transport's handlers; undefined for a kind that another part answers. */
  serve(from: string, kind: number, bytes: Uint8Array): Promise<Uint8Array> | undefined;
  receive(from: string, kind: number, bytes: Uint8Array): void;
  /** See {@link Group.peerGone}. */
  peerGone(name: string): void;
  /** See {@link Group.handOver}. */
  handOver(): Promise<void>;
  /** Hands leadership over first. */
  close(): Promise<void>;
}

/** Opens the group behind a {@link Cluster} whose databases are open already. */
export async function openCluster(cluster: Cluster, options: OpenClusterOptions): Promise<OpenCluster> {
  const { databases, log, store } = options;
  const catalog = openCatalog(options);
  const { clock, transport = nowhere } = options;
  const groups = new NodeGroups(transport);
  const source = new StateSource({
    store,
    databases,
    catalog,
    clock,
    log,
    settings: stateSourceDefaults,
    group: () => group,
  });
  const held = { store, databases, catalog, log, group: () => group };
  const target = new StateTarget({
    ...held,
    clock,
    arrange: (arrival) => arrangeCluster(held, arrival),
    request: (peer, bytes, timeoutMs) => transport.request(peer, STATE_KIND, bytes, { timeoutMs }),
  });
  const onDefect = (error: unknown) => log.error({ err: error }, 'a defect in a write of another node');
  const content = options.openContent({
    catalog,
    databases,
    store,
    log,
    onDefect,
    group: () => group,
    request: (...asked) => transport.request(...asked),
  });
  const group: Group = await openGroup({
    ...groupOptions(options, catalog),
    transport: groups.transportOf(clusterGroup),
    onRecovered: content.onRecovered,
    onStateNeeded: (need) => target.need(need),
  });
  groups.add(clusterGroup, group);
  const stopFollowing = followMembers(group, options);
  cluster.begin({ databases, group });
  content.begin();
  const systemDatabases = await openSystemDatabases({ cluster, group, clock, log });
  const repair = new DamageRepair({
    store,
    databases,
    catalog,
    target,
    clock,
    log,
    onDefect,
    group: () => group,
  });
  repair.start();

  return {
    catalog,
    group,
    groups,
    receive: (from, kind, bytes) => groups.receive(from, kind, bytes),
    peerGone: (name) => group.peerGone(name),
    handOver: () => group.handOver(),
    serve: (from, kind, bytes) =>
      kind === STATE_KIND
        ? source.serve(from, bytes)
        : (content.serve(kind, bytes) ?? groups.serve(from, kind, bytes)),
    async close() {
      stopFollowing();
      repair.stop();
      await systemDatabases.close();
      await target.close();
      content.close();
      await group.close();
      await source.close();
    },
  };
}

/** Longer than {@link DamageRepair} takes to see what is damaged. */
const repairBeginsMsMax = 3_000;

function openCatalog({ clock, databases, diskUuid, log, region, store }: OpenClusterOptions): Catalog {
  return new Catalog({
    store,
    region,
    databases,
    diskUuid,
    // A repair that has begun by then holds further entries up until it ends.
    repair: () => pause(clock, repairBeginsMsMax),
    onMovedAside: (name, newName) =>
      log.warn({ name, newName }, 'a database of this node alone gave its name to one of the cluster'),
  });
}

const nowhere: GroupOptions['transport'] = {
  send: () => 'link_down',
  request: () => Promise.reject(failure('service_unavailable', 'This node has no peers.')),
};

function groupOptions(
  options: OpenClusterOptions,
  catalog: Catalog,
): Omit<GroupOptions, 'onRecovered' | 'onStateNeeded' | 'transport'> {
  const { addresses, clock, diskUuid, log, mayFound, peers, random, self, store } = options;
  return {
    store,
    diskUuid,
    self,
    peers,
    mayFound,
    clock,
    random,
    log,
    urlOf: (name) => addresses.urlOf(name),
    askMembership: async (peer) => {
      const url = addresses.urlOfPeer(peer);
      return url === undefined ? undefined : options.askMembership(url);
    },
    stateMachine: catalog,
    settings: { tickMs: groupTickMs, raft: raftOptions(options), ...options.settings },
    onDefect: (error) => log.error({ err: error }, 'a defect in the group of single-leader databases'),
  };
}

/**
 * Nodes of earlier releases elect after ten ticks, and may be in the same cluster. Two ticks are left as a margin, because each
 * side may begin to count within a tick.
 */
const leaseTicksMax = 10 - 2;

function raftOptions({ leaderChoice, readLease }: OpenClusterOptions): RaftOptions {
  const { raft } = groupDefaults;
  return { ...raft, leaderChoice, leaseTicks: readLease ? leaseTicksMax : 0 };
}
