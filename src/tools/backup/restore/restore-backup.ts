/**
 * Restores a backup file into a running cluster; the command `tercet restore` calls it. It checks the whole file first,
 * records in the cluster which databases are unfinished, and then restores them in an order in which none depends on a
 * later one. An overwrite then sets back the databases that were in use.
 */

import { isSharedDatabaseSecurity } from '../../../server/sharing/rights.ts';
import { perUserDatabaseTemplateName } from '../../../server/sharing/shared-database-names.ts';
import { templatesDatabaseName } from '../../../storage/database/databases.ts';
import { adminDatabaseUrlPath, fetchDatabaseSecurity } from '../../admin/database-requests.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import { formatCountWithNoun } from '../../reporting/counts.ts';
import { removeAbandonedAttachmentSpools } from '../format/attachment-spool.ts';
import type { RereadableBackupFile } from '../format/backup-file.ts';
import type { BackupDamage } from '../format/damage-finder.ts';
import type { BackupMissingDataTracker } from '../format/gap-tracker.ts';
import { guardAccounts } from './account-guard.ts';
import { RestoreDamageGuard } from './damage-guard.ts';
import { forEachDatabaseInBackup } from './database-lines.ts';
import { DatabaseOverwriter } from './database-overwriter.ts';
import { DatabaseRestorer } from './database-restorer.ts';
import { RestoreJournal } from './journal.ts';
import type { RestoreOptions } from './options.ts';
import type { DatabaseRestoreResult } from './outcome-tally.ts';
import { checkRestorePreconditions } from './preconditions.ts';
import { describeReplicationSettingsDiff } from './replication.ts';
import { RestoreRequestSender } from './request-sender.ts';
import { RestoreRightsReport } from './rights-report.ts';
import { chooseOverwriteTargets, type RestoreTargets, refuseMergeIntoUsedDatabases } from './target-survey.ts';

/** Receives the number of databases, then the result of each one, and then the end. */
export interface RestoreListener {
  begin(databases: number): void;
  add(result: DatabaseRestoreResult): void;
  end(): void;
}

export interface RestoreSummary {
  /** The data that the backup lacks. */
  readonly gaps: BackupMissingDataTracker;
  /** Describes the writes that an overwrite could not see, because nodes did not answer. */
  readonly unseen: readonly string[];
  /** A sentence for each attachment that the restore could not bring back. */
  readonly lostAttachments: readonly string[];
}

/** @throws OptionsError, NodeAdminRequestError */
export async function restoreBackup(
  file: RereadableBackupFile,
  node: RunningNodeClient,
  options: RestoreOptions,
  report: RestoreListener,
): Promise<RestoreSummary> {
  const { as, ids, isDryRun, overwrites, progress, run } = options;
  await removeAbandonedAttachmentSpools();
  const backup = await checkRestorePreconditions(file, node, options);
  // A node of an older release has to refuse before any database is made and closed to its members.
  await new RestoreRequestSender(node, '/_users').probe();
  if (options.refusesMerge) await refuseMergeIntoUsedDatabases(node, backup.names, options);
  const journal = await RestoreJournal.read(node);
  const { compared, overwritten, restored, unseen } =
    overwrites && ids === undefined
      ? await chooseOverwriteTargets(node, backup, journal, options)
      : { restored: backup.names, overwritten: [], compared: [], unseen: [] };
  const guard = new RestoreDamageGuard(backup.damage, 'none');
  const { cluster, made_at: madeAt } = backup.header;
  const context = { file, guard, node, report, journal, options, cluster, backupTimeMs: Date.parse(madeAt) };
  await refuseNeededDamage(backup.damage, { restored, overwritten }, context);
  if (overwritten.length > 0 || (overwrites && ids !== undefined)) {
    progress.print(options.undoAdvice);
    progress.print('The idempotency keys of undone writes stay used, so replay such writes with new keys.');
  }
  if (options.replaces) await warnOfDevices(node, options);
  const restoreAll = async () => {
    if (restored.length > 1 && restored.includes(templatesDatabaseName)) await restoreUserTemplate(context);
    for (const round of orderInRounds(restored)) await restoreDatabases(round, context);
    await overwriteDatabases(overwritten, context);
  };
  const targets = [...new Set([...restored, ...overwritten])].map((name) => as ?? name);
  const hasAllAccounts = ids === undefined && (as ?? options.database ?? '_users') === '_users';
  const warning = await guardAccounts(node, hasAllAccounts ? backup.accounts : new Map(), {
    joinsAccounts: options.joinsAccounts,
    journal: !isDryRun && targets.includes('_users') ? journal : undefined,
  });
  await options.beforeWriting?.();
  if (warning !== undefined) progress.print(warning);
  report.begin(restored.length + overwritten.length);
  if (!isDryRun && ids === undefined) await journal.begin(targets, run, progress);
  await (isDryRun || ids === undefined ? restoreAll() : journal.recordPartialRestore(targets[0]!, run, restoreAll));
  report.end();
  await reportDifferences(compared, context);
  if (overwritten.length > 0)
    progress.print('Databases that were in use keep their rights, settings and local documents.');
  await options.rightsReport.checkRevivedAccounts(node);
  const names = new Set(backup.names);
  const lostAttachments = backup.lostAttachments.flatMap((each) => (names.has(each.database) ? each.description : []));
  return { gaps: backup.gaps, unseen, lostAttachments };
}

/** A device's edit has the whole document, also the damage that it was made on. No node knows which devices will come back. */
async function warnOfDevices(node: RunningNodeClient, { as, database, progress }: RestoreOptions): Promise<void> {
  const name = as ?? database!;
  const security = await fetchDatabaseSecurity(node, name);
  if (security === undefined) return;
  const edits = isSharedDatabaseSecurity(security) ? 'their unsent edits' : 'their own edits since the backup again';
  progress.print(
    `Warning: devices that sync ${name} will send ${edits}, and a PouchDB or a replication all that it has. Damage in those documents then comes back. --overwrite undoes it on devices too.`,
  );
}

