/**
 * Finds the attachments for a write that brings a deleted document back, for the handlers of document writes. Its stubs cannot be
 * those of its parent, which is a tombstone. So they may name an attachment of an earlier revision of the same document, by its
 * digest. The writer could read that revision by `?rev=`. After a purge or a compaction it is gone, and the stub is refused.
 */

import type { AttachmentStub } from '../../../core/document/document.ts';
import { findRevisionGraphNode } from '../../../core/document/graph/revision-graph.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { AttachmentEdit } from '../../../storage/database/model.ts';
import { readRevisionBodyInBatch } from '../../../storage/database/writing/edited-revision.ts';
import { documentAccessHooksOf } from '../../operations/document-access.ts';
import { copyAttachmentReference, type IncomingDocument } from '../../operations/incoming-document.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { storeIncomingAttachments } from './document-input.ts';

const searchedRevisionsMax = 16;

/** {@link storeIncomingAttachments} for an edit. The repetition of an undo gets the same attachments, and so finds its revision. */
export async function storeAttachmentsOfEdit(
  ...[exchange, database, incoming, contents]: Parameters<typeof storeIncomingAttachments>
): Promise<readonly AttachmentEdit[]> {
  const attachments = await storeIncomingAttachments(exchange, database, incoming, contents);
  if (!attachments.some(({ kind }) => kind === 'keep') || !mayUndo(exchange, database, incoming)) return attachments;
  await database.readable(incoming.id);
  const former = formerAttachmentsOf(database, incoming.id);
  return attachments.map((each) => {
    if (each.kind !== 'keep') return each;
    const equal = former.get(`${each.digest} ${each.name}`);
    const stub = equal?.find(({ contentType }) => contentType === each.statedType) ?? equal?.[0];
    return stub ? copyAttachmentReference(stub) : each;
  });
}

/** A new account may have the name of a deleted one, and belong to somebody else. */
function mayUndo(exchange: HttpExchange, database: Database, { id, parsed: { revision } }: IncomingDocument): boolean {
  if (documentAccessHooksOf(exchange, database) !== undefined) return false;
  if (revision === undefined) return true;
  return database.preview((batch) => {
    const graph = batch.head(id)?.graph;
    return graph !== undefined && findRevisionGraphNode(graph, revision)?.deleted === true;
  });
}

/** By digest and name, the latest first. */
function formerAttachmentsOf(database: Database, id: string): ReadonlyMap<string, readonly AttachmentStub[]> {
  return database.preview((batch) => {
    const head = batch.head(id);
    const stored = head?.graph.nodes.filter((node) => node.stored && !node.deleted) ?? [];
    const stubs = stored
      .slice(0, searchedRevisionsMax)
      .flatMap(({ revision }) => readRevisionBodyInBatch(batch, head!, revision)?.attachments ?? []);
    const found = new Map<string, AttachmentStub[]>();
    // A device names a content by its SHA-256 until a node has shown it.
    for (const stub of stubs)
      for (const key of [`${stub.digest} ${stub.name}`, `sha256-${stub.blob} ${stub.name}`])
        found.set(key, [...(found.get(key) ?? []), stub]);
    return found;
  });
}
