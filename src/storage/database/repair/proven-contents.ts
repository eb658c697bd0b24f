/** Tells the right one of several copies, and an intact content in a damaged record (leaf-digests.ts, replica-repairer.ts). */

import { contentTypesKeyOf } from '../../../core/document/attachment-values.ts';
import { type DigestFunction, deriveRevisionId } from '../../../core/document/graph/revision.ts';
import type { RevisionGraphNode } from '../../../core/document/graph/revision-graph.ts';
import { matchesDerivedId } from '../../../core/document/merge/carried-edits.ts';
import type { RevisionBodyRecord } from '../storage/records.ts';

/** Whether the revision's id follows from the content. Many ids also cover a key that is not stored, so false proves nothing. */
export function isProvenById(
  { deleted, parents, revision }: RevisionGraphNode,
  { attachments, body }: RevisionBodyRecord,
  digest: DigestFunction,
): boolean {
  const attachmentDigests = attachments.map(({ blob, name }) => [name, blob] as const);
  return [...new Set([undefined, contentTypesKeyOf(attachments, [])])].some((idempotencyKey) =>
    matchesDerivedId(revision, deriveRevisionId({ parents, deleted, body, attachmentDigests, idempotencyKey }, digest)),
  );
}
