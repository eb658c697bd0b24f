/**
 * What a node does as a member of its region's group: it takes part in the log, applies it, makes the edits that other members
 * forward, and gives its state to those that need it.
 */

import type { Databases } from '../../database/databases.ts';
import { failure } from '../../errors.ts';
import { AppliedLog } from '../../log/catalog/applied-log.ts';
import type { Catalog } from '../../log/catalog/catalog.ts';
import { DamageRepair } from '../../log/damage-repair.ts';
import { type Group, type GroupOptions, openGroup } from '../../log/group/group.ts';
import type { NodeGroups } from '../../log/group/node-groups.ts';
import type { GroupSettings } from '../../log/group/settings.ts';
import { StateSource, stateSourceDefaults } from '../../log/state-transfer/source.ts';
import { StateTarget } from '../../log/state-transfer/target.ts';
import { ForwardedEdits, type ForwardedEditsContext } from '../../log/writes/forwarded-edits.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';
import type { Log } from '../../runtime/log.ts';
import { pause } from '../../runtime/pause.ts';
import type { Clock, Random } from '../../runtime/ports.ts';
import type { Store } from '../../store/store.ts';
import { RegionContent } from './region-content.ts';
import type { RegionRecord } from './region-record.ts';
import { arrangeRegion } from './region-replicas.ts';

/** The number of the region's group on all its nodes. A node belongs to one region at most. */
export const regionGroup = 2;
const regionStateKind = 66;
const regionEditKind = 67;
/** Longer than {@link DamageRepair} takes to see what is damaged. */
const repairBeginsMsMax = 3_000;

export interface MemberContext {
  readonly self: string;
  readonly store: Store;
  /** Undefined for a node that has no secret to share. Such a node is a region of its own. */
  readonly transport: PeerTransport | undefined;
  /** See {@link ForwardedEditsContext}. */
  readonly requireWriter: ForwardedEditsContext['requireWriter'];
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly settings?: Partial<GroupSettings>;
}

/** The parts of the cluster that exist once it is open. */
export interface ClusterParts {
  readonly databases: Databases;
  readonly catalog: Catalog;
  readonly group: Group;
  readonly groups: NodeGroups;
}

/** What the group needs of the region around it. */
interface Surroundings extends Pick<GroupOptions, 'askMembership'> {
  /** Whether the node stands in the region, so that the group takes it in. */
  readonly isExpected: (node: string) => boolean;
  /** Resolves once the cluster's log is applied here through this index. */
  readonly clusterApplied: (index: number) => Promise<void>;
  /** @throws TercetError when another node leads the region */
  readonly requireLeading: () => void;
  /** Called when another node leads, when the members change, and when a state was fetched. */
  readonly onChange: () => void;
}

export interface Membership {
  readonly record: RegionRecord;
  /** When the node opened the group, by the monotonic clock. */
  readonly since: number;
  readonly group: Group;
  /** Every request asks for it, and a status of the group would cost too much. */
  memberCount(): number;
  readonly forwarded: Pick<ForwardedEdits, 'forward'>;
  /** For the transport's `onRequest`; undefined for a kind that another part answers. */
  serve(from: string, kind: number, bytes: Uint8Array): Promise<Uint8Array> | undefined;
  close(): Promise<void>;
}

export async function openMembership(
  { clock, log, random, requireWriter, self, settings, store, transport }: MemberContext,
  { catalog, databases, group: cluster, groups }: ClusterParts,
  record: RegionRecord,
  { askMembership, clusterApplied, isExpected, onChange, requireLeading }: Surroundings,
): Promise<Membership> {
  const peers: Pick<PeerTransport, 'request'> = transport ?? nowhere;
  // A repair that has begun by then holds further entries up until it ends.
  const applied = appliedLog(store, () => pause(clock, repairBeginsMsMax));
  const content = new RegionContent({ store, databases, catalog, log: applied, clusterApplied });
  const held = { store, databases, catalog: content, clock, log, group: () => group };
  const source = new StateSource({ ...held, settings: stateSourceDefaults });
  const target = new StateTarget({
    ...held,
    request: (peer, bytes, timeoutMs) => peers.request(peer, regionStateKind, bytes, { timeoutMs }),
    // The cluster's log may create databases at any time, for this region or for this node alone.
    alone: (work) => applied.alone(() => catalog.log.alone(work)),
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
  const onDefect = (error: unknown) => log.error({ err: error }, `a defect in the group of ${record.name}`);
  const group: Group = await openGroup({
    number: regionGroup,
    store,
    diskUuid: record.member,
    self,
    peers: record.through.filter((name) => name !== self),
    mayFound: record.through.length === 0,
    hasState: true,
    isExpected,
    transport: groups.transportOf(regionGroup),
    askMembership,
    clock,
    random,
    log,
    stateMachine: content,
    ...(settings && { settings }),
    // No write is acknowledged before a majority has it.
    onRecovered: async () => {},
    onStateNeeded: (need) => target.need(need),
    onDefect,
  });
  const forwarded = new ForwardedEdits({
    clock,
    onDefect,
    databases: () => databases,
    requireWriter,
    request: (peer, bytes, timeoutMs) => peers.request(peer, regionEditKind, bytes, { timeoutMs }),
    leader: () => group.standing().leader,
    requireLeading,
    onLeaderChange: (listener) => group.onChange(listener),
  });
  const forget = groups.add(regionGroup, group);
  let memberCount = group.status().members.length;
  const stopListening = group.onChange(({ members }) => {
    memberCount = members.length;
    onChange();
  });
  const repair = new DamageRepair({ ...held, target, onDefect });
  repair.start();
  return {
    record,
    since: clock.monotonic(),
    group,
    memberCount: () => memberCount,
    forwarded,
    serve(from, kind, bytes) {
      if (kind === regionEditKind) return forwarded.serve(bytes);
      return kind === regionStateKind ? source.serve(from, bytes) : undefined;
    },
    close: async () => {
      forwarded.close();
      stopListening();
      repair.stop();
      await target.close();
      await group.close();
      forget();
      await source.close();
    },
  };
}

export function appliedLog(store: Store, repair?: () => Promise<void>): AppliedLog {
  return new AppliedLog({ store, group: regionGroup, repair });
}

const nowhere: Pick<PeerTransport, 'request'> = {
  request: () => Promise.reject(failure('service_unavailable', 'This node has no peers.')),
};
