/** The CLI command `tercet restore SOURCE`, run by main.ts: loads a backup file, or a point, into a running cluster. */

import { stat } from 'node:fs/promises';
import { resolve } from 'node:path';
import { OptionsError } from '../../core/config/config.ts';
import { systemClock } from '../../core/runtime/system-clock.ts';
import { templatesDatabaseName } from '../../storage/database/databases.ts';
import { contentObjectsPrefix } from '../../storage/objects/content-objects.ts';
import { type ObjectStore, ObjectStoreError } from '../../storage/objects/object-store.ts';
import { openObjectStore } from '../../storage/objects/open-object-store.ts';
import { NodeAdminRequestError, type RunningNodeClient } from '../admin/running-node-client.ts';
import { type RereadableBackupFile, withRereadableBackupFile } from '../backup/format/backup-file.ts';
import { bucketCopyAdvice } from '../backup/points/bucket-references.ts';
import type { FoundPoint } from '../backup/points/find-point.ts';
import { withPointAsBackupFile } from '../backup/points/point-file.ts';
import { type AbandonOutcome, abandonUnfinishedRestores } from '../backup/restore/abandon.ts';
import { createClusterContentFinder } from '../backup/restore/cluster-bucket.ts';
import type { RestoreOptions } from '../backup/restore/options.ts';
import { choosePointToRestore } from '../backup/restore/point-choice.ts';
import { restoreBackup } from '../backup/restore/restore-backup.ts';
import { formatNameList } from '../reporting/counts.ts';
import { nodeConnectionFlags } from './input/connection-flags.ts';
import { formatCommandHelp } from './input/flags.ts';
import { flagsOfUndoCommand, parseRestoreOptions, restoreFlags } from './input/restore-flags.ts';
import { parseRestoreTime } from './input/restore-time.ts';
import { s3SettingsFromFlags } from './input/s3-flags.ts';
import { RestoreResultPrinter } from './output/restore-result-printer.ts';
import { formatRestoreRightsReport } from './output/rights-text.ts';
import { type CliCommandContext, incompleteBackupExitCode, runCliCommandAgainstNode } from './run-command.ts';

const description = `Puts a backup into a running cluster. SOURCE is a file of "tercet backup", "-" for standard input, or the directory or
s3://bucket/prefix of its points. The backup is checked first. Missing databases are made, with their settings. Documents are joined
into databases that exist: newer revisions there stay, and restoring twice changes nothing. --overwrite goes back in time instead.

Exits with 0 when all is restored, with 3 when the backup lacks data or an overwrite may have missed writes, with 1 when a node or the
store fails or documents are refused, and with 2 for a wrong command or a damaged backup.`;

const epilog = `  tercet restore tercet.backup --url http://10.0.0.1:5984 --user anna:secret
  tercet restore tercet.backup --database calendar --document 2026-10-03
  tercet restore /backups --at "10m ago" --database calendar --as calendar-before
  tercet restore /backups --at 14:02 --database orders --overwrite --dry-run

docs/operating/backup.md says more.`;

export const restoreExitCodes = { whole: 0, incomplete: incompleteBackupExitCode, refused: 1, interrupted: 1 } as const;
type RestoreEnding = keyof typeof restoreExitCodes;

/** @returns the exit code @throws OptionsError */
export function runRestoreCommand(argv: readonly string[]): Promise<number> {
  const syntax = {
    flags: restoreFlags,
    help: formatCommandHelp('tercet restore SOURCE [flags]', description, restoreFlags, epilog),
  };
  if (argv.includes('--abandon')) return runCliCommandAgainstNode(argv, { ...syntax, operands: [] }, abandon);
  return runCliCommandAgainstNode(
    argv,
    { ...syntax, operands: ['SOURCE'] },
    async (command) => restoreExitCodes[await restore(command)],
  );
}

