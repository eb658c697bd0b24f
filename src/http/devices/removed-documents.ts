/** Looks up graves and purges for the handler of `_sync`, so that a device can tell a removal from lost data. */

import type { Database } from '../../database/database.ts';
import { emptyRevisionGraph } from '../../document/graph/revision-graph.ts';
import {
  formatRevisionHistory,
  type SyncedDocument,
  type SyncedDocumentRemovalInfo,
} from '../../document/synced-document.ts';

/** The lookup takes a document as this replica has it, and whether the device receives it. */
export async function createSyncRemovalInfoLookup(
  database: Database,
): Promise<(document: SyncedDocument, isSent: boolean) => SyncedDocumentRemovalInfo> {
  const purged = new Set<string>();
  let recorded = 0;
  // Even a scan that finds nothing steps over the deleted keys behind its range, of which the feed has many.
  for await (const records of database.counters.purgeSequence > 0 ? database.purgeRecords() : []) {
    for (const { id } of records) purged.add(id);
    recorded += records.length;
  }
  const others = database.counters.purgeSequence > recorded ? 'perhaps' : undefined;
  // Graves outlive a switch to another strategy.
  const historyInGrave = (id: string) =>
    formatRevisionHistory(
      (database.preview(({ graves }) => graves?.get(graves.idDigest(id))) ?? emptyRevisionGraph).nodes,
    );
  return ({ history, id }, isSent) => ({
    known: isSent && history ? undefined : history || historyInGrave(id),
    purged: purged.has(id) ? 'yes' : others,
  });
}
