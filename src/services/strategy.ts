/**
 * The functions that each strategy of replication provides for its databases. The folder of each strategy implements
 * them.
 */

import type { StrategyName } from '../config/strategies.ts';
import type { Database } from '../database/database.ts';
import type { RouteWrites } from '../database/databases.ts';
import type { CopySource } from '../database/repair/mending.ts';
import type { Writes } from '../database/writing/writes.ts';

export interface Strategy {
  /**
   * Gets documents that this node's disk damaged from other replicas. Undefined: the strategy restores the whole
   * database.
   */
  readonly copies: CopySource | undefined;
  /**
   * Fetches the named revisions that other nodes have and this one does not, as far as that is possible in a short time.
   */
  fetchMissing(database: Database, missing: ReadonlyMap<string, readonly string[]>): Promise<void>;
  /** Fetches all writes that any node acknowledged before the call. Returns descriptions of data that may be missing. */
  catchUp(databases: readonly string[]): Promise<readonly string[]>;
}

/** Where the writes of each strategy's databases go. Undefined: directly into the store. */
export type WriteRoutes = Readonly<Record<StrategyName, (...opened: Parameters<RouteWrites>) => Writes | undefined>>;

export type Strategies = Readonly<Record<StrategyName, Strategy>>;
