import type { Settings } from './client-types.ts';

/** The body of the request that creates a database. CouchDB expects none. */
export function databaseCreationBody(settings: Settings): { readonly replication: object } | undefined {
  const entries = Object.entries(settings).map(([key, value]) => [key.replace(/[A-Z]/g, '_$&').toLowerCase(), value]);
  return entries.length === 0 ? undefined : { replication: Object.fromEntries(entries) };
}
