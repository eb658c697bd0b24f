/**
 * Makes a lagging node catch up with the leader before it denies a user access to a shared database; the HTTP router
 * calls it. The user may just have got the right. PouchDB ends its sync at a 403, and a device sets its edits aside.
 */

import { failure, TercetError } from '../../../core/errors/errors.ts';
import { effectiveDatabaseRight, isAccessRightAtLeast } from '../../access/database-security.ts';
import type { ClientExchange } from '../exchange/exchange.ts';
import { isLocalDocumentWrite } from './access-control.ts';
import { awaitReadBarrier } from './leader-forwarding.ts';
import { classifyReadOrWrite, isCatalogChangeRequest } from './strategy-routing.ts';

/** Undefined: there is nothing to wait for. @throws TercetError `service_unavailable` */
export function catchUpBeforeDenyingAccess(exchange: ClientExchange, name: string): Promise<unknown> | undefined {
  const { principal, segments, services } = exchange;
  const { cluster, databases, sharing } = services;
  if (principal.isAdmin || principal.name === undefined || cluster === undefined) return undefined;
  // Routing catches up for an unknown database, and takes a change of rights to the leader.
  if (!databases.has(name) || sharing?.mayBeShared(name) !== true || isCatalogChangeRequest(exchange)) return undefined;
  const isCreation = segments.length === 1 && exchange.method === 'PUT';
  const writes =
    segments[1] === '_may_write' || (classifyReadOrWrite(exchange) === 'write' && !isLocalDocumentWrite(exchange));
  const right = effectiveDatabaseRight(principal, databases.get(name).applySettings().security);
  if (isCreation || isAccessRightAtLeast(right, writes ? 'write' : 'read')) return undefined;
  return awaitReadBarrier(exchange, cluster).catch((cause: unknown) => {
    if (!(cause instanceof TercetError) || cause.code === 'removed_from_cluster') throw cause;
    const reason = 'This node cannot tell whether you have the right: no leader confirmed its rights. Try again.';
    throw failure('service_unavailable', reason, { retryAfterSeconds: 1 });
  });
}
