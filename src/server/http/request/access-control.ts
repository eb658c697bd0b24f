/**
 * Authenticates HTTP requests and checks their rights, for the router and the endpoints. The routing table names a
 * level for every endpoint, and the level is checked before its handler runs. Handlers of documents add checks that
 * depend on the document.
 *
 * In a database whose documents have rules of their own (`documentAccessHooksOf`, as in `_users`), everybody may address a single
 * document, and the hooks decide. Its lists are for admins.
 *
 * A reader has the levels of a member, but only for requests that change no document.
 */

import { failure, TercetError } from '../../../core/errors/errors.ts';
import { peerProofFromHeaders } from '../../../core/runtime/peer-proof-headers.ts';
import type { Principal, RequestCredentials } from '../../../replication/services/node-services.ts';
import type { Database } from '../../../storage/database/database.ts';
import { isDbLockedByRestore } from '../../../storage/database/unfinished-restores.ts';
import {
  readOnlyAccessError,
  requireDatabaseAdmin,
  requireDatabaseReader,
  requireServerAdmin,
} from '../../access/database-security.ts';
import { onBehalfOfHeader } from '../../access/on-behalf-of.ts';
import { isSignUpOpen, metricsReaderRole, userDocumentIdPrefix } from '../../access/user-documents.ts';
import { documentAccessHooksOf, isReadOnlyUser } from '../../operations/document-access.ts';
import type { ClientExchange, HttpExchange, ReadWriteIntent } from '../exchange/exchange.ts';
import { isLoginRequired, loginRequiredError } from '../exchange/stored-http-settings.ts';
import { requireLoopbackHost } from './browser-guard.ts';
import { loginRenewalHeadersOf, sentLoginOf } from './login-headers.ts';

export type ServerAccessLevel =
  /** Credentials are not even read: signing in, signing out. */
  | 'nobody_asked'
  | 'anyone'
  /** Admins, and users with the role `_metrics`, which allows nothing else. */
  | 'metrics'
  | 'admin';

export type DatabaseAccessLevel =
  /** Changes of the people of a shared database. The leader checks the sender's right when it applies the change. */
  | 'signed_in'
  /** Reads and writes of documents: members, or users that the hooks accept. */
  | 'document'
  /** Answers with many documents: members, or admins only if hooks hide documents from some users. */
  | 'list'
  | 'database_admin'
  | 'server_admin';

/** Endpoints that a reader may use with any method. `_bulk_docs` and live editing refuse each of his edits by themselves. */
const readOnlyUserEndpoints: ReadonlySet<string | undefined> = new Set([
  '_bulk_docs',
  '_collaborate',
  '_ensure_full_commit',
]);

/** Paths that people need to sign in, and that probes and new nodes ask without a login. Each call of `_calls` brings its own. */
const loginFreePaths: ReadonlySet<string | undefined> = new Set([
  undefined,
  '_calls',
  '_console',
  '_reset_password',
  '_session',
  '_up',
  '_utils',
]);

export function isLoginFreePath({ method, segments, services }: HttpExchange): boolean {
  const [first] = segments;
  if (first !== 'livez' && first !== 'readyz') return loginFreePaths.has(first);
  return segments.length === 1 && (method === 'GET' || method === 'HEAD') && !services.databases.has(first);
}

/** Applies `require_valid_user`. The sign-up has a switch of its own. @throws TercetError `unauthorized` */
export function requireLoginIfConfigured(exchange: HttpExchange): void {
  const { principal, segments, services } = exchange;
  if (principal.by !== 'anonymous' || isLoginFreePath(exchange) || !isLoginRequired(services)) return;
  const users = segments[0] === '_users' && services.databases.has('_users') && services.databases.get('_users');
  if (!users || !isAllowedSignUp(exchange, users)) throw loginRequiredError();
}

/** Identifies the user. Returns a promise only if that takes time. */
export function authenticateRequest(exchange: HttpExchange): Promise<Principal> | Principal {
  const { access } = exchange.services;
  const editor = exchange.takeOver && access.editorTokens.check(exchange.query.get('token') ?? '', exchange.segments);
  return editor ?? access.authenticate(credentialsOf(exchange));
}

function credentialsOf(exchange: HttpExchange): RequestCredentials {
  const { headers, socket, url } = exchange.request;
  return {
    authorization: headers.authorization,
    cookie: sentLoginOf(exchange),
    peerProof: peerProofFromHeaders(headers),
    onBehalfOf: exchange.header(onBehalfOfHeader),
    method: exchange.method,
    target: url ?? '/',
    remoteAddress: socket.remoteAddress ?? '',
  };
}

