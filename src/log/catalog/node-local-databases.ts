/**
 * Sets a database aside under a new name as a node-local one, when the cluster does not have it but its data must not be lost.
 * The catalog state machine and the snapshot installation call it after a drop, a clash of names or a forced membership.
 *
 *     ledger, identity 7f3a…   ─►   ledger-local-7f3a…
 */

import { type Databases, isSystemDatabase, type ReplacementDatabase } from '../../database/databases.ts';
import { adminsOnlySecurity } from '../../database/settings.ts';
import { applySettingsChange } from '../../database/writing/local-store-write-path.ts';
import type { CatalogStateMachine } from './catalog-state-machine.ts';
import { clusterWideDatabaseIdentityOf } from './replication-choice.ts';

export function nodeLocalDatabaseNameOf(name: string, incarnation: string): string {
  const stem = isSystemDatabase(name) ? name.slice(1) : name.slice(0, 200);
  // A lineage follows a point, which no database name may contain.
  return `${stem}-local-${incarnation.replace('.', '-')}`;
}

/** Sets a database of the group aside, in the same batch that drops it or replaces it. */
export async function prepareNodeLocalDatabase(
  { catalog, databases }: { readonly catalog: CatalogStateMachine; readonly databases: Databases },
  name: string,
): Promise<ReplacementDatabase> {
  const database = databases.get(name);
  // Under another name, `_users` loses the access rules of a system database. Only admins may read its password hashes.
  // A shared database would lose the size and the function of its template.
  if (isSystemDatabase(name) || database.applySettings().security.tercet_managers !== undefined)
    await database.submitPastGate((batch) =>
      applySettingsChange(batch, { security: adminsOnlySecurity }, database.batchContext),
    );
  const identity = clusterWideDatabaseIdentityOf(databases, name);
  const wanted = nodeLocalDatabaseNameOf(name, identity);
  let free = wanted;
  for (let again = 2; databases.has(free); again += 1) free = `${wanted}-${again}`;
  const incarnation = catalog.nodeLocalIncarnation(identity);
  return { name: free, number: databases.numberOf(name), incarnation };
}
