/** Maps users to the names and `_security` of their private databases, as `couch_peruser` does, for the provisioner. */

import { isUtf8 } from 'node:buffer';
import type { SecurityGroup, SecurityObject } from '../../storage/database/model.ts';

/** `userdb-` and `anna` give `userdb-616e6e61`. */
export function perUserDatabaseNameOf(prefix: string, user: string): string {
  return prefix + Buffer.from(user).toString('hex');
}

/** Undefined for a name that {@link perUserDatabaseNameOf} gives to no user. */
export function ownerOfPerUserDatabase(prefix: string, database: string): string | undefined {
  if (!database.startsWith(prefix)) return undefined;
  const hex = database.slice(prefix.length);
  const bytes = Buffer.from(hex, 'hex');
  return hex !== '' && bytes.length * 2 === hex.length && isUtf8(bytes) ? bytes.toString() : undefined;
}

/** Whether the database is that of this user under some prefix. */
export function isDatabaseNamedAfterUser(database: string, user: string | undefined): boolean {
  return user !== undefined && database.endsWith(perUserDatabaseNameOf('', user));
}

/** An `admin` is a member too. */
export type PerUserDatabaseOwnerRight = 'admin' | 'member';

/** Gives the user exactly this right. Undefined: the user has it already. */
export function addUserToSecurity(
  security: SecurityObject,
  user: string,
  right: PerUserDatabaseOwnerRight,
): SecurityObject | undefined {
  const { admins, members } = security;
  if (admins.names.includes(user) === (right === 'admin') && members.names.includes(user)) return undefined;
  const added = (group: SecurityGroup) => ({ ...group, names: [...new Set([user, ...group.names])] });
  const others = { ...admins, names: admins.names.filter((name) => name !== user) };
  return { ...security, admins: right === 'admin' ? added(admins) : others, members: added(members) };
}

/** Undefined: the object does not name the user. */
export function removeUserFromSecurity(security: SecurityObject, user: string): SecurityObject | undefined {
  const { admins, members } = security;
  if (!admins.names.includes(user) && !members.names.includes(user)) return undefined;
  const removed = (group: SecurityGroup) => {
    const names = group.names.filter((name) => name !== user);
    // A database without members is open to everybody.
    const wasLast = group.names.length > 0 && names.length === 0 && group.roles.length === 0;
    return { ...group, names, roles: wasLast ? ['_admin'] : group.roles };
  };
  return { ...security, admins: removed(admins), members: removed(members) };
}
