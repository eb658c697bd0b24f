/** The interface by which HTTP uses leaderless databases (src/replication/leaderless): quorum reads, anti-entropy, status. */

import type { LeaderlessSettings } from '../../core/leaderless/leaderless-settings.ts';
import type { DocumentReader } from '../../storage/database/reading/overlay-reads.ts';
import type { RequestedQuorum } from '../../storage/database/writing/write-path.ts';
import type { ActiveTask, ReplicaOwnerReplacement } from './node-services.ts';

/** The nodes of a leaderless database, and how it reads and writes. */
export interface LeaderlessPlacement {
  readonly settings: LeaderlessSettings;
  /** The nodes that hold the database. When they do not answer, fallback nodes take their writes. */
  readonly owners: readonly string[];
  readonly fallbackNodes: readonly string[];
  readonly isOwner: boolean;
  /** False while the replica bootstraps after its disk was lost. It does not count for reads then. */
  readonly isCaughtUp: boolean;
}

export interface QuorumReadResult {
  /** Reads the document as the replicas know it together; undefined when this node's own replica knows the same. */
  readonly reader: DocumentReader | undefined;
  /** The nodes that answered. */
  readonly from: readonly string[];
  /** Whether all these nodes had the same state of the document. */
  readonly isAgreed: boolean;
  readonly n: number;
  readonly r: number;
}

/** The leaderless databases of a node. A node without peers has none. */
export interface LeaderlessServices {
  /** Undefined when there is no such database, or it has another strategy. */
  placementOf(database: string): LeaderlessPlacement | undefined;
  /** The databases of which this node is an owner whose replica has not caught up. */
  bootstrappingDatabases(): Iterable<string>;
  /** Other owners that probably answer. They should be asked before the rest. */
  reachableOwners(database: string): readonly string[];
  /**
   * Runs on an owner: reads a document with R replicas.
   * @throws TercetError `bad_request` for impossible counts, `consistency_unavailable` when too few replicas answer
   */
  read(database: string, id: string, options: RequestedQuorum): Promise<QuorumReadResult>;
  /** The state of the database's replicas as this node sees them, for `GET /{db}/_replication`. */
  replicasOf(database: string): readonly LeaderlessReplicaStatus[];
  /** The state that each owner reports about itself, for those that answer within a second, this node included. */
  readinessOfOwners(database: string): Promise<ReadonlyMap<string, ReplicaReadiness>>;
  /**
   * Resolves when an owner that is gone can be replaced. The other owners that are members must know that it was removed
   * from the cluster, so that they no longer speak with it, and everything that they took before must be durable. The
   * new node must know that it is not an owner yet.
   * @throws TercetError `service_unavailable` when one of them does not answer, or has not heard of the removal
   */
  confirmRemoved(database: string, replacement: ReplicaOwnerReplacement): Promise<void>;
  /** Takes over the graves that other replicas have of a document. False when no replica has one. @throws TercetError */
  fetchGraves(database: string, id: string): Promise<boolean>;
  /** Compares this node's replica with all others. @throws TercetError */
  compareNow(database: string): Promise<readonly AntiEntropyResult[]>;
  /** Does the same as {@link compareNow} for many databases, with few messages for those that are equal. */
  compareAll(databases: readonly string[]): Promise<ReadonlyMap<string, readonly AntiEntropyResult[]>>;
  activeTasks(): readonly ActiveTask[];
  metrics(): LeaderlessMetrics;
}

export interface AntiEntropyResult {
  readonly peer: string;
  readonly outcome: 'equal' | 'repaired' | 'failed';
  /** Whether the peer refused some revisions for good. */
  readonly isRejected?: boolean;
  readonly error?: string;
  /** Wall-clock milliseconds. */
  readonly startedAtMs: number;
  readonly elapsedMs: number;
  /** The number of documents that were brought here (`fetched`) and to the peer (`sent`). */
  readonly fetched: number;
  readonly sent: number;
  /** The bytes of the comparison on the wire, without the documents. */
  readonly comparedBytes: number;
}

export interface LeaderlessReplicaStatus {
  readonly node: string;
  readonly kind: 'owner' | 'stand-in';
  readonly health: 'here' | 'alive' | 'slow' | 'suspected' | 'no_link';
  /** How unusual the node's silence is: see core/leaderless/failure-detector.ts. */
  readonly phi: number;
  readonly latencyMs: number;
  /** The number of hints that are kept for the node, for all databases together. */
  readonly hints: number;
  readonly hintBytes: number;
  readonly compared: AntiEntropyResult | undefined;
}

/** Whether a replica has everything that it ever acknowledged, as it reports itself. */
export interface ReplicaReadiness {
  /** The replica is caught up. This key and `fill` are part of a message between nodes. */
  readonly isWhole: boolean;
  /** Present while the replica bootstraps. */
  readonly fill?: ReplicaBootstrapProgress | undefined;
}

/** The progress of a replica that takes back from the others the data of its lost disk. */
export interface ReplicaBootstrapProgress {
  /** Wall-clock milliseconds at which this process began the bootstrap. After a restart, it begins anew. */
  readonly startedAtMs: number;
  /** The node from which it takes data now. */
  readonly present: string | null;
  /** The nodes from which it has taken everything, and whether each of them had all its own data. */
  readonly taken: readonly { readonly node: string; readonly isWhole: boolean }[];
  /**
   * From how many more nodes it has to take everything. Only nodes that have all their own data count, unless it has
   * taken everything from every node.
   */
  readonly needed: number;
  readonly documents: number;
  /** The greatest number of documents that one of the others reports; null when none has reported yet. */
  readonly expected: number | null;
  /** Why the bootstrap could not continue recently. */
  readonly error: string | null;
}

export interface LeaderlessMetrics {
  readonly hintsPending: ReadonlyMap<string, { readonly hints: number; readonly bytes: number }>;
  /** Counted since the node started: stored, refused, delivered, expired, discarded. */
  readonly hints: Readonly<Record<string, number>>;
  readonly readRepairs: number;
  readonly rounds: Readonly<Record<AntiEntropyResult['outcome'], number>>;
  readonly phi: ReadonlyMap<string, number>;
}

export interface BootstrappingReplicas {
  readonly count: number;
  /** The name of one of the databases. */
  readonly first: string;
  /** Whether some replica bootstraps after a lost disk, and has all its other owners in the cluster. */
  readonly canRefillLostDisk: boolean;
  /** An owner of `first` that has left the cluster, and whose place no node has taken. */
  readonly removedOwner: string | undefined;
}
