/**
 * A database that the group does not have, or does not have any more, stays on this node under another name, as a database of
 * this node alone.
 *
 *     ledger, identity 7f3a…   ─►   ledger-local-7f3a…
 */

import { type Databases, isSystemDatabase, type PlacedDatabase } from '../../database/databases.ts';
import { adminsOnly } from '../../database/settings.ts';
import { changeSettingsInTurn } from '../../database/writing/local-writes.ts';
import type { Catalog } from './catalog.ts';
import { identityOf } from './replication-choice.ts';

/** The name of a database after it was set aside. */
export function nameAside(name: string, incarnation: string): string {
  const stem = isSystemDatabase(name) ? name.slice(1) : name.slice(0, 200);
  // A lineage follows a point, which no database name may contain.
  return `${stem}-local-${incarnation.replace('.', '-')}`;
}

/** Sets a database of the group aside, in the same batch that drops it or puts another one in its place. */
export async function placedAside(
  { catalog, databases }: { readonly catalog: Catalog; readonly databases: Databases },
  name: string,
): Promise<PlacedDatabase> {
  const database = databases.get(name);
  // Under another name, `_users` loses the access rules of a system database. Only admins may read its password hashes.
  // A shared database would lose the size and the function of its template.
  if (isSystemDatabase(name) || database.applySettings().security.tercet_managers !== undefined)
    await database.submitPastGate((turn) => changeSettingsInTurn(turn, { security: adminsOnly }, database.inTurn));
  const identity = identityOf(databases, name);
  const wanted = nameAside(name, identity);
  let free = wanted;
  for (let again = 2; databases.has(free); again += 1) free = `${wanted}-${again}`;
  const incarnation = catalog.incarnationAside(identity);
  return { name: free, number: databases.numberOf(name), incarnation };
}
