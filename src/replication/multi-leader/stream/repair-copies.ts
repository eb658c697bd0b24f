/** Fetches documents that the disk damaged from a multi-leader peer, with attachments, for the repair task. */

import { limits } from '../../../core/config/config.ts';
import type { AttachmentStub } from '../../../core/document/document.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { AttachmentEdit, ReplicatedRevision } from '../../../storage/database/model.ts';
import { readUnlessDamaged } from '../../../storage/store/damaged-values.ts';
import {
  type AttachmentInTransit,
  openAttachmentForReplica,
  type RevisionInTransit,
} from '../../replicator/replication-endpoint.ts';
import { decodeLeafRevisions } from './codec.ts';
import { fetchRevisionsFromPeer, type RemoteDatabaseHandle } from './write-changes.ts';

interface RepairRequest {
  readonly replica: Database;
  readonly ids: readonly string[];
  readonly signal: AbortSignal;
}

/** Documents that the peer cannot read count as documents that it does not have. */
export async function* fetchRepairCopiesFromPeer(
  remote: RemoteDatabaseHandle,
  { ids, replica, signal }: RepairRequest,
): AsyncIterable<ReplicatedRevision> {
  for await (const { reach, rows } of remote.source.feed(remote.database, ids)) {
    const leaves = rows.flatMap((part) => [...decodeLeafRevisions(part).all].filter(([id]) => ids.includes(id)));
    for await (const { documents } of fetchRevisionsFromPeer(remote, reach.end, new Map(leaves)))
      for (const document of documents) yield await storeAttachments(replica, document, signal);
  }
}

async function storeAttachments(
  database: Database,
  document: RevisionInTransit,
  signal: AbortSignal,
): Promise<ReplicatedRevision> {
  const here = document.attachments.length === 0 ? [] : attachmentsHere(database, document.id);
  const attachments: AttachmentEdit[] = [];
  for (const one of document.attachments) {
    const { contentType, name, revpos } = one;
    const known = here.find((stub) => isSame(stub, one) && database.blobs.isWhole(stub.blob));
    const blob =
      known ?? (await database.blobs.store(await openAttachmentForReplica(one, signal), limits.attachmentBytesMax));
    const { digest, length } = blob;
    attachments.push({ kind: 'stored', name, contentType, revpos, blob: { blob: blob.blob, digest, length } });
  }
  return { ...document, attachments };
}

function attachmentsHere(database: Database, id: string): readonly AttachmentStub[] {
  const winner = readUnlessDamaged(() => database.read(id));
  return winner?.kind === 'found' ? winner.document.attachments : [];
}

function isSame(stub: AttachmentStub, { digest, length, name }: AttachmentInTransit): boolean {
  return stub.name === name && stub.digest === digest && stub.length === length;
}
