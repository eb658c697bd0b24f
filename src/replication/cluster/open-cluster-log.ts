/** Opens the cluster's Raft log at a node's start, with the catalog of databases as its state machine. */

import type { LeaderChoiceMode } from '../../core/config/config.ts';
import { CatalogStateMachine, type CatalogStateMachineContext } from '../log/catalog/catalog-state-machine.ts';
import { waitForReplicaRepairToStart } from '../log/damaged-replica-refetcher.ts';
import type { RaftOptions } from '../log/group/raft/state.ts';
import type { RaftGroup, RaftGroupOptions } from '../log/group/raft-group.ts';
import type { CommittedMembership } from '../log/group/removal.ts';
import { raftGroupDefaults } from '../log/group/settings.ts';
import type { RaftLogSubsystem, RaftLogSubsystemContext } from '../log/replicated-log.ts';
import { planClusterSnapshotInstall } from '../log/state-transfer/snapshot-install-plan.ts';
import type { NodeAddressBook } from './address-book.ts';
import type { ClusterNode } from './cluster.ts';
import { syncPeerLinksWithMembers } from './member-links.ts';
import type { MemberReleases } from './member-releases.ts';
import { startSystemDatabaseCreator } from './system-databases.ts';

/** Far less than the ticks after which a node elects, because clocks drift and each side may begin to count within a tick. */
const leaseTicksMax = 8;

export interface OpenClusterRaftLogOptions extends RaftLogSubsystemContext {
  readonly diskUuid: string;
  readonly peers: readonly string[];
  /** Whether the node may found a group. Otherwise it waits until its peers take it into theirs. */
  readonly mayFound: boolean;
  readonly addresses: NodeAddressBook;
  readonly leaderChoice: LeaderChoiceMode;
  /** Whether the leader answers linearizable reads by a lease. */
  readonly readLease: boolean;
  /** See {@link RaftGroupOptions.fetchMembership}. Asks the node at that URL. */
  readonly fetchMembership: (url: string) => Promise<CommittedMembership | undefined>;
  readonly region?: () => string | undefined;
  readonly keepsDropped?: CatalogStateMachineContext['keepsDropped'];
  readonly releases?: MemberReleases;
  /** Makes the function that brings back the writes of a deposed leader. */
  readonly openRecovery: (catalog: CatalogStateMachine) => RaftGroupOptions['onRecovered'];
}

export interface OpenedClusterRaftLog {
  readonly catalog: CatalogStateMachine;
  readonly group: RaftGroup;
  close(): Promise<void>;
}

/** The databases have to be open already. The caller closes the result first, and then the log. */
export async function openClusterRaftLog(
  cluster: ClusterNode,
  replicated: RaftLogSubsystem,
  options: OpenClusterRaftLogOptions,
): Promise<OpenedClusterRaftLog> {
  const { addresses, clock, databases, diskUuid, log, mayFound, peers, region, store } = options;
  const catalog = new CatalogStateMachine({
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
    repair: () => waitForReplicaRepairToStart(clock),
    onMovedAside: (name, newName) =>
      log.warn({ name, newName }, 'a database of this node alone gave its name to one of the cluster'),
  });
  const held = { self: options.self, store, databases, catalog, log, group: () => replicated.group };
  const leaseTicks = options.readLease ? leaseTicksMax : 0;
  const raft: RaftOptions = { ...raftGroupDefaults.raft, leaderChoice: options.leaderChoice, leaseTicks };
  const group = await replicated.open({
    diskUuid,
    peers,
    mayFound,
    contacts: () => addresses.peers().map(({ name }) => name),
    onNewerMembers: (names) => addresses.expectMembers(names),
    urlOf: (name) => addresses.urlOf(name),
    fetchMembership: async (peer) => {
      const url = addresses.urlOfPeer(peer);
      return url === undefined ? undefined : options.fetchMembership(url);
    },
    stateMachine: catalog,
    planInstall: (arrival) => planClusterSnapshotInstall(held, arrival),
    onRecovered: options.openRecovery(catalog),
    settings: { raft, ...options.settings },
  });
  const stopFollowing = syncPeerLinksWithMembers(group, options);
  const systemDatabases = await startSystemDatabaseCreator({ ...options, cluster, group });
  const close = () => {
    stopFollowing();
    return systemDatabases.close();
  };
  return { catalog, group, close };
}
