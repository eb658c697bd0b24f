/** The names of users and roles. Only server admins may list them. */

import { rangeOf } from '../api/paths.ts';
import { ask } from '../api/requests.ts';
import { suggestionsMax } from '../parts/name-field.tsx';

export const userIdPrefix = 'org.couchdb.user:';

interface UserRows {
  readonly rows: readonly { readonly key: string; readonly value?: { readonly deleted?: true } }[];
}

export async function userNames(prefix: string, signal: AbortSignal): Promise<readonly string[]> {
  const query = { ...rangeOf(userIdPrefix + prefix), limit: suggestionsMax };
  const { rows } = await ask<UserRows>('_users/_all_docs', { query, signal });
  return rows.map(({ key }) => key.slice(userIdPrefix.length));
}

/** No list of roles exists, so these are the roles of the first users. */
export async function roleNames(prefix: string, signal: AbortSignal): Promise<readonly string[]> {
  const body = { selector: {}, fields: ['roles'], limit: suggestionsMax };
  const asking = { method: 'POST', isRead: true, body, signal } as const;
  const { docs } = await ask<{ docs: { roles?: string[] }[] }>('_users/_find', asking);
  return [...new Set(docs.flatMap(({ roles = [] }) => roles))].filter((role) => role.startsWith(prefix)).sort();
}

/** The people of identity providers are named `label:subject`, and have no account here. */
export function isOfProvider(name: string): boolean {
  return name.includes(':');
}

/** Those of the names that no user has. */
export async function namesWithoutUser(names: readonly string[], signal: AbortSignal): Promise<readonly string[]> {
  const keys = names.filter((name) => !isOfProvider(name)).map((name) => userIdPrefix + name);
  if (keys.length === 0) return [];
  const asking = { method: 'POST', isRead: true, body: { keys }, signal } as const;
  const { rows } = await ask<UserRows>('_users/_all_docs', asking);
  return rows
    .filter(({ value }) => value === undefined || value.deleted)
    .map(({ key }) => key.slice(userIdPrefix.length));
}
