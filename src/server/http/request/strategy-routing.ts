/**
 * Routes an HTTP request by the replication strategy of its database. The router calls it before the handler.
 *
 *     is the database here? ─► a change of the catalog goes to the leader ─► is the replica ready? ─► the strategy's step
 *
 * Each step returns the {@link RequestConsistencyOptions} for the handler, or reports that another node has answered.
 */

import {
  type ReplicationStrategyName,
  replicationStrategyNames,
  usesLogReplication,
} from '../../../core/config/strategies.ts';
import { failure, TercetError } from '../../../core/errors/errors.ts';
import type { ReplicaRequestKind } from '../../../core/replication/readiness.ts';
import { sleepOnClock } from '../../../core/runtime/sleep.ts';
import type { ClusterServices } from '../../../replication/services/node-services.ts';
import type { Database } from '../../../storage/database/database.ts';
import { strategySwitchedError } from '../../../storage/database/write-gate.ts';
import {
  type ClientExchange,
  defaultRequestConsistencyOptions,
  forwardedByNodeHeader,
  type NodeRoutingResult,
  type NodeRoutingResultOrPromise,
  type ReadWriteIntent,
  routedDatabaseReferenceHeader,
} from '../exchange/exchange.ts';
import { readEnumParameter, requestParameterReaderOfQuery } from '../input/parameter-source.ts';
import { requireDatabaseAccessLevel } from './access-control.ts';
import {
  awaitReadBarrier,
  forwardUnlessLeader,
  localCauseOfNoLeader,
  retryForLiveChangesFeed,
} from './leader-forwarding.ts';
import { routeLeaderlessRequest } from './leaderless.ts';
import { refuseWriteWhileLeaving } from './multi-leader.ts';
import { withSessionConsistency } from './session-consistency.ts';
import { routeSingleLeaderRequest } from './single-leader.ts';

const readingPosts: ReadonlySet<string> = new Set([
  '_all_docs',
  '_design_docs',
  '_local_docs',
  '_changes',
  '_sync',
  '_may_write',
  '_bulk_get',
  '_revs_diff',
  '_missing_revs',
  '_find',
  '_explain',
  '_partition',
  '_temp_view',
]);
/** Endpoints that work on one replica. */
const maintenanceEndpoints: ReadonlySet<string> = new Set(['_compact', '_view_cleanup']);
const loggedSettings: ReadonlySet<string> = new Set([
  '_security',
  '_revs_limit',
  '_purged_infos_limit',
  '_replication',
]);
/** Endpoints that change `_security` with every method that writes. */
const sharingEndpoints: ReadonlySet<string> = new Set(['_people', '_invitations', '_join', '_title']);

const usersWaitMsMax = 2_000;
const usersPollMs = 20;

type StrategyRouter = (
  exchange: ClientExchange,
  cluster: ClusterServices,
  access: ReadWriteIntent,
) => NodeRoutingResultOrPromise;

const routerByStrategy: Readonly<Record<ReplicationStrategyName, StrategyRouter>> = {
  'single-leader': routeSingleLeaderRequest,
  'multi-leader': (exchange, cluster, access) =>
    withSessionConsistency(exchange, { access, route: () => refuseWriteWhileLeaving(exchange, cluster, access) }),
  leaderless: routeLeaderlessRequest,
};

/** @throws TercetError at once, even though other errors reject the promise */
export function routeByStrategy(
  exchange: ClientExchange,
  cluster: ClusterServices,
  name: string,
): NodeRoutingResultOrPromise {
  // The handler reads the settings of a new database before it asks the leader.
  const isCreation = exchange.segments.length === 1 && exchange.method === 'PUT';
  if (isCreation) return defaultRequestConsistencyOptions;
  const isHere = exchange.services.databases.has(name);
  return isHere ? routeToKnownDatabase(exchange, cluster, name) : routeToUnknownDatabase(exchange, cluster, name);
}

/** The database may exist although this node has not heard of it yet. */
async function routeToUnknownDatabase(
  exchange: ClientExchange,
  cluster: ClusterServices,
  name: string,
): Promise<NodeRoutingResult> {
  // A witness has no documents, so it cannot answer any request.
  if (!cluster.hasDocuments()) {
    if (exchange.takeOver === undefined) return forwardUnlessLeader(exchange, cluster);
    throw failure('service_unavailable', 'This node is a witness and keeps no documents: ask another node.');
  }
  await awaitReadBarrier(exchange, cluster).catch((cause: unknown) => {
    if (!(cause instanceof TercetError) || cause.code === 'removed_from_cluster') throw cause;
    const advice = localCauseOfNoLeader(exchange) ?? 'Try again.';
    throw failure('no_leader', `It cannot be told whether there is such a database: no leader confirmed it. ${advice}`);
  });
  if (name === '_users') await awaitUsersDatabase(exchange);
  return exchange.services.databases.has(name)
    ? routeToKnownDatabase(exchange, cluster, name)
    : defaultRequestConsistencyOptions;
}

