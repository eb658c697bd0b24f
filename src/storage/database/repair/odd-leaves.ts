/**
 * Repairs the documents that a comparison of replicas has found odd here, in a replica that no log writes. It fetches copies and recounts
 * as the repair of disk damage does (replica-repairer.ts), but the documents stay in use.
 *
 * Only the named leaves are changed or removed, and only while they are still leaves. So a write in the meantime is never lost.
 */

import type { OddDocument } from '../../../core/check/repair-plan.ts';
import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import { isLeafRevision } from '../../../core/document/graph/revision-graph.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { Database } from '../database.ts';
import type { ReplicatedRevision } from '../model.ts';
import { applyReplicatedRevisions, purgeDocumentRevisions } from '../writing/apply-writes.ts';
import { resolveAttachmentStubs } from '../writing/edited-revision.ts';
import type { WriteBatch } from '../writing/write-batch.ts';
import { LeafDigestReader } from './leaf-digests.ts';
import { type PeerDocumentCopies, revisionIdsWithAncestors } from './replica-repairer.ts';

/** The number of documents that are fetched, and held in memory, together. */
const documentsTogether = 20;

/** @param fetchCopies asks only replicas whose copies are right @throws TercetError */
export async function repairOddLeaves(
  database: Database,
  documents: readonly OddDocument[],
  fetchCopies: (ids: readonly string[]) => Promise<PeerDocumentCopies>,
): Promise<void> {
  await database.repairer.recountAround(new Set(documents.map(({ id }) => id)));
  for (let at = 0; at < documents.length; at += documentsTogether) {
    const part = documents.slice(at, at + documentsTogether);
    const ids = part.map(({ id }) => id);
    const damaged = await LeafDigestReader.use(database, (reader) => reader.findDamagedContents(ids));
    const { revisions, silent } = await database.blobs.whileLost(damaged, () => fetchCopies(ids));
    if (silent.length > 0) throw failure('service_unavailable', `${silent.join(', ')} did not send the right copies.`);
    await database.submit((batch) => {
      for (const document of part) replaceOddLeaves(batch, database, document, revisions.get(document.id) ?? []);
    });
  }
}

function replaceOddLeaves(
  batch: WriteBatch,
  database: Database,
  { changed, ended, id }: OddDocument,
  copies: readonly ReplicatedRevision[],
): void {
  // The bytes come first, because joining another copy may merge the leaves.
  for (const copy of copies) if (changed.includes(copy.revision)) overwriteLeaf(batch, copy);
  // A copy ends the leaves that are its ancestors. A purged one has no such copy.
  const known = revisionIdsWithAncestors(copies);
  purgeDocumentRevisions(batch, id, ended.filter((revision) => !known.has(revision)) as RevisionId[]);
  for (const outcome of applyReplicatedRevisions(batch, copies, database.applySettings()))
    if (outcome.kind === 'failed') throw outcome.error;
}

/** The document gets a new sequence, so that indexes and backups read it again. */
function overwriteLeaf(batch: WriteBatch, { attachments, body, id, revision, stamp }: ReplicatedRevision): void {
  const head = batch.head(id);
  if (head === undefined || !isLeafRevision(head.graph, revision)) return;
  const resolved = resolveAttachmentStubs(batch, attachments, generationOf(revision), () => undefined);
  if (resolved.kind === 'missing') throw failure('missing_stub', 'The content of an attachment is not here.');
  const content = { attachments: resolved.stubs, body, stamp };
  if (revision !== head.winner) batch.setBody(id, revision, content);
  batch.setHead(id, revision === head.winner ? { ...head, ...content } : head);
}
