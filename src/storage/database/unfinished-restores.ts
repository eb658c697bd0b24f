/**
 * Tells node health, backups and access control which databases an interrupted `tercet restore` has left incomplete.
 * Before a restore changes anything, it writes a journal entry (a local document of `_users`) for each of its
 * databases, and removes it when that database is complete. So the entry is there also for a database that is in use or
 * is missing. The entry of a database that is being replaced has its rights, which the deletion would lose:
 *
 *     { "_id": "_local/tercet-restoring/calendar", "security": { "members": … } }
 *
 * The entry of `_users` has `"closes_sign_up": true` if the backup has accounts that the cluster lacks.
 * Only server admins read and write these documents, and the cluster's log takes them to every node.
 */

import { failure } from '../../core/errors/errors.ts';
import type { Databases } from './databases.ts';
import type { SecurityObject } from './model.ts';

export const unfinishedRestoreIdPrefix = '_local/tercet-restoring/';

/** The character "0" follows "/". */
export const unfinishedRestoreIdRange = {
  startKey: unfinishedRestoreIdPrefix,
  endKey: '_local/tercet-restoring0',
} as const;

/** The names of the databases that have a journal entry. @throws TercetError */
export async function listUnfinishedRestores(databases: Databases): Promise<ReadonlySet<string>> {
  const names = new Set<string>();
  if (!databases.has('_users')) return names;
  for await (const documents of databases.get('_users').localDocuments(unfinishedRestoreIdRange))
    for (const { id } of documents) names.add(id.slice(unfinishedRestoreIdPrefix.length));
  return names;
}

/** Whoever took the name of an account that is not back yet would get its data. @throws TercetError `service_unavailable` */
export function refuseNewAccountDuringRestore(databases: Databases): void {
  const entry = databases.get('_users').readLocal(`${unfinishedRestoreIdPrefix}_users`);
  if (entry === undefined || JSON.parse(Buffer.from(entry.body).toString()).closes_sign_up !== true) return;
  const reason =
    'Accounts are being restored, so none can be created. If that was interrupted, an admin has to finish the restore or the rebuild.';
  throw failure('service_unavailable', reason, { retryAfterSeconds: 10 });
}

/** A restore shuts users out of a database that it creates, by a flag in `_security`. */
export function isDbLockedByRestore(security: SecurityObject): boolean {
  return security.tercet_restoring === true;
}
