/**
 * Holds an HTTP request back for the router while its database is closed for a switch of replication strategy.
 *
 *     a write   waits for the outcome, and is then routed under the strategy that is in force
 *     a read    goes on, after a barrier: another node may have acknowledged a write to the successor already
 *
 * A request that had begun before, and meets the gate or a retired replica, begins anew (replaced-replica.ts).
 */

import { failure, TercetError } from '../../../core/errors/errors.ts';
import type { ClusterServices } from '../../../replication/services/node-services.ts';
import type { Database } from '../../../storage/database/database.ts';
import { isStrategySwitchedError } from '../../../storage/database/write-gate.ts';
import type { ClientExchange } from '../exchange/exchange.ts';
import { HttpExchange } from '../exchange/exchange.ts';
import { hasLargeRequestBody } from '../exchange/request-body.ts';
import { awaitReadBarrier } from './leader-forwarding.ts';
import { classifyReadOrWrite } from './strategy-routing.ts';

/** @param attempt routes the request and answers it */
export async function handleDuringStrategySwitch(
  exchange: ClientExchange,
  cluster: ClusterServices,
  attempt: () => void | Promise<void>,
): Promise<void> {
  const name = exchange.segments[0]!;
  await admit(exchange, cluster, name);
  // A write with a long body cannot begin anew, so the gate gives it a moment to end.
  const isLong = exchange instanceof HttpExchange && hasLargeRequestBody(exchange.request);
  if (!isLong || classifyReadOrWrite(exchange) !== 'write') return attempt();
  return exchange.services.databases.get(name).gate.expect((async () => attempt())());
}

async function admit(exchange: ClientExchange, cluster: ClusterServices, name: string): Promise<void> {
  const { query, segments, services } = exchange;
  const { databases } = services;
  // An admin may look at a switch, or cancel it, while it is closed.
  if (segments[1] === '_replication' && exchange.method !== 'PUT') return databases.exchanged();
  if (classifyReadOrWrite(exchange) !== 'read') {
    while (databases.get(name).gate.isClosed) await awaitStrategySwitchOutcome(exchange, databases.get(name));
  } else if (databases.get(name).gate.isClosed) {
    if (query.get('consistency') !== 'eventual') await awaitReadBarrier(exchange, cluster).catch(unconfirmed);
    await databases.exchanged();
  }
  exchange.mustHaveClient();
}

/** Resolves when the replica is open, or another one has taken its place. */
export async function awaitStrategySwitchOutcome(
  { services: { databases } }: ClientExchange,
  replica: Database,
): Promise<void> {
  await replica.gate.opened().catch(async (cause: unknown) => {
    if (!isStrategySwitchedError(cause)) throw cause;
    await databases.exchanged();
    // The retired replica stays if the disk fails while the node opens the successor.
    if (databases.get(replica.name) === replica) throw cause;
  });
  await databases.exchanged();
}

function unconfirmed(cause: unknown): never {
  if (!(cause instanceof TercetError) || cause.code === 'removed_from_cluster') throw cause;
  const reason = 'The database is being switched, and this node has not heard the outcome.';
  throw failure('consistency_unavailable', `${reason} \`consistency=eventual\` is available.`);
}
