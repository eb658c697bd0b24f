/**
 * Keeps a device or a replicator that was away for long from bringing a deleted document back. `Database` passes the
 * revisions of clients through here before it joins them.
 *
 * A deletion ends the revisions that it was made from. But a graph keeps only `_revs_limit` of them, so an older one that a
 * client still holds looks like a live branch. It may also be one: an edit of such an old copy, or a new document with the same id.
 * Nothing tells them apart, so the revision is refused, and stays with its sender.
 *
 *     here: 1,502 deleted … 503      arrives 2-b  →  403
 */

import { formatRevisionId, generationOf } from '../../document/graph/revision.ts';
import { findRevisionGraphNode } from '../../document/graph/revision-graph.ts';
import { revisionPathOf } from '../../document/graph/revision-path.ts';
import { failure } from '../../errors/errors.ts';
import { graveRevisionsMax } from '../../leaderless/core/graves.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import type { EditOutcome, ReplicatedRevision } from '../model.ts';
import { type DocumentReadContext, readDocumentHeadRecord } from '../reading/reads.ts';
import { decodeDocumentHead, decodeDocumentHeadSummary } from '../storage/records.ts';

/** A low `_revs_limit` must not turn ordinary concurrent edits away. */
const generationsBehindMin = graveRevisionsMax;

const reason =
  'The document is deleted, and this revision is older than the history that is kept of it. Delete it, and write the document anew.';

export function screenOutdatedCopies(
  context: DocumentReadContext,
  arrivals: readonly ReplicatedRevision[],
): { readonly admitted: readonly ReplicatedRevision[]; readonly refused: readonly EditOutcome[] } {
  const [admitted, refused]: [ReplicatedRevision[], EditOutcome[]] = [[], []];
  for (const arrival of arrivals) {
    if (!isBehindDeletion(context, arrival)) admitted.push(arrival);
    else refused.push({ kind: 'failed', id: arrival.id, error: failure('forbidden', reason) });
  }
  return { admitted, refused };
}

function isBehindDeletion(context: DocumentReadContext, { deleted, from, id, path }: ReplicatedRevision): boolean {
  // Other replicas and restores send no `from`.
  if (deleted || from === undefined) return false;
  const record = readUnlessDamaged(() => readDocumentHeadRecord(context, id));
  const summary = record && decodeDocumentHeadSummary(record);
  if (summary?.deleted !== true || generationOf(summary.winner) - path.start < generationsBehindMin) return false;
  const { graph, winner } = decodeDocumentHead(id, record!);
  const kept = revisionPathOf(graph, winner);
  // The oldest revision of the graph still names its parent.
  if (path.start >= kept.start - kept.ids.length) return false;
  const known = path.ids.map((digest, back) =>
    findRevisionGraphNode(graph, formatRevisionId(path.start - back, digest)),
  );
  return known[0] === undefined && !known.some((node) => node?.deleted === true);
}
