/**
 * The HTTP router: authenticates each request that http/app.ts passes in, checks its rights, and calls its handler.
 * Three tables: endpoints of the node (`/_up`), of a database (`/db/_changes`), and of a document; routes.ts fills
 * them.
 */

import { failure } from '../../../core/errors/errors.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { Principal } from '../../../replication/services/node-services.ts';
import type { Database } from '../../../storage/database/database.ts';
import { isSystemDatabase } from '../../../storage/database/databases.ts';
import { documentAccessHooksOf } from '../../operations/document-access.ts';
import { tooManyConnectionsError } from '../exchange/connection-limiter.ts';
import { corsPreflightHeaders } from '../exchange/cors.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { sendEmptyResponse, sendErrorResponse } from '../exchange/respond.ts';
import type { DocumentOrAttachmentPath } from '../input/request-url.ts';
import { parseDocumentPath } from '../input/request-url.ts';
import {
  authenticateRequest,
  authorizeDatabaseRequest,
  type DatabaseAccessLevel,
  isAllowedSignUp,
  requireLoginIfConfigured,
  requireServerAccessLevel,
  type ServerAccessLevel,
  setRequestPrincipal,
} from './access-control.ts';
import { auditedRouteOf, handleWithAudit } from './audit.ts';
import { routeToDatabase } from './database-routing.ts';
import { requireSignedInAsDeviceUser } from './device-user.ts';
import { refuseRetiredAppUntilAnswered } from './retired-apps.ts';
import { abortRequestIfAccessRevoked } from './revoke-open-requests.ts';
import { classifyReadOrWrite } from './strategy-routing.ts';

type Outcome = void | Promise<void>;

export interface ServerLevelEndpoint {
  readonly level: ServerAccessLevel;
  handle(exchange: HttpExchange): Outcome;
}

export interface DatabaseLevelEndpoint {
  readonly level: DatabaseAccessLevel;
  handle(exchange: HttpExchange, database: Database): Outcome;
}

export interface DocumentLevelEndpoint {
  readonly level: DatabaseAccessLevel;
  handle(exchange: HttpExchange, database: Database, target: DocumentOrAttachmentPath): Outcome;
}

/** By method; HEAD is GET unless it has its own row. */
export type EndpointsByMethod<Endpoint> = ReadonlyMap<string, Endpoint>;

export interface HttpRouteTable {
  readonly root: EndpointsByMethod<ServerLevelEndpoint>;
  /** By the first segment; what follows is in `exchange.segments`. */
  readonly server: ReadonlyMap<string, EndpointsByMethod<ServerLevelEndpoint>>;
  /** Names that tools expect. They are endpoints of the node unless a database has that name. */
  readonly unlessDatabase: ReadonlyMap<string, EndpointsByMethod<ServerLevelEndpoint>>;
  /** Requests that create a database, or that do not need it to exist. */
  readonly databaseName: EndpointsByMethod<ServerLevelEndpoint>;
  readonly database: EndpointsByMethod<DatabaseLevelEndpoint>;
  /** By the segment after the database's name. */
  readonly inDatabase: ReadonlyMap<string, EndpointsByMethod<DatabaseLevelEndpoint>>;
  /** Names in `server` and `inDatabase` whose handlers read further segments. All other names end the path. */
  readonly open: ReadonlySet<string>;
  readonly signUp: DatabaseLevelEndpoint['handle'];
  readonly document: EndpointsByMethod<DocumentLevelEndpoint>;
  readonly attachment: EndpointsByMethod<DocumentLevelEndpoint>;
  /** Paths below a design document, by their first segment. */
  readonly inDesign: ReadonlyMap<string, EndpointsByMethod<DatabaseLevelEndpoint>>;
}

/** An orchestrator restarts a node whose probes wait. */
const probes: ReadonlySet<string | undefined> = new Set(['livez', 'readyz', '_up']);

