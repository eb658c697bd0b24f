/** `GET /_shared?name=` for server admins: the right of one person in every database, shared or not. */

import { givenRight, highest, includes, isPublic } from '../../access/database-security.ts';
import { userIdPrefix } from '../../access/user-documents.ts';
import { isSystemDatabase } from '../../database/databases.ts';
import { failure } from '../../errors/errors.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { count, json } from '../input/query.ts';
import { ownerOf } from './database.ts';
import { namesInRange } from './databases.ts';

/** The index has only shared databases, so this reads the `_security` of the others too, which is in memory. */
export async function rightsOfPerson(exchange: Exchange, name: string): Promise<object> {
  const { query, services } = exchange;
  const roles = rolesInQuery(exchange) ?? rolesOfAccount(exchange, name);
  const limit = count(query, 'limit') ?? Number.POSITIVE_INFINITY;
  const databases: object[] = [];
  for (const database of namesInRange(services.databases.names(), query)) {
    if (databases.length >= limit) break;
    const row = services.databases.has(database) && rowOf(exchange, database, { name, roles: roles ?? [] });
    if (row) databases.push(row);
    const turn = yieldIfDue(exchange.tenant);
    if (turn !== undefined) await turn;
  }
  return { roles, databases };
}

function rowOf(
  exchange: Exchange,
  database: string,
  person: { readonly name: string; readonly roles: readonly string[] },
): object | undefined {
  const { databases, sharing } = exchange.services;
  const { security } = databases.get(database).applySettings();
  // A system database has rules of its own, also without members.
  const isOpen = isPublic(security) && !isSystemDatabase(database);
  const right = highest(givenRight(person, security), isOpen ? 'write' : 'none');
  if (right === 'none') return undefined;
  const isByName = includes(givenRight({ name: person.name, roles: [] }, security), right);
  const givesIt = (role: string) => givenRight({ name: undefined, roles: [role] }, security) === right;
  return {
    name: database,
    template: sharing?.templateOf(database),
    owner: ownerOf(exchange, database),
    right,
    role: isByName ? undefined : person.roles.find(givesIt),
    public: isOpen || undefined,
  };
}

/** A node stores nothing about the people of identity providers, so the admin names their roles. */
function rolesInQuery({ query }: Exchange): readonly string[] | undefined {
  const roles = json(query, 'roles');
  if (roles === undefined || (Array.isArray(roles) && roles.every((role) => typeof role === 'string'))) return roles;
  throw failure('bad_request', '`roles` must be a JSON list of texts.');
}

function rolesOfAccount({ services: { databases } }: Exchange, name: string): readonly string[] | undefined {
  const account = databases.has('_users') ? databases.get('_users').read(userIdPrefix + name) : undefined;
  if (account?.kind !== 'found') return undefined;
  const { roles } = JSON.parse(Buffer.from(account.document.body).toString());
  return Array.isArray(roles) ? roles : [];
}
