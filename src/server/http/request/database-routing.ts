/**
 * Brings a request or a call to the replica that can answer it. It waits for rights that are on their way, for a switch of strategy, and
 * for the requested consistency. If only another node can answer, it forwards.
 */

import type { ClientExchange, NodeRoutingResult } from '../exchange/exchange.ts';
import { parseDocumentPath } from '../input/request-url.ts';
import { catchUpBeforeDenyingAccess } from './catch-up-rights.ts';
import { handleOrForwardToLeader } from './leader-forwarding.ts';
import { retryIfReplicaReplaced } from './replaced-replica.ts';
import { isCatalogChangeRequest, routeByStrategy } from './strategy-routing.ts';
import { handleDuringStrategySwitch } from './switching.ts';
import { beginWriteTrace, writeTraceHeaderName } from './tracing.ts';

type Outcome = void | Promise<void>;

/** @param answer runs if this node answers, and again if its replica or the leader was replaced before anything happened */
export function routeToDatabase(exchange: ClientExchange, name: string, answer: () => Outcome): Outcome {
  const ready =
    exchange.headers[writeTraceHeaderName] === undefined
      ? rightsReady(exchange, name)
      : beginWriteTrace(exchange, parseDocumentPath(exchange.segments).id).then(() => rightsReady(exchange, name));
  return ready === undefined ? toReplica(exchange, name, answer) : ready.then(() => toReplica(exchange, name, answer));
}

/** Lets a request wait for rights that may be on their way to this node. */
function rightsReady(exchange: ClientExchange, name: string): Promise<unknown> | undefined {
  const { method, principal, segments, services } = exchange;
  // An admin who creates the database of a user does not wait for the cluster to do the same.
  const isCreation = segments.length === 1 && method === 'PUT';
  const userDatabaseReady = isCreation
    ? undefined
    : services.userDatabases?.whenReady(name, principal, isCatalogChangeRequest(exchange));
  return userDatabaseReady ?? catchUpBeforeDenyingAccess(exchange, name);
}

function toReplica(exchange: ClientExchange, name: string, answer: () => Outcome): Outcome {
  const { cluster, databases } = exchange.services;
  if (cluster === undefined) return answer();
  const handle = (routed: NodeRoutingResult): Outcome => {
    if (routed === 'answered') return;
    exchange.handling = routed;
    const { isRepeatable = false, leadership = cluster } = routed;
    return isRepeatable ? handleOrForwardToLeader(exchange, leadership, answer) : answer();
  };
  const routeAndHandle = (): Outcome => {
    const routing = routeByStrategy(exchange, cluster, name);
    return routing instanceof Promise ? routing.then(handle) : handle(routing);
  };
  const attempt = () => retryIfReplicaReplaced(exchange, routeAndHandle, () => toReplica(exchange, name, answer));
  return databases.replication(name).switching === undefined
    ? attempt()
    : handleDuringStrategySwitch(exchange, cluster, attempt);
}
