/**
 * Tells an old copy of a purged revision from a revision that was written again. Both have the same id, so their stamps decide.
 * apply-writes.ts and store-revision.ts ask here for each revision, and purge.ts for the leaves of a purged document.
 *
 *     n1   1-a stamped 100 ── purged at 200 ── written again, stamped 300
 *     n2   1-a stamped 100 ── sends it, and n1 drops it ── gets the purge, and removes it ── gets 1-a stamped 300
 *
 * 1. A purge covers a revision that it names, unless its stamp says that it was made after the purge. A time of arrival does not
 *    say that, because a client may bring its old copy to a replica that has not heard of the purge.
 * 2. A replica that has a purge stores no covered revision. It drops a copy from another replica, and refuses that of a client
 *    (admission/outdated-copies.ts). Any other revision is a new write, and gets a later stamp, whatever the clocks say.
 *
 * So purges and revisions may reach a replica in any order.
 */

import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import {
  emptyRevisionGraph,
  highestGenerationOf,
  type RevisionGraph,
} from '../../../core/document/graph/revision-graph.ts';
import { encodeHlcStampAuthor, type HlcStamp, parseHlcStampAuthor } from '../../../core/document/hlc-stamp.ts';
import { isEndOfSide, mayHaveEndedSide } from '../admission/ends-of-sides.ts';
import type { ReplicatedPurge, ReplicatedRevision } from '../model.ts';
import { type PurgeFence, purgeRetentionMs } from '../storage/purge-records.ts';
import type { DocumentHead } from '../storage/records.ts';
import type { WriteBatch } from './write-batch.ts';

interface StampedRevision {
  readonly revision: RevisionId;
  readonly stamp?: HlcStamp | undefined;
}

export function purgeNames({ ancestors, revisions }: Omit<ReplicatedPurge, 'id'>, revision: RevisionId): boolean {
  return revisions.includes(revision) || ancestors.includes(revision);
}

/** Rule 1. Replicas forget a purge at different times, so all of them must take a copy that arrives after the first one may have. */
export function purgeCovers(purge: Omit<ReplicatedPurge, 'id'>, { revision, stamp }: StampedRevision): boolean {
  return precedesPurge(stamp, purge) && purgeNames(purge, revision);
}

/**
 * Whether the history that a purge names begins above a generation. A revision there may be its stemmed ancestor, which a replica
 * that still has it adds to the purge later (cluster/outgrown-leaves.ts).
 */
export function purgeBeginsAbove({ ancestors }: Omit<ReplicatedPurge, 'id'>, generation: number): boolean {
  const generations = new Set(ancestors.map(generationOf));
  return [...generations].some((each) => each > generation && !generations.has(each - 1));
}

function precedesPurge(stamp: HlcStamp | undefined, purge: Omit<ReplicatedPurge, 'id'>): boolean {
  const isArrivalTime = stamp !== undefined && parseHlcStampAuthor(stamp).isArrivalTime;
  return (stamp?.ms ?? 0) <= purge.timeMs + (isArrivalTime ? purgeRetentionMs : 0);
}

export function isCoveredByPurge(batch: WriteBatch, id: string, stamped: StampedRevision): boolean {
  return batch.purgeFencesOf(id).some((fence) => purgeCovers(fence, stamped));
}

/**
 * Whether a replica that had not heard of a purge has ended a stemmed ancestor of the purged revisions. The same revision may be a new
 * write by now, and no leaf here could take its place.
 */
export function endsSideOfPurgedHistory(
  batch: WriteBatch,
  head: DocumentHead | undefined,
  arrival: ReplicatedRevision,
): boolean {
  if (!isEndOfSide(arrival)) return false;
  const isBehindPurge = batch
    .purgeFencesOf(arrival.id)
    .some((fence) => purgeBeginsAbove(fence, arrival.path.start - 1));
  return isBehindPurge && !mayHaveEndedSide(head?.graph ?? emptyRevisionGraph, arrival);
}

/**
 * The stamp with which a revision is stored (rule 2).
 * @param graph that of the document, if a client makes or brings the revision. No purge must cover it later either
 */
export function stampAfterPurges(
  batch: WriteBatch,
  id: string,
  stamped: StampedRevision,
  graph?: RevisionGraph,
): HlcStamp | undefined {
  const mayName = (fence: PurgeFence) =>
    purgeNames(fence, stamped.revision) || (graph && purgeBeginsAbove(fence, highestGenerationOf(graph)));
  const covering = batch.purgeFencesOf(id).filter((fence) => precedesPurge(stamped.stamp, fence) && mayName(fence));
  if (covering.length === 0) return stamped.stamp;
  const ms = covering.reduce((latest, { timeMs }) => Math.max(latest, timeMs + 1), batch.latestTimeMs);
  const author = stamped.stamp ? parseHlcStampAuthor(stamped.stamp) : { node: batch.ownNode, user: undefined };
  const stamp = { ms, counter: 0, node: encodeHlcStampAuthor({ ...author, isArrivalTime: false }) };
  batch.seeStamp(stamp);
  return stamp;
}
