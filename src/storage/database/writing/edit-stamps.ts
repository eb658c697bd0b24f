/**
 * Dates a client's edit under `last-write-wins`, for apply-writes.ts. Its stamp decides conflicts, so only a new decision of its
 * author gets a new time:
 *
 *     the edit                          its time
 *     repeats its parent                that of the parent, as a merge has that of its content
 *     is a retry that tells its age     that of its first attempt, which another node may have taken
 *     is any other                      now
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { findRevisionGraphNode, type RevisionGraph } from '../../../core/document/graph/revision-graph.ts';
import { backdateHlcStamp, compareHlcStamps, type HlcStamp } from '../../../core/document/hlc-stamp.ts';
import { hasSameContent } from '../../../core/document/same-content.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import type { DocumentEdit } from '../model.ts';
import type { DocumentHead, RevisionBodyRecord } from '../storage/records.ts';
import { type RevisionFromEditResult, readRevisionBodyInBatch } from './edited-revision.ts';
import type { WriteBatch } from './write-batch.ts';

/** A revision that is not stored yet, the document without it, and the graph with it. */
interface EditedDocument {
  readonly made: Extract<RevisionFromEditResult, { readonly kind: 'made' }>;
  readonly head: DocumentHead | undefined;
  readonly graph: RevisionGraph;
}

export function stampUnderLastWriteWins(
  batch: WriteBatch,
  { deleted, firstAttemptMs, user }: DocumentEdit,
  edited: EditedDocument,
): HlcStamp | undefined {
  const { head, made } = edited;
  const { body, parents, stubs } = made;
  const mayRepeat = head !== undefined && parents.length === 1 && !deleted;
  const repeated = mayRepeat ? findRepeatedRecord(batch, head, parents[0]!, { attachments: stubs, body }) : undefined;
  if (repeated !== undefined) return repeated.stamp;
  const stamp = batch.newStamp({ user, deletes: deleted ? meaningOfDeletion(batch, edited) : undefined });
  if (stamp === undefined || firstAttemptMs === undefined) return stamp;
  const before = stampsOfRevisions(batch, head, parents);
  const ageMs = stamp.ms - Math.max(firstAttemptMs, ...before.map(({ ms }) => ms));
  return backdateHlcStamp(stamp, { ageMs, deleted }, before);
}

/**
 * Whether a retried creation finds a deletion that came after its first attempt. It could count only as later than that deletion, and
 * so as a second write beside the first attempt, which another node may have taken.
 */
export function isCreationOvertaken(
  batch: WriteBatch,
  head: DocumentHead | undefined,
  { base, firstAttemptMs }: DocumentEdit,
): boolean {
  if (firstAttemptMs === undefined || base !== undefined || head?.deleted !== true) return false;
  const tombstones = head.graph.leaves.map(({ revision }) => revision);
  return stampsOfRevisions(batch, head, tombstones).some(({ ms }) => ms >= Math.floor(firstAttemptMs));
}

function meaningOfDeletion(batch: WriteBatch, { graph, head }: EditedDocument): 'document' | 'side' {
  // Another merge of the deleted winner's edit is no side, because the rule was about to end it.
  const repeatsWinner = (revision: RevisionId) => {
    const stamp = head && revision !== head.winner && findRepeatedRecord(batch, head, revision, head)?.stamp;
    return stamp && head.stamp && compareHlcStamps(stamp, head.stamp) === 0;
  };
  return graph.leaves.every(({ deleted, revision }) => deleted || repeatsWinner(revision)) ? 'document' : 'side';
}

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

/** Leaves out the revisions whose records are not here, or have no stamp. */
export function stampsOfRevisions(
  batch: WriteBatch,
  head: DocumentHead | undefined,
  revisions: readonly RevisionId[],
): HlcStamp[] {
  if (head === undefined) return [];
  const stampOf = (revision: RevisionId) =>
    readUnlessDamaged(() => readRevisionBodyInBatch(batch, head, revision))?.stamp;
  return [...new Set(revisions)].flatMap((revision) => stampOf(revision) ?? []);
}
