/** The interface through which `/_check` compares and repairs replicas, and the bodies of its requests. */

import type { CheckedReplica, DocumentDifference, OddDocument } from '../../core/check/repair-plan.ts';
import type { CheckOutcome, CheckRecord, DifferingDatabase } from '../../storage/database/check-record.ts';

/** The result of comparing the next part of a database. */
export interface CheckStep {
  readonly replicas: readonly CheckedReplica[];
  /** The number of live documents in this part. */
  readonly documents: number;
  readonly differences: readonly DocumentDifference[];
  /** Sentences about what could not be compared. */
  readonly gaps: readonly string[];
  /** The `after` of the next step. Absent at the end of the database. */
  readonly next?: string | undefined;
}

export interface RepairRequest {
  readonly database: string;
  readonly node: string;
  /** The nodes whose copies are right. */
  readonly from: readonly string[];
  /** Empty for a replica that a log writes, which is fetched as a whole. */
  readonly documents: readonly OddDocument[];
}

export interface LeafRequest {
  readonly database: string;
  readonly node: string;
  readonly id: string;
  readonly revision: string;
}

/** The bytes of a body may be no JSON. Both are absent if the node does not have the revision, or cannot read it. */
export interface StoredLeaf {
  readonly base64?: string | undefined;
  readonly attachments?: readonly string[] | undefined;
}

export interface ComparisonOptions {
  /** Asked before each step. */
  readonly isWanted: () => boolean;
  /** Ends the wait for a step, too. */
  readonly signal: AbortSignal;
  /** Hears how many documents have been compared. */
  readonly onProgress?: (documents: number) => void;
}

export interface ComparisonResult {
  readonly differing: readonly DifferingDatabase[];
  /** By database, a sentence about a replica that was left out, and that a later try may reach. */
  readonly gaps: ReadonlyMap<string, string>;
}

/** Compares whole databases before one replica replaces the others, and records what differs. Undefined: it was ended early. */
export type CompareDatabases = (
  databases: readonly string[],
  options: ComparisonOptions,
) => Promise<ComparisonResult | undefined>;

export interface ReplicaCheckService {
  /** Compares the documents behind `after`, for about a second. @throws TercetError `not_found` */
  step(database: string, after: string | undefined): Promise<CheckStep>;
  readLeaf(request: LeafRequest): Promise<StoredLeaf>;
  repair(request: RepairRequest): Promise<void>;
  /** Only at the leader. */
  record(outcome: CheckOutcome): Promise<CheckRecord>;
}
