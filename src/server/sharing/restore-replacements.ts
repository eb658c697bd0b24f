/**
 * Reads which shared databases `tercet restore --replace` is deleting and creating again, for the sharing service. A
 * device clears its copy of a database that is missing in its person's list, and it may have the last copy of newer
 * documents. So the command first writes the `_security` into a local document of `_templates`, and lists name the
 * database by that document until it has its rights again. Its maker cannot create it meanwhile.
 *
 *     { "_id": "_local/tercet-replacing", "databases": { "list-5d1f…e2-groceries": { "members": … } } }
 */

import { type Databases, templatesDatabaseName } from '../../storage/database/databases.ts';
import type { SecurityObject } from '../../storage/database/model.ts';
import { toSecurityGroup } from '../access/database-security.ts';

export const restoreReplacementsDocumentId = '_local/tercet-replacing';

/** The rights of each database that is being replaced. An admin may have written anything here, so other forms name nobody. */
export function readDatabasesReplacedByRestore(databases: Databases): ReadonlyMap<string, SecurityObject> {
  const record =
    databases.has(templatesDatabaseName) &&
    databases.get(templatesDatabaseName).readLocal(restoreReplacementsDocumentId);
  const replaced: object = record ? Object(JSON.parse(Buffer.from(record.body).toString()).databases) : {};
  return new Map(
    Object.entries(replaced).map(([name, value]) => {
      const security = Object(value);
      return [
        name,
        { ...security, admins: toSecurityGroup(security.admins), members: toSecurityGroup(security.members) },
      ];
    }),
  );
}
