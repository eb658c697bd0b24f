/**
 * Access control, in one place. The routing table names a level for every endpoint, and the level is checked before its handler
 * runs. Handlers of documents add checks that depend on the document.
 *
 * In a database whose documents have rules of their own (`documentHooks`, as in `_users`), everybody may address a single
 * document, and the hooks decide. Its lists are for admins.
 *
 * A reader has the levels of a member, but only for requests that change no document.
 */

import {
  isDatabaseMember,
  onlyReads,
  requireAdmin,
  requireDatabaseAdmin,
  requireDatabaseReader,
} from '../../access/database-security.ts';
import { onBehalfOfHeader } from '../../access/on-behalf-of.ts';
import { peerProofHeader } from '../../access/peer-proof.ts';
import { metricsRole, settingsOpenSignUp, userIdPrefix } from '../../access/user-documents.ts';
import type { Database } from '../../database/database.ts';
import { templatesDatabase } from '../../database/databases.ts';
import { isClosedByRestore } from '../../database/unfinished-restores.ts';
import { failure, TercetError } from '../../errors/errors.ts';
import type { Credentials, DocumentHooks, Principal } from '../../services/services.ts';
import type { DatabaseAccess, Exchange } from '../exchange/exchange.ts';
import { countingCookies, forwardedPrefix, isBehindTls, requireLoopbackHost } from './browser-guard.ts';

export type ServerLevel =
  /** Credentials are not even read: signing in, signing out. */
  | 'nobody_asked'
  | 'anyone'
  /** Admins, and users with the role `_metrics`, which allows nothing else. */
  | 'metrics'
  | 'admin';

export type DatabaseLevel =
  /** Changes of the people of a shared database. The leader checks the sender's right when it is the change's turn. */
  | 'signed_in'
  /** Reads and writes of documents: members, or users that the hooks accept. */
  | 'document'
  /** Answers with many documents: members, or admins only if hooks hide documents from some users. */
  | 'list'
  | 'database_admin'
  | 'server_admin';

/** Endpoints that a reader may use with any method. `_bulk_docs` and live editing refuse each of his edits by themselves. */
const forReaders: ReadonlySet<string | undefined> = new Set(['_bulk_docs', '_collaborate', '_ensure_full_commit']);

/** Identifies the user. Returns a promise only if that takes time. */
export function authenticate(exchange: Exchange): Promise<Principal> | Principal {
  const { access } = exchange.services;
  const editor = exchange.takeOver && access.editorTokens.check(exchange.query.get('token') ?? '', exchange.segments);
  return editor ?? access.authenticate(credentialsOf(exchange));
}

function credentialsOf(exchange: Exchange): Credentials {
  const { headers, socket, url } = exchange.request;
  return {
    authorization: headers.authorization,
    cookie: countingCookies(exchange),
    peerProof: exchange.header(peerProofHeader),
    onBehalfOf: exchange.header(onBehalfOfHeader),
    method: exchange.method,
    target: url ?? '/',
    remoteAddress: socket.remoteAddress ?? '',
  };
}

/**
 * Sets the user of the request. A session in use is renewed, so that a live sync does not end with its cookie. @throws
 * TercetError `forbidden`
 */
export function admitPrincipal(exchange: Exchange, principal: Principal): void {
  const isOpenPeer = principal.by === 'peer' && exchange.services.node.isOpen === true;
  if (principal.by === 'admin-party' || isOpenPeer) requireLoopbackHost(exchange);
  exchange.principal = principal;
  if (principal.by !== 'cookie') return;
  const renewed = exchange.services.access.renewedSessionCookie?.(credentialsOf(exchange));
  exchange.renewedCookie = renewed && cookieFor(exchange, renewed);
}

/**
 * A `Set-Cookie` value for this client. A cookie set over TLS is marked `Secure`. Its path is the proxy's prefix, so that two
 * clusters behind one host name do not replace each other's sessions.
 */
export function cookieFor(exchange: Exchange, setCookie: string): string {
  const cookie = setCookie.replace('; Path=/;', `; Path=${forwardedPrefix(exchange) ?? '/'};`);
  return isBehindTls(exchange) ? `${cookie}; Secure` : cookie;
}

/** @throws TercetError `unauthorized`, `forbidden` */
export function requireServerLevel(exchange: Exchange, level: ServerLevel): void {
  const mayWatch = level === 'metrics' && exchange.principal.roles.includes(metricsRole);
  if (level === 'admin' || (level === 'metrics' && !mayWatch)) {
    requireAdmin(exchange.principal);
  }
}

