/**
 * Decides how many owners a leaderless database should have, for the owner reconciler and the parser of its settings. A
 * small `n` is a choice only if the cluster could have given more.
 *
 *     voters   n           wanted
 *     1        none, or 1  3         no other n was possible, so the database grows with the cluster
 *     3        1           1
 *     5        4           4
 *
 * Releases before 0.5.0 recorded no `nWanted`. Their `n` is a choice if some voter is older than the database and was passed
 * over. Without that evidence the database grows, because a copy too many costs space, and a copy too few may cost the data.
 */

import type { LeaderlessSettings } from './leaderless-settings.ts';
import { defaultReplicationFactor } from './presets.ts';

/** The facts from which the age of a voter follows. */
export interface VoterAgesForOwnerCount {
  readonly voters: readonly string[];
  /** The voters that founded the cluster. They are older than every database. */
  readonly founders: readonly string[];
  /** All voters had their votes at this index of the cluster's log. It rises when the log is cut. */
  readonly sinceIndex: number;
}

export interface LeaderlessDatabaseOwners {
  readonly settings: LeaderlessSettings;
  readonly owners: readonly string[];
  /** The index of the log entry that created the database. */
  readonly reference: number;
}

/** The desired count behind an `n` that was set in a cluster with so many voters. */
export function inferDesiredReplicaCount({ n, voters }: { readonly n: number; readonly voters: number }): number {
  return n < voters ? n : Math.max(n, defaultReplicationFactor);
}

export function desiredReplicaCountOf(
  { owners, reference, settings }: LeaderlessDatabaseOwners,
  seniority: VoterAgesForOwnerCount,
): number {
  const { n, nWanted } = settings;
  if (nWanted !== undefined) return Math.max(n, nWanted);
  const older = reference > seniority.sinceIndex ? seniority.voters : seniority.founders;
  return inferDesiredReplicaCount({ n, voters: new Set([...owners, ...older]).size });
}
