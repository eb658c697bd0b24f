/**
 * Looks at the databases that a restore would write to, before it writes anything, and chooses for restore-backup.ts what happens to
 * each of them under `--overwrite`.
 *
 *     the database                                     is
 *     is missing, or has never had a document          restored with the revisions of the backup
 *     is in use                                        set back
 *     was left half made by an earlier restore         both, because that restore may have had another backup
 *     is one of the cluster's own, and is not named    only compared: old passwords and rules must not come back unasked
 */

import { OptionsError } from '../../../core/config/config.ts';
import { type ReplicationStrategyName, usesPullReplication } from '../../../core/config/strategies.ts';
import { forEachConcurrently } from '../../../core/runtime/bounded-concurrency.ts';
import { isSystemDatabase } from '../../../storage/database/databases.ts';
import { isDbLockedByRestore } from '../../../storage/database/unfinished-restores.ts';
import {
  adminDatabaseUrlPath,
  fetchDatabaseSecurity,
  ignoreNotFound,
  requestJsonWithRetry,
} from '../../admin/database-requests.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import { formatCount, formatNameList } from '../../reporting/counts.ts';
import type { BackupDamage } from '../format/damage-finder.ts';
import type { BackupMissingDataTracker } from '../format/gap-tracker.ts';
import type { BackupHeader } from '../format/lines.ts';
import type { BackupAccounts } from './account-guard.ts';
import type { RestoreJournal } from './journal.ts';
import type { RestoreOptions } from './options.ts';
import { RestoreRequestSender } from './request-sender.ts';

const databasesAtOnce = 32;

/** The lists have the names of the backup. */
export interface RestoreTargets {
  readonly restored: readonly string[];
  readonly overwritten: readonly string[];
  readonly compared: readonly string[];
  /** Describes the writes that silent nodes may have, and that an overwrite cannot see. */
  readonly unseen: readonly string[];
}

export interface CheckedBackup {
  readonly header: BackupHeader;
  readonly gaps: BackupMissingDataTracker;
  readonly damage: readonly BackupDamage[];
  /** The attachments that a point refers to, and that no bucket has. Each description is a sentence. */
  readonly lostAttachments: readonly { readonly database: string; readonly description: string }[];
  /** The databases to restore. */
  readonly names: readonly string[];
  readonly allNames: readonly string[];
  readonly accounts: BackupAccounts;
}

/** False for a missing database. */
export async function hasDatabaseBeenWritten(node: RunningNodeClient, name: string): Promise<boolean> {
  type Counts = Readonly<Record<'doc_count' | 'doc_del_count' | 'purge_seq', unknown>>;
  const counts = await ignoreNotFound(requestJsonWithRetry<Counts>(node, 'GET', adminDatabaseUrlPath(name)));
  return [counts?.doc_count, counts?.doc_del_count, counts?.purge_seq].some(
    (each) => Number.parseInt(`${each}`, 10) > 0,
  );
}

/** A merge keeps all that is newer, so it cannot go back to a time. @throws OptionsError */
export async function refuseMergeIntoUsedDatabases(
  node: RunningNodeClient,
  names: readonly string[],
  { as, database }: RestoreOptions,
): Promise<void> {
  const used: string[] = [];
  const targets = database === undefined ? names.filter((name) => !isSystemDatabase(name)) : [as ?? database];
  await forEachConcurrently(targets, databasesAtOnce, async (name) => {
    if (await hasDatabaseBeenWritten(node, name)) used.push(name);
  });
  if (used.length === 0) return;
  const one = database === undefined ? '--database NAME with ' : '';
  throw new OptionsError(
    `${formatNameList(used.sort())} ${used.length > 1 ? 'exist' : 'exists'}, and a merge would keep all that was written since that time. Add --overwrite to set the documents back, or ${one}--as and a new name for a copy, or --document for single documents. --dry-run shows what would change.`,
  );
}

