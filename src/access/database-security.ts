/**
 * Decides who may use a database, by its `_security` object, with CouchDB's rules and words.
 *
 *   { admins: { names: ['anna'], roles: [] }, members: { names: [], roles: ['staff'] } }
 *
 * Server admins may do everything. A database without any member is open to everybody. New databases name the role
 * `_admin`, which only server admins have.
 */

import type { SecurityObject } from '../database/model.ts';
import { failure, type TercetError } from '../errors.ts';
import type { Principal } from '../services/services.ts';

type Group = SecurityObject['admins'];

/** @throws TercetError `unauthorized`, as CouchDB does, even for a user who has signed in */
export function requireAdmin(principal: Principal): void {
  if (!principal.isAdmin) throw failure('unauthorized', 'You are not a server admin.');
}

/** @throws TercetError `unauthorized` for anonymous requests, `forbidden` for others */
export function requireDatabaseMember(principal: Principal, security: SecurityObject): void {
  if (isDatabaseMember(principal, security)) return;
  throw refusal(
    principal,
    'You are not authorized to access this db.',
    'You are not allowed to access this db.',
  );
}

/** @throws TercetError `unauthorized` for anonymous requests, `forbidden` for others */
export function requireDatabaseAdmin(principal: Principal, security: SecurityObject): void {
  const reason = 'You are not a db or server admin.';
  if (!isDatabaseAdmin(principal, security)) throw refusal(principal, reason, reason);
}

export function isDatabaseMember(principal: Principal, security: SecurityObject): boolean {
  return isPublic(security) || belongs(principal, security.members) || isDatabaseAdmin(principal, security);
}

export function isDatabaseAdmin(principal: Principal, security: SecurityObject): boolean {
  return principal.isAdmin || belongs(principal, security.admins);
}

export function isPublic({ members }: SecurityObject): boolean {
  return members.names.length === 0 && members.roles.length === 0;
}

function belongs({ name, roles }: Principal, group: Group): boolean {
  return (
    (name !== undefined && group.names.includes(name)) || roles.some((role) => group.roles.includes(role))
  );
}

function refusal(principal: Principal, toAnonymous: string, toKnown: string): TercetError {
  return principal.name === undefined ? failure('unauthorized', toAnonymous) : failure('forbidden', toKnown);
}
