/**
 * The types of `GET /_cluster/overview`: status and health of all nodes, as the console and `tercet status` read it.
 */

import type { ReplicationStrategyName } from '../config/strategies.ts';
import type { ClusterEvent } from './events.ts';
import type { ClusterStatusResponse } from './status-responses.ts';

export interface ClusterOverview {
  readonly node: string;
  /** The time by its clock. */
  readonly at: string;
  readonly nodes: readonly ClusterOverviewNode[];
}

/** What a node says about itself. */
export interface NodeStatusReport {
  readonly cluster: ClusterStatusResponse;
  /** Absent for a node that only `tercet status` itself reaches. */
  readonly health?: NodeHealth;
  readonly events?: readonly ClusterEvent[];
}

export interface ClusterOverviewNode extends Partial<NodeStatusReport> {
  readonly name: string;
  readonly url: string | null;
  readonly region: string | null;
  readonly answers: boolean;
  /** The node has not answered for at least this time. */
  readonly last_heard_ms?: number;
  /** The node's link is up, and its answer may be on its way. */
  readonly late?: boolean;
  /** Why the node and the asked one do not speak with each other, although both run. */
  readonly refusal?: string | undefined;
}

export interface NodeHealth {
  /** Disk space; null for a node in memory, or when unknown. This key, `filling` and `stand_ins` are public. */
  readonly room: { readonly free_bytes: number; readonly size_bytes: number } | null;
  readonly damaged_values: number;
  /** Absent: neither the node nor its cluster has a bucket for attachments. `problem` says why new contents stay on the disks. */
  readonly bucket?: {
    readonly location: string;
    readonly state: string;
    readonly problem?: string | undefined;
    readonly damaged_contents: number;
  };
  readonly certificate: 'valid' | 'ending' | 'expired' | null;
  /** The peers to which the node has a stream. */
  readonly linked: readonly string[];
  /** The peers that run, and with which the node cannot speak. */
  readonly refusals: readonly { readonly peer: string; readonly reason: string }[];
  /** Two while the secret is rotated: the old one, then the new one. Nodes before 0.5.0 send none. */
  readonly secret_fingerprints?: readonly string[];
  /** Whether anybody may create an account. Nodes before 0.6.0 do not say. */
  readonly sign_up?: boolean;
  readonly hints: number;
  readonly failing_replications: number;
  /** The documents that this node's replications have not been able to copy. Nodes before 0.5.0 send no number. */
  readonly missing_documents?: number;
  /** The databases that are being switched to another strategy. Absent: none. */
  readonly switches?: readonly {
    readonly database: string;
    readonly from: ReplicationStrategyName;
    readonly to: ReplicationStrategyName;
    readonly state: 'copying' | 'closed';
  }[];
  /** The time of the counts below. A node before 0.5.0 with thousands of databases counts them only every few seconds. */
  readonly counted_at: string;
  readonly open_conflicts: number;
  /** The changes that all present databases have had here. */
  readonly changes: number;
  /** The number of databases, without those of the system. */
  readonly databases: Readonly<Partial<Record<ReplicationStrategyName, number>>>;
  readonly needs: readonly AckRequirementWithDatabaseCount[];
  /** Where the leaderless databases are. Nodes before 0.5.0 send neither this nor the fields below. */
  readonly placements?: readonly DatabasesWithSameOwnerNodes[];
  /** The databases that this node has outside of the cluster's catalog. */
  readonly local?: DatabaseCountAndNames;
  /** The databases that refuse their users until a restore is complete. */
  readonly restoring?: DatabaseCountAndNames;
  /** The databases that went on without their documents, because all copies were lost. */
  readonly lost?: DatabaseCountAndNames;
  /** The last point in each target of a continuous backup. Absent: none. */
  readonly backups?: readonly LastBackupPoint[];
  /** The checks of `/readyz` that fail, with their reasons. Nodes before 0.6.0 send neither this nor the fields below. */
  readonly not_ready?: Readonly<Record<string, string>>;
  /** The databases with revisions in this node's quarantine. */
  readonly quarantined?: DatabaseCountAndNames;
  /** The databases whose quota has refused a write here within a day, and is still used up. */
  readonly full?: DatabaseCountAndNames;
  /** The other databases in which a validation function or the quota has refused a write here within a quarter of an hour. */
  readonly refusing?: DatabaseCountAndNames;
  readonly acknowledging_disks?: readonly DatabasesWithSameDiskCount[];
  readonly check?: LastReplicaCheck;
}

/** What the cluster has recorded of the comparisons of its replicas. */
export interface LastReplicaCheck {
  /** Whether a run over all databases has ended. */
  readonly has_run: boolean;
  /** Absent: no run has found all replicas equal. */
  readonly equal_age_ms?: number | undefined;
  readonly differing: DatabaseCountAndNames;
  /** The nodes with an odd copy. */
  readonly nodes: readonly string[];
}

/** So many disks at least have a write to these databases when the reporting node acknowledges it. */
export interface DatabasesWithSameDiskCount extends DatabaseCountAndNames {
  readonly strategy: ReplicationStrategyName;
  readonly disks: number;
}

export interface LastBackupPoint {
  readonly target: string;
  readonly age_ms: number;
  /** Whether the point lacks nothing. */
  readonly complete: boolean;
  readonly overdue: boolean;
  /** The last `--verify` of the target that the cluster knows of. */
  readonly verified?: { readonly age_ms: number; readonly damaged: boolean } | undefined;
}

export interface DatabaseCountAndNames {
  readonly databases: number;
  readonly names: readonly string[];
}

/** The leaderless databases that have the same owners and counts. */
export interface DatabasesWithSameOwnerNodes extends DatabaseCountAndNames {
  readonly owners: readonly string[];
  /** The number of owners that they get when the cluster has enough voters. */
  readonly wanted: number;
  readonly r: number;
  /** Those of them whose replica on the reporting node is bootstrapping. */
  readonly filling: DatabaseCountAndNames;
}

/** The nodes that must confirm a write, for a database that a majority may not satisfy. */
export type WriteAckRequirement =
  | { readonly followers: number | 'all' }
  | {
      readonly owners: readonly string[];
      readonly stand_ins: readonly string[];
      readonly w: number;
      readonly pw: number;
    };

/** Databases with equal needs are counted together, so the answer does not grow with their number. */
export type AckRequirementWithDatabaseCount = WriteAckRequirement & {
  readonly databases: number;
  readonly example: string;
};
