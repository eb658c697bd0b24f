/** Checks before `tercet restore` writes anything that the file is intact, and that its options can be fulfilled. */

import { OptionsError } from '../../../core/config/config.ts';
import { findMostSimilarName } from '../../../core/errors/nearest-name.ts';
import type { ClusterOverview } from '../../../core/overview/overview.ts';
import { findLeaderStatus } from '../../../core/overview/status-responses.ts';
import { isEarlierRelease } from '../../../core/runtime/version.ts';
import { perUserDatabaseTemplateName } from '../../../server/sharing/shared-database-names.ts';
import { templatesDatabaseName } from '../../../storage/database/databases.ts';
import { requestJsonWithRetry } from '../../admin/database-requests.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import { formatCount, formatNameList } from '../../reporting/counts.ts';
import { type RereadableBackupFile, readBackupFileLines } from '../format/backup-file.ts';
import { BackupDamageFinder } from '../format/damage-finder.ts';
import { BackupMissingDataTracker } from '../format/gap-tracker.ts';
import {
  type BackupDatabaseHeader,
  type BackupHeader,
  type BackupReplicationSettings,
  parseBackupLine,
} from '../format/lines.ts';
import { type BackupAccountLeaf, ErasedUserDatabaseFinder } from './erased-users.ts';
import type { RestoreOptions } from './options.ts';
import { type CheckedBackup, hasDatabaseBeenWritten } from './target-survey.ts';
import { requireNonMergingRestoreTarget, requirePerUserTemplateForRestore } from './templates.ts';

const listedNamesMax = 20;

/** Reads the whole file. @throws OptionsError */
export async function checkRestorePreconditions(
  file: RereadableBackupFile,
  node: RunningNodeClient,
  { as, database, ids, overwrites, progress, replaces, revives, rightsReport, withReplications }: RestoreOptions,
): Promise<CheckedBackup> {
  const gaps = new BackupMissingDataTracker();
  let header: BackupHeader | undefined;
  const names: string[] = [];
  const unseen = new Set(ids);
  const erased = new ErasedUserDatabaseFinder();
  let documents = 0;
  let chosen: BackupDatabaseHeader | undefined;
  let hasUserFunction = false;
  const withFieldRules = new Set<string>();
  let lastLiveId: string | undefined;
  let conflictId: string | undefined;
  const finder = new BackupDamageFinder();
  for await (const line of readBackupFileLines(file)) {
    gaps.addLine(line);
    if (line.kind === 'header') header ??= parseBackupLine<BackupHeader>(line);
    if (line.kind === 'database') {
      const settings = parseBackupLine<BackupDatabaseHeader>(line);
      const { database: name, security } = settings;
      if (name === database) chosen = settings;
      names.push(name);
      if (settings.replication?.fields) withFieldRules.add(name);
      erased.addDatabase(settings);
      if (security !== undefined) rightsReport.recordBackupSecurity(name, security);
    }
    const current = names.at(-1) ?? '';
    const content = finder.addLine(line, current);
    if (content.kind !== 'doc') continue;
    if (current === '_users') erased.addAccount(JSON.parse(content.leaf.text) as Leaf);
    if (current === templatesDatabaseName) {
      const doc = JSON.parse(content.leaf.text) as Leaf;
      hasUserFunction ||= doc._id === `_design/${perUserDatabaseTemplateName}` && doc.validate_doc_update !== undefined;
      if (doc.replication?.fields) withFieldRules.add(templatesDatabaseName);
    }
    if ((unseen.size > 0 || as !== undefined) && current === database) {
      const { _deleted, _id } = JSON.parse(content.leaf.text) as Leaf;
      if (_deleted !== true && ids?.has(_id) !== false) {
        unseen.delete(_id);
        // The leaves of a document follow each other.
        if (_id === lastLiveId) conflictId ??= _id;
        lastLiveId = _id;
      }
    }
    documents += 1;
    if (documents % 10_000 === 0) progress.show(`Checking the backup: ${formatCount(documents)} documents`);
  }
  const damage = finder.end();
  const checked = (wanted: readonly string[]) => ({ header: header!, gaps, damage, names: wanted, allNames: names });
  const hasFieldRules = database === undefined ? withFieldRules.size > 0 : withFieldRules.has(database);
  if (hasFieldRules) await requireUpgraded(node, 'The setting fields', { mustKnowAll: replaces });
  if (database === undefined) {
    const keepsAccounts = overwrites && (await hasDatabaseBeenWritten(node, '_users'));
    const leftOut = await erased.find(node, { keepsAccounts, revives });
    for (const [name, { isCreatedAgain, user }] of leftOut) {
      const reason = isCreatedAgain
        ? createdAgainReason(name, user)
        : `the account ${user} was deleted since (--revive brings both back)`;
      progress.print(`${name}: left out, because ${reason}`);
    }
    return checked(names.filter((name) => !leftOut.has(name) && (name !== '_replicator' || withReplications)));
  }
  const [missing] = gaps.lacks(database);
  if (missing !== undefined && (!names.includes(database) || unseen.size > 0 || replaces))
    throw new OptionsError(`The backup lacks ${missing}`);
  if (chosen === undefined) throw noSuchDatabase(database, names);
  if (!revives && (as ?? database) === database) {
    const account = (await erased.find(node, { database })).get(database);
    if (account?.isCreatedAgain)
      throw new OptionsError(`${database} is not restored, because ${createdAgainReason(database, account.user)}.`);
  }
  // An older node would let devices clear their copies, and would take no documents after the deletion.
  if (replaces) await requireUpgraded(node, '--replace');
  if (hasUserFunction) await requirePerUserTemplateForRestore(node, chosen, as ?? database);
  if (conflictId !== undefined && !replaces)
    await requireNonMergingRestoreTarget(node, chosen, as ?? database, conflictId);
  if (unseen.size === 0) return checked([database]);
  const quoted = formatNameList([...unseen].map((id) => JSON.stringify(id)));
  throw new OptionsError(
    `The backup has no document ${quoted} in ${database}: it was deleted by then, or did not exist.`,
  );
}

