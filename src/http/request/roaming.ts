/**
 * For clients whose requests reach different nodes: before an answer says that a named revision is missing, this node fetches
 * it from the node whose feed has it.
 */

import type { Database } from '../../database/database.ts';
import type { HttpExchange } from '../exchange/exchange.ts';

/** Undefined: no revision is missing, or this node has no peers. */
export function fetchMissingRevisions(
  { principal, services: { roamingClients } }: HttpExchange,
  database: Database,
  named: ReadonlyMap<string, readonly string[]>,
): Promise<void> | undefined {
  // Nodes ask each other only for revisions that they have, not for those that they could fetch.
  if (roamingClients === undefined || principal.isPeer || named.size === 0) return undefined;
  return database.revisionsDifference(named).size === 0 ? undefined : roamingClients.fetchMissing(database, named);
}
