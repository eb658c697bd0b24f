/**
 * Finds the private databases in a backup that were deleted with their accounts after the backup was made. preconditions.ts leaves
 * them out of a restore: the account stays deleted, so its data must not come back either.
 */

import { userDocumentIdPrefix } from '../../access/user-documents.ts';
import { fetchDatabaseSecurity, ignoreNotFound } from '../../admin/database-requests.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import { ownerOfPerUserDatabase } from '../../per-user/ownership.ts';
import type { BackupDatabaseHeader } from '../format/lines.ts';
import { fetchWinnersOfDocuments } from './documents.ts';
import { perUserPrefixInBackup } from './templates.ts';

const accountsPerRequest = 1_000;

export class ErasedUserDatabaseFinder {
  readonly #ownersByDatabase = new Map<string, string>();
  /** The ids of the accounts that existed at the time of the backup. */
  readonly #accounts = new Set<string>();

  addDatabase(header: BackupDatabaseHeader): void {
    const owner = ownerOfPerUserDatabase(perUserPrefixInBackup(header), header.database);
    if (owner !== undefined) this.#ownersByDatabase.set(header.database, owner);
  }

  addAccount({ _deleted, _id }: { readonly _id: string; readonly _deleted?: true }): void {
    if (_deleted !== true) this.#accounts.add(_id);
  }

  /** The databases with their users. A database that has outlived its account is none of them. */
  async find(node: RunningNodeClient): Promise<ReadonlyMap<string, string>> {
    const owned = [...this.#ownersByDatabase].filter(([, user]) => this.#accounts.has(userDocumentIdPrefix + user));
    const erased = new Map<string, string>();
    for (let at = 0; at < owned.length; at += accountsPerRequest) {
      const some = owned.slice(at, at + accountsPerRequest);
      const ids = some.map(([, user]) => userDocumentIdPrefix + user);
      const accounts = await ignoreNotFound(fetchWinnersOfDocuments(node, '/_users', ids));
      for (const [database, user] of some) {
        const isDeleted = accounts?.get(userDocumentIdPrefix + user)?.deleted === true;
        if (isDeleted && (await fetchDatabaseSecurity(node, database)) === undefined) erased.set(database, user);
      }
    }
    return erased;
  }
}
