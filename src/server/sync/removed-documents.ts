/** Looks up graves and purges for the handler of `_sync`, so that a device can tell a removal from lost data. */

import { emptyRevisionGraph } from '../../core/document/graph/revision-graph.ts';
import {
  formatRevisionHistory,
  type SyncedDocument,
  type SyncedDocumentRemovalInfo,
} from '../../core/sync/synced-document.ts';
import type { Database } from '../../storage/database/database.ts';

/** The lookup takes a document as this replica has it, and whether the device receives it. */
export type SyncRemovalInfoLookup = (document: SyncedDocument, isSent: boolean) => SyncedDocumentRemovalInfo;

export async function createSyncRemovalInfoLookup(database: Database): Promise<SyncRemovalInfoLookup> {
  // The records of earlier releases have no fences.
  const latest = new Set<string>();
  // Even a scan that finds nothing steps over the deleted keys behind its range, of which the feed has many.
  for await (const records of database.counters.purgeSequence > 0 ? database.purgeRecords() : [])
    for (const { id, revisions } of records) if (revisions.length > 0) latest.add(id);
  const hasForgotten = database.hasForgottenPurges();
  const purgesOf = (id: string): SyncedDocumentRemovalInfo => {
    const fences = database.purgeFencesOf(id);
    // A purge from a backup names no leaves. The device may have the last copy of an edit that came after the backup.
    const removed = fences.flatMap(({ ancestors, revisions }) =>
      revisions.length > 0 ? [...revisions, ...ancestors] : [],
    );
    // A history that has reached the limit lacks its oldest revisions, and the device may have one of these.
    if (removed.length > 0)
      return { purged: 'yes', removed: removed.length > database.revisionsLimit() ? undefined : removed };
    if (latest.has(id)) return { purged: 'yes' };
    return fences.length > 0 || hasForgotten ? { purged: 'perhaps' } : {};
  };
  // Graves outlive a switch to another strategy.
  const historyInGrave = (id: string) =>
    formatRevisionHistory(
      (database.preview(({ graves }) => graves?.get(graves.idDigest(id))) ?? emptyRevisionGraph).nodes,
    );
  return ({ history, id }, isSent) => ({
    known: isSent && history ? undefined : history || historyInGrave(id),
    ...purgesOf(id),
  });
}