/** Renews a login in use, so that a live sync does not end with its cookie. @throws TercetError `forbidden` */
export function setRequestPrincipal(exchange: HttpExchange, principal: Principal): void {
  const isOpenPeer = principal.by === 'peer' && exchange.services.node.isOpen === true;
  if (principal.by === 'admin-party' || isOpenPeer) requireLoopbackHost(exchange);
  exchange.principal = principal;
  if (principal.by === 'cookie') exchange.loginRenewal = loginRenewalHeadersOf(exchange);
}

/** @throws TercetError `unauthorized`, `forbidden` */
export function requireServerAccessLevel(exchange: HttpExchange, level: ServerAccessLevel): void {
  const mayWatch = level === 'metrics' && exchange.principal.roles.includes(metricsReaderRole);
  if (level === 'admin' || (level === 'metrics' && !mayWatch)) requireServerAdmin(exchange.principal);
}

/** @throws TercetError `unauthorized`, `forbidden` */
export function requireDatabaseAccessLevel(
  exchange: ClientExchange,
  database: Database,
  level: DatabaseAccessLevel,
): void {
  const { principal } = exchange;
  if (principal.isAdmin) return;
  if (level === 'server_admin') requireServerAdmin(principal);
  else if (level === 'signed_in') {
    if (principal.name === undefined) throw failure('unauthorized');
  } else if (level === 'database_admin') requireDatabaseAdmin(principal, database.security());
  else if (documentAccessHooksOf(exchange, database) === undefined) {
    requireDatabaseReader(principal, database.security());
  } else if (level === 'list') requireServerAdmin(principal);
  refuseIfBeingRestored(database);
}

/** @throws TercetError `service_unavailable` */
export function refuseIfBeingRestored(database: Database): void {
  if (!isDbLockedByRestore(database.security())) return;
  const reason = 'The database is being restored. If that was interrupted, an admin has to run "tercet restore" again.';
  throw failure('service_unavailable', reason, { retryAfterSeconds: 1 });
}

/** Lets a request pass to its handler. @throws as {@link requireDatabaseAccessLevel} */
export function authorizeDatabaseRequest(
  exchange: ClientExchange,
  database: Database,
  level: DatabaseAccessLevel,
  access: ReadWriteIntent,
): void {
  requireDatabaseAccessLevel(exchange, database, level);
  if (access !== 'read' && level !== 'signed_in' && isReadOnlyUser(exchange, database)) {
    if (!readOnlyUserEndpoints.has(exchange.segments[1]) && !isLocalDocumentWrite(exchange))
      throw readOnlyAccessError();
  }
  // The request may have waited for the very `_security` that lets it in.
  if (exchange.grant !== undefined) exchange.grant.security = database.security();
}

/** PouchDB keeps a checkpoint in the database from which it pulls, so readers write local documents too. */
export function isLocalDocumentWrite({ method, segments: [, id = ''] }: ClientExchange): boolean {
  return (method === 'PUT' || method === 'DELETE') && (id === '_local' || id.startsWith('_local/'));
}

export function hasDatabaseAccessLevel(
  exchange: ClientExchange,
  database: Database,
  level: DatabaseAccessLevel,
): boolean {
  try {
    requireDatabaseAccessLevel(exchange, database, level);
    return true;
  } catch (error) {
    if (error instanceof TercetError) return false;
    throw error;
  }
}

/**
 * No hook checks local documents, and any user who may read them sees those of others. So where hooks hide documents, local
 * ones are for admins, as lists are. @throws TercetError `unauthorized`, `forbidden`
 */
export function requireLocalDocumentAccess(exchange: HttpExchange, database: Database): void {
  requireDatabaseAccessLevel(exchange, database, 'list');
}

/** Whether the request creates a user without the rights of an admin, and may. */
export function isAllowedSignUp({ method, principal, segments, services }: HttpExchange, database: Database): boolean {
  if (database.name !== '_users' || principal.isAdmin || segments.length > 2) return false;
  const [, id] = segments;
  const own = principal.name === undefined ? undefined : userDocumentIdPrefix + principal.name;
  const isCreation =
    id === undefined
      ? method === 'POST' && own === undefined
      : method === 'PUT' && id.startsWith(userDocumentIdPrefix) && id !== own;
  // During a restore a stranger could take the name of a user who is not back yet.
  return isCreation && isSignUpOpen(services, database) && !isDbLockedByRestore(database.security());
}
