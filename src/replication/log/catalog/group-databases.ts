/** The view that snapshot transfer has of a Raft group's databases. The state machines of cluster and region implement it. */

import type { ReplicationStrategyChoice } from '../../../storage/database/model.ts';
import type { AppliedLogIndexTracker } from './applied-index-tracker.ts';
import type { DatabaseRaftRef } from './raft-commands.ts';

export interface CatalogDatabaseDescriptor {
  readonly name: string;
  readonly reference: DatabaseRaftRef;
  readonly identity: string;
  readonly choice: ReplicationStrategyChoice;
}

export interface RaftGroupDatabases {
  readonly log: AppliedLogIndexTracker;
  names(): ReadonlyMap<DatabaseRaftRef, string>;
  /** One of {@link names}, without the cost of listing them all. */
  nameOf(reference: DatabaseRaftRef): string | undefined;
  /** The names of the databases whose content the log carries. */
  loggedNames(): ReadonlyMap<DatabaseRaftRef, string>;
  /** Whether the log carries the content of the database. Otherwise it carries only settings. */
  logsContentOf(name: string): boolean;
  /** The name of the database that is this node's replica of the given one, or can become it. Undefined: it has to be created. */
  replicaOf(descriptor: CatalogDatabaseDescriptor): string | undefined;
  /** Call this within {@link AppliedLogIndexTracker.runExclusive}, once the store holds the snapshot. */
  snapshotInstalled(index: number): void;
}
