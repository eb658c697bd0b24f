/** The routing step for HTTP requests to a multi-leader database: a node that leaves the cluster refuses writes. */

import { failure } from '../../../core/errors/errors.ts';
import type { ClusterServices } from '../../../replication/services/node-services.ts';
import {
  type ClientExchange,
  defaultRequestConsistencyOptions,
  type ReadWriteIntent,
  type RequestConsistencyOptions,
} from '../exchange/exchange.ts';

/**
 * Refuses a write that would be lost: no other node copies writes that this node takes after its removal from the cluster, or
 * right before. Peers may still write their checkpoints.
 * @throws TercetError `removed_from_cluster`, `service_unavailable`
 */
export function refuseWriteWhileLeaving(
  exchange: ClientExchange,
  cluster: ClusterServices,
  access: ReadWriteIntent,
): RequestConsistencyOptions {
  const { principal, segments, services } = exchange;
  if (principal.isPeer || segments[1] === '_local' || access !== 'write') return defaultRequestConsistencyOptions;
  const advice = cluster.removal();
  if (advice !== undefined) throw failure('removed_from_cluster', advice);
  if (services.departures?.isLeaving() !== true) return defaultRequestConsistencyOptions;
  const reason = `${services.node.name} is being removed from the cluster: ask another node.`;
  throw failure('service_unavailable', reason, { retryAfterSeconds: 1 });
}