/** A dry run on the damaged databases shows whether this restore needs a damaged line. @throws OptionsError */
async function refuseNeededDamage(
  damage: readonly BackupDamage[],
  { overwritten, restored }: Pick<RestoreTargets, 'overwritten' | 'restored'>,
  context: RestoreContext,
): Promise<void> {
  const damaged = new Set(damage.map(({ database }) => database));
  const isDamaged = (name: string) => damaged.has(name);
  const dryRun = {
    ...context,
    guard: new RestoreDamageGuard(damage, context.options.skipsDamaged ? 'without_document' : 'all'),
    report: { add: () => undefined },
    options: { ...context.options, isDryRun: true, rightsReport: new RestoreRightsReport() },
  };
  await restoreDatabases(restored.filter(isDamaged), dryRun);
  await overwriteDatabases(overwritten.filter(isDamaged), dryRun);
}

/**
 * A cluster may make a database for each new user, which would lack the settings of the backup. So users come after their
 * databases. Templates come next, because a device removes a shared database whose template exists without it.
 * Only replications follow them, because these may create their targets too.
 */
function orderInRounds(names: readonly string[]): readonly (readonly string[])[] {
  const last = ['_replicator', templatesDatabaseName].find((name) => names.includes(name));
  if (names.length > 1 && last !== undefined) return [...orderInRounds(names.filter((name) => name !== last)), [last]];
  // The name of such a database ends in hex digits, whatever its prefix is.
  if (!names.includes('_users') || !names.some((name) => /[0-9a-f]{2}$/.test(name))) return [names];
  return [names.filter((name) => name !== '_users'), ['_users']];
}

/**
 * The template of users' databases comes before them, because a node would merge conflicts that its function keeps open.
 * The round of all templates meets it again, and reports it.
 */
function restoreUserTemplate(context: RestoreContext): Promise<void> {
  const ids = new Set([`_design/${perUserDatabaseTemplateName}`]);
  return restoreDatabases([templatesDatabaseName], {
    ...context,
    report: { add: () => undefined },
    options: { ...context.options, ids, revives: false },
  });
}

interface RestoreContext {
  readonly file: RereadableBackupFile;
  readonly backupTimeMs: number;
  readonly cluster: string | undefined;
  readonly guard: RestoreDamageGuard;
  readonly node: RunningNodeClient;
  readonly report: Pick<RestoreListener, 'add'>;
  readonly journal: RestoreJournal;
  readonly options: RestoreOptions;
}

function restoreDatabases(names: readonly string[], context: RestoreContext): Promise<void> {
  const { backupTimeMs, cluster, file, guard, journal, node, options, report } = context;
  // Whole databases are set back by overwriteDatabases alone.
  const overwrites = options.overwrites && options.database !== undefined && options.ids !== undefined;
  return forEachDatabaseInBackup(file, names, async (settings) => {
    const name = options.as ?? settings.database;
    const given = { ...options, overwrites, name, guard, journal, settings, backupTimeMs, cluster };
    const database = await DatabaseRestorer.begin(node, given);
    return { addLine: (line) => database.addLine(line), end: async () => report.add(await database.end()) };
  });
}

function overwriteDatabases(names: readonly string[], context: RestoreContext): Promise<void> {
  const { backupTimeMs, file, guard, journal, node, options, report } = context;
  return forEachDatabaseInBackup(file, names, async (settings) => {
    const name = options.as ?? settings.database;
    const database = new DatabaseOverwriter(node, { ...options, name, guard, settings, backupTimeMs });
    const end = async () => {
      const result = await database.end();
      const changed = await describeReplicationSettingsDiff(
        node,
        adminDatabaseUrlPath(name),
        settings.replication ?? {},
      );
      const [now, backedUp] = [await fetchDatabaseSecurity(node, name), settings.security];
      if (now && backedUp) options.rightsReport.databases.push({ kind: 'kept', database: name, now, backedUp });
      if (!options.isDryRun) await journal.end(name);
      report.add({
        ...result,
        notes: [...result.notes, ...(changed ? [`The backup has other settings: ${changed}.`] : [])],
      });
    };
    return { addLine: (line) => database.addLine(line), end };
  });
}

const systemDatabaseAdvice: Readonly<Record<string, string>> = {
  _users:
    '--revive brings deleted accounts back, and --database _users --document ID --overwrite sets one back, with its old password',
  _replicator: '--replications sets it back too',
};

/** Names the databases of the cluster itself that an overwrite leaves alone, although they differ from the backup. */
function reportDifferences(
  names: readonly string[],
  { backupTimeMs, file, guard, node, options }: RestoreContext,
): Promise<void> {
  return forEachDatabaseInBackup(file, names, async (settings) => {
    const name = settings.database;
    const database = new DatabaseOverwriter(node, { ...options, isDryRun: true, name, guard, settings, backupTimeMs });
    const end = async () => {
      const { outcomeCounts } = await database.end();
      const count = [...outcomeCounts].reduce((sum, [outcome, each]) => sum + (outcome === 'unchanged' ? 0 : each), 0);
      const advice = systemDatabaseAdvice[name] ?? `--database ${name} --overwrite sets it back`;
      if (count > 0)
        options.progress.print(
          `${name} is left as it is, and differs from the backup in ${formatCountWithNoun(count, 'document')}: ${advice}.`,
        );
    };
    return { addLine: (line) => database.addLine(line), end };
  });
}