/** @throws TercetError `unauthorized`, `forbidden` */
export function requireDatabaseLevel(exchange: Exchange, database: Database, level: DatabaseLevel): void {
  const { principal } = exchange;
  if (principal.isAdmin) return;
  if (level === 'server_admin') requireAdmin(principal);
  else if (level === 'signed_in') {
    if (principal.name === undefined) throw failure('unauthorized');
  } else if (level === 'database_admin') requireDatabaseAdmin(principal, database.security());
  else if (documentHooks(exchange, database) === undefined) {
    requireDatabaseReader(principal, database.security());
  } else if (level === 'list') requireAdmin(principal);
  if (!isClosedByRestore(database.security())) return;
  const reason = 'The database is being restored. If that was interrupted, an admin has to run "tercet restore" again.';
  throw failure('service_unavailable', reason, { retryAfterSeconds: 1 });
}

/** Lets a request pass to its handler. @throws as {@link requireDatabaseLevel} */
export function admitToDatabase(
  exchange: Exchange,
  database: Database,
  level: DatabaseLevel,
  access: DatabaseAccess,
): void {
  requireDatabaseLevel(exchange, database, level);
  if (access !== 'read' && level !== 'signed_in' && isReader(exchange, database)) {
    if (!forReaders.has(exchange.segments[1]) && !writesLocalDocument(exchange)) throw onlyReads();
  }
  // The request may have waited for the very `_security` that lets it in.
  if (exchange.grant !== undefined) exchange.grant.security = database.security();
}

/** Whether an admitted user may not write. A reader who is removed while his request runs stays one, and so gains nothing. */
export function isReader(exchange: Exchange, database: Database): boolean {
  return documentHooks(exchange, database) === undefined && !isDatabaseMember(exchange.principal, database.security());
}

/** PouchDB keeps a checkpoint in the database from which it pulls, so readers write local documents too. */
export function writesLocalDocument({ method, segments: [, id = ''] }: Exchange): boolean {
  return (method === 'PUT' || method === 'DELETE') && (id === '_local' || id.startsWith('_local/'));
}

export function hasDatabaseLevel(exchange: Exchange, database: Database, level: DatabaseLevel): boolean {
  try {
    requireDatabaseLevel(exchange, database, level);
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
export function requireLocalDocuments(exchange: Exchange, database: Database): void {
  requireDatabaseLevel(exchange, database, 'list');
}

/** Refuses readers. Design documents control a database, so only its admins write them. @throws TercetError `unauthorized`, `forbidden` */
export function requireDocumentWrite(exchange: Exchange, database: Database, id: string): void {
  if (isReader(exchange, database)) throw onlyReads();
  if (exchange.principal.isAdmin || !id.startsWith('_design/')) return;
  requireDatabaseAdmin(exchange.principal, database.security());
}

/**
 * A replicated revision can open a conflict. A user could keep an account or its roles in the losing side, which wins when an admin
 * deletes the other one. So where hooks guard documents, only admins replicate. @throws TercetError `unauthorized`, `forbidden`
 */
export function requireReplicatedWrite(exchange: Exchange, database: Database): void {
  if (documentHooks(exchange, database) !== undefined) requireAdmin(exchange.principal);
}

export function documentHooks(exchange: Exchange, database: Database): DocumentHooks | undefined {
  const { access, sharing } = exchange.services;
  return database.name === templatesDatabase ? sharing?.templateHooks : access.documentHooks?.(database.name);
}

/** Whether the request creates a user without the rights of an admin, and may. */
export function isSignUp({ method, principal, segments, services }: Exchange, database: Database): boolean {
  if (database.name !== '_users' || principal.isAdmin || segments.length > 2) return false;
  const [, id] = segments;
  const own = principal.name === undefined ? undefined : userIdPrefix + principal.name;
  const isCreation =
    id === undefined
      ? method === 'POST' && own === undefined
      : method === 'PUT' && id.startsWith(userIdPrefix) && id !== own;
  const security = database.security();
  const isOpen = services.access.signUpByOption ?? settingsOpenSignUp(services.settings?.sections(), security);
  // During a restore a stranger could take the name of a user who is not back yet.
  return isCreation && isOpen && !isClosedByRestore(security);
}
