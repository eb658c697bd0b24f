/** Checks before `tercet restore` writes anything that the file is intact, and that its options can be fulfilled. */

import { OptionsError } from '../../../core/config/config.ts';
import { findMostSimilarName } from '../../../core/errors/nearest-name.ts';
import type { ClusterOverview } from '../../../core/overview/overview.ts';
import { findLeaderStatus } from '../../../core/overview/status-responses.ts';
import { isEarlierRelease } from '../../../core/runtime/version.ts';
import { requestJsonWithRetry } from '../../admin/database-requests.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import { formatCount, formatNameList } from '../../reporting/counts.ts';
import type { RereadableBackupFile } from '../format/backup-file.ts';
import { bucketCopyAdvice } from '../points/bucket-references.ts';
import { type BackupSurvey, surveyBackup } from './backup-survey.ts';
import type { RestoreOptions } from './options.ts';
import { type CheckedBackup, hasDatabaseBeenWritten } from './target-survey.ts';
import { requireNonMergingRestoreTarget, requirePerUserTemplateForRestore } from './templates.ts';

const listedNamesMax = 20;

/** Reads the whole file. @throws OptionsError */
export async function checkRestorePreconditions(
  file: RereadableBackupFile,
  node: RunningNodeClient,
  options: RestoreOptions,
): Promise<CheckedBackup> {
  const { database, replaces } = options;
  const survey = await surveyBackup(file, options);
  const { damage, gaps, header, lostAttachments, withFieldRules } = survey;
  const hasFieldRules = database === undefined ? withFieldRules.size > 0 : withFieldRules.has(database);
  if (hasFieldRules) await requireUpgraded(node, 'The setting fields', { mustKnowAll: replaces });
  const checked = {
    header,
    gaps,
    damage,
    lostAttachments,
    allNames: survey.names,
    accounts: survey.accounts,
  };
  if (database === undefined) return { ...checked, names: await chooseDatabases(survey, node, options) };
  await requireRestorable(database, survey, node, options);
  return { ...checked, names: [database] };
}

/** For a restore of the whole backup. Prints why a user's database is left out. */
async function chooseDatabases(
  { erased, names }: BackupSurvey,
  node: RunningNodeClient,
  { overwrites, progress, revives, withReplications }: RestoreOptions,
): Promise<readonly string[]> {
  const keepsAccounts = overwrites && (await hasDatabaseBeenWritten(node, '_users'));
  const leftOut = await erased.find(node, { keepsAccounts, revives });
  for (const [name, { isCreatedAgain, user }] of leftOut) {
    const reason = isCreatedAgain
      ? createdAgainReason(name, user)
      : `the account ${user} was deleted since (--revive brings both back)`;
    progress.print(`${name}: left out, because ${reason}`);
  }
  return names.filter((name) => !leftOut.has(name) && (name !== '_replicator' || withReplications));
}

/** For a restore of one database. @throws OptionsError */
async function requireRestorable(
  database: string,
  { chosen, conflictId, erased, gaps, hasUserFunction, lostAttachments, names, unseen }: BackupSurvey,
  node: RunningNodeClient,
  { as: target = database, replaces, revives, skipsDamaged }: RestoreOptions,
): Promise<void> {
  const [missing] = gaps.lacks(database);
  if (missing !== undefined && (chosen === undefined || unseen.size > 0 || replaces))
    throw new OptionsError(`The backup lacks ${missing}`);
  const lost = lostAttachments.find((each) => each.database === database);
  if (lost !== undefined && replaces && !skipsDamaged)
    throw new OptionsError(
      `${lost.description} --replace could delete its last copy, so nothing is restored. --overwrite keeps it, and --skip-damaged goes on without it. ${bucketCopyAdvice}`,
    );
  if (chosen === undefined) throw noSuchDatabase(database, names);
  if (!revives && target === database) await requireSameAccount(node, erased, database);
  // An older node would let devices clear their copies, and would take no documents after the deletion.
  if (replaces) await requireUpgraded(node, '--replace');
  if (hasUserFunction) await requirePerUserTemplateForRestore(node, chosen, target);
  if (conflictId !== undefined && !replaces) await requireNonMergingRestoreTarget(node, chosen, target, conflictId);
  if (unseen.size > 0) throw noSuchDocuments(unseen, database);
}

/** @throws OptionsError */
async function requireSameAccount(
  node: RunningNodeClient,
  erased: BackupSurvey['erased'],
  database: string,
): Promise<void> {
  const account = (await erased.find(node, { database })).get(database);
  if (account?.isCreatedAgain)
    throw new OptionsError(`${database} is not restored, because ${createdAgainReason(database, account.user)}.`);
}

function createdAgainReason(database: string, user: string): string {
  return `the account ${user} was deleted and created again, and may be another person's (--database ${database} --revive restores it for that account)`;
}

/** @param mustKnowAll for rules of fields, whose database could be deleted and then not be created again @throws OptionsError */
async function requireUpgraded(node: RunningNodeClient, feature: string, { mustKnowAll = false } = {}): Promise<void> {
  const overview = await requestJsonWithRetry<ClusterOverview>(node, 'GET', '/_cluster/overview');
  const { older, unknown } = findNodesBeforeRelease(overview, '0.5.0');
  if (older.length > 0) throw new OptionsError(`${feature} needs 0.5.0 on all nodes: upgrade ${older.join(', ')}.`);
  if (mustKnowAll && unknown.length > 0)
    throw new OptionsError(`${feature} needs 0.5.0 on all nodes, and there is no answer from ${unknown.join(', ')}.`);
}

export function findNodesBeforeRelease({ nodes }: ClusterOverview, needed: string) {
  // The leader will check the rules again, so its memory of a silent node counts.
  const remembered = (findLeaderStatus(nodes) ?? nodes.find(({ cluster }) => cluster)?.cluster)?.nodes;
  const [older, unknown]: [string[], string[]] = [[], []];
  for (const { cluster, name } of nodes) {
    const release = cluster?.version ?? remembered?.find((member) => member.name === name)?.release;
    if (release === undefined) unknown.push(name);
    else if (isEarlierRelease(release, needed)) older.push(name);
  }
  return { older, unknown };
}

function noSuchDatabase(wanted: string, names: readonly string[]): OptionsError {
  const missing = `The backup has no database ${wanted}`;
  if (names.length <= listedNamesMax) return new OptionsError(`${missing}; there are ${names.join(', ')}.`);
  const near = findMostSimilarName(wanted, names);
  const end = near === undefined ? '.' : `: did you mean ${near}?`;
  return new OptionsError(`${missing} among its ${formatCount(names.length)}${end}`);
}

function noSuchDocuments(ids: ReadonlySet<string>, database: string): OptionsError {
  const quoted = formatNameList([...ids].map((id) => JSON.stringify(id)));
  return new OptionsError(
    `The backup has no document ${quoted} in ${database}: it was deleted by then, or did not exist.`,
  );
}
