/**
 * Builds the two documents that a `validate_doc_update` function gets: the document after the write, and the one that
 * it replaces. write-admission.ts hands these builders to the validator, which calls them before a write is stored.
 *
 *     PUT {"_rev": 2-b, "n": 3}          {"_id": …, "_rev": 2-b, "_revisions": {"start": 2, "ids": [b]}, "n": 3}  and 2-b
 *     PUT {"n": 1}                       {"_id": …, "n": 1}                                                       and null
 *     3-c with new_edits=false           3-c with the path that came with it                   and its base, or its newest ancestor here
 */

import type { RenderableDocument } from '../../../core/document/document.ts';
import { generationOf, type RevisionId, revisionDigestOf } from '../../../core/document/graph/revision.ts';
import { findRevisionGraphNode, isLeafRevision } from '../../../core/document/graph/revision-graph.ts';
import { revisionPathOf } from '../../../core/document/graph/revision-path.ts';
import { TercetError } from '../../../core/errors/errors.ts';
import type { DocumentEdit, ReplicatedRevision } from '../model.ts';
import type { DocumentHead } from '../storage/records.ts';
import {
  applyDocumentEdit,
  createAncestorAttachmentFinder,
  prepareDocumentEdit,
  type RevisionWriteSettings,
  readDocumentHeadForReplication,
} from '../writing/apply-writes.ts';
import { readRevisionBodyInBatch, resolveAttachmentStubs } from '../writing/edited-revision.ts';
import type { WriteBatch } from '../writing/write-batch.ts';

export interface WriteValidationInput {
  readonly document: RenderableDocument;
  readonly former: RenderableDocument | undefined;
}

/** Undefined when nothing will be written, whatever the functions decide. */
export function validationInputForEdit(
  batch: WriteBatch,
  edit: DocumentEdit,
  settings: RevisionWriteSettings,
): WriteValidationInput | undefined {
  const prepared = prepareDocumentEdit(batch, edit, settings);
  if (prepared.kind !== 'valid') return undefined;
  const { head, made } = prepared;
  // The next patch of a chain replaces this revision, and is validated in the same call. The batch is thrown away.
  if (edit.patch !== undefined) applyDocumentEdit(batch, { ...edit, author: undefined }, settings);
  const { base: revision, deleted, id } = edit;
  const path = revision && { start: generationOf(revision), ids: [revisionDigestOf(revision)] };
  return {
    document: { id, revision, path, deleted, body: made.body, attachments: made.stubs },
    // When an edit recreates a deleted document, CouchDB's functions do not see the tombstone.
    former: revision && head && readStoredRevision(batch, head, revision),
  };
}

/** Undefined when nothing will be written, as for {@link validationInputForEdit}. */
export function validationInputForReplicatedWrite(
  batch: WriteBatch,
  arrival: ReplicatedRevision,
): WriteValidationInput | undefined {
  const { body, deleted, id, path, revision } = arrival;
  const head = readDocumentHeadForReplication(batch, id);
  if (head instanceof TercetError) return undefined;
  const known = head && findRevisionGraphNode(head.graph, revision);
  if (head !== undefined && known !== undefined && (known.stored || !isLeafRevision(head.graph, revision)))
    return undefined;
  const find = createAncestorAttachmentFinder(batch, head, arrival);
  const resolved = resolveAttachmentStubs(batch, arrival.attachments, generationOf(revision), find);
  if (resolved.kind === 'missing') return undefined;
  return {
    document: { id, revision, path, deleted, body, attachments: resolved.stubs },
    former: arrival.former ?? (head && newestAncestor(batch, head, arrival)),
  };
}

function newestAncestor(
  batch: WriteBatch,
  head: DocumentHead,
  { path }: ReplicatedRevision,
): RenderableDocument | undefined {
  for (let back = 1; back < path.ids.length; back++) {
    const ancestor = readStoredRevision(batch, head, `${path.start - back}-${path.ids[back]}` as RevisionId);
    if (ancestor !== undefined) return ancestor;
  }
  return undefined;
}

/** Undefined when only the name of the revision is kept. */
function readStoredRevision(
  batch: WriteBatch,
  head: DocumentHead,
  revision: RevisionId,
): RenderableDocument | undefined {
  const node = findRevisionGraphNode(head.graph, revision);
  const record = node && readRevisionBodyInBatch(batch, head, revision);
  if (node === undefined || record === undefined) return undefined;
  const { attachments, body } = record;
  const { deleted } = node;
  return { id: head.id, revision, path: revisionPathOf(head.graph, revision), deleted, body, attachments };
}