/** Prints the databases that are made again, and those that stay. @throws OptionsError */
export async function chooseOverwriteTargets(
  node: RunningNodeClient,
  { allNames, gaps, header, names }: CheckedBackup,
  journal: RestoreJournal,
  options: RestoreOptions,
): Promise<RestoreTargets> {
  const { as, database, progress, revives, withReplications } = options;
  const { states, unseen } = await surveyDatabases(node, names, options);
  const unfinished = new Set(journal.unfinished);
  const [restored, overwritten, compared, incomplete]: [string[], string[], string[], string[]] = [[], [], [], []];
  for (const name of names) {
    const state = states.get(name);
    const isNamed = database !== undefined || name === '_replicator';
    if (state === 'missing' || state === 'unused') restored.push(name);
    else if (isSystemDatabase(name) && !isNamed)
      (unfinished.has(name) || (name === '_users' && revives) ? restored : compared).push(name);
    else {
      if (state === 'half_made') restored.push(name);
      (gaps.lacks(name).length > 0 ? incomplete : overwritten).push(name);
    }
  }
  if (database !== undefined && incomplete.length > 0 && restored.length === 0)
    throw new OptionsError(
      `--overwrite would delete good documents, because the backup lacks ${gaps.lacks(database)[0]}`,
    );
  if (overwritten.some((name) => states.get(name) === 'used')) await checkOrigin(node, header, options);
  const say = (about: readonly string[], sentence: string) => {
    if (about.length > 0) progress.print(`${sentence}: ${formatNameList(about)}.`);
  };
  const missing = names.filter((name) => states.get(name) === 'missing').map((name) => as ?? name);
  say(missing, 'Missing in the cluster, and created with the rights of the backup');
  say(incomplete, 'Not set back, because the backup lacks a part of them');
  if (database === undefined) {
    // A replication is compared even when it is not restored, so that the operator hears of a difference.
    if (allNames.includes('_replicator') && !withReplications && (await fetchDatabaseSecurity(node, '_replicator')))
      compared.push('_replicator');
    const known = new Set([...allNames, ...gaps.awaited.keys()]);
    const present = await requestJsonWithRetry<readonly string[]>(node, 'GET', '/_all_dbs');
    say(
      present.filter((name) => !known.has(name)),
      'Not in the backup, and left as they are',
    );
  }
  return { restored, overwritten, compared, unseen };
}

async function surveyDatabases(node: RunningNodeClient, names: readonly string[], { as, progress }: RestoreOptions) {
  const states = new Map<string, 'missing' | 'unused' | 'half_made' | 'used'>();
  const unseen = new Set<string>();
  let ofMultiLeader: Promise<void> | undefined;
  /** A wrong write that has not reached this node yet would outlive the overwrite. */
  const catchUp = async (path: string) => {
    type Answer = { readonly behind: readonly string[] };
    const { behind } = await new RestoreRequestSender(node, path).compare<Answer>({ catch_up: true });
    for (const what of behind) unseen.add(what);
  };
  const stateOf = async (name: string) => {
    const security = await fetchDatabaseSecurity(node, name);
    if (security === undefined) return 'missing';
    const path = adminDatabaseUrlPath(name);
    type Settings = { readonly strategy: ReplicationStrategyName };
    const isPulled = usesPullReplication(await requestJsonWithRetry<Settings>(node, 'GET', `${path}/_replication`));
    // A node catches up with all multi-leader databases at once.
    if (isPulled) ofMultiLeader ??= catchUp(path);
    await (isPulled ? ofMultiLeader : catchUp(path));
    if (isDbLockedByRestore(security)) return 'half_made';
    return (await hasDatabaseBeenWritten(node, name)) ? 'used' : 'unused';
  };
  await forEachConcurrently(names, databasesAtOnce, async (name) => {
    states.set(name, await stateOf(as ?? name));
    if (states.size % 100 === 0) progress.show(`Looking at the cluster: ${formatCount(states.size)} databases`);
  });
  return { states, unseen: [...unseen] };
}

/** The backup of something else has few of the present documents, so an overwrite would delete nearly all. @throws OptionsError */
async function checkOrigin(
  node: RunningNodeClient,
  { cluster }: BackupHeader,
  { acceptsOtherCluster, as, database, progress }: RestoreOptions,
): Promise<void> {
  const { uuid } = await requestJsonWithRetry<{ readonly uuid: string }>(node, 'GET', '/');
  if (cluster !== uuid && !acceptsOtherCluster)
    throw new OptionsError(
      `The backup is of another cluster (${cluster ?? 'unknown'}) than ${node.url} (${uuid}). --overwrite would delete every document that the backup lacks. Add --other-cluster if you mean that, and try --dry-run first.`,
    );
  if (as !== undefined && as !== database)
    progress.print(
      `Warning: ${as} is set to the backup of another database, ${database}. Every document of ${as} that ${database} did not have is deleted.`,
    );
}
