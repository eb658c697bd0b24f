/** Says which local documents belong into a backup, for the endpoints that write one. */

import { backupTargetsId } from '../backup-targets.ts';
import { checkRecordId } from '../check-record.ts';
import type { LocalDocument } from '../local-documents.ts';
import { bucketRecordDocumentId, releaseRecordDocumentId } from '../settings-document.ts';
import { unfinishedRestoreIdPrefix } from '../unfinished-restores.ts';

/** The lists of revisions that restores have written; see tools/backup/restore/older-states.ts. */
export const restoredRevisionsIdPrefix = '_local/tercet-restored-';
/** In `_users`, names the other cluster whose backup has filled a database; see core/document/text/database-stamps.ts. */
export const restoredFromId = `${restoredRevisionsIdPrefix}from`;
/** In `_templates`, the notes by which lists of shared databases tell a loss from a removal. They are about one cluster's log. */
export const sharingNoteIdPrefix = '_local/tercet-lists-';

export function isLocalDocumentBackedUp(database: string, { body, id }: LocalDocument): boolean {
  if (database === '_templates' && id.startsWith(sharingNoteIdPrefix)) return false;
  const isOfCluster =
    database === '_users' && [bucketRecordDocumentId, releaseRecordDocumentId, checkRecordId].includes(id);
  return !isOfCluster && !isNoteOfBackupCommands(database, id) && !isReplicationCheckpoint(body);
}

/** These notes are about the cluster that has them, and would be wrong in a restored one. */
export function isNoteOfBackupCommands(database: string, id: string): boolean {
  if (id.startsWith(restoredRevisionsIdPrefix)) return true;
  return database === '_users' && (id === backupTargetsId || id.startsWith(unfinishedRestoreIdPrefix));
}

/**
 * Whether a local document is a checkpoint of a replication with this replica: its sequences mean nothing where the backup is
 * restored. Applications keep local documents of their own, so a single field in common with a checkpoint does not make one.
 */
export function isReplicationCheckpoint(body: Uint8Array): boolean {
  const bytes = Buffer.from(body.buffer, body.byteOffset, body.length);
  if (!bytes.includes('"session_id"')) return false;
  const value = JSON.parse(bytes.toString()) as object;
  return 'session_id' in value && ('last_seq' in value || 'source_last_seq' in value);
}
