/**
 * Brings the local documents of a replaced replica to the database into which it moves, because the replication that brings its
 * other documents copies none (create-endpoints.ts). A node may have acknowledged them just before it entered its region.
 *
 * The database keeps a local document that it has. Checkpoints and the nodes' own notes are true only of their replica, and stay behind.
 */

import { TercetError } from '../../core/errors/errors.ts';
import { isReplicationCheckpoint } from '../../storage/database/backup/backed-up-locals.ts';
import type { Database } from '../../storage/database/database.ts';
import type { LocalDocument } from '../../storage/database/local-documents.ts';
import { ReplicatorHttpClient } from './http-client.ts';
import type { MoveTarget } from './move-purges.ts';

export async function moveLocalDocuments(from: Database, target: MoveTarget, signal: AbortSignal): Promise<void> {
  const client = target.address && new ReplicatorHttpClient(target.address, target);
  try {
    for await (const documents of from.localDocuments({}))
      for (const local of documents) {
        if (local.id.startsWith('_local/tercet-') || isReplicationCheckpoint(local.body)) continue;
        if (client !== undefined) await putIfMissing(client, local, signal);
        else if (!target.replica.readLocal(local.id)) await target.replica.writeLocal(local.id, undefined, local.body);
        // The move may run again, and must not bring back a document that somebody has deleted meanwhile.
        await from.deleteLocal(local.id, local.revision);
      }
  } catch (error) {
    // No attempt could read a damaged local document, and the other documents must not wait for it.
    if (!(error instanceof TercetError && error.code === 'damaged_data')) throw error;
  } finally {
    client?.close();
  }
}

async function putIfMissing(client: ReplicatorHttpClient, { body, id }: LocalDocument, signal: AbortSignal) {
  const path = `/_local/${encodeURIComponent(id.slice('_local/'.length))}`;
  let response = await client.json({ method: 'GET', path, signal });
  if (response.status === 404) response = await client.json({ method: 'PUT', path, body: Buffer.from(body), signal });
  client.requireSuccess(response, 'Moving a local document');
}
