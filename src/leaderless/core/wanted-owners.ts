/**
 * How many owners a leaderless database should have. A small `n` is a choice only if the cluster could have given more.
 *
 *     voters   n           wanted
 *     1        none, or 1  3         no other n was possible, so the database grows with the cluster
 *     3        1           1
 *     5        4           4
 */

import type { LeaderlessSettings } from './leaderless-settings.ts';
import { replicasDefault } from './presets.ts';

/** The wish behind an `n` that was set in a cluster with so many voters. */
export function wantedWith({ n, voters }: { readonly n: number; readonly voters: number }): number {
  return n < voters ? n : Math.max(n, replicasDefault);
}

/**
 * Settings of earlier releases note no wish. They get the usual number of owners, because a copy too many costs room, and a copy
 * too few may cost the data.
 */
export function ownersWanted({ n, nWanted = replicasDefault }: LeaderlessSettings): number {
  return Math.max(n, nWanted);
}