/** Answers the request. Throws or rejects with the error to be sent. */
export function dispatchHttpRequest(routes: HttpRouteTable, exchange: HttpExchange): Outcome {
  const preflight = corsPreflightHeaders(exchange);
  if (preflight !== undefined) return sendEmptyResponse(exchange, 204, preflight);
  const first = exchange.segments[0];
  if (first === '_session' && exchange.segments.length === 1) return serveLogin(routes, exchange, first);
  const principal = authenticateRequest(exchange);
  if (principal instanceof Promise) {
    // The account may have changed while the password was checked.
    return principal.then((known) => begin(routes, exchange, exchange.services.access.refreshPrincipal(known)));
  }
  return begin(routes, exchange, principal);
}

/** Once its tenant is known, a request gets its share of the connections and of the main thread. */
function begin(routes: HttpRouteTable, exchange: HttpExchange, principal: Principal): Outcome {
  setRequestPrincipal(exchange, principal);
  requireSignedInAsDeviceUser(exchange, exchange.query.get('device_user'));
  const { request, segments, shared, tenant } = exchange;
  const isUrgent = principal.isPeer || (probes.has(segments[0]) && segments.length === 1 && isReading(exchange));
  if (!isUrgent && shared.connectionLimiter.isOneTooMany(request.socket, tenant)) {
    exchange.closesConnection = true;
    throw tooManyConnectionsError();
  }
  const client = exchange.takeOver === undefined ? 'client' : 'editor';
  shared.connectionLimiter.recordUsage(request.socket, { tenant, by: principal.isPeer ? 'peer' : client });
  const pause = isUrgent ? undefined : yieldIfTimeSliceOver(tenant);
  if (pause === undefined) return routeWithRights(routes, exchange);
  return pause.then(() => {
    exchange.mustHaveClient();
    // The account may have changed while the request waited.
    exchange.principal = exchange.services.access.refreshPrincipal(principal);
    return routeWithRights(routes, exchange);
  });
}

function routeWithRights(routes: HttpRouteTable, exchange: HttpExchange): Outcome {
  const first = exchange.segments[0];
  const audited = first === undefined ? undefined : auditedRouteOf(exchange, isOfServer(first));
  const outcome =
    audited === undefined
      ? route(routes, exchange, first)
      : handleWithAudit(exchange, audited, () => route(routes, exchange, first));
  abortRequestIfAccessRevoked(exchange, first === undefined || isOfServer(first) ? undefined : first);
  return outcome;
}

function isOfServer(first: string): boolean {
  return first.startsWith('_') && !isSystemDatabase(first);
}

/** GET and HEAD of the session show the user of the credentials. Signing in and out must work with expired ones. */
async function serveLogin(routes: HttpRouteTable, exchange: HttpExchange, name: string): Promise<void> {
  const endpoint = selectEndpoint(exchange, routes.server.get(name) ?? new Map<string, ServerLevelEndpoint>());
  if (endpoint === undefined) return;
  if (endpoint.level !== 'nobody_asked') setRequestPrincipal(exchange, await authenticateRequest(exchange));
  await endpoint.handle(exchange);
}

function route(routes: HttpRouteTable, exchange: HttpExchange, first: string | undefined): Outcome {
  if (first === undefined) return onServer(exchange, routes.root);
  requireLoginIfConfigured(exchange);
  refuseRetiredAppUntilAnswered(exchange);
  if (isOfServer(first)) {
    const methods = routes.server.get(first);
    if (methods === undefined || hasExtraSegments(routes, exchange, 0)) throw failure('not_found', 'missing');
    return onServer(exchange, methods);
  }
  const ofNode = exchange.segments.length === 1 && isReading(exchange) ? routes.unlessDatabase.get(first) : undefined;
  if (ofNode !== undefined && !exchange.services.databases.has(first)) return onServer(exchange, ofNode);
  return routeToDatabase(exchange, first, () => throttleAndDispatch(routes, exchange, first));
}

function onServer(exchange: HttpExchange, methods: EndpointsByMethod<ServerLevelEndpoint>): Outcome {
  const endpoint = selectEndpoint(exchange, methods);
  if (endpoint === undefined) return;
  requireServerAccessLevel(exchange, endpoint.level);
  exchange.hasRight = exchange.principal.isAdmin || exchange.principal.name !== undefined;
  return endpoint.handle(exchange);
}

/** Whether the path has segments after the one at `index`, which would name nothing. */
function hasExtraSegments(routes: HttpRouteTable, { segments }: HttpExchange, index: number): boolean {
  return segments.length > index + 1 && !routes.open.has(segments[index] as string);
}