function createdAgainReason(database: string, user: string): string {
  return `the account ${user} was deleted and created again, and may be another person's (--database ${database} --revive restores it for that account)`;
}

/** @param mustKnowAll for rules of fields, whose database could be deleted and then not be created again @throws OptionsError */
async function requireUpgraded(node: RunningNodeClient, feature: string, { mustKnowAll = false } = {}): Promise<void> {
  const { nodes } = await requestJsonWithRetry<ClusterOverview>(node, 'GET', '/_cluster/overview');
  // The leader will check the rules again, so its memory of a silent node counts.
  const remembered = (findLeaderStatus(nodes) ?? nodes.find(({ cluster }) => cluster)?.cluster)?.nodes;
  const [older, unknown]: [string[], string[]] = [[], []];
  for (const { cluster, name } of nodes) {
    const release = cluster?.version ?? remembered?.find((member) => member.name === name)?.release;
    if (release === undefined) unknown.push(name);
    else if (isEarlierRelease(release, '0.5.0')) older.push(name);
  }
  if (older.length > 0) throw new OptionsError(`${feature} needs 0.5.0 on all nodes: upgrade ${older.join(', ')}.`);
  if (mustKnowAll && unknown.length > 0)
    throw new OptionsError(`${feature} needs 0.5.0 on all nodes, and there is no answer from ${unknown.join(', ')}.`);
}

function noSuchDatabase(wanted: string, names: readonly string[]): OptionsError {
  const missing = `The backup has no database ${wanted}`;
  if (names.length <= listedNamesMax) return new OptionsError(`${missing}; there are ${names.join(', ')}.`);
  const near = findMostSimilarName(wanted, names);
  const end = near === undefined ? '.' : `: did you mean ${near}?`;
  return new OptionsError(`${missing} among its ${formatCount(names.length)}${end}`);
}

interface Leaf extends BackupAccountLeaf {
  readonly validate_doc_update?: unknown;
  readonly replication?: BackupReplicationSettings;
}
