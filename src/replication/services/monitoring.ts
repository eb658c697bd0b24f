/** The interfaces by which HTTP endpoints get the cluster's overview, its events and write traces for operators. */

import type { ClusterEvent } from '../../core/overview/events.ts';
import type { ClusterOverview } from '../../core/overview/overview.ts';
import type { DatabaseRefusalsResponse } from '../../core/overview/refusals.ts';
import type { ReplicaShortfalls } from '../../core/overview/replica-shortfalls.ts';
import type { TracedDocument, WriteTrace, WriteTraceStep } from '../../core/traces/trace.ts';
import type { Database } from '../../storage/database/database.ts';

export const listedAckPoliciesDefault = 1_000;

export interface NodeStatusReportOptions {
  /** The most databases whose ack policies each node lists. Without it, a node before 0.5.0 lists all. */
  readonly limit?: number | undefined;
  /** How many of its last events each node adds. */
  readonly events?: number | undefined;
}

export interface ClusterEventFeed {
  /** The events after this one, oldest first. An unknown id gives all that are kept. */
  after(id: string | undefined): readonly ClusterEvent[];
  /** The returned function stops the calls. */
  onEvent(listener: () => void): () => void;
}

export interface WriteTraceService {
  /** Resolves with the id of a new trace, once all nodes that answer watch the document. */
  begin(subject: TracedDocument): Promise<string>;
  /** Adds a step of the traced request at the present time. */
  addStep(id: string, step: WriteTraceStep): void;
  /** Undefined: the node that began the trace has forgotten it, or does not answer. */
  read(id: string): Promise<WriteTrace | undefined>;
}

export interface ClusterMonitoringService {
  overview(options: NodeStatusReportOptions): Promise<ClusterOverview>;
  /** The databases that cannot be read or lack copies, by a fresh overview. */
  shortfalls(): Promise<ReplicaShortfalls | undefined>;
  refusals(database: Database): Promise<DatabaseRefusalsResponse>;
  readonly events: ClusterEventFeed;
  /** Looks for changes that no part of the node announces. */
  poll(): void;
}
