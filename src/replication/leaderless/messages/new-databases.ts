/**
 * Lets the handlers of replicas wait for the cluster's log when a request names a leaderless database that this node does not
 * know. A client may use a database as soon as the leader has created it, before the other owners hear of it.
 */

import { TercetError } from '../../../core/errors/errors.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { awaitWithTimeout } from '../../../core/runtime/timeouts.ts';
import type { ClusterServices } from '../../services/node-services.ts';

/** Requests about other databases may share the frame, and have to wait, too. */
const waitMsMax = 2_000;

/** Resolves when this node has all databases that existed at the call, or cannot get them soon. */
export async function waitForCatalogToCatchUp(
  cluster: Pick<ClusterServices, 'leader' | 'readBarrier'>,
  clock: Clock,
): Promise<void> {
  try {
    if ((await cluster.leader(0)).kind === 'none') return;
    await awaitWithTimeout(clock, waitMsMax, cluster.readBarrier());
  } catch (error) {
    // Leaderless databases work without a leader. The requester then hears that the database is not here.
    if (!(error instanceof TercetError)) throw error;
  }
}
