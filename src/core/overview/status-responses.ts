/**
 * The types of a node's status (`GET /_cluster`), and functions that find the leader and check health from the statuses
 * of several nodes. The admin commands, `tercet status` and the overview use them.
 */

import type { DiskErrorCode } from '../errors/errors.ts';

/** The response of `GET /_cluster`. */
export interface ClusterStatusResponse {
  readonly node: string;
  readonly version: string;
  readonly region_name: string | null;
  /** Why the node is bootstrapping, in a sentence that begins with "this node". The key is public. */
  readonly filling: string | null;
  /** Why no leader is elected, and what to do. */
  readonly missing_votes: string | null;
  readonly left_behind: readonly string[];
  readonly silent_nodes: readonly SilentPeerJson[];
  readonly silent_regions: readonly SilentPeerJson[];
  /** Null when the node is no member of the group. */
  readonly kind: string | null;
  /** Set when the node has been removed: the node that said so, and what to do. */
  readonly removed: { readonly by: string; readonly advice: string } | null;
  /** Whether the node waits to be taken into a group. */
  readonly awaits_admission: boolean;
  /** Set when peers are in another group: these peers, and what to do. */
  readonly split: {
    readonly nodes: readonly { readonly name: string; readonly url: string | null }[];
    readonly advice: string;
  } | null;
  /** What is wrong with the node's disk. */
  readonly disk: string | null;
  /** The code of that fault. Nodes of 0.3.0 do not send it. */
  readonly disk_code?: DiskErrorCode;
  readonly role: string;
  readonly term: number;
  readonly leader: string | null;
  readonly leader_choice: string;
  readonly has_quorum: boolean | null;
  readonly quorum: { readonly voters: number; readonly needed: number; readonly in_touch: number | null } | null;
  /** The epochs, oldest first. */
  readonly epochs: readonly { readonly term: number; readonly leader: string; readonly first_index: number }[];
  /** How writes are acknowledged, by database. */
  readonly acknowledgement: Readonly<
    Record<string, { readonly ack: string; readonly followers?: number | string; readonly on_timeout: string }>
  >;
  /** The number of those databases, also of those that `limit` left out. */
  readonly acknowledgement_total: number;
  readonly commit: number;
  readonly applied: number;
  readonly nodes: readonly {
    readonly name: string;
    readonly url: string | null;
    readonly kind: string;
    /** For a node that is down, the release that it last ran. Absent: it is unknown, or a node before 0.6.0 answers. */
    readonly release?: string;
    readonly lag_entries: number | null;
    readonly lag_ms: number | null;
  }[];
  /** The group that leads the databases of the node's region. Null for a region of one node. */
  readonly region: RegionStatusJson | null;
  /** `detour`: why the node copies from all regions nevertheless. */
  readonly topology: { readonly name: string; readonly detour: string | null } | null;
  /** From where the node copies multi-leader databases. */
  readonly links: readonly ReplicationLinkJson[];
}

interface RegionStatusJson {
  readonly name: string | null;
  readonly role?: string;
  readonly term: number;
  readonly leader: string | null;
  readonly missing_votes?: string | null;
  readonly nodes: readonly { readonly name: string; readonly kind?: string; readonly lag_ms?: number | null }[];
}

export interface SilentPeerJson {
  readonly name: string;
  readonly silent_ms: number;
}

export interface ReplicationLinkJson {
  readonly from: string;
  readonly changes_pending: number | null;
  readonly lag_ms: number;
  readonly error: string | null;
}

/** The response of `GET /_cluster/nodes/{name}/removal`. */
export interface RemovalPlanResponse {
  readonly refused?: string;
  readonly warning?: string;
  readonly hands_over: boolean;
  readonly quorum_after: { readonly voters: number; readonly needed: number; readonly in_touch: number };
}

export interface PolledNodeStatus {
  readonly name: string;
  readonly url: string | null;
  /** Undefined when the node did not answer. */
  readonly cluster?: ClusterStatusResponse | undefined;
  /** Whether the node is in another group than the node that was asked first. */
  readonly isStranger?: boolean;
}

/** Two nodes may both say that they lead, until the old leader hears of the new one. The higher term is right. */
export function findLeaderStatus(polled: readonly PolledNodeStatus[]): ClusterStatusResponse | undefined {
  return polled
    .flatMap(({ cluster, isStranger }) => (cluster?.role === 'leader' && !isStranger ? [cluster] : []))
    .toSorted((left, right) => right.term - left.term)[0];
}

/** Each region with several nodes, as reported by its node that knows the latest leader. */
export function latestRegionStatuses(polled: readonly PolledNodeStatus[]): readonly RegionStatusJson[] {
  const rank = ({ leader }: RegionStatusJson) => (leader === null ? 0 : 1);
  const views = polled
    .flatMap(({ cluster }) => cluster?.region ?? [])
    .toSorted((left, right) => left.term - right.term || rank(left) - rank(right));
  const latest = new Map(views.map((region) => [region.name ?? '', region]));
  return [...latest].toSorted(([left], [right]) => (left < right ? -1 : 1)).map(([, region]) => region);
}

/** Whether databases of every strategy take writes, and the regions reach each other. */
export function isClusterHealthy(polled: readonly PolledNodeStatus[]): boolean {
  const isLed = polled.some(({ cluster }) => cluster?.role === 'leader' && cluster.has_quorum === true);
  const isApart = polled.some(({ cluster }) => cluster?.split || cluster?.silent_regions.length);
  return isLed && !isApart && latestRegionStatuses(polled).every(({ leader }) => leader !== null);
}
