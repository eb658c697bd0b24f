/**
 * Takes the names of deleted accounts out of shared databases. This runs on the leader of the cluster.
 *
 * 1. Each step follows from the present state, so it may be repeated. A node that leads for the first time reads the feed of `_users`
 *    from its beginning, and so does the rest for an earlier leader.
 * 2. A deletion is handled once, which a local document of `_users` records. So a database or a right that an admin brings back
 *    afterwards stays.
 */

import { userIdPrefix } from '../access/user-documents.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { type Databases, templatesDatabase } from '../database/databases.ts';
import { BackgroundTask, type NextRun } from '../runtime/background-task.ts';
import type { Log } from '../runtime/log.ts';
import type { Clock } from '../runtime/ports.ts';
import type { LeaderChanges } from './leader-changes.ts';
import type { SharedIndex } from './shared-index.ts';

const recordPrefix = '_local/tercet-sharing:';
const retryMs = 5_000;
const usersAtOnce = 500;

export interface DeletedAccountsContext {
  readonly cluster: Pick<Cluster, 'log' | 'onLeaderChange'>;
  readonly databases: Databases;
  readonly index: SharedIndex;
  readonly changes: LeaderChanges;
  /** Whether somebody can sign in under this name without a document in `_users`. */
  readonly signsInOtherwise: (name: string) => boolean;
  readonly clock: Clock;
  readonly log: Log;
}

export class DeletedAccounts extends BackgroundTask {
  readonly #context: DeletedAccountsContext;
  #listeners: readonly (() => void)[] = [];
  #since = '0';

  constructor(context: DeletedAccountsContext) {
    super({
      clock: context.clock,
      run: () => this.#readChanges(),
      onFailure: (err) => {
        if (this.#mayWork())
          context.log.warn({ err }, 'a deleted account cannot leave its shared databases yet');
      },
      backoff: { firstMs: retryMs },
    });
    this.#context = context;
  }

  override start(): void {
    const { cluster, databases } = this.#context;
    this.#listeners = [
      cluster.onLeaderChange(() => this.wake()),
      databases.onCommit((name) => name === '_users' && this.wake()),
    ];
    this.wake();
  }

  override close(): Promise<void> {
    for (const stop of this.#listeners) stop();
    return super.close();
  }

  /** The creation of an account waits for this, so that it gets no right of a deleted account with the same name. */
  async settle(name: string): Promise<void> {
    const { changes, databases, index } = this.#context;
    const deletion = deletionOf(name, this.#context);
    const isUnused = !databases.has(templatesDatabase) && index.naming(name).length === 0;
    if (deletion === undefined || isUnused) return;
    const users = databases.get('_users');
    const [id, body] = [`${recordPrefix}${name}`, Buffer.from(JSON.stringify({ deletion }))];
    if (body.equals(users.readLocal(id)?.body ?? Buffer.alloc(0))) return;
    await changes.leaveAllIf(name, () => deletionOf(name, this.#context) === deletion);
    await users.replaceLocal({ id, named: undefined, body });
  }

  async #readChanges(): Promise<NextRun | undefined> {
    if (!this.#mayWork()) return undefined;
    const users = this.#context.databases.get('_users');
    const deleted: string[] = [];
    let [since, count] = [this.#since, 0];
    for await (const { lastSequence, rows } of users.changes({
      since,
      style: 'main_only',
      limit: usersAtOnce,
    })) {
      deleted.push(
        ...rows.filter((row) => row.deleted && row.id.startsWith(userIdPrefix)).map(({ id }) => id),
      );
      [since, count] = [lastSequence, count + rows.length];
    }
    for (const id of deleted) {
      if (!this.#mayWork()) return undefined;
      await this.settle(id.slice(userIdPrefix.length));
    }
    this.#since = since;
    return count === usersAtOnce ? 'at_once' : undefined;
  }

  /** A cluster without templates reads nothing. */
  #mayWork(): boolean {
    const { cluster, databases } = this.#context;
    return (
      !this.isClosed && cluster.log.isLeading && databases.has('_users') && databases.has(templatesDatabase)
    );
  }
}

/** The revision that deleted the account. Undefined if there is none, or if somebody can still sign in under its name. */
export function deletionOf(
  name: string,
  { databases, signsInOtherwise }: Pick<DeletedAccountsContext, 'databases' | 'signsInOtherwise'>,
): string | undefined {
  const [account] = databases.has('_users')
    ? databases.get('_users').allDocumentsByIds([userIdPrefix + name])
    : [];
  return account?.deleted === true && !signsInOtherwise(name) ? account.revision : undefined;
}
