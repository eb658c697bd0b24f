/**
 * Remembers how each shared database was deleted, for `GET /_shared`. If a server admin did it, none of its people has asked for that, and
 * the admin may be about to restore it, or may have mistyped. So their devices keep the documents, which may be the last copy.
 *
 * 1. A record names the people who keep their copies: those who took part at an admin's deletion, and nobody at any other.
 *    If the disk has damaged the rights, everybody keeps the copy.
 * 2. A leader of 0.5.0 or earlier writes no record. So a deletion without one may be an admin's.
 * 3. Once the database is back, a record speaks only for a device that has had no list since the deletion.
 */

import { sha256Digest128 } from '../../core/runtime/digest.ts';
import type { UserNameAndRoles } from '../../replication/services/sharing.ts';
import { sharingNoteIdPrefix } from '../../storage/database/backup/backed-up-locals.ts';
import { type Databases, templatesDatabaseName } from '../../storage/database/databases.ts';
import type { SecurityObject } from '../../storage/database/model.ts';
import { listGrantedRights } from '../access/database-security.ts';

/** The end of the cluster's log just before the deletion. */
interface LogPosition {
  readonly commit: number;
  readonly term: number;
}

interface DeletionRecord extends LogPosition {
  /** Digests, because the record outlives an erasure of these people. */
  readonly people: readonly string[] | 'unknown';
}

/** Who keeps a copy. */
export type Keepers = SecurityObject | 'everybody' | 'nobody';

const idOf = (database: string) => `${sharingNoteIdPrefix}deleted-${sha256Digest128(Buffer.from(database))}`;

function digestsOf(database: string, names: Iterable<string>, roles: Iterable<string>): string[] {
  const keys = [...Array.from(names, (name) => `name:${name}`), ...Array.from(roles, (role) => `role:${role}`)];
  return keys.map((key) => sha256Digest128(Buffer.from(`${database} ${key}`)).slice(0, 16));
}

function peopleOf(database: string, keepers: Keepers): DeletionRecord['people'] {
  if (keepers === 'everybody') return 'unknown';
  if (keepers === 'nobody') return [];
  return digestsOf(database, listGrantedRights(keepers, 'names').keys(), listGrantedRights(keepers, 'roles').keys());
}

/**
 * Comes before the deletion. Without `_templates` no device removes a database.
 * @param keepers undefined leaves no record, for a database that is not shared or is being replaced
 */
export async function recordDatabaseDeletion(
  databases: Databases,
  database: string,
  keepers: Keepers | undefined,
  { commit, term }: LogPosition,
): Promise<void> {
  if (!databases.has(templatesDatabaseName)) return;
  const [templates, id] = [databases.get(templatesDatabaseName), idOf(database)];
  if (keepers === undefined && templates.readLocal(id) === undefined) return;
  const record: DeletionRecord | undefined = keepers && { commit, term, people: peopleOf(database, keepers) };
  await templates.replaceLocal({ id, named: undefined, body: record && Buffer.from(JSON.stringify(record)) });
}

/** The last recorded deletion of a database of this name, and whether the person keeps a copy after it. */
export function findDatabaseDeletion(
  databases: Databases,
  database: string,
  { name, roles }: UserNameAndRoles,
): (LogPosition & { readonly keepsCopy: boolean }) | undefined {
  const stored = databases.has(templatesDatabaseName) && databases.get(templatesDatabaseName).readLocal(idOf(database));
  if (!stored) return undefined;
  const { commit, people, term } = JSON.parse(Buffer.from(stored.body).toString()) as DeletionRecord;
  const own = digestsOf(database, name === undefined ? [] : [name], roles);
  // An admin may write any local document.
  return { commit, term, keepsCopy: !Array.isArray(people) || own.some((digest) => people.includes(digest)) };
}
