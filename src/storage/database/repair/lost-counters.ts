/**
 * Rebuilds the counters record of a database when the disk has damaged it; open-database.ts calls it. It restores the
 * numbers that must never be used twice: sequences and numbers of records. The counts of documents are corrected right
 * after opening (replica-repairer.ts).
 */

import { earliestHlcTime } from '../../../core/document/hlc-stamp.ts';
import { databaseKeyKinds, deltaNumberOfMerkleBucketIdsKey, sequenceOrBucketOfStoreKey } from '../../store/keys.ts';
import type { StoreKeyRange } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import type { LeaderlessDatabaseCounters } from '../leaderless/leaderless-write-batch.ts';
import { type DatabaseCounters, emptyDatabaseCounters } from '../writing/write-batch.ts';

/**
 * The number of sequences behind the last change that may have been used. Purges use some and leave no change. A reader
 * whose place is ahead of the feed would miss the next changes.
 */
const purgesMax = 1_000_000;

export async function rebuildDatabaseCounters(context: ServerDatabaseContext): Promise<DatabaseCounters> {
  const { keys } = context;
  const lastSequence = (await lastNumberIn(context, keys.range(databaseKeyKinds.sequence))) + purgesMax;
  const purgeSequence = await lastNumberIn(context, keys.range(databaseKeyKinds.purge));
  const leaderless = context.leaderless === undefined ? undefined : await rebuildLeaderlessCounters(context);
  return { ...emptyDatabaseCounters, lastSequence, purgeSequence, leaderless };
}

async function rebuildLeaderlessCounters(context: ServerDatabaseContext): Promise<LeaderlessDatabaseCounters> {
  const { clock, keys, store } = context;
  let last = 0;
  let first = Number.POSITIVE_INFINITY;
  for await (const entries of store.scan(keys.range(databaseKeyKinds.merkleDelta), { keysOnly: true })) {
    for (const { key } of entries) {
      first = Math.min(first, sequenceOrBucketOfStoreKey(key));
      last = Math.max(last, sequenceOrBucketOfStoreKey(key));
    }
  }
  for await (const entries of store.scan(keys.range(databaseKeyKinds.bucketIds), { keysOnly: true })) {
    for (const { key } of entries) last = Math.max(last, deltaNumberOfMerkleBucketIdsKey(key) ?? 0);
  }
  const next = last + 1;
  return {
    seen: { ...earliestHlcTime, ms: clock.now() },
    deltas: { first: Math.min(first, next), next },
    graves: 0,
    quarantined: 0,
    quarantinedBytes: 0,
  };
}

async function lastNumberIn({ store }: ServerDatabaseContext, range: StoreKeyRange): Promise<number> {
  for await (const entries of store.scan(range, { keysOnly: true, reverse: true, limit: 1 }))
    for (const { key } of entries) return sequenceOrBucketOfStoreKey(key);
  return 0;
}
