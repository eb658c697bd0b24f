/** The interface that each replication strategy implements, so that backups, repair and sync work with all three. */

import type { ReplicationStrategyName } from '../../core/config/strategies.ts';
import type { Database } from '../../storage/database/database.ts';
import type { WritePathFactory } from '../../storage/database/databases.ts';
import type { RepairCopyFetcher } from '../../storage/database/repair/replica-repairer.ts';
import type { DatabaseWritePath } from '../../storage/database/writing/write-path.ts';

export interface ReplicationStrategy {
  /** Gets documents that this node's disk damaged from other replicas. Undefined: the full database is restored. */
  readonly copies: RepairCopyFetcher | undefined;
  /** Fetches the named revisions from other nodes, as far as that is possible in a short time. */
  fetchMissing(database: Database, missing: ReadonlyMap<string, readonly string[]>): Promise<void>;
  /** Fetches all writes that any node acknowledged before the call. Returns descriptions of data that may be missing. */
  catchUp(databases: readonly string[]): Promise<readonly string[]>;
}

/** Where the writes of each strategy's databases go. Undefined: directly into the store. */
export type WriteRoutesByStrategy = Readonly<
  Record<ReplicationStrategyName, (...opened: Parameters<WritePathFactory>) => DatabaseWritePath | undefined>
>;

export type ReplicationStrategies = Readonly<Record<ReplicationStrategyName, ReplicationStrategy>>;
