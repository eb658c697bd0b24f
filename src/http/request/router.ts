/**
 * Finds the handler for a request. Three tables: endpoints of the node (`/_up`), of a database (`/db/_changes`), and of
 * a document; routes.ts fills them.
 */

import type { Database } from '../../database/database.ts';
import { isSystemDatabase } from '../../database/databases.ts';
import { failure } from '../../errors/errors.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import type { ClusterServices, Principal } from '../../services/services.ts';
import { tooManyConnections } from '../exchange/connection-shares.ts';
import { preflightHeaders } from '../exchange/cors.ts';
import type { Exchange, Settled } from '../exchange/exchange.ts';
import { sendEmpty, sendError } from '../exchange/respond.ts';
import { orAtLeader } from './at-leader.ts';
import { beforeRefusal } from './current-refusal.ts';
import { requireDeviceUser } from './device-user.ts';
import {
  admitPrincipal,
  admitToDatabase,
  authenticate,
  type DatabaseLevel,
  documentHooks,
  isSignUp,
  requireServerLevel,
  type ServerLevel,
} from './gate.ts';
import { keepRights } from './open-rights.ts';
import { unlessReplaced } from './replaced-replica.ts';
import { accessOf, settle } from './settling.ts';
import { duringSwitch } from './switching.ts';
import { beginTrace, traceHeader } from './tracing.ts';

type Outcome = void | Promise<void>;

export interface ServerEndpoint {
  readonly level: ServerLevel;
  handle(exchange: Exchange): Outcome;
}

export interface DatabaseEndpoint {
  readonly level: DatabaseLevel;
  handle(exchange: Exchange, database: Database): Outcome;
}

/** Names a document and perhaps one of its attachments. */
export interface DocumentTarget {
  readonly id: string;
  readonly attachment: string | undefined;
}

export interface DocumentEndpoint {
  readonly level: DatabaseLevel;
  handle(exchange: Exchange, database: Database, target: DocumentTarget): Outcome;
}

/** By method; HEAD is GET unless it has its own row. */
export type Methods<Endpoint> = ReadonlyMap<string, Endpoint>;

export interface Routes {
  readonly root: Methods<ServerEndpoint>;
  /** By the first segment; what follows is in `exchange.segments`. */
  readonly server: ReadonlyMap<string, Methods<ServerEndpoint>>;
  /** Names that tools expect. They are endpoints of the node unless a database has that name. */
  readonly unlessDatabase: ReadonlyMap<string, Methods<ServerEndpoint>>;
  /** Requests that create a database, or that do not need it to exist. */
  readonly databaseName: Methods<ServerEndpoint>;
  readonly database: Methods<DatabaseEndpoint>;
  /** By the segment after the database's name. */
  readonly inDatabase: ReadonlyMap<string, Methods<DatabaseEndpoint>>;
  /** Names in `server` and `inDatabase` whose handlers read further segments. All other names end the path. */
  readonly open: ReadonlySet<string>;
  readonly signUp: DatabaseEndpoint['handle'];
  readonly document: Methods<DocumentEndpoint>;
  readonly attachment: Methods<DocumentEndpoint>;
  /** Paths below a design document, by their first segment. */
  readonly inDesign: ReadonlyMap<string, Methods<DatabaseEndpoint>>;
}

/** An orchestrator restarts a node whose probes wait. */
const probes: ReadonlySet<string | undefined> = new Set(['livez', 'readyz', '_up']);

/** Answers the request. Throws or rejects with the error to be sent. */
export function dispatch(routes: Routes, exchange: Exchange): Outcome {
  const preflight = preflightHeaders(exchange);
  if (preflight !== undefined) return sendEmpty(exchange, 204, preflight);
  const first = exchange.segments[0];
  if (first === '_session' && exchange.segments.length === 1) return serve(routes, exchange, first);
  const principal = authenticate(exchange);
  if (principal instanceof Promise) {
    // The account may have changed while the password was checked.
    return principal.then((known) => begin(routes, exchange, exchange.services.access.present(known)));
  }
  return begin(routes, exchange, principal);
}

