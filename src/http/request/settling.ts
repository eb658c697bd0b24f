/**
 * Prepares a request to a database, by the strategy of that database, before its handler runs.
 *
 *     is it here? ─► does it change what the group knows of it? then the leader answers ─► is it whole here? ─► the step of its strategy
 *
 * Each step returns the {@link Terms} for the handler, or reports that another node has answered.
 */

import { isLogged, type StrategyName, strategyNames } from '../../config/strategies.ts';
import type { Database } from '../../database/database.ts';
import { switched } from '../../database/gate.ts';
import { failure, TercetError } from '../../errors/errors.ts';
import type { Use } from '../../replication/wholeness.ts';
import type { ClusterServices } from '../../services/services.ts';
import {
  type DatabaseAccess,
  type Exchange,
  forwardedHeader,
  noTerms,
  type Settled,
  settledForHeader,
} from '../exchange/exchange.ts';
import { oneOf, queryParameters } from '../input/parameters.ts';
import { causeHere, goToLeader, readBarrier, withFeedPatience } from './at-leader.ts';
import { requireDatabaseLevel } from './gate.ts';
import { settleLeaderless } from './leaderless.ts';
import { settleMultiLeader } from './multi-leader.ts';
import { inSession } from './session.ts';
import { settleSingleLeader } from './single-leader.ts';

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
const upkeep: ReadonlySet<string> = new Set(['_compact', '_view_cleanup']);
const loggedSettings: ReadonlySet<string> = new Set([
  '_security',
  '_revs_limit',
  '_purged_infos_limit',
  '_replication',
]);
/** Endpoints that change `_security` with every method that writes. */
const ofSharing: ReadonlySet<string> = new Set(['_people', '_invitations', '_join']);

type Step = (exchange: Exchange, cluster: ClusterServices, access: DatabaseAccess) => Settled | Promise<Settled>;

const stepOf: Readonly<Record<StrategyName, Step>> = {
  'single-leader': settleSingleLeader,
  'multi-leader': (exchange, cluster, access) =>
    inSession(exchange, { access, settle: () => settleMultiLeader(exchange, cluster, access) }),
  leaderless: settleLeaderless,
};

/** @throws TercetError at once, even though other errors reject the promise */
export function settle(exchange: Exchange, cluster: ClusterServices, name: string): Settled | Promise<Settled> {
  // The handler reads the settings of a new database before it asks the leader.
  const isCreation = exchange.segments.length === 1 && exchange.method === 'PUT';
  if (isCreation) return noTerms;
  const isHere = exchange.services.databases.has(name);
  return isHere ? settleKnown(exchange, cluster, name) : settleUnknown(exchange, cluster, name);
}

/** The database may exist although this node has not heard of it yet. */
async function settleUnknown(exchange: Exchange, cluster: ClusterServices, name: string): Promise<Settled> {
  // A witness has no documents, so it cannot answer any request.
  if (!cluster.hasDocuments()) {
    if (exchange.takeOver === undefined) return goToLeader(exchange, cluster);
    throw failure('service_unavailable', 'This node is a witness and keeps no documents: ask another node.');
  }
  await readBarrier(exchange, cluster).catch((cause: unknown) => {
    if (!(cause instanceof TercetError) || cause.code === 'removed_from_cluster') throw cause;
    const advice = causeHere(exchange) ?? 'Try again.';
    throw failure('no_leader', `It cannot be told whether there is such a database: no leader confirmed it. ${advice}`);
  });
  return exchange.services.databases.has(name) ? settleKnown(exchange, cluster, name) : noTerms;
}

