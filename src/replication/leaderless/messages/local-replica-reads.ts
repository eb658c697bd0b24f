/** Reads a document's leaves or digest from the local leaderless replica, for quorum reads and for peers. */

import { formatRevisionId, type RevisionId } from '../../../core/document/graph/revision.ts';
import { looksLikeDerivedTombstone } from '../../../core/document/graph/tree-projection.ts';
import { replicaMessageBatchBytesMax } from '../../../core/leaderless/batches.ts';
import { hashLeafRevisions } from '../../../core/leaderless/merkle-buckets.ts';
import type { PausableComputation } from '../../../core/leaderless/pausable-work.ts';
import type { Database } from '../../../storage/database/database.ts';
import { leaderlessReadContextOf } from '../../../storage/database/leaderless/leaderless-replica.ts';
import {
  type RevisionWithHistory,
  readLeafIdsWithDerivedTombstones,
  readLeafRevisionIds,
  readLeafRevisionsWithHistory,
} from '../../../storage/database/reading/full-revisions.ts';
import type { OpenRevisionsOptions } from '../../../storage/database/reading/reads.ts';
import type { LeafBatchResponse } from './document-parts.ts';
import type { ReplicaDocumentLeaves } from './revision-codec.ts';
import { estimateRevisionEncodingCost } from './revision-sender.ts';

/** A leaf takes time, however small it is. */
const partLeavesMax = 1_000;
/** Where a document has more leaves, the ends of merged branches do not repeat the revisions that other paths have. */
const fullPathsMax = 16;

/** Undefined when this replica knows nothing of the document. A grave has the digest of its tombstones. */
export function replicaDocumentDigest(database: Database, id: string): string | undefined {
  const { digest } = leaderlessReadContextOf(database);
  const leaves = readLeafRevisionIds(leaderlessReadContextOf(database), id);
  const held = leaves.length > 0 ? leaves : tombstonesOf(database, id);
  return held && hashLeafRevisions(held, digest);
}

/** Reads one part in each step. The document may change in between, so the result has the leaves that the last part names. */
export function* readLocalReplicaDocument(database: Database, id: string): PausableComputation<ReplicaDocumentLeaves> {
  const collected = new Map<RevisionId, RevisionWithHistory>();
  for (;;) {
    const { isLast, leaves, revisions } = readReplicaLeafBatch(database, id, collected);
    for (const revision of revisions) collected.set(revision.revision, revision);
    if (isLast) {
      const grave = leaves.length > 0 ? [] : (tombstonesOf(database, id) ?? []);
      return { revisions: leaves.flatMap((leaf) => collected.get(leaf) ?? []), grave };
    }
    yield;
  }
}

/** The next part of a document: leaves that the requester does not know, as many as fit together, and at least one. */
export function readReplicaLeafBatch(
  database: Database,
  id: string,
  known: Pick<ReadonlySet<RevisionId>, 'has'>,
): LeafBatchResponse {
  const committed = leaderlessReadContextOf(database);
  const leaves = readLeafIdsWithDerivedTombstones(committed, id);
  const revisions: RevisionWithHistory[] = [];
  const last: OpenRevisionsOptions['last'] = {};
  const sentRevisions = leaves.length > fullPathsMax ? new Set<RevisionId>() : undefined;
  let bytes = 0;
  for (const leaf of leaves) {
    if (known.has(leaf)) continue;
    const found = readLeafRevisionsWithHistory(committed, id, [leaf], {
      last,
      pathUntil: looksLikeDerivedTombstone(leaf) ? sentRevisions : undefined,
    });
    bytes += estimateRevisionEncodingCost(found);
    const isFull = bytes > replicaMessageBatchBytesMax || revisions.length >= partLeavesMax;
    if (revisions.length > 0 && isFull) return { isLast: false, leaves, revisions };
    revisions.push(...found);
    for (const { path } of sentRevisions === undefined ? [] : found)
      for (const [back, digest] of path.ids.entries()) sentRevisions?.add(formatRevisionId(path.start - back, digest));
  }
  return { isLast: true, leaves, revisions };
}

/** Tombstones of the grave, when only a grave is left of the document. */
function tombstonesOf({ leaderless }: Database, id: string): readonly RevisionId[] | undefined {
  return leaderless?.grave(id)?.leaves.map(({ revision }) => revision);
}
