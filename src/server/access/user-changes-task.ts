/**
 * The base class of background tasks that follow the changes feed of `_users` on the cluster's leader. With it,
 * per-user/ gives users their databases, and sharing/ takes deleted accounts out of shared databases. Only a commit of
 * `_users`, a change of the leader or a failure starts a run.
 */

import { AuditTrail } from '../../core/runtime/audit-trail.ts';
import { BackgroundTask, type RetryBackoff } from '../../core/runtime/background-task.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import type { ClusterServices } from '../../replication/services/node-services.ts';
import type { Database } from '../../storage/database/database.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { userDocumentIdPrefix } from './user-documents.ts';

const changesPerPage = 500;

export interface UsersFeedBackgroundTaskContext {
  readonly cluster: Pick<ClusterServices, 'onLeaderChange'> & { readonly log: { readonly isLeading: boolean } };
  readonly databases: Databases;
  readonly clock: Clock;
  readonly log: Logger;
}

export abstract class UsersFeedBackgroundTask<Context extends UsersFeedBackgroundTaskContext> extends BackgroundTask {
  protected readonly context: Context;
  protected readonly audit: AuditTrail;
  #listeners: readonly (() => void)[] = [];

  /** @param warning the message in the log for a run that has failed */
  constructor(context: Context, backoff: RetryBackoff, warning: string) {
    super({
      clock: context.clock,
      run: async () => {
        try {
          if (this.mayWork()) await this.readChanges(context.databases.get('_users'));
        } catch (cause) {
          // The next leader does the rest.
          if (this.mayWork()) throw cause;
        }
      },
      onFailure: (err) => context.log.warn({ err }, warning),
      backoff,
    });
    this.context = context;
    this.audit = new AuditTrail(context.log, { by: 'node' });
  }

  override start(): void {
    const { cluster, databases } = this.context;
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

  protected abstract readChanges(users: Database): Promise<void>;

  protected mayWork(): boolean {
    return !this.isClosed && this.context.cluster.log.isLeading && this.context.databases.has('_users');
  }
}

/** The users in the feed of `_users`, page by page up to its end. Each page has the sequence behind it. */
export async function* readUsersDbChanges(users: Database, since: string) {
  for (let sequence = since; ;) {
    const rows: { readonly id: string; readonly deleted?: boolean }[] = [];
    for await (const batch of users.changes({ since: sequence, style: 'main_only', limit: changesPerPage })) {
      rows.push(...batch.rows);
      sequence = batch.lastSequence;
    }
    if (rows.length === 0) return;
    const ofUsers = rows.filter(({ id }) => id.startsWith(userDocumentIdPrefix) && id !== userDocumentIdPrefix);
    yield {
      sequence,
      changed: ofUsers.map(({ deleted, id }) => ({ name: id.slice(userDocumentIdPrefix.length), deleted })),
    };
  }
}