function settleKnown(exchange: Exchange, cluster: ClusterServices, name: string): Settled | Promise<Settled> {
  const replication = exchange.services.databases.replication(name);
  exchange.replica = exchange.services.databases.get(name);
  if (exchange.query.has('if_strategy')) mustHaveStrategy(exchange, exchange.replica, replication.strategy);
  const isOfThisNodeAlone = replication.reference === undefined;
  if (isOfThisNodeAlone) return inSession(exchange, { access: accessOf(exchange), settle: () => noTerms });
  exchange.settledFor = replication.reference;
  // The other node chose this one under a former strategy, and settles the request anew when it gets this refusal.
  if (replication.past !== undefined && Number(exchange.header(settledForHeader)) < replication.reference)
    throw switched();
  // If the log carries all writes of the database, this is a write like any other.
  if (!isLogged(replication) && changesCatalog(exchange)) return goToLeader(exchange, cluster);
  const { region, wholeness } = exchange.services;
  if (wholeness?.holdsUp(name, useOf(exchange)) === true) return settleOnceWhole(exchange, cluster, name);
  if (replication.region !== undefined && region !== undefined) {
    const access = accessOf(exchange);
    // The last node of a region has writes that no other one has until they are copied.
    if (region.isAlone) settleMultiLeader(exchange, cluster, access);
    // Inside its region, such a database is led like a single-leader one.
    return inSession(exchange, {
      access,
      settle: () => settleSingleLeader(exchange, region.leadership, access),
    });
  }
  return stepOf[replication.strategy](exchange, cluster, accessOf(exchange));
}

/**
 * A node ignores the options of other strategies, as CouchDB's clients expect. With `if_strategy` a client that relies on such an
 * option is refused after a switch. @throws TercetError `bad_request`, `query_parse_error`
 */
function mustHaveStrategy(exchange: Exchange, database: Database, present: StrategyName): void {
  const needed = oneOf(queryParameters(exchange.query), 'if_strategy', strategyNames);
  if (needed === present) return;
  // A stranger gets the same refusal under every strategy.
  requireDatabaseLevel(exchange, database, 'document');
  throw failure('bad_request', `This request needs a ${needed} database, not a ${present} one.`);
}

/** Another database may have the name after the wait, so the request is settled from the start. */
async function settleOnceWhole(exchange: Exchange, cluster: ClusterServices, name: string): Promise<Settled> {
  const { services, shared } = exchange;
  await withFeedPatience(exchange, cluster, async () => {
    // A node that is being stopped will not become whole. This error also ends the patience of a feed.
    if (shared.connections.isLeaving) throw failure('still_filling', 'This node is being stopped: ask another one.');
    await services.wholeness?.admit(name, useOf(exchange));
  });
  return settle(exchange, cluster, name);
}

function useOf(exchange: Exchange): Use {
  if (exchange.principal.isPeer) return 'copy';
  if (accessOf(exchange) === 'read') return 'read';
  return exchange.header(forwardedHeader) === undefined ? 'write' : 'relayed';
}

/** Whether the request changes the group's catalog, whatever the database's strategy. */
export function changesCatalog({ method, segments }: Exchange): boolean {
  const [, second] = segments;
  if (second === undefined) return method === 'DELETE';
  if (method === 'DELETE') return ofSharing.has(second) || second === '_replication';
  return (loggedSettings.has(second) || ofSharing.has(second)) && (method === 'PUT' || method === 'POST');
}

/** Whether a request changes the people or the invitations of a database. */
export function changesPeople(exchange: Exchange): boolean {
  return ofSharing.has(exchange.segments[1] ?? '') && changesCatalog(exchange);
}

export function accessOf({ method, segments, takeOver }: Exchange): DatabaseAccess {
  // An editor reads and writes for hours. Its page does that by itself.
  if (takeOver !== undefined) return 'neither';
  const second = segments[1] ?? '';
  switch (method) {
    case 'GET':
    case 'HEAD':
      return 'read';
    case 'POST': {
      if (upkeep.has(second) || second === '_collaborate') return 'neither';
      const isBelowDesign = second === '_design' && segments.length > 3;
      return isBelowDesign || readingPosts.has(second) ? 'read' : 'write';
    }
    case 'PUT':
    case 'DELETE':
    case 'COPY':
      return 'write';
    default:
      return 'neither';
  }
}
