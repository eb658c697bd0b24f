/** Opens the cluster's log with its content: the catalog of all databases, and the documents of single-leader ones. */

import type { LeaderChoice } from '../config/config.ts';
import { Catalog, type CatalogContext } from '../log/catalog/catalog.ts';
import { repairBegun } from '../log/damage-repair.ts';
import type { Group, GroupOptions } from '../log/group/group.ts';
import type { RaftOptions } from '../log/group/raft/state.ts';
import type { CommittedMembership } from '../log/group/removal.ts';
import { groupDefaults } from '../log/group/settings.ts';
import type { LogContext, ReplicatedLog } from '../log/replicated-log.ts';
import { arrangeCluster } from '../log/state-transfer/arrangement.ts';
import type { Addresses } from './addresses.ts';
import type { Cluster } from './cluster.ts';
import { followMembers } from './followed-members.ts';
import { openSystemDatabases, type SystemDatabasesContext } from './system-databases.ts';

export interface OpenClusterOptions extends LogContext {
  readonly diskUuid: string;
  readonly peers: readonly string[];
  /** Whether the node may found a group. Otherwise it waits until its peers take it into theirs. */
  readonly mayFound: boolean;
  readonly addresses: Addresses;
  readonly leaderChoice: LeaderChoice;
  /** Whether the leader answers linearizable reads by a lease. */
  readonly readLease: boolean;
  /** See {@link GroupOptions.askMembership}. Asks the node at that URL. */
  readonly askMembership: (url: string) => Promise<CommittedMembership | undefined>;
  /** See {@link CatalogContext.region}. */
  readonly region?: () => string | undefined;
  readonly keepsDropped?: CatalogContext['keepsDropped'];
  readonly isUpgraded?: SystemDatabasesContext['isUpgraded'];
  /** Makes the function that brings back the writes of a deposed leader. */
  readonly openRecovery: (catalog: Catalog) => GroupOptions['onRecovered'];
}

export interface OpenCluster {
  readonly catalog: Catalog;
  readonly group: Group;
  close(): Promise<void>;
}

/** The databases have to be open already. The caller closes the log, after the result. */
export async function openCluster(
  cluster: Cluster,
  replicated: ReplicatedLog,
  options: OpenClusterOptions,
): Promise<OpenCluster> {
  const { addresses, clock, databases, diskUuid, log, mayFound, peers, region, store } = options;
  const catalog = new Catalog({
    store,
    self: options.self,
    region,
    databases,
    diskUuid,
    keepsDropped: options.keepsDropped,
    onKept: (name, newName) =>
      log.warn(
        { name, newName },
        'a deleted database may have later writes: this node keeps its copy under a new name',
      ),
    repair: () => repairBegun(clock),
    onMovedAside: (name, newName) =>
      log.warn({ name, newName }, 'a database of this node alone gave its name to one of the cluster'),
  });
  const held = { self: options.self, store, databases, catalog, log, group: () => replicated.group };
  const group = await replicated.open({
    diskUuid,
    peers,
    mayFound,
    contacts: () => addresses.peers().map(({ name }) => name),
    onNewerMembers: (names) => addresses.expect(names),
    urlOf: (name) => addresses.urlOf(name),
    askMembership: async (peer) => {
      const url = addresses.urlOfPeer(peer);
      return url === undefined ? undefined : options.askMembership(url);
    },
    stateMachine: catalog,
    arrange: (arrival) => arrangeCluster(held, arrival),
    onRecovered: options.openRecovery(catalog),
    settings: { raft: raftOptions(options), ...options.settings },
  });
  const stopFollowing = followMembers(group, options);
  const systemDatabases = await openSystemDatabases({ ...options, cluster, group });
  const close = () => {
    stopFollowing();
    return systemDatabases.close();
  };
  return { catalog, group, close };
}

/** Far less than the ticks after which a node elects, because clocks drift and each side may begin to count within a tick. */
const leaseTicksMax = 8;

function raftOptions({ leaderChoice, readLease }: OpenClusterOptions): RaftOptions {
  const { raft } = groupDefaults;
  return { ...raft, leaderChoice, leaseTicks: readLease ? leaseTicksMax : 0 };
}
