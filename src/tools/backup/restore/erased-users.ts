/**
 * Finds the databases of a backup that must not come back, because an account was deleted after the backup was made.
 * preconditions.ts leaves them out of a restore, or refuses it.
 *
 *     the account              the databases
 *     is still deleted         those that were deleted with it: its private one, and shared ones that had no other people
 *     was created again        those that a new person would get: the private one, and missing ones whose rights have the name
 */

import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import { listGrantedRights } from '../../../server/access/database-security.ts';
import { userDocumentIdPrefix } from '../../../server/access/user-documents.ts';
import { ownerOfPerUserDatabase } from '../../../server/per-user/ownership.ts';
import { isSharedDatabaseSecurity, removeDeletedUserFromSharing } from '../../../server/sharing/rights.ts';
import { adminsOnlySecurity } from '../../../storage/database/settings.ts';
import { fetchDatabaseSecurity, ignoreNotFound, requestJsonWithRetry } from '../../admin/database-requests.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import type { BackupDatabaseHeader } from '../format/lines.ts';
import { fetchWinnersOfDocuments } from './documents.ts';
import { perUserPrefixInBackup } from './templates.ts';

const accountsPerRequest = 1_000;
const revisionsMax = 10_000;
const purgedAccount = { revision: '', deleted: true };

export interface BackupAccountLeaf {
  readonly _id: string;
  readonly _rev: RevisionId;
  readonly _deleted?: true | undefined;
  /** It is drawn anew for each password. */
  readonly salt?: unknown;
}

interface DeletedAccount {
  readonly user: string;
  readonly isCreatedAgain: boolean;
}

interface DatabaseOfUser {
  readonly database: string;
  readonly isPrivate: boolean;
  readonly endsWithAccount: boolean;
}

export class ErasedUserDatabaseFinder {
  readonly #databasesByUser = new Map<string, DatabaseOfUser[]>();
  /** The winners at the time of the backup, by id. */
  readonly #accounts = new Map<string, BackupAccountLeaf>();

  addDatabase(header: BackupDatabaseHeader): void {
    const { database, security = adminsOnlySecurity } = header;
    const owner = ownerOfPerUserDatabase(perUserPrefixInBackup(header), database);
    const people = new Set(listGrantedRights(security, 'names').keys());
    const isSharedByOne = people.size === 1 && isSharedDatabaseSecurity(security);
    for (const user of owner === undefined ? people : people.add(owner)) {
      const isPrivate = user === owner;
      const endsWithAccount = isPrivate || (isSharedByOne && !removeDeletedUserFromSharing(security, user));
      if (!this.#databasesByUser.has(user)) this.#databasesByUser.set(user, []);
      this.#databasesByUser.get(user)!.push({ database, isPrivate, endsWithAccount });
    }
  }

  /** A backup has the winner before the other leaves. */
  addAccount({ _deleted, _id, _rev, salt }: BackupAccountLeaf): void {
    if (!this.#accounts.has(_id)) this.#accounts.set(_id, { _deleted, _id, _rev, salt });
  }

  /**
   * @param options.revives whether the restore brings deleted accounts back
   * @param options.keepsAccounts whether the restore leaves `_users` alone, so that a purged account stays away too
   * @param options.database looks only at the people of this database
   */
  async find(
    node: RunningNodeClient,
    options: { readonly revives?: boolean; readonly keepsAccounts?: boolean; readonly database?: string },
  ): Promise<ReadonlyMap<string, DeletedAccount>> {
    const users = [...this.#databasesByUser].flatMap(([user, databases]) => {
      const account = this.#accounts.get(userDocumentIdPrefix + user);
      const wanted = databases.filter(({ database }) => (options.database ?? database) === database);
      return account === undefined || wanted.length === 0 ? [] : [{ user, account, databases: wanted }];
    });
    const found = new Map<string, DeletedAccount>();
    const isMissing = async (database: string) => (await fetchDatabaseSecurity(node, database)) === undefined;
    for (let at = 0; at < users.length; at += accountsPerRequest) {
      const some = users.slice(at, at + accountsPerRequest);
      const ids = some.map(({ account }) => account._id);
      const winners = await ignoreNotFound(fetchWinnersOfDocuments(node, '/_users', ids));
      for (const { account, databases, user } of some) {
        const now = winners?.get(account._id) ?? (options.keepsAccounts ? purgedAccount : undefined);
        if (now === undefined || now.revision === account._rev) continue;
        if (!now.deleted && (await isCreatedAgain(node, account))) {
          for (const { database, isPrivate } of databases)
            if (isPrivate || (await isMissing(database))) found.set(database, { user, isCreatedAgain: true });
        } else if (now.deleted && !options.revives && !account._deleted) {
          // A database that has outlived its account is restored like any other.
          for (const { database, endsWithAccount } of databases)
            if (endsWithAccount && (await isMissing(database))) found.set(database, { user, isCreatedAgain: false });
        }
      }
    }
    return found;
  }
}

/** Whether somebody has written the account after a deletion. One that a restore has revived has the password of the backup. */
async function isCreatedAgain(node: RunningNodeClient, { _id, _rev, salt }: BackupAccountLeaf): Promise<boolean> {
  type Graph = { readonly revisions: readonly { rev: RevisionId; deleted?: true; leaf?: true }[] };
  const path = `/_users/${encodeURIComponent(_id)}`;
  const { revisions } = await requestJsonWithRetry<Graph>(node, 'GET', `${path}?revisions=graph&limit=${revisionsMax}`);
  if (!revisions.some(({ deleted, leaf, rev }) => deleted && !leaf && generationOf(rev) >= generationOf(_rev)))
    return false;
  return salt === undefined || (await requestJsonWithRetry<BackupAccountLeaf>(node, 'GET', path)).salt !== salt;
}
