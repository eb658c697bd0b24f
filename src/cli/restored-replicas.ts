/** A backup of a small cluster that is restored into a larger one is a way of growing: its leaderless databases get their owners. */

import { withOwnerMore } from '../leaderless/core/changing-owners.ts';
import type { LeaderlessSettings } from '../leaderless/core/leaderless-settings.ts';
import { replicasDefault } from '../leaderless/core/presets.ts';
import type { ShownCluster } from '../overview/core/status-answers.ts';
import { patiently, type RunningNode } from './running-node.ts';

const timeoutMs = 10_000;

type Counts = Pick<LeaderlessSettings, 'n' | 'r' | 'w' | 'pr' | 'pw'>;
type Replication = Readonly<Record<string, unknown>>;

interface BackedUp {
  readonly replication?: Replication;
  /** The number of owners that the database should have. Backups of releases before 0.5.0 lack it. */
  readonly n_wanted?: number;
}

/** The settings with which the database is created. Its counts are those that it would have after growing in place. */
export async function grownReplication(
  node: RunningNode,
  { n_wanted: wanted = replicasDefault, replication = {} }: BackedUp,
): Promise<Replication> {
  if (typeof replication.n !== 'number' || replication.n >= wanted) return replication;
  const { nodes } = await patiently(() => node.json<ShownCluster>('GET', '/_cluster?limit=0', { timeoutMs }));
  const voters = nodes.filter(({ kind }) => kind === 'voter').length;
  let grown = replication as Replication & Counts;
  while (grown.n < Math.min(wanted, voters)) grown = withOwnerMore(grown);
  return grown;
}
