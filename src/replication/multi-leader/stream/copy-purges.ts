/**
 * Both ends of the request by which a leader copies the purges of another one, for the stream and for switches of strategy. A batch of
 * changes names the source's last purge, and the reader asks only when that is new to it.
 *
 * The answer names the leaves that the purged documents still have at the source. The reader may have passed one over as known, and
 * its own copy of that revision may be older than the purge (database/writing/purge-fence.ts).
 */

import type { Database } from '../../../storage/database/database.ts';
import { readUnlessDamaged } from '../../../storage/store/damaged-values.ts';
import { addStemmedLeavesToPurges } from '../../cluster/outgrown-leaves.ts';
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
  for (let after = purgesAfter; hasMore;) {
    const page = await source.purges({ database, after });
    // A reader that begins with the feed has got none of the purged documents from this source.
    if (page.hasGap === true && batch.after > 0) options.onPurgesMissed?.();
    const purges = await addStemmedLeavesToPurges(replica, page.purges, (leaves) =>
      source.stemmed(replica.name, leaves),
    );
    await replica.insertPurges(purges, { isGathered });
    const differences = replica.revisionsDifference(new Map(page.leaves));
    if (differences.size > 0) yield new Map([...differences].map(([id, { missing }]) => [id, missing]));
    [after, hasMore] = [page.through, page.hasMore];
  }
}
