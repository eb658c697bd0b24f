/**
 * Remembers the shared databases that a server admin has deleted, for `GET /_shared`. None of their people has asked for that, and
 * the admin may be about to restore them, or may have mistyped. So their devices keep the documents, which may be the last copy.
 *
 * 1. A record speaks only for the people who took part at the deletion. Anybody who was removed before still loses the copy.
 *    If the disk has damaged the rights, the record speaks for everybody.
 * 2. A record ends when a manager, or the deletion of the last account, deletes a database of that name.
 * 3. Once the database is back, a record speaks only for a device that has had no list since the deletion.
 */

import { sha256Digest128 } from '../../core/runtime/digest.ts';
import type { UserNameAndRoles } from '../../replication/services/sharing.ts';
import { sharingNoteIdPrefix } from '../../storage/database/backup/backed-up-locals.ts';
import { type Databases, templatesDatabaseName } from '../../storage/database/databases.ts';
import type { SecurityObject } from '../../storage/database/model.ts';
import { listGrantedRights } from '../access/database-security.ts';

interface AdminDeletion {
  /** The last committed entry of the cluster's log before the deletion. */
  readonly commit: number;
  /** Digests, because the record outlives an erasure of these people. */
  readonly people: readonly string[] | 'unknown';
}

const idOf = (database: string) => `${sharingNoteIdPrefix}deleted-${sha256Digest128(Buffer.from(database))}`;

function digestsOf(database: string, names: Iterable<string>, roles: Iterable<string>): string[] {
  const keys = [...Array.from(names, (name) => `name:${name}`), ...Array.from(roles, (role) => `role:${role}`)];
  return keys.map((key) => sha256Digest128(Buffer.from(`${database} ${key}`)).slice(0, 16));
}

function peopleOf(database: string, security: SecurityObject | undefined): AdminDeletion['people'] {
  if (security === undefined) return 'unknown';
  return digestsOf(database, listGrantedRights(security, 'names').keys(), listGrantedRights(security, 'roles').keys());
}

/** Comes before the deletion. Without `_templates` no device removes a database. @param byAdmin undefined ends a record */
export async function recordSharedDatabaseDeletion(
  databases: Databases,
  database: string,
  byAdmin: { readonly security: SecurityObject | undefined; readonly commit: number } | undefined,
): Promise<void> {
  if (!databases.has(templatesDatabaseName)) return;
  const [templates, id] = [databases.get(templatesDatabaseName), idOf(database)];
  if (byAdmin === undefined && templates.readLocal(id) === undefined) return;
  const record: AdminDeletion | undefined = byAdmin && {
    commit: byAdmin.commit,
    people: peopleOf(database, byAdmin.security),
  };
  await templates.replaceLocal({ id, named: undefined, body: record && Buffer.from(JSON.stringify(record)) });
}

/** @returns the place of the deletion in the cluster's log, if the person took part then */
export function findAdminDeletion(
  databases: Databases,
  database: string,
  { name, roles }: UserNameAndRoles,
): number | undefined {
  const stored = databases.has(templatesDatabaseName) && databases.get(templatesDatabaseName).readLocal(idOf(database));
  if (!stored) return undefined;
  // An admin may write any local document.
  const { commit, people } = JSON.parse(Buffer.from(stored.body).toString()) as AdminDeletion;
  if (people === 'unknown') return commit;
  const own = digestsOf(database, name === undefined ? [] : [name], roles);
  return Array.isArray(people) && own.some((digest) => people.includes(digest)) ? commit : undefined;
}
