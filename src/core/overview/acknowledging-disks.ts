/**
 * Counts the disks that have a write at least, at the moment when its client gets the answer. Each node counts for the
 * writes that it takes, because regions differ in size. `tercet status`, the console and the metrics show the numbers.
 *
 * The numbers follow from the settings of a database. A request may ask for more or fewer, and 202 means fewer.
 */

import { majoritySizeOf } from '../replication/quorum.ts';
import type { ObservedClusterState } from './observed-cluster-state.ts';
import type { DatabasesWithSameDiskCount } from './overview.ts';

/**
 * For a write that goes through a log. A witness counts for the majority, and has no documents.
 * @param followers those that must have the write
 */
export function countDisksOfLoggedWrite(
  members: readonly { readonly kind: string }[],
  followers: number | 'all' | 'majority',
): number {
  const count = (wanted: string) => members.filter(({ kind }) => kind === wanted).length;
  const [voters, witnesses] = [count('voter'), count('witness')];
  const ofMajority = majoritySizeOf(Math.max(1, voters + witnesses)) - witnesses;
  return Math.max(1, ofMajority, followers === 'all' ? voters : followers === 'majority' ? 0 : followers + 1);
}

/** The reports of all nodes, the fewest disks first. `nodes` are those that report the same. */
export function acknowledgingDisksOf({
  answering,
}: ObservedClusterState): readonly (DatabasesWithSameDiskCount & { readonly nodes: readonly string[] })[] {
  const rows = new Map<string, DatabasesWithSameDiskCount & { nodes: string[] }>();
  for (const { health, name } of answering) {
    for (const reported of health?.acknowledging_disks ?? []) {
      const key = JSON.stringify(reported);
      rows.set(key, { ...reported, nodes: [...(rows.get(key)?.nodes ?? []), name] });
    }
  }
  return [...rows.values()].sort((one, other) => one.disks - other.disks);
}
