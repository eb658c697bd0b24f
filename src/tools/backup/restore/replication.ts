/** Creates a database for `tercet restore` with the backup's replication settings, as far as the cluster allows. */

import { isDeepStrictEqual } from 'node:util';
import type { LeaderlessSettings } from '../../../core/leaderless/leaderless-settings.ts';
import { defaultReplicationFactor } from '../../../core/leaderless/presets.ts';
import { quorumsAfterAddingOwner } from '../../../core/leaderless/quorum-resizing.ts';
import type { ClusterStatusResponse } from '../../../core/overview/status-responses.ts';
import { adminDatabaseUrlPath, requestJsonWithRetry } from '../../admin/database-requests.ts';
import {
  NodeAdminRequestError,
  type RunningNodeClient,
  undefinedOnHttpStatuses,
} from '../../admin/running-node-client.ts';
import type { BackupDatabaseHeader, BackupReplicationSettings } from '../format/lines.ts';

const timeoutMs = 10_000;

type Counts = Pick<LeaderlessSettings, 'n' | 'r' | 'w' | 'pr' | 'pw'>;

/** A restore into a larger cluster is a way of growing, so the counts are those that the database would have after growing in place. */
export async function raiseReplicationFactorOnRestore(
  node: RunningNodeClient,
  { n_wanted: wanted = defaultReplicationFactor, replication = {} }: BackupDatabaseHeader,
): Promise<BackupReplicationSettings> {
  if (typeof replication.n !== 'number' || replication.n >= wanted) return replication;
  const { nodes } = await requestJsonWithRetry<ClusterStatusResponse>(node, 'GET', '/_cluster?limit=0');
  const voters = nodes.filter(({ kind }) => kind === 'voter').length;
  let grown = replication as BackupReplicationSettings & Counts;
  while (grown.n < Math.min(wanted, voters)) grown = quorumsAfterAddingOwner(grown);
  return grown;
}

/**
 * Creates the database with as many of these settings as the cluster takes. One with fewer nodes than the original may refuse the
 * counts. The resolver and `fields` always stay, because the version vectors of fields would be lost without them.
 * @returns in `lacks`, a sentence about the settings that were refused
 */
export async function createDatabaseForRestore(
  node: RunningNodeClient,
  name: string,
  { owners: _, ...desired }: BackupReplicationSettings,
) {
  const { n, pr, pw, r, w, ...withoutCounts } = desired;
  const { fields, resolver, strategy } = desired;
  const attempts: readonly (readonly [BackupReplicationSettings, string?])[] = [
    [desired],
    ...(n === undefined ? [] : [[withoutCounts, 'It has the usual numbers of replicas'] as const]),
    [
      { strategy, resolver, fields },
      `It has its resolver, and otherwise the usual settings of ${String(strategy)} databases`,
    ],
  ];
  let refusal: NodeAdminRequestError | undefined;
  for (const [replication, what] of attempts) {
    try {
      await requestJsonWithRetry(node, 'PUT', adminDatabaseUrlPath(name), { replication });
      return { isNew: true, lacks: what && `${what}: ${refusal?.message}` };
    } catch (error) {
      if (!(error instanceof NodeAdminRequestError)) throw error;
      if (error.answer?.status === 412) return { isNew: false };
      if (error.answer?.status !== 400 || name.startsWith('_')) throw error;
      refusal = error;
    }
  }
  throw refusal;
}

/** Describes the settings that a replacement changes. Undefined when there are none, or when the database cannot be asked. */
export async function describeReplicationSettingsDiff(
  node: RunningNodeClient,
  path: string,
  desired: BackupReplicationSettings,
): Promise<string | undefined> {
  // A replacement is also the remedy for a database that is missing, or whose owners are.
  const present = await undefinedOnHttpStatuses(
    [404, 503],
    node.json<BackupReplicationSettings>('GET', `${path}/_replication`, { timeoutMs }),
  );
  if (present === undefined) return undefined;
  const names =
    present.strategy === desired.strategy ? Object.keys({ ...desired, resolver: null, fields: null }) : ['strategy'];
  const changes = names
    .filter((name) => name !== 'owners' && !isDeepStrictEqual(present[name], desired[name]))
    .map(
      (name) => `${name} ${JSON.stringify(desired[name] ?? null)} in place of ${JSON.stringify(present[name] ?? null)}`,
    );
  return changes.length === 0 ? undefined : changes.join(', ');
}

/**
 * Gives the rules for fields to an unused database that an admin or an app has created before the restore.
 * @returns a note if the database is in use, and so keeps its other rules
 */
export async function restoreFieldRules(
  node: RunningNodeClient,
  path: string,
  { fields, resolver, strategy }: BackupReplicationSettings,
  isInUse: boolean,
): Promise<string | undefined> {
  if (fields === undefined) return undefined;
  const present = await requestJsonWithRetry<BackupReplicationSettings>(node, 'GET', `${path}/_replication`);
  if (isDeepStrictEqual(present.fields, fields)) return undefined;
  if (isInUse) return `It keeps its own settings, and not the fields of the backup: ${JSON.stringify(fields)}`;
  const rules = present.strategy === strategy ? { fields, resolver } : { fields };
  await requestJsonWithRetry(node, 'PUT', `${path}/_replication`, rules);
  return undefined;
}
