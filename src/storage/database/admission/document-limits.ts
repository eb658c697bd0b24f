/**
 * Limits the number of revisions and attachments that users can give a document. The HTTP layer checks a document as it
 * arrives, and apply-writes.ts checks it as it would be stored. Every write reads and stores the whole revision graph
 * and attachment list in one step, on every replica. A much larger document would hold up all other work there.
 *
 * Only the node that takes a write from a client checks it. Copies between nodes have no author and are never refused.
 */

import { limits } from '../../../core/config/config.ts';
import { isAttachmentStub } from '../../../core/document/attachment-input.ts';
import { stemRevisionGraph } from '../../../core/document/graph/graph-trimming.ts';
import {
  countMergedParents,
  highestGenerationOf,
  type RevisionGraph,
  revisionCountOf,
} from '../../../core/document/graph/revision-graph.ts';
import { isJsonObject, keysInSourceOrder } from '../../../core/document/json/json-values.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import type { DocumentEdit, ValidatableWrite } from '../model.ts';
import type { DocumentHead } from '../storage/records.ts';

/**
 * A revision of the last generation can have no child, so nobody could edit or delete its document. Beyond this generation a document
 * advances only in steps, of which it would need hundreds of billions.
 */
const freeGenerations = 10 ** 15;

/** A document that is too large already can still be changed in ways that do not make it larger. */
export function checkRevisionGraphLimits(
  { author }: ValidatableWrite,
  head: DocumentHead | undefined,
  grown: RevisionGraph,
  { revisionsLimit }: { readonly revisionsLimit: number },
): TercetError | undefined {
  if (author?.isAdmin !== false) return undefined;
  const generationLimit =
    Math.max(freeGenerations, head ? highestGenerationOf(head.graph) : 0) + limits.documentRevisionsMax;
  if (highestGenerationOf(grown) > generationLimit)
    return failure('forbidden', `Only a server admin can give this document a generation above ${generationLimit}.`);
  if (sizeOf(grown) <= limits.documentRevisionsMax) return undefined;
  const allowed = Math.max(limits.documentRevisionsMax, head === undefined ? 0 : sizeOf(head.graph));
  return sizeOf(stemRevisionGraph(grown, revisionsLimit)) > allowed ? tooManyRevisions() : undefined;
}

export function checkAttachmentCountLimit(
  { attachments, author }: Pick<DocumentEdit, 'attachments' | 'author'>,
  head: DocumentHead | undefined,
): TercetError | undefined {
  const allowed = Math.max(limits.documentAttachmentsMax, head?.attachments.length ?? 0);
  return author?.isAdmin === false && attachments.length > allowed ? tooManyAttachments() : undefined;
}

/**
 * Refuses a document as a user has sent it, before its lists are parsed in one step and its contents are stored.
 * @throws TercetError `forbidden`
 */
export function checkRevisionAndAttachmentCounts({
  _attachments,
  _revisions,
}: Readonly<Record<string, unknown>>): void {
  const ids = isJsonObject(_revisions) ? _revisions.ids : undefined;
  if (Array.isArray(ids) && ids.length > limits.documentRevisionsMax) throw tooManyRevisions();
  if (!isJsonObject(_attachments)) return;
  // A document that an admin gave more attachments may keep them, so ten stubs count as one content.
  let tenths = 0;
  for (const name of keysInSourceOrder(_attachments)) {
    tenths += isAttachmentStub(_attachments[name]) ? 1 : 10;
    if (tenths > 10 * limits.documentAttachmentsMax) throw tooManyAttachments();
  }
}

// Both refusals are `forbidden`, because replicators then skip the document and go on with the others.

function tooManyRevisions(): TercetError {
  const reason =
    `Only a server admin can give a document more than ${limits.documentRevisionsMax} revisions (documentRevisionsMax). ` +
    'Lower _revs_limit, or purge branches.';
  return failure('forbidden', reason, { limit: 'documentRevisionsMax' });
}

function tooManyAttachments(): TercetError {
  const reason = `Only a server admin can give a document more than ${limits.documentAttachmentsMax} attachments (documentAttachmentsMax).`;
  return failure('forbidden', reason, { limit: 'documentAttachmentsMax' });
}

/** Each further parent of a merge counts like a revision, because clients see a tombstone for it. */
function sizeOf(graph: RevisionGraph): number {
  return revisionCountOf(graph) + countMergedParents(graph);
}
