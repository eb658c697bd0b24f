/**
 * Takes the names of deleted accounts out of the `_security` of shared databases. `DatabaseSharing` owns this
 * background task, which works only on the leader of the cluster.
 *
 * 1. Each step follows from the present state, so it may be repeated. A node that leads for the first time reads the feed of `_users`
 *    from its beginning, and so does the rest for an earlier leader.
 * 2. A deletion is handled once, which a local document of `_users` records. So a database or a right that an admin brings back
 *    afterwards stays.
 */

import type { Database } from '../../storage/database/database.ts';
import { templatesDatabaseName } from '../../storage/database/databases.ts';
import {
  readUsersDbChanges,
  UsersFeedBackgroundTask,
  type UsersFeedBackgroundTaskContext,
} from '../access/user-changes-task.ts';
import { userDocumentIdPrefix } from '../access/user-documents.ts';
import type { LeaderSideSharingCommands } from './leader-sharing-commands.ts';
import type { SharedDatabaseIndex } from './shared-database-index.ts';

const recordPrefix = '_local/tercet-sharing:';
const retryMs = 5_000;

export interface DeletedAccountCleanupContext extends UsersFeedBackgroundTaskContext {
  readonly index: SharedDatabaseIndex;
  readonly changes: LeaderSideSharingCommands;
  /** Whether somebody can sign in under this name without a document in `_users`. */
  readonly signsInOtherwise: (name: string) => boolean;
}

export class DeletedAccountCleanup extends UsersFeedBackgroundTask<DeletedAccountCleanupContext> {
  #since = '0';

  constructor(context: DeletedAccountCleanupContext) {
    super(context, { firstMs: retryMs }, 'a deleted account cannot leave its shared databases yet');
  }

  /** The creation of an account waits for this, so that it gets no right of a deleted account with the same name. */
  async cleanUpAccount(name: string): Promise<void> {
    const { changes, databases, index } = this.context;
    const deletion = accountDeletionRevisionOf(name, this.context);
    const isUnused = !databases.has(templatesDatabaseName) && index.databasesNaming(name).length === 0;
    if (deletion === undefined || isUnused) return;
    const users = databases.get('_users');
    const [id, body] = [`${recordPrefix}${name}`, Buffer.from(JSON.stringify({ deletion }))];
    if (body.equals(users.readLocal(id)?.body ?? Buffer.alloc(0))) return;
    await changes.leaveAllIf(name, () => accountDeletionRevisionOf(name, this.context) === deletion, this.audit);
    await users.replaceLocal({ id, named: undefined, body });
  }

  protected async readChanges(users: Database): Promise<void> {
    for await (const { changed, sequence } of readUsersDbChanges(users, this.#since)) {
      for (const { deleted, name } of changed) {
        if (!this.mayWork()) return;
        if (deleted) await this.cleanUpAccount(name);
      }
      this.#since = sequence;
    }
  }

  /** A cluster without templates reads nothing. */
  protected override mayWork(): boolean {
    return super.mayWork() && this.context.databases.has(templatesDatabaseName);
  }
}

/** The revision that deleted the account. Undefined if there is none, or if somebody can still sign in under its name. */
export function accountDeletionRevisionOf(
  name: string,
  { databases, signsInOtherwise }: Pick<DeletedAccountCleanupContext, 'databases' | 'signsInOtherwise'>,
): string | undefined {
  const [account] = databases.has('_users')
    ? databases.get('_users').allDocumentsByIds([userDocumentIdPrefix + name])
    : [];
  return account?.deleted === true && !signsInOtherwise(name) ? account.revision : undefined;
}
