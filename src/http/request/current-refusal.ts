/**
 * A node may not have heard yet that a person has joined a shared database, or may write now. PouchDB ends its sync at a 403, and a
 * device sets its edits aside. So the node catches up with the leader before it refuses such a person.
 */

import { includes, rightOf } from '../../access/database-security.ts';
import { failure, TercetError } from '../../errors/errors.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { readBarrier } from './at-leader.ts';
import { writesLocalDocument } from './gate.ts';
import { accessOf, changesCatalog } from './settling.ts';

/** Undefined: there is nothing to wait for. @throws TercetError `service_unavailable` */
export function beforeRefusal(exchange: Exchange, name: string): Promise<unknown> | undefined {
  const { principal, segments, services } = exchange;
  const { cluster, databases, sharing } = services;
  if (principal.isAdmin || principal.name === undefined || cluster === undefined) return undefined;
  // Settling catches up for an unknown database, and takes a change of rights to the leader.
  if (!databases.has(name) || sharing?.mayBeShared(name) !== true || changesCatalog(exchange)) return undefined;
  const isCreation = segments.length === 1 && exchange.method === 'PUT';
  const writes = segments[1] === '_may_write' || (accessOf(exchange) === 'write' && !writesLocalDocument(exchange));
  const right = rightOf(principal, databases.get(name).applySettings().security);
  if (isCreation || includes(right, writes ? 'write' : 'read')) return undefined;
  return readBarrier(exchange, cluster).catch((cause: unknown) => {
    if (!(cause instanceof TercetError) || cause.code === 'removed_from_cluster') throw cause;
    const reason = 'This node cannot tell whether you have the right: no leader confirmed its rights. Try again.';
    throw failure('service_unavailable', reason, { retryAfterSeconds: 1 });
  });
}
