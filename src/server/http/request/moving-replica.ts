/** Tells the routing and `_purge` whether a node brings the data of a replica that was replaced (replicator/create-endpoints.ts). */

import { deposedLeaderRevisionsHeader } from '../../../storage/database/writing/late-revision.ts';
import type { ClientExchange } from '../exchange/exchange.ts';

export function isOfMovingReplica(exchange: ClientExchange): boolean {
  return exchange.principal.isPeer && exchange.header(deposedLeaderRevisionsHeader) !== undefined;
}
