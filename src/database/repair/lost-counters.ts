/**
 * Makes new counters for a database of which the disk lost them. Numbers of documents are corrected right after opening
 * (mending.ts). This file restores those that must never be used twice: sequences and numbers of records.
 */

import { beforeAllStamps } from '../../document/stamp.ts';
import { bucketIdsNumberOf, type DatabaseKeys, keyKinds, numberOf } from '../../store/keys.ts';
import type { KeyRange, Store } from '../../store/store.ts';
import type { LeaderlessCounters } from '../leaderless/leaderless-turn.ts';
import { type Counters, NO_COUNTS } from '../writing/turn.ts';

/**
 * The number of sequences behind the last change that may have been used. Purges use some and leave no change. A reader
 * whose place is ahead of the feed would miss the next changes.
 */
const purgesMax = 1_000_000;

interface CountersContext {
  readonly store: Store;
  readonly keys: DatabaseKeys;
  readonly leaderless?: unknown;
  readonly clock: { readonly now: () => number };
}

export async function countersAnew(context: CountersContext): Promise<Counters> {
  const { keys } = context;
  const lastSequence = (await lastNumberIn(context, keys.range(keyKinds.sequence))) + purgesMax;
  const purgeSequence = await lastNumberIn(context, keys.range(keyKinds.purge));
  const leaderless = context.leaderless === undefined ? undefined : await leaderlessAnew(context);
  return { ...NO_COUNTS, lastSequence, purgeSequence, leaderless };
}

async function leaderlessAnew(context: CountersContext): Promise<LeaderlessCounters> {
  const { clock, keys, store } = context;
  let last = 0;
  let first = Number.POSITIVE_INFINITY;
  for await (const entries of store.scan(keys.range(keyKinds.hashDelta), { keysOnly: true })) {
    for (const { key } of entries) {
      first = Math.min(first, numberOf(key));
      last = Math.max(last, numberOf(key));
    }
  }
  for await (const entries of store.scan(keys.range(keyKinds.bucketIds), { keysOnly: true })) {
    for (const { key } of entries) last = Math.max(last, bucketIdsNumberOf(key) ?? 0);
  }
  const next = last + 1;
  return {
    seen: { ...beforeAllStamps, ms: clock.now() },
    deltas: { first: Math.min(first, next), next },
    graves: 0,
    quarantined: 0,
    quarantinedBytes: 0,
  };
}

async function lastNumberIn({ store }: CountersContext, range: KeyRange): Promise<number> {
  for await (const entries of store.scan(range, { keysOnly: true, reverse: true, limit: 1 }))
    for (const { key } of entries) return numberOf(key);
  return 0;
}
