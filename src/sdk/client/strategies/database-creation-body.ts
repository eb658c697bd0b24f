/** Encodes replication settings for the request by which the client or a device creates or switches a database. */

import type { Settings } from '../types/client-types.ts';

/** Undefined without settings, because CouchDB expects no body. */
export function databaseCreationBody(settings: Settings): { readonly replication: object } | undefined {
  const entries = Object.entries(settings).map(([key, value]) => [key.replace(/[A-Z]/g, '_$&').toLowerCase(), value]);
  return entries.length === 0 ? undefined : { replication: Object.fromEntries(entries) };
}
