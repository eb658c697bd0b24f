/** Creates a database of a restore with the replication settings of the backup, as far as this cluster takes them. */

import { isDeepStrictEqual } from 'node:util';
import { call, pathOf } from '../../admin/database-calls.ts';
import { type RunningNode, RunningNodeError, unlessRefused } from '../../admin/running-node.ts';
import { withOwnerMore } from '../../leaderless/core/changing-owners.ts';
import type { LeaderlessSettings } from '../../leaderless/core/leaderless-settings.ts';
import { replicasDefault } from '../../leaderless/core/presets.ts';
import type { ShownCluster } from '../../overview/core/status-answers.ts';
import type { DatabaseSettings, Replication } from '../format/lines.ts';

const timeoutMs = 10_000;

type Counts = Pick<LeaderlessSettings, 'n' | 'r' | 'w' | 'pr' | 'pw'>;

/** A restore into a larger cluster is a way of growing, so the counts are those that the database would have after growing in place. */
export async function grownReplication(
  node: RunningNode,
  { n_wanted: wanted = replicasDefault, replication = {} }: DatabaseSettings,
): Promise<Replication> {
  if (typeof replication.n !== 'number' || replication.n >= wanted) return replication;
  const { nodes } = await call<ShownCluster>(node, 'GET', '/_cluster?limit=0');
  const voters = nodes.filter(({ kind }) => kind === 'voter').length;
  let grown = replication as Replication & Counts;
  while (grown.n < Math.min(wanted, voters)) grown = withOwnerMore(grown);
  return grown;
}

/**
 * Creates the database with as many of these settings as the cluster takes. One with fewer nodes than the original may refuse the
 * counts. The resolver always stays, because its marks would be lost without it.
 * @returns in `lacks`, a sentence about the settings that were refused
 */
export async function create(node: RunningNode, name: string, { owners: _, ...wished }: Replication) {
  const { n, pr, pw, r, w, ...uncounted } = wished;
  const { resolver, strategy } = wished;
  const attempts: readonly (readonly [Replication, string?])[] = [
    [wished],
    ...(n === undefined ? [] : [[uncounted, 'It has the usual numbers of replicas'] as const]),
    [{ strategy, resolver }, `It has its resolver, and otherwise the usual settings of ${String(strategy)} databases`],
  ];
  let refusal: RunningNodeError | undefined;
  for (const [replication, what] of attempts) {
    try {
      await call(node, 'PUT', pathOf(name), { replication });
      return { isNew: true, lacks: what && `${what}: ${refusal?.message}` };
    } catch (error) {
      if (!(error instanceof RunningNodeError)) throw error;
      if (error.answer?.status === 412) return { isNew: false };
      if (error.answer?.status !== 400 || name.startsWith('_')) throw error;
      refusal = error;
    }
  }
  throw refusal;
}

/** Describes the settings that a replacement changes. Undefined when there are none, or when the database cannot be asked. */
export async function changedSettings(
  node: RunningNode,
  path: string,
  wished: Replication,
): Promise<string | undefined> {
  // A replacement is also the remedy for a database that is missing, or whose owners are.
  const present = await unlessRefused([404, 503], node.json<Replication>('GET', `${path}/_replication`, { timeoutMs }));
  if (present === undefined) return undefined;
  const names = present.strategy === wished.strategy ? Object.keys(wished) : ['strategy'];
  const changes = names
    .filter((name) => name !== 'owners' && !isDeepStrictEqual(present[name], wished[name]))
    .map((name) => `${name} ${JSON.stringify(wished[name])} in place of ${JSON.stringify(present[name])}`);
  return changes.length === 0 ? undefined : changes.join(', ');
}
