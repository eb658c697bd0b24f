/**
 * Keeps the old copy of a device or a replicator from bringing a purged or deleted document back. apply-writes.ts asks here for
 * each unknown revision that a client brings. A refused revision stays with its sender, whose other documents pass.
 *
 * A purge names its revisions. The same content makes the same revision, so only a time tells a copy from a new write, and
 * replicators name no time. A server admin's revision without a time passes: programs purge a document and write it back to prune its tree.
 *
 *     purged at 200: 2-b 1-a         arrives 2-b  →  403         arrives 1-a, made at 300  →  stored
 *
 * A deletion or a purge ends the revisions before it. But a graph keeps only `_revs_limit` of them, so an older one that a
 * client still holds looks like a live branch. It may also be one: an edit of such an old copy, or a new document with the same id.
 * Nothing tells them apart.
 *
 *     here: 1,502 deleted … 503      arrives 2-b  →  403
 */

import { formatRevisionId, generationOf } from '../../../core/document/graph/revision.ts';
import { findRevisionGraphNode } from '../../../core/document/graph/revision-graph.ts';
import { revisionPathOf } from '../../../core/document/graph/revision-path.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import { graveRevisionsMax } from '../../../core/leaderless/graves.ts';
import type { ReplicatedRevision } from '../model.ts';
import type { PurgeFence } from '../storage/purge-records.ts';
import type { DocumentHead } from '../storage/records.ts';
import { purgeNames } from '../writing/purge-fence.ts';
import type { WriteBatch } from '../writing/write-batch.ts';

/** A low `_revs_limit` must not turn ordinary concurrent edits away. */
const generationsBehindMin = graveRevisionsMax;

const purgedReason =
  'This revision was purged, and a copy cannot bring it back. Write the document anew, or restore it from a backup.';
const behindPurgeReason =
  'The document was purged, and this revision is older than the history that it had. Write the document anew at a node.';
const behindDeletionReason =
  'The document is deleted, and this revision is older than the history that is kept of it. Delete it, and write the document anew.';

export function checkOutdatedCopy(
  batch: WriteBatch,
  head: DocumentHead | undefined,
  arrival: ReplicatedRevision,
): TercetError | undefined {
  const { author, from, id, revision, stamp } = arrival;
  // A restore has no author.
  if (author === undefined) return undefined;
  // The node's own replications have no `from`.
  const isWrittenBack = author.isAdmin && from !== undefined && stamp === undefined;
  const fences = isWrittenBack ? [] : batch.purgeFencesOf(id).filter(({ timeMs }) => (from?.madeMs ?? 0) <= timeMs);
  if (fences.some((fence) => purgeNames(fence, revision))) return failure('forbidden', purgedReason);
  if (arrival.deleted) return undefined;
  const isBehind = head
    ? fences.some((fence) => isBehindPurge(fence, head, arrival))
    : isInStemmedHistory(fences, arrival);
  if (isBehind) return failure('forbidden', behindPurgeReason);
  return isBehindDeletion(head, arrival) ? failure('forbidden', behindDeletionReason) : undefined;
}

/** The purges of a whole document name each of its generations that was not stemmed. */
function isInStemmedHistory(fences: readonly PurgeFence[], { path }: ReplicatedRevision): boolean {
  const generations = fences.flatMap(({ ancestors, revisions }) => [...revisions, ...ancestors].map(generationOf));
  return !generations.includes(path.start) && generations.some((generation) => generation > path.start);
}

function isBehindPurge(
  { ancestors, revisions }: PurgeFence,
  head: DocumentHead,
  { path }: ReplicatedRevision,
): boolean {
  const distances = [...revisions, ...ancestors].map((revision) => generationOf(revision) - path.start);
  return (
    distances.every((distance) => distance > 0) &&
    distances.some((distance) => distance >= generationsBehindMin) &&
    knownNodesOf(head, path).length === 0
  );
}

function isBehindDeletion(head: DocumentHead | undefined, { path }: ReplicatedRevision): boolean {
  if (head?.deleted !== true || generationOf(head.winner) - path.start < generationsBehindMin) return false;
  const kept = revisionPathOf(head.graph, head.winner);
  // The oldest revision of the graph still names its parent.
  return path.start < kept.start - kept.ids.length && !knownNodesOf(head, path).some(({ deleted }) => deleted);
}

function knownNodesOf({ graph }: DocumentHead, { ids, start }: ReplicatedRevision['path']) {
  return ids.flatMap((digest, back) => findRevisionGraphNode(graph, formatRevisionId(start - back, digest)) ?? []);
}