/** The first leader of a cluster serves a moment before it has created `_users`. The wait is short, because an admin may delete that database. */
async function awaitUsersDatabase({ services: { clock, databases } }: ClientExchange): Promise<void> {
  const deadline = clock.monotonic() + usersWaitMsMax;
  while (!databases.has('_users') && clock.monotonic() < deadline) await sleepOnClock(clock, usersPollMs);
}

function routeToKnownDatabase(
  exchange: ClientExchange,
  cluster: ClusterServices,
  name: string,
): NodeRoutingResultOrPromise {
  const replication = exchange.services.databases.replication(name);
  exchange.replica = exchange.services.databases.get(name);
  if (exchange.query.has('if_strategy')) requireStrategy(exchange, exchange.replica, replication.strategy);
  const isOfThisNodeAlone = replication.reference === undefined;
  if (isOfThisNodeAlone)
    return withSessionConsistency(exchange, {
      access: classifyReadOrWrite(exchange),
      route: () => defaultRequestConsistencyOptions,
    });
  exchange.routedReference = replication.reference;
  // The other node chose this one under a former strategy, and routes the request anew when it gets this refusal.
  if (replication.past !== undefined && Number(exchange.header(routedDatabaseReferenceHeader)) < replication.reference)
    throw strategySwitchedError();
  // If the log carries all writes of the database, this is a write like any other.
  if (!usesLogReplication(replication) && isCatalogChangeRequest(exchange))
    return forwardUnlessLeader(exchange, cluster);
  const { region, readiness } = exchange.services;
  if (readiness?.wouldWait(name, accessKindOf(exchange)) === true) return routeOnceReady(exchange, cluster, name);
  if (replication.region !== undefined && region !== undefined) {
    const access = classifyReadOrWrite(exchange);
    // The last node of a region has writes that no other one has until they are copied.
    if (region.isAlone) refuseWriteWhileLeaving(exchange, cluster, access);
    // Inside its region, such a database is led like a single-leader one.
    return withSessionConsistency(exchange, {
      access,
      route: () => routeSingleLeaderRequest(exchange, region.leadership, access),
    });
  }
  return routerByStrategy[replication.strategy](exchange, cluster, classifyReadOrWrite(exchange));
}

/**
 * A node ignores the options of other strategies, as CouchDB's clients expect. With `if_strategy` a client that relies on such an
 * option is refused after a switch. @throws TercetError `bad_request`, `query_parse_error`
 */
function requireStrategy(exchange: ClientExchange, database: Database, present: ReplicationStrategyName): void {
  const needed = readEnumParameter(
    requestParameterReaderOfQuery(exchange.query),
    'if_strategy',
    replicationStrategyNames,
  );
  if (needed === present) return;
  // A stranger gets the same refusal under every strategy.
  requireDatabaseAccessLevel(exchange, database, 'document');
  throw failure('bad_request', `This request needs a ${needed} database, not a ${present} one.`);
}

/** Another database may have the name after the wait, so the request is routed from the start. */
async function routeOnceReady(
  exchange: ClientExchange,
  cluster: ClusterServices,
  name: string,
): Promise<NodeRoutingResult> {
  const { services, shared } = exchange;
  await retryForLiveChangesFeed(exchange, cluster, async () => {
    // A node that is being stopped will not become ready. This error also ends the retries of a feed.
    if (shared.connections.isLeaving) throw failure('still_filling', 'This node is being stopped: ask another one.');
    await services.readiness?.admit(name, accessKindOf(exchange));
  });
  return routeByStrategy(exchange, cluster, name);
}

function accessKindOf(exchange: ClientExchange): ReplicaRequestKind {
  if (exchange.principal.isPeer) return 'copy';
  if (classifyReadOrWrite(exchange) === 'read') return 'read';
  return exchange.header(forwardedByNodeHeader) === undefined ? 'write' : 'relayed';
}

/** Whether the request changes the group's catalog, whatever the database's strategy. */
export function isCatalogChangeRequest({ method, segments }: ClientExchange): boolean {
  const [, second] = segments;
  if (second === undefined) return method === 'DELETE';
  if (method === 'DELETE') return sharingEndpoints.has(second) || second === '_replication';
  return (loggedSettings.has(second) || sharingEndpoints.has(second)) && (method === 'PUT' || method === 'POST');
}

export function isDatabaseSharingUpdate(exchange: ClientExchange): boolean {
  return sharingEndpoints.has(exchange.segments[1] ?? '') && isCatalogChangeRequest(exchange);
}

export function classifyReadOrWrite({ method, segments, takeOver }: ClientExchange): ReadWriteIntent {
  // An editor reads and writes for hours. Its live document does that by itself.
  if (takeOver !== undefined) return 'neither';
  const second = segments[1] ?? '';
  switch (method) {
    case 'GET':
    case 'HEAD':
      return 'read';
    case 'POST': {
      if (maintenanceEndpoints.has(second) || second === '_collaborate') return 'neither';
      const isBelowDesign = second === '_design' && segments.length > 3;
      return isBelowDesign || readingPosts.has(second) ? 'read' : 'write';
    }
    case 'PUT':
    case 'PATCH':
    case 'DELETE':
    case 'COPY':
      return 'write';
    default:
      return 'neither';
  }
}
