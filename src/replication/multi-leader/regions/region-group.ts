/** Opens the Raft group that replicates multi-leader writes within a region, when `RegionManager` enters it. */

import type { KeyValueStore } from '../../../storage/store/store.ts';
import { AppliedLogIndexTracker } from '../../log/catalog/applied-index-tracker.ts';
import type { CatalogStateMachine } from '../../log/catalog/catalog-state-machine.ts';
import { waitForReplicaRepairToStart } from '../../log/damaged-replica-refetcher.ts';
import { regionRaftGroupNumber } from '../../log/group/group-numbers.ts';
import type { RaftGroup, RaftGroupOptions } from '../../log/group/raft-group.ts';
import type { RaftLogSubsystem, RaftLogSubsystemContext } from '../../log/replicated-log.ts';
import { initReplicasMissedInStrategySwitch } from './missed-switches.ts';
import type { RegionMembershipRecord } from './region-record.ts';
import { planRegionSnapshotInstall } from './region-replicas.ts';
import { RegionStateMachine } from './region-state-machine.ts';

/** The parts of the cluster that exist once it is open. */
export interface ClusterCatalogAndRaftGroup {
  readonly catalog: CatalogStateMachine;
  readonly group: RaftGroup;
}

/** What the group needs of the region around it. */
interface RegionGroupHooks extends Pick<RaftGroupOptions, 'fetchMembership'> {
  readonly replicated: RaftLogSubsystem;
  /** The nodes that name this group as theirs. Its leader may have entered after this node wrote its record. */
  readonly contacts: () => readonly string[];
  /** Whether the node is in the region, so that the group takes it in. */
  readonly isExpected: (node: string) => boolean;
  /** The nodes of the region that answer. A second voter waits for no other, because writes have one disk meanwhile. */
  readonly arriving: () => readonly string[];
  /** Resolves once the cluster's log is applied here through this index. */
  readonly clusterApplied: (index: number) => Promise<void>;
  /** Called when another node leads, when the members change, and when a snapshot was installed. */
  readonly onChange: () => void;
}

export interface OpenedRegionRaftGroup {
  readonly record: RegionMembershipRecord;
  /** When the node opened the group, by the monotonic clock. */
  readonly since: number;
  readonly group: RaftGroup;
  /** Every request asks for it, and a status of the group would cost too much. */
  memberNames(): readonly string[];
  /** Ends the calls of `onChange`, before the log closes. */
  stopListening(): void;
}

export async function openRegionRaftGroup(
  context: RaftLogSubsystemContext,
  { catalog, group: cluster }: ClusterCatalogAndRaftGroup,
  record: RegionMembershipRecord,
  { arriving, fetchMembership, clusterApplied, contacts, isExpected, onChange, replicated }: RegionGroupHooks,
): Promise<OpenedRegionRaftGroup> {
  const { clock, databases, self, store } = context;
  const applied = createRegionAppliedIndexTracker(store, () => waitForReplicaRepairToStart(clock));
  // The cluster's log may create databases at any time, for this region or for this node alone.
  const runExclusive: AppliedLogIndexTracker['runExclusive'] = (work) =>
    applied.runExclusive(() => catalog.log.runExclusive(work));
  const group = await replicated.open({
    diskUuid: record.member,
    peers: record.through.filter((name) => name !== self),
    contacts,
    mayFound: record.through.length === 0,
    hasState: true,
    promotesAll: true,
    isExpected,
    arriving,
    fetchMembership,
    stateMachine: new RegionStateMachine({ store, databases, catalog, log: applied, clusterApplied }),
    // No write is acknowledged before a majority has it.
    onRecovered: async () => {},
    runExclusive,
    whenCreated: clusterApplied,
    initMissingReplicas: () => initReplicasMissedInStrategySwitch(context, replicated.group, runExclusive),
    planInstall: async (arrival) => {
      const place = { clusterApplied: cluster.status().applied, region: record.group };
      const arranged = await planRegionSnapshotInstall({ store, databases, catalog }, place, arrival);
      return {
        ...arranged,
        installed: () => {
          arranged.installed();
          onChange();
        },
      };
    },
  });
  let memberNames = group.status().members.map(({ name }) => name);
  const stopListening = group.onChange(({ members }) => {
    memberNames = members.map(({ name }) => name);
    onChange();
  });
  return { record, since: clock.monotonic(), group, memberNames: () => memberNames, stopListening };
}

export function createRegionAppliedIndexTracker(
  store: KeyValueStore,
  repair?: () => Promise<void>,
): AppliedLogIndexTracker {
  return new AppliedLogIndexTracker({ store, group: regionRaftGroupNumber, repair });
}
