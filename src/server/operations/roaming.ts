/**
 * Fetches a named revision from a peer before an endpoint that reads documents reports it as missing. It serves clients
 * whose requests reach different nodes, as behind a load balancer.
 */

import type { Database } from '../../storage/database/database.ts';
import type { Caller } from './caller.ts';

/** Undefined: no revision is missing, or this node has no peers. */
export function fetchMissingRevisions(
  { principal, services: { roamingClients } }: Caller,
  database: Database,
  named: ReadonlyMap<string, readonly string[]>,
): Promise<void> | undefined {
  // Nodes ask each other only for revisions that they have, not for those that they could fetch.
  if (roamingClients === undefined || principal.isPeer || named.size === 0) return undefined;
  return database.revisionsDifference(named).size === 0 ? undefined : roamingClients.fetchMissing(database, named);
}
