/**
 * Sets a database aside under a new name as a node-local one, when the cluster does not have it but its data must not be lost.
 * The catalog state machine and the snapshot installation call it after a drop, a clash of names or a forced membership.
 *
 *     ledger, identity 7f3a…   ─►   ledger-local-7f3a…
 */

import type { Database } from '../../../storage/database/database.ts';
import { type Databases, type DatabaseToSwapIn, isSystemDatabase } from '../../../storage/database/databases.ts';
import { adminsOnlySecurity } from '../../../storage/database/settings.ts';
import { changeSettingsLocally } from '../../../storage/database/writing/local-store-write-path.ts';
import type { CatalogStateMachine } from './catalog-state-machine.ts';
import { clusterWideDatabaseIdentityOf } from './replication-choice.ts';

export function nodeLocalDatabaseNameOf(name: string, incarnation: string): string {
  const stem = isSystemDatabase(name) ? name.slice(1) : name.slice(0, 200);
  // A lineage follows a point, which no database name may contain.
  return `${stem}-local-${incarnation.replace('.', '-')}`;
}

/**
 * Leaves a database to admins if its protection depends on its name. `_users` would lose the access rules of a system database,
 * and show its password hashes. A shared database would lose the quota and the validation function of its template.
 */
export async function restrictToAdminsBeforeRename(database: Database): Promise<void> {
  if (!isSystemDatabase(database.name) && database.applySettings().security.tercet_managers === undefined) return;
  await changeSettingsLocally(database, { security: adminsOnlySecurity });
}

/** Sets a database of the group aside, in the same batch that drops it or replaces it. */
export async function prepareSetAsideAsNodeLocalDatabase(
  { catalog, databases }: { readonly catalog: CatalogStateMachine; readonly databases: Databases },
  name: string,
): Promise<DatabaseToSwapIn> {
  await restrictToAdminsBeforeRename(databases.get(name));
  const identity = clusterWideDatabaseIdentityOf(databases, name);
  const wanted = nodeLocalDatabaseNameOf(name, identity);
  let free = wanted;
  for (let again = 2; databases.has(free); again += 1) free = `${wanted}-${again}`;
  const incarnation = catalog.nodeLocalIncarnation(identity);
  return { name: free, number: databases.numberOf(name), incarnation };
}
