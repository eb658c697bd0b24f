/** Opens the log of a region with its content: the documents of multi-leader databases. */

import { AppliedLog } from '../../log/catalog/applied-log.ts';
import type { Catalog } from '../../log/catalog/catalog.ts';
import { repairBegun } from '../../log/damage-repair.ts';
import type { Group, GroupOptions } from '../../log/group/group.ts';
import { regionGroup } from '../../log/group/kinds.ts';
import type { LogContext, ReplicatedLog } from '../../log/replicated-log.ts';
import type { Store } from '../../store/store.ts';
import { beginMissed } from './missed-switches.ts';
import { RegionContent } from './region-content.ts';
import type { RegionRecord } from './region-record.ts';
import { arrangeRegion } from './region-replicas.ts';

/** The parts of the cluster that exist once it is open. */
export interface ClusterParts {
  readonly catalog: Catalog;
  readonly group: Group;
}

/** What the group needs of the region around it. */
interface Surroundings extends Pick<GroupOptions, 'askMembership'> {
  readonly replicated: ReplicatedLog;
  /** The nodes that name this group as theirs. Its leader may have entered after this node wrote its record. */
  readonly contacts: () => readonly string[];
  /** Whether the node stands in the region, so that the group takes it in. */
  readonly isExpected: (node: string) => boolean;
  /** The nodes of the region that answer. A second voter waits for no other, because writes have one disk meanwhile. */
  readonly arriving: () => readonly string[];
  /** Resolves once the cluster's log is applied here through this index. */
  readonly clusterApplied: (index: number) => Promise<void>;
  /** Called when another node leads, when the members change, and when a state was fetched. */
  readonly onChange: () => void;
}

export interface Membership {
  readonly record: RegionRecord;
  /** When the node opened the group, by the monotonic clock. */
  readonly since: number;
  readonly group: Group;
  /** Every request asks for it, and a status of the group would cost too much. */
  memberNames(): readonly string[];
  /** Ends the calls of `onChange`, before the log closes. */
  stopListening(): void;
}

export async function openMembership(
  context: LogContext,
  { catalog, group: cluster }: ClusterParts,
  record: RegionRecord,
  { arriving, askMembership, clusterApplied, contacts, isExpected, onChange, replicated }: Surroundings,
): Promise<Membership> {
  const { clock, databases, self, store } = context;
  const applied = appliedLog(store, () => repairBegun(clock));
  // The cluster's log may create databases at any time, for this region or for this node alone.
  const alone: AppliedLog['alone'] = (work) => applied.alone(() => catalog.log.alone(work));
  const group = await replicated.open({
    diskUuid: record.member,
    peers: record.through.filter((name) => name !== self),
    contacts,
    mayFound: record.through.length === 0,
    hasState: true,
    promotesAll: true,
    isExpected,
    arriving,
    askMembership,
    stateMachine: new RegionContent({ store, databases, catalog, log: applied, clusterApplied }),
    // No write is acknowledged before a majority has it.
    onRecovered: async () => {},
    alone,
    beginLacking: () => beginMissed(context, replicated.group, alone),
    arrange: async (arrival) => {
      const place = { clusterApplied: cluster.status().applied, region: record.group };
      const arranged = await arrangeRegion({ store, databases, catalog }, place, arrival);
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

export function appliedLog(store: Store, repair?: () => Promise<void>): AppliedLog {
  return new AppliedLog({ store, group: regionGroup, repair });
}
