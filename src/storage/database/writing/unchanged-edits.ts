/**
 * Dates a revision that repeats its parent, for apply-writes.ts. Under `last-write-wins` it keeps the parent's stamp, as a merge keeps
 * that of its content. So a save that changes nothing wins against nothing that its parent would not have won against.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { findRevisionGraphNode } from '../../../core/document/graph/revision-graph.ts';
import { hasSameContent } from '../../../core/document/same-content.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import type { DocumentHead, RevisionBodyRecord } from '../storage/records.ts';
import { readRevisionBodyInBatch } from './edited-revision.ts';
import type { WriteBatch } from './write-batch.ts';

/** The record of a live revision, if it has this content. */
export function findRepeatedRecord(
  batch: WriteBatch,
  head: DocumentHead,
  revision: RevisionId,
  content: RevisionBodyRecord,
): RevisionBodyRecord | undefined {
  if (findRevisionGraphNode(head.graph, revision)?.deleted !== false) return undefined;
  const record = readUnlessDamaged(() => readRevisionBodyInBatch(batch, head, revision));
  return record && hasSameContent(record, content) ? record : undefined;
}
