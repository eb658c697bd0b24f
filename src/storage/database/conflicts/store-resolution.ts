/**
 * Adds the result of a conflict resolution (merge revisions, or tombstones for the losing sides) to a write batch.
 * in-batch-resolution.ts and background-resolver.ts call it.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { addRevision, findRevisionGraphNode, isLeafRevision } from '../../../core/document/graph/revision-graph.ts';
import { derivedTombstoneIdOf } from '../../../core/document/graph/tree-projection.ts';
import type { ConflictResolution, MultiParentRevision } from '../../../core/document/merge/conflict-resolution.ts';
import type { DocumentHead } from '../storage/records.ts';
import type { RevisionWriteSettings } from '../writing/apply-writes.ts';
import { storeNewRevision } from '../writing/store-revision.ts';
import type { WriteBatch } from '../writing/write-batch.ts';
import { takeUntilBatchFull } from '../writing/write-batch-cost.ts';

const tombstone = { deleted: true, attachments: [], body: new TextEncoder().encode('{}'), stamp: undefined };

/** Returns whether the document has changed. */
export function storeConflictResolution(
  batch: WriteBatch,
  id: string,
  result: ConflictResolution,
  settings: RevisionWriteSettings,
): boolean {
  if (result.kind === 'ended') {
    // The document stays on the list of conflicts with the leaves that do not fit into this batch.
    for (const parent of takeUntilBatchFull(batch, result.revisions)) {
      const revision = derivedTombstoneIdOf(parent, settings.digest);
      addResolvingRevision(batch, id, { ...tombstone, revision, parents: [parent] }, settings);
    }
    return true;
  }
  if (result.kind !== 'merged') return false;
  const made = [result.revision, ...(result.further ?? [])];
  if (!made.every(({ attachments }) => attachments.every(({ blob }) => batch.willNameBlob(blob)))) return false;
  for (const revision of made) addResolvingRevision(batch, id, revision, settings);
  return true;
}

function addResolvingRevision(
  batch: WriteBatch,
  id: string,
  made: MultiParentRevision,
  settings: RevisionWriteSettings,
): void {
  const { attachments, body, deleted, marks: fieldVersions, parents, revision, stamp } = made;
  const head = batch.head(id)!;
  const { graph } = addRevision(head.graph, { revision, parents, deleted, stored: true });
  const record = { attachments, body, ...(stamp && { stamp }) };
  storeNewRevision(batch, id, head, graph, { revision, record, fieldVersions }, settings);
}

/**
 * Whether a merge is worth storing although the leaves have changed since it began. It is then like the merge of a replica that knew
 * less. If all such merges were dropped, a document that changes faster than a thread answers would gather ever more sides.
 */
export function isStaleMergeWorthStoring({ graph }: DocumentHead, resolution: ConflictResolution): boolean {
  if (resolution.kind !== 'merged' || resolution.revision.deleted) return false;
  const { further = [], revision: first } = resolution;
  const { revision } = first;
  // A merge may take two steps on one side.
  if (further.some((step) => step.parents[0] !== revision)) return false;
  const parents = [...first.parents, ...further.flatMap((step) => step.parents.slice(1))];
  const isKnown = (each: RevisionId) => findRevisionGraphNode(graph, each) !== undefined;
  return (
    !isKnown(revision) && parents.every(isKnown) && parents.filter((each) => isLeafRevision(graph, each)).length > 1
  );
}
