/**
 * Registers an HTTP request that stays open, so that it is aborted when its user loses access. The router calls it. The
 * numbered rules are in exchange/access-revocation.ts.
 */

import type { TercetError } from '../../../core/errors/errors.ts';
import type { AccessChangeListener } from '../../../replication/services/live-editing.ts';
import type { Principal } from '../../../replication/services/node-services.ts';
import type { AccessRevocationMonitor, InFlightRequestAccessGrant } from '../exchange/access-revocation.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { hasRequestBody } from '../exchange/request-body.ts';
import { isLoginFreePath } from './access-control.ts';
import { classifyReadOrWrite, isDatabaseSharingUpdate } from './strategy-routing.ts';

/** Endpoints of the node whose POST only reads. */
const readingPosts: ReadonlySet<string> = new Set(['_news', '_db_updates', '_dbs_info']);

/** Watches the rights of a request until it is answered. The router calls this when it has begun the request. */
export function abortRequestIfAccessRevoked(exchange: HttpExchange, addressed: string | undefined): void {
  const { principal, request, response, shared } = exchange;
  if (exchange.grant !== undefined || response.writableEnded || response.destroyed) return;
  if (principal.isPeer || principal.by === 'admin-party') return;
  const { grants } = shared;
  // Rule 5. A loss that this node learns late may be older than the request.
  const database = isDatabaseSharingUpdate(exchange) ? undefined : addressed;
  const holder = new OpenExchange(exchange);
  // In `_users`, an anonymous user can only sign up.
  const isLoginFree = addressed === '_users' || isLoginFreePath(exchange);
  const security = grants.securityOf(database);
  const grant: InFlightRequestAccessGrant = { principal, database, security, holder, isLoginFree };
  exchange.grant = grant;
  grants.keep(grant, database === undefined ? [] : [database]);
  // The answer to an editor closes with the editor's connection.
  response.on('close', releaseOf(grants, grant));
  if (!holder.isArriving) return;
  const { changes } = grants;
  // Rule 2. This listener runs before that of the body's reader.
  request.prependListener('end', () => {
    if (grants.changes !== changes) grants.compare(grant);
    holder.isArriving = false;
  });
}

/** A function of its own, so that the listener does not keep the exchange in memory. */
function releaseOf(grants: AccessRevocationMonitor, grant: InFlightRequestAccessGrant): () => void {
  return () => grants.release(grant);
}

/** For an answer about several databases: calls back when the user's rights in one of them may have changed. */
export function watchAccessChanges(exchange: HttpExchange, databases: readonly string[], onChange: () => void): void {
  const { grant, shared } = exchange;
  if (grant === undefined || !shared.grants.has(grant)) return;
  grant.holder = new OpenExchange(exchange, onChange);
  shared.grants.keep(grant, databases);
}

class OpenExchange implements AccessChangeListener {
  readonly #exchange: HttpExchange;
  readonly #onChange: (() => void) | undefined;
  /** Whether the handler lacks a part of the body. */
  isArriving: boolean;

  constructor(exchange: HttpExchange, onChange?: () => void) {
    this.#exchange = exchange;
    this.#onChange = onChange;
    this.isArriving = hasRequestBody(exchange.request) && !exchange.request.readableEnded;
  }

  changed(principal: Principal, loss: TercetError | undefined): void {
    this.#exchange.principal = principal;
    if (loss !== undefined && this.isArriving && this.#isWrite()) this.ended(loss);
    this.#onChange?.();
  }

  ended(cause: TercetError): void {
    const { request, response, shared } = this.#exchange;
    // The reader of the body answers with the cause, and nothing is written.
    const isRefused = this.isArriving && shared.bodyWatchdog.abort(request, cause);
    // Rule 3.
    if (this.#isWrite() && (isRefused || !this.isArriving)) return;
    response.destroy();
  }

  #isWrite(): boolean {
    return classifyReadOrWrite(this.#exchange) === 'write' && !readingPosts.has(this.#exchange.segments[0] ?? '');
  }
}
