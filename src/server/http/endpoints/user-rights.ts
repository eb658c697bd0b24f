/** Lists one user's right in every database, for the HTTP handler of `GET /_shared?name=`, which server admins call. */

import { failure } from '../../../core/errors/errors.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import { isSystemDatabase } from '../../../storage/database/databases.ts';
import {
  grantedDatabaseRight,
  higherAccessRight,
  isAccessRightAtLeast,
  isPublicDatabase,
} from '../../access/database-security.ts';
import { userDocumentIdPrefix } from '../../access/user-documents.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { integerQueryParameter, jsonQueryParameter } from '../input/query-parameters.ts';
import { databaseOwnerUserOf } from './database.ts';
import { databaseNamesInRange } from './databases.ts';

/** The index has only shared databases, so this reads the `_security` of the others too, which is in memory. */
export async function listUserRightsPerDatabase(exchange: HttpExchange, name: string): Promise<object> {
  const { query, services } = exchange;
  const roles = rolesInQuery(exchange) ?? rolesOfAccount(exchange, name);
  const limit = integerQueryParameter(query, 'limit') ?? Number.POSITIVE_INFINITY;
  const databases: object[] = [];
  for (const database of databaseNamesInRange(services.databases.names(), query)) {
    if (databases.length >= limit) break;
    const row = services.databases.has(database) && rowOf(exchange, database, { name, roles: roles ?? [] });
    if (row) databases.push(row);
    const pause = yieldIfTimeSliceOver(exchange.tenant);
    if (pause !== undefined) await pause;
  }
  return { roles, databases };
}

function rowOf(
  exchange: HttpExchange,
  database: string,
  person: { readonly name: string; readonly roles: readonly string[] },
): object | undefined {
  const { databases, sharing } = exchange.services;
  const { security } = databases.get(database).applySettings();
  // A system database has rules of its own, also without members.
  const isOpen = isPublicDatabase(security) && !isSystemDatabase(database);
  const right = higherAccessRight(grantedDatabaseRight(person, security), isOpen ? 'write' : 'none');
  if (right === 'none') return undefined;
  const isByName = isAccessRightAtLeast(grantedDatabaseRight({ name: person.name, roles: [] }, security), right);
  const givesIt = (role: string) => grantedDatabaseRight({ name: undefined, roles: [role] }, security) === right;
  return {
    name: database,
    template: sharing?.templateOf(database),
    title: sharing?.titleOf(database),
    owner: databaseOwnerUserOf(exchange, database),
    right,
    role: isByName ? undefined : person.roles.find(givesIt),
    public: isOpen || undefined,
  };
}

/** A node stores nothing about the people of identity providers, so the admin names their roles. */
function rolesInQuery({ query }: HttpExchange): readonly string[] | undefined {
  const roles = jsonQueryParameter(query, 'roles');
  if (roles === undefined || (Array.isArray(roles) && roles.every((role) => typeof role === 'string'))) return roles;
  throw failure('bad_request', '`roles` must be a JSON list of texts.');
}

function rolesOfAccount({ services: { databases } }: HttpExchange, name: string): readonly string[] | undefined {
  const account = databases.has('_users') ? databases.get('_users').read(userDocumentIdPrefix + name) : undefined;
  if (account?.kind !== 'found') return undefined;
  const { roles } = JSON.parse(Buffer.from(account.document.body).toString());
  return Array.isArray(roles) ? roles : [];
}
