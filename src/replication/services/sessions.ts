/** The interfaces by which HTTP gets read-your-writes, safe retries and sign-outs across nodes; src/server/sessions implements them. */

import type { SessionPosition } from '../../core/replication/session-positions.ts';
import type { SessionDataReachability } from '../../core/sync/device-visits.ts';
import type { Database } from '../../storage/database/database.ts';
import type { DocumentEdit } from '../../storage/database/model.ts';

export interface SessionConsistencyService {
  /** A number that is greater than every earlier one. */
  readonly stamp: () => number;
  /**
   * Waits a bounded time until this replica has the data of a session position.
   * @param wait `for_holders`: also while no node in touch has the data
   * @returns positions that stand for the same data from now on; undefined: the data is not here
   */
  reach(
    database: Database,
    position: SessionPosition,
    wait: 'for_holders' | 'briefly',
  ): Promise<readonly SessionPosition[] | undefined>;
  /** Waits briefly, like `reach`, and tells where the data of the position is then. */
  locate(database: Database, position: SessionPosition): Promise<SessionDataReachability>;
  /** Compares a leaderless replica with the others soon if positions name its feed, so that their session can go on without it. */
  spread(database: Database, positions: readonly SessionPosition[]): void;
  /**
   * Waits a bounded time for the revisions that other nodes have of these documents.
   * @returns the ids of edits that another node may have made without this one knowing
   */
  fetchRevisionsOf(
    database: Database,
    edits: readonly Pick<DocumentEdit, 'id' | 'base'>[],
  ): Promise<ReadonlySet<string>>;
}

export interface SignOutService {
  /** Tells all nodes that a browser has given up this user's cookie. It waits for none of them. */
  announce(user: string): void;
  /** Calls back after each sign-out of the user, until the returned function is called. */
  watch(user: string, listener: () => void): () => void;
}
