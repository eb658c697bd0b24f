/** Collects the access rights and accounts that a restore has touched; `tercet restore` prints who has access. */

import { listGrantedRights } from '../../../server/access/database-security.ts';
import { userDocumentIdPrefix } from '../../../server/access/user-documents.ts';
import type { SecurityObject } from '../../../storage/database/model.ts';
import { fetchDatabaseSecurity } from '../../admin/database-requests.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import type { DocumentRestoreOutcome } from './documents.ts';
import type { RestoredRightsOutcome } from './rights-restorer.ts';

/** A database of the backup that is not in the cluster, with those of its people whose accounts have come back. */
interface MissingDatabase {
  readonly kind: 'missing';
  readonly database: string;
  readonly people: readonly string[];
}

export class RestoreRightsReport {
  readonly databases: (RestoredRightsOutcome | MissingDatabase)[] = [];
  readonly changedAccounts = new Set<string>();
  readonly revivedAccounts: string[] = [];
  readonly #backedUp = new Map<string, SecurityObject>();

  /** Called for each database of the backup, also of those that are not restored. */
  recordBackupSecurity(database: string, security: SecurityObject): void {
    this.#backedUp.set(database, security);
  }

  /** Called for each document of `_users`. */
  recordAccount(id: string, outcome: DocumentRestoreOutcome): void {
    if (!id.startsWith(userDocumentIdPrefix)) return;
    const name = id.slice(userDocumentIdPrefix.length);
    if (outcome === 'revived') this.revivedAccounts.push(name);
    else if (['restored', 'unpurged', 'overwritten', 'conflict'].includes(outcome)) this.changedAccounts.add(name);
  }

  /** The deletion of an account has taken it out of its shared databases, which a restore of `_users` alone does not read. */
  async checkRevivedAccounts(node: RunningNodeClient): Promise<void> {
    const revived = new Set(this.revivedAccounts);
    if (revived.size === 0) return;
    const seen = new Set(this.databases.map(({ database }) => database));
    for (const [database, backedUp] of this.#backedUp) {
      const people = [...listGrantedRights(backedUp, 'names').keys()].filter((name) => revived.has(name));
      if (people.length === 0 || seen.has(database)) continue;
      const now = await fetchDatabaseSecurity(node, database);
      this.databases.push(now ? { kind: 'kept', database, now, backedUp } : { kind: 'missing', database, people });
    }
  }
}