/** Once its tenant is known, a request gets its share of the connections and of the main thread. */
function begin(routes: Routes, exchange: Exchange, principal: Principal): Outcome {
  admitPrincipal(exchange, principal);
  requireDeviceUser(exchange, exchange.query.get('device_user'));
  const { request, segments, shared, tenant } = exchange;
  const isUrgent = principal.isPeer || (probes.has(segments[0]) && segments.length === 1 && isReading(exchange));
  if (!isUrgent && shared.shares.isOneTooMany(request.socket, tenant)) {
    exchange.closesConnection = true;
    throw tooManyConnections();
  }
  const client = exchange.takeOver === undefined ? 'client' : 'editor';
  shared.shares.note(request.socket, { tenant, by: principal.isPeer ? 'peer' : client });
  const pause = isUrgent ? undefined : yieldIfDue(tenant);
  if (pause === undefined) return routeWithRights(routes, exchange);
  return pause.then(() => {
    exchange.mustHaveClient();
    // The account may have changed while the request waited.
    exchange.principal = exchange.services.access.present(principal);
    return routeWithRights(routes, exchange);
  });
}

function routeWithRights(routes: Routes, exchange: Exchange): Outcome {
  const first = exchange.segments[0];
  const outcome = route(routes, exchange, first);
  keepRights(exchange, first === undefined || isOfServer(first) ? undefined : first);
  return outcome;
}

function isOfServer(first: string): boolean {
  return first.startsWith('_') && !isSystemDatabase(first);
}

/** GET and HEAD of the session show the user of the credentials. Signing in and out must work with expired ones. */
async function serve(routes: Routes, exchange: Exchange, name: string): Promise<void> {
  const endpoint = select(exchange, routes.server.get(name) ?? new Map<string, ServerEndpoint>());
  if (endpoint === undefined) return;
  if (endpoint.level !== 'nobody_asked') admitPrincipal(exchange, await authenticate(exchange));
  await endpoint.handle(exchange);
}

function route(routes: Routes, exchange: Exchange, first: string | undefined): Outcome {
  if (first === undefined) return onServer(exchange, routes.root);
  if (isOfServer(first)) {
    const methods = routes.server.get(first);
    if (methods === undefined || isBelow(routes, exchange, 0)) throw failure('not_found', 'missing');
    return onServer(exchange, methods);
  }
  const ready =
    exchange.request.headers[traceHeader] === undefined
      ? rightsReady(exchange, first)
      : beginTrace(exchange, documentTarget(exchange.segments).id).then(() => rightsReady(exchange, first));
  return ready === undefined
    ? inDatabase(routes, exchange, first)
    : ready.then(() => inDatabase(routes, exchange, first));
}

/** Lets a request wait for rights that may be on their way to this node. */
function rightsReady(exchange: Exchange, name: string): Promise<unknown> | undefined {
  return userDatabaseReady(exchange, name) ?? beforeRefusal(exchange, name);
}

/** An admin who creates the database of a user does not wait for the cluster to do the same. */
function userDatabaseReady(
  { method, principal, segments, services }: Exchange,
  name: string,
): Promise<void> | undefined {
  const isCreation = segments.length === 1 && method === 'PUT';
  return isCreation ? undefined : services.userDatabases?.whenReady(name, principal);
}

function onServer(exchange: Exchange, methods: Methods<ServerEndpoint>): Outcome {
  const endpoint = select(exchange, methods);
  if (endpoint === undefined) return;
  requireServerLevel(exchange, endpoint.level);
  exchange.hasRight = exchange.principal.isAdmin || exchange.principal.name !== undefined;
  return endpoint.handle(exchange);
}

function inDatabase(routes: Routes, exchange: Exchange, name: string): Outcome {
  const { cluster, databases } = exchange.services;
  const isAlone = exchange.segments.length === 1;
  if (isAlone && routes.unlessDatabase.has(name) && !databases.has(name) && isReading(exchange)) {
    return onServer(exchange, routes.unlessDatabase.get(name) as Methods<ServerEndpoint>);
  }
  if (cluster === undefined) return ofDatabase(routes, exchange, name);
  const attempt = () =>
    unlessReplaced(
      exchange,
      () => settleAndAnswer(routes, exchange, cluster),
      () => inDatabase(routes, exchange, name),
    );
  return databases.replication(name).switching === undefined ? attempt() : duringSwitch(exchange, cluster, attempt);
}

function settleAndAnswer(routes: Routes, exchange: Exchange, cluster: ClusterServices): Outcome {
  const name = exchange.segments[0]!;
  const handle = (settled: Settled): Outcome => {
    if (settled === 'answered') return;
    exchange.terms = settled;
    const answer = () => ofDatabase(routes, exchange, name);
    const { isRepeatable = false, leadership = cluster } = settled;
    return isRepeatable ? orAtLeader(exchange, leadership, answer) : answer();
  };
  const settling = settle(exchange, cluster, name);
  return settling instanceof Promise ? settling.then(handle) : handle(settling);
}

