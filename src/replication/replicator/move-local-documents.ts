/**
 * Brings the local documents of a replaced replica to the database into which it moves, because the replication that brings its
 * other documents copies none (create-endpoints.ts). A node may have acknowledged them just before it entered its region.
 *
 * Of two versions the database keeps the one that was written more often. Checkpoints are true only of their replica, and stay behind.
 */

import { forEachConcurrently } from '../../core/runtime/bounded-concurrency.ts';
import { isReplicationCheckpoint } from '../../storage/database/backup/backed-up-locals.ts';
import type { Database } from '../../storage/database/database.ts';
import {
  isNewerLocalDocument,
  type LocalDocument,
  previousLocalDocumentRevision,
  scanLocalDocuments,
} from '../../storage/database/local-documents.ts';
import { ReplicatorHttpClient } from './http-client.ts';
import type { MoveTarget } from './move-purges.ts';
import { takeLocalDocumentIfNewer } from './take-local-document.ts';

export async function hasLocalDocumentsToMove(replica: Database): Promise<boolean> {
  for await (const documents of localDocumentsToMove(replica)) if (documents.length > 0) return true;
  return false;
}

export async function moveLocalDocuments(from: Database, target: MoveTarget, signal: AbortSignal): Promise<void> {
  const client = target.address && new ReplicatorHttpClient(target.address, target);
  try {
    for await (const documents of localDocumentsToMove(from))
      await forEachConcurrently(documents, target.connectionsMax, async (local) => {
        await (client ? putIfNewer(client, local, signal) : takeLocalDocumentIfNewer(target.replica, local));
        // The move may run again, and must not bring back a document that somebody has deleted meanwhile.
        await from.deleteLocal(local.id, local.revision);
      });
  } finally {
    client?.close();
  }
}

async function* localDocumentsToMove(replica: Database): AsyncIterable<readonly LocalDocument[]> {
  // The store logs the id of a damaged document. No attempt could read it, so the others do not wait for it.
  for await (const documents of scanLocalDocuments(replica.batchContext, {}, { onLost: () => {} }))
    yield documents.filter(({ body }) => !isReplicationCheckpoint(body));
}

async function putIfNewer(client: ReplicatorHttpClient, local: LocalDocument, signal: AbortSignal): Promise<void> {
  const { body, id, revision } = local;
  const path = `/_local/${encodeURIComponent(id.slice('_local/'.length))}`;
  // A leader before 0.6.0 replaces any version. Later ones compare within the write, and answer 409.
  const present = await client.json({ method: 'GET', path, signal });
  if (present.status !== 404) {
    client.requireSuccess(present, 'Reading a local document');
    // With the same body on both sides only the revisions are compared, and a tie keeps the present document.
    if (!isNewerLocalDocument(local, { ...local, revision: (present.body as { _rev: string })._rev })) return;
  }
  const withRevision = `${path}?rev=${previousLocalDocumentRevision(revision)}`;
  const written = await client.json({ method: 'PUT', path: withRevision, body: Buffer.from(body), signal });
  if (written.status !== 409) client.requireSuccess(written, 'Moving a local document');
}
