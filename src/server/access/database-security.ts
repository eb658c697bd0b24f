/**
 * Decides who may read, write or administer a database, by its `_security` object and CouchDB's rules. HTTP handlers,
 * live editing and shared databases check rights with it.
 *
 *   { admins: { names: ['anna'], roles: [] }, members: { names: [], roles: ['staff'] } }
 *
 * Server admins may do everything. A database without any member is open to everybody. New databases name the role
 * `_admin`, which only server admins have.
 *
 * Tercet adds two groups of the same form. `tercet_readers` may read and are no members, so a node of an earlier release keeps them
 * out. `tercet_managers` are those members who decide on the people of a shared database.
 */

import { type ErrorSubcode, failure, type TercetError } from '../../core/errors/errors.ts';
import type { Principal } from '../../replication/services/node-services.ts';
import {
  type DatabaseRight,
  databaseRights,
  type SharingPrincipal,
  type UserNameAndRoles,
} from '../../replication/services/sharing.ts';
import type { SecurityGroup, SecurityObject } from '../../storage/database/model.ts';

const nobody: SecurityGroup = { names: [], roles: [] };

/** @throws TercetError `unauthorized`, as CouchDB does, even for a user who has signed in */
export function requireServerAdmin(principal: SharingPrincipal): void {
  if (!principal.isAdmin) throw failure('unauthorized', 'You are not a server admin.', { subcode: 'not_admin' });
}

/** @throws TercetError `unauthorized` for anonymous requests, `forbidden` for others */
export function requireDatabaseMember(principal: Principal, security: SecurityObject): void {
  if (isDatabaseMember(principal, security)) return;
  requireDatabaseReader(principal, security);
  throw readOnlyAccessError();
}

/** @throws as {@link requireDatabaseMember} */
export function requireDatabaseReader(principal: Principal, security: SecurityObject): void {
  if (isDatabaseMember(principal, security) || hasReadOnlyDatabaseRight(principal, security)) return;
  throw refusal(
    principal,
    'no_access',
    'You are not authorized to access this db.',
    'You are not allowed to access this db.',
  );
}

/** @throws TercetError `unauthorized` for anonymous requests, `forbidden` for others */
export function requireDatabaseAdmin(principal: Principal, security: SecurityObject): void {
  const reason = 'You are not a db or server admin.';
  if (!isDatabaseAdmin(principal, security)) throw refusal(principal, 'not_admin', reason, reason);
}

export function isDatabaseMember(principal: Principal, security: SecurityObject): boolean {
  return isPublicDatabase(security) || isInGroup(principal, security.members) || isDatabaseAdmin(principal, security);
}

/** Whether the user may read, and not write. */
export function hasReadOnlyDatabaseRight(principal: Principal, security: SecurityObject): boolean {
  return security.tercet_readers !== undefined && effectiveDatabaseRight(principal, security) === 'read';
}

export function isDatabaseAdmin(principal: Principal, security: SecurityObject): boolean {
  return principal.isAdmin || isInGroup(principal, security.admins);
}

export function isPublicDatabase({ members }: SecurityObject): boolean {
  return members.names.length === 0 && members.roles.length === 0;
}

export function readOnlyAccessError(): TercetError {
  return failure('forbidden', 'You may read this db, but not write to it.', { subcode: 'read_only' });
}

export function effectiveDatabaseRight(person: SharingPrincipal, security: SecurityObject): DatabaseRight {
  if (person.isAdmin) return 'admin';
  return higherAccessRight(grantedDatabaseRight(person, security), isPublicDatabase(security) ? 'write' : 'none');
}

/** The right that `_security` gives to a name and its roles, without the right that everybody has in a public database. */
export function grantedDatabaseRight(person: UserNameAndRoles, security: SecurityObject): DatabaseRight {
  if (isInGroup(person, security.admins)) return 'admin';
  if (!isInGroup(person, security.members))
    return isInGroup(person, toSecurityGroup(security.tercet_readers)) ? 'read' : 'none';
  // A tool that knows only `members` removes a manager there. So a name or role counts only if both groups have it.
  const { names, roles } = security.members;
  const asMember = {
    name: names.find((name) => name === person.name),
    roles: person.roles.filter((role) => roles.includes(role)),
  };
  return isInGroup(asMember, toSecurityGroup(security.tercet_managers)) ? 'manage' : 'write';
}

/** The right of each name, or of each role, that has one. The role of server admins is left out. */
export function listGrantedRights(
  security: SecurityObject,
  kind: keyof SecurityGroup,
): ReadonlyMap<string, DatabaseRight> {
  const managers = new Set(toSecurityGroup(security.tercet_managers)[kind]);
  const found = new Map<string, DatabaseRight>();
  for (const each of security.members[kind]) found.set(each, managers.has(each) ? 'manage' : 'write');
  for (const each of toSecurityGroup(security.tercet_readers)[kind]) if (!found.has(each)) found.set(each, 'read');
  for (const each of security.admins[kind]) found.set(each, 'admin');
  if (kind === 'roles') found.delete('_admin');
  return found;
}

export function isAccessRightAtLeast(right: DatabaseRight, other: DatabaseRight): boolean {
  return databaseRights.indexOf(right) >= databaseRights.indexOf(other);
}

export function higherAccessRight(right: DatabaseRight, other: DatabaseRight = 'none'): DatabaseRight {
  return isAccessRightAtLeast(right, other) ? right : other;
}

/** A value of another form names nobody. */
export function toSecurityGroup(value: unknown): SecurityGroup {
  const { names, roles } = Object(value);
  return Array.isArray(names) && Array.isArray(roles) ? (value as SecurityGroup) : nobody;
}

function isInGroup({ name, roles }: UserNameAndRoles, group: SecurityGroup): boolean {
  return (name !== undefined && group.names.includes(name)) || roles.some((role) => group.roles.includes(role));
}

function refusal(principal: Principal, subcode: ErrorSubcode, toAnonymous: string, toKnown: string): TercetError {
  return principal.name === undefined
    ? failure('unauthorized', toAnonymous, { subcode })
    : failure('forbidden', toKnown, { subcode });
}
