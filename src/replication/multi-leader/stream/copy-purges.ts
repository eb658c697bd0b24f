/**
 * Both ends of the request by which a leader copies the purges of another one, for the stream and for switches of strategy. A batch of
 * changes names the source's last purge, and the reader asks only when that is new to it.
 *
 * The answer names the leaves that the purged documents still have at the source. The reader may have passed one over as known, and
 * its own copy of that revision may be older than the purge (database/writing/purge-fence.ts).
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { ReplicatedPurge } from '../../../storage/database/model.ts';
import { outgrownLeavesOf } from '../../../storage/database/storage/stemmed-revisions.ts';
import { purgeBeginsAbove } from '../../../storage/database/writing/purge-fence.ts';
import { readUnlessDamaged } from '../../../storage/store/damaged-values.ts';
import type { RevisionsByDocumentId } from '../../replicator/replication-endpoint.ts';
import type { MultiLeaderStreamResponse } from './codec.ts';
import type { ChangeBatchApplyOptions } from './write-changes.ts';

export function readPurgesWithLeaves(
  database: Database,
  after: string | undefined,
): MultiLeaderStreamResponse<'streamPurges'> {
  const page = database.replicatedPurges(after);
  const leaves = [...new Set(page.purges.map(({ id }) => id))].flatMap((id) => {
    const found = readUnlessDamaged(() => database.readOpenRevisions(id, 'all')) ?? [];
    const revisions = found.flatMap((leaf) => (leaf.kind === 'found' ? leaf.document.revision : []));
    return revisions.length === 0 ? [] : [[id, revisions] as const];
  });
  return { ...page, leaves };
}

/** Commits the purges that are new to the reader. After each page it yields the leaves that the replica lacks. */
export async function* copyPurges(options: ChangeBatchApplyOptions): AsyncIterable<RevisionsByDocumentId> {
  const { batch, database, isGathered, purgesAfter, replica, source } = options;
  let hasMore = batch.reach.purges !== undefined && batch.reach.purges !== purgesAfter;
  for (let after = purgesAfter; hasMore; ) {
    const page = await source.purges({ database, after });
    // A reader that begins with the feed has got none of the purged documents from this source.
    if (page.hasGap === true && batch.after > 0) options.onPurgesMissed?.();
    await replica.insertPurges(await withStemmedLeaves(page, options), { isGathered });
    const differences = replica.revisionsDifference(new Map(page.leaves));
    if (differences.size > 0) yield new Map([...differences].map(([id, { missing }]) => [id, missing]));
    [after, hasMore] = [page.through, page.hasMore];
  }
}

/** A purge names only the ancestors that its replica had not stemmed. The completed purge goes on to all replicas. */
async function withStemmedLeaves(
  page: MultiLeaderStreamResponse<'streamPurges'>,
  { replica, source }: ChangeBatchApplyOptions,
) {
  const leavesAtSource = new Map(page.leaves);
  const completed: ReplicatedPurge[] = [];
  for (const purge of page.purges) {
    await yieldIfTimeSliceOver(`database:${replica.name}`);
    const { id, revisions } = purge;
    const remaining = leavesAtSource.get(id)?.map((revision) => ({ revision: revision as RevisionId })) ?? [];
    const here = purgeBeginsAbove(purge, remaining) ? replica.leaves(id) : [];
    const purged = revisions.map((revision) => ({ revision, deleted: true }));
    const outgrown = outgrownLeavesOf(id, [...purged, ...here], replica.revisionsLimit());
    const stemmed = await source.stemmed(
      replica.name,
      outgrown.filter((leaf) => purgeBeginsAbove(purge, [leaf])),
    );
    completed.push({ ...purge, ancestors: [...purge.ancestors, ...stemmed.map(({ revision }) => revision)] });
  }
  return completed;
}