function isReading({ method }: HttpExchange): boolean {
  return method === 'GET' || method === 'HEAD';
}

/** A request that may read much waits for the response throttle before it reads anything. */
function throttleAndDispatch(routes: HttpRouteTable, exchange: HttpExchange, name: string): Outcome {
  const { response, shared } = exchange;
  const pause = classifyReadOrWrite(exchange) === 'read' ? shared.responseMemory.throttle(response) : undefined;
  if (pause === undefined) return dispatchInDatabase(routes, exchange, name);
  return pause.then(() => {
    exchange.mustHaveClient();
    return dispatchInDatabase(routes, exchange, name);
  });
}

function dispatchInDatabase(routes: HttpRouteTable, exchange: HttpExchange, name: string): Outcome {
  const { segments, method } = exchange;
  const second = segments[1];
  if (second === undefined && routes.databaseName.has(method)) return onServer(exchange, routes.databaseName);
  const database = exchange.services.databases.get(name);
  exchange.mustBeRoutedTo(database);
  if (isAllowedSignUp(exchange, database)) return routes.signUp(exchange, database);
  if (second === undefined) return onDatabase(exchange, database, routes.database, routes.databaseName.keys());
  if (second.startsWith('_')) {
    const methods = routes.inDatabase.get(second);
    if (methods !== undefined) {
      if (hasExtraSegments(routes, exchange, 1)) throw failure('not_found', 'missing');
      return onDatabase(exchange, database, methods);
    }
    if (second === '_design' && segments.length > 3) {
      const below = routes.inDesign.get(segments[3] as string);
      if (below !== undefined) return onDatabase(exchange, database, below);
    }
  }
  const target = parseDocumentPath(segments);
  const endpoint = selectEndpoint(exchange, target.attachment === undefined ? routes.document : routes.attachment);
  if (endpoint === undefined) return;
  authorizeDatabaseRequest(exchange, database, endpoint.level, classifyReadOrWrite(exchange));
  // Hooks do not check local documents: see requireLocalDocumentAccess.
  if (!target.id.startsWith('_local/')) {
    documentAccessHooksOf(exchange, database)?.beforeRead(target.id, exchange.principal);
  }
  exchange.hasRight = true;
  return endpoint.handle(exchange, database, target);
}

function onDatabase(
  exchange: HttpExchange,
  database: Database,
  methods: EndpointsByMethod<DatabaseLevelEndpoint>,
  alsoAllowed: Iterable<string> = [],
): Outcome {
  const endpoint = selectEndpoint(exchange, methods, alsoAllowed);
  if (endpoint === undefined) return;
  authorizeDatabaseRequest(exchange, database, endpoint.level, classifyReadOrWrite(exchange));
  // Where hooks decide, access control lets everybody pass. Only a user who posts one document may be writing his own.
  const { principal, segments } = exchange;
  const mayBeOwn = segments.length === 1 && principal.name !== undefined;
  exchange.hasRight = principal.isAdmin || mayBeOwn || documentAccessHooksOf(exchange, database) === undefined;
  return endpoint.handle(exchange, database);
}

/** The endpoint for the request's method; answers 405 itself when there is none. */
function selectEndpoint<Endpoint>(
  exchange: HttpExchange,
  methods: EndpointsByMethod<Endpoint>,
  alsoAllowed: Iterable<string> = [],
): Endpoint | undefined {
  const { method } = exchange;
  const endpoint = methods.get(method) ?? (method === 'HEAD' ? methods.get('GET') : undefined);
  if (endpoint !== undefined) return endpoint;
  refuseMethod(exchange, [...methods.keys(), ...alsoAllowed]);
  return undefined;
}

export function refuseMethod(exchange: HttpExchange, methods: readonly string[]): void {
  const allowed = [...methods];
  if (allowed.includes('GET') && !allowed.includes('HEAD')) allowed.push('HEAD');
  const reason = `Only ${allowed.toSorted().join(',')} allowed`;
  sendErrorResponse(exchange, failure('method_not_allowed', reason), ['Allow', allowed.toSorted().join(', ')]);
}