/** Whether the path has segments after the one at `index`, which would name nothing. */
function isBelow(routes: Routes, { segments }: Exchange, index: number): boolean {
  return segments.length > index + 1 && !routes.open.has(segments[index] as string);
}

function isReading({ method }: Exchange): boolean {
  return method === 'GET' || method === 'HEAD';
}

/** A request that may read much waits for its turn before it reads anything. */
function ofDatabase(routes: Routes, exchange: Exchange, name: string): Outcome {
  const { response, shared } = exchange;
  const turn = accessOf(exchange) === 'read' ? shared.answers.turn(response) : undefined;
  if (turn === undefined) return inTurn(routes, exchange, name);
  return turn.then(() => {
    exchange.mustHaveClient();
    return inTurn(routes, exchange, name);
  });
}

function inTurn(routes: Routes, exchange: Exchange, name: string): Outcome {
  const { segments, method } = exchange;
  const second = segments[1];
  if (second === undefined && routes.databaseName.has(method)) return onServer(exchange, routes.databaseName);
  const database = exchange.services.databases.get(name);
  exchange.mustBeSettledFor(database);
  if (isSignUp(exchange, database)) return routes.signUp(exchange, database);
  if (second === undefined) return onDatabase(exchange, database, routes.database, routes.databaseName.keys());
  if (second.startsWith('_')) {
    const methods = routes.inDatabase.get(second);
    if (methods !== undefined) {
      if (isBelow(routes, exchange, 1)) throw failure('not_found', 'missing');
      return onDatabase(exchange, database, methods);
    }
    if (second === '_design' && segments.length > 3) {
      const below = routes.inDesign.get(segments[3] as string);
      if (below !== undefined) return onDatabase(exchange, database, below);
    }
  }
  const target = documentTarget(segments);
  const endpoint = select(exchange, target.attachment === undefined ? routes.document : routes.attachment);
  if (endpoint === undefined) return;
  admitToDatabase(exchange, database, endpoint.level, accessOf(exchange));
  // Hooks do not check local documents: see requireLocalDocuments.
  if (!target.id.startsWith('_local/')) {
    documentHooks(exchange, database)?.beforeRead(target.id, exchange.principal);
  }
  exchange.hasRight = true;
  return endpoint.handle(exchange, database, target);
}

function onDatabase(
  exchange: Exchange,
  database: Database,
  methods: Methods<DatabaseEndpoint>,
  alsoAllowed: Iterable<string> = [],
): Outcome {
  const endpoint = select(exchange, methods, alsoAllowed);
  if (endpoint === undefined) return;
  admitToDatabase(exchange, database, endpoint.level, accessOf(exchange));
  // Where hooks decide, the gate lets everybody pass. Only a user who posts one document may be writing his own.
  const { principal, segments } = exchange;
  const mayBeOwn = segments.length === 1 && principal.name !== undefined;
  exchange.hasRight = principal.isAdmin || mayBeOwn || documentHooks(exchange, database) === undefined;
  return endpoint.handle(exchange, database);
}

/** `_design/x` and `_local/x` are ids of two segments, unless the client encoded their slash. */
export function documentTarget(segments: readonly string[]): DocumentTarget {
  const second = segments[1] as string;
  const isReserved = second === '_design' || second === '_local';
  const idSegments = isReserved ? 2 : 1;
  const id = segments.slice(1, 1 + idSegments).join('/');
  const rest = segments.slice(1 + idSegments);
  return { id, attachment: rest.length === 0 ? undefined : rest.join('/') };
}

/** The endpoint for the request's method; answers 405 itself when there is none. */
function select<Endpoint>(
  exchange: Exchange,
  methods: Methods<Endpoint>,
  alsoAllowed: Iterable<string> = [],
): Endpoint | undefined {
  const { method } = exchange;
  const endpoint = methods.get(method) ?? (method === 'HEAD' ? methods.get('GET') : undefined);
  if (endpoint !== undefined) return endpoint;
  const allowed = [...methods.keys(), ...alsoAllowed];
  if (allowed.includes('GET') && !allowed.includes('HEAD')) allowed.push('HEAD');
  const reason = `Only ${allowed.toSorted().join(',')} allowed`;
  sendError(exchange, failure('method_not_allowed', reason), ['Allow', allowed.toSorted().join(', ')]);
  return undefined;
}