async function restore(command: CliCommandContext): Promise<RestoreEnding> {
  const {
    node,
    operands: [source = ''],
    progress,
    values,
  } = command;
  const options = parseRestoreOptions(values, progress);
  const reportStoreFailure = (error: unknown): RestoreEnding => {
    if (!(error instanceof ObjectStoreError)) throw error;
    progress.print(`tercet: ${error.message}`);
    return 'interrupted';
  };
  if (/^[a-z][a-z0-9]+:\/\//i.test(source)) return restorePoint(source, command, options).catch(reportStoreFailure);
  // An interrupted restore is recognized by this path, from any working directory.
  if (source !== '-' && (await isDirectory(source)))
    return restorePoint(resolve(source), command, options).catch(reportStoreFailure);
  if (values.has('at'))
    throw new OptionsError(
      `--at needs the directory or the s3:// address of "tercet backup --every", and ${source} is neither. A file has only one time, so it needs no --at.`,
    );
  if (values.has('attachments'))
    throw new OptionsError(`--attachments is for points, and ${source} is a file, which has its attachments in it.`);
  return withRereadableBackupFile(source === '-' ? process.stdin : source, (file) => restoreFile(file, node, options));
}

/** The reader of files says why a path cannot be read. */
function isDirectory(path: string): Promise<boolean> {
  return stat(path).then(
    (found) => found.isDirectory(),
    () => false,
  );
}

/** @param prepareRebuild runs when the point is chosen, before its attachments are read @throws OptionsError, ObjectStoreError */
export async function restorePoint(
  location: string,
  { node, progress, values }: CliCommandContext,
  options: RestoreOptions,
  prepareRebuild?: (point: FoundPoint) => Promise<void>,
): Promise<RestoreEnding> {
  const { as, database, ids, isDryRun, overwrites, replaces, revives } = options;
  const openStore = (at: string) =>
    openObjectStore(at, s3SettingsFromFlags(values, process.env), { clock: systemClock });
  const [copy] = (values.get('attachments') ?? []).map(openStore);
  if (copy !== undefined) await requireAttachmentContents(copy);
  const openBucket = (named: string) => copy ?? openStore(named);
  const at = values.get('at')?.[0];
  const parseTime = (text: string) => {
    const { atMs, reading } = parseRestoreTime(text, Date.now());
    if (reading !== undefined) progress.print(reading);
    return atMs;
  };
  const { isOfOtherCluster, isResumed, point, ...ofRun } = await choosePointToRestore(openStore(location), node, {
    ...options,
    at,
    parseTime,
    undoFlags: flagsOfUndoCommand(values, node.url),
  });
  await prepareRebuild?.(point);
  // Devices may have written to the new cluster of a rebuild already.
  const refusesMerge = at !== undefined && !(overwrites || replaces || revives || isResumed || prepareRebuild);
  // The checks before a restore look for accounts that were deleted since, and for the rules of templates.
  const alongWith = as === undefined && !revives ? ['_users', templatesDatabaseName] : [templatesDatabaseName];
  const findInCluster = createClusterContentFinder(node, progress);
  const reading = { database, alongWith, ids, findInCluster, openBucket, progress };
  const ending = await withPointAsBackupFile(point, reading, (file) =>
    restoreFile(file, node, { ...options, ...ofRun, refusesMerge }),
  );
  if (isOfOtherCluster && database === undefined && !isDryRun && !prepareRebuild && restoreExitCodes[ending] !== 1)
    progress.print(
      `If this cluster replaces the one that made the points, run "tercet rebuild ${location}${at === undefined ? '' : ` --at ${point.at}`}" to go on with that target and its bucket.`,
    );
  return ending;
}

/** With a mistyped copy every attachment would count as lost, and the restore would go on without them. */
async function requireAttachmentContents(copy: ObjectStore): Promise<void> {
  for await (const _ of copy.list(contentObjectsPrefix)) return;
  throw new OptionsError(
    `--attachments: ${copy.location} has nothing in ${contentObjectsPrefix}, so it is no copy of the location that the nodes' --attachments names.`,
  );
}

async function restoreFile(
  file: RereadableBackupFile,
  node: RunningNodeClient,
  options: RestoreOptions,
): Promise<RestoreEnding> {
  const { database, ids, isDryRun, overwrites, progress } = options;
  const report = new RestoreResultPrinter(progress, { namesChanges: isDryRun || (overwrites && ids === undefined) });
  if (isDryRun) progress.print('This is a dry run, which writes nothing. The restore would report:');
  try {
    const { gaps, lostAttachments, unseen } = await restoreBackup(file, node, options, report);
    for (const sentence of gaps.formatWarnings(database)) progress.print(sentence);
    for (const sentence of lostAttachments) progress.print(sentence);
    if (lostAttachments.length > 0) progress.print(`The rest of each such document is restored. ${bucketCopyAdvice}`);
    if (unseen.length > 0)
      progress.print(`The overwrite could not see ${formatNameList(unseen)}. Run it again when all nodes answer.`);
    if (ids !== undefined && !overwrites && report.has('newer'))
      progress.print('--overwrite sets a newer document back to the content of the backup.');
    if (report.has('refused')) return 'refused';
    // An overwrite takes back the writes that the backup has missed, although they are older than the backup.
    const hasGaps = gaps.lacks(database).length > 0 || (overwrites && gaps.mayLackWrites);
    return unseen.length + lostAttachments.length > 0 || (ids === undefined && hasGaps) ? 'incomplete' : 'whole';
  } catch (error) {
    if (!(error instanceof NodeAdminRequestError) || isDryRun) throw error;
    progress.print(
      `tercet: ${error.message}\nThe documents restored so far stay. Run the same command again to go on.`,
    );
    return 'interrupted';
  } finally {
    // The next run would not know which rights an interrupted one has given.
    for (const sentence of formatRestoreRightsReport(options.rightsReport)) progress.print(sentence);
  }
}

const abandonTexts: Readonly<Record<AbandonOutcome, (name: string) => string>> = {
  not_unfinished: (name) => `No restore into ${name} is unfinished.`,
  reopened: (name) => `The restore into ${name} is given up. It keeps the documents that it has.`,
  missing: (name) =>
    `The restore into ${name} is given up. It does not exist, and a later restore gives it the rights of the backup.`,
  sign_up_closed: () =>
    'Sign-up stays closed, because accounts of the backup are missing, and whoever took their names would get their data. Restore them with --database _users, or give them up with --abandon --database _users.',
  sign_up_opened: () =>
    'The restore into _users is given up, and sign-up is open. Warning: whoever takes the name of an account that is missing gets its data and rights.',
};

async function abandon({ node, progress, values }: CliCommandContext): Promise<number> {
  const stray = [...values.keys()].find(
    (flag) => !['abandon', 'database'].includes(flag) && !(flag in nodeConnectionFlags),
  );
  if (stray !== undefined)
    throw new OptionsError(`--abandon takes no --${stray}: --database names the database that the restore wrote to.`);
  const names = await abandonUnfinishedRestores(node, values.get('database'), (name, outcome) =>
    progress.print(abandonTexts[outcome](name)),
  );
  if (names.length === 0) progress.print('No restore is unfinished.');
  return 0;
}
