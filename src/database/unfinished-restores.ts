/**
 * `tercet restore` keeps a local document in `_users` while it works, so that status and backups know of a restore that was interrupted.
 * The mark in `_security` cannot tell that of a database in use: it shuts users out, and writing it could undo a change of their rights.
 *
 *     _local/tercet-restoring             a restore of several databases
 *     _local/tercet-restoring-calendar    a restore into this database
 *
 * Only server admins write these documents, and the cluster's log takes them to every node.
 */

import type { Database } from './database.ts';
import type { Databases } from './databases.ts';

const prefix = '_local/tercet-restoring';

/** The character "." follows "-". */
export const restoreNoteRange = { startKey: prefix, endKey: `${prefix}.` } as const;

/** @param database undefined for a restore of several databases */
export function restoreNoteId(database?: string): string {
  return database === undefined ? prefix : `${prefix}-${database}`;
}

/** The ids of the notes that this node has. @throws TercetError */
export async function readRestoreNotes(databases: Databases): Promise<ReadonlySet<string>> {
  const ids = new Set<string>();
  if (!databases.has('_users')) return ids;
  for await (const notes of databases.get('_users').localDocuments(restoreNoteRange))
    for (const { id } of notes) ids.add(id);
  return ids;
}

export function isHalfRestored(database: Database, notes: ReadonlySet<string>): boolean {
  const isNoted = notes.has(restoreNoteId()) || notes.has(restoreNoteId(database.name));
  return isNoted || database.security().tercet_restoring === true;
}
