/**
 * Restores a backup file into a running cluster; the command `tercet restore` calls it. It checks the whole file first,
 * records in the cluster which databases are unfinished, and then restores them in an order in which none depends on a
 * later one.
 */

import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import { templatesDatabaseName } from '../../database/databases.ts';
import { BoundedTaskGroup } from '../../runtime/bounded-concurrency.ts';
import { perUserDatabaseTemplateName } from '../../sharing/shared-database-names.ts';
import { readBackupFileLines } from '../format/backup-file.ts';
import { BackupMissingDataTracker } from '../format/gap-tracker.ts';
import { type BackupDatabaseHeader, type BackupLine, parseBackupLine } from '../format/lines.ts';
import { type DatabaseRestoreResult, DatabaseRestorer } from './database-restorer.ts';
import { RestoreJournal } from './journal.ts';
import type { RestoreOptions } from './options.ts';
import { checkRestorePreconditions } from './preconditions.ts';
import { RestoreRequestSender } from './request-sender.ts';

/** Databases up to this size are read into memory and restored side by side, so that they share the waits for disks and peers. */
const smallBytesMax = 262_144;
const smallAtOnce = 32;

/** Receives the number of databases, then the result of each one, and then the end. */
export interface RestoreListener {
  begin(databases: number): void;
  add(result: DatabaseRestoreResult): void;
  end(): void;
}

/** @returns the data that the backup lacks @throws OptionsError, NodeAdminRequestError */
export async function restoreBackup(
  path: string,
  node: RunningNodeClient,
  options: RestoreOptions,
  report: RestoreListener,
): Promise<BackupMissingDataTracker> {
  const gaps = new BackupMissingDataTracker();
  const names = await checkRestorePreconditions(path, node, options, gaps);
  // A node of an older release has to refuse before any database is made and closed to its members.
  await new RestoreRequestSender(node, '/_users').probe();
  report.begin(names.length);
  const context = { node, report, journal: await RestoreJournal.read(node), options };
  const targets = names.map((name) => options.as ?? name);
  // Chosen documents leave no database half restored, and complete none.
  if (options.ids === undefined) await context.journal.begin(targets, options.progress);
  if (names.length > 1 && names.includes(templatesDatabaseName)) await restoreUserTemplate(path, context);
  for (const round of orderInRounds(names)) await restoreDatabases(readBackupFileLines(path), round, context);
  report.end();
  await options.rightsReport.checkRevivedAccounts(node);
  return gaps;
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
function restoreUserTemplate(path: string, context: RestoreContext): Promise<void> {
  return restoreDatabases(readBackupFileLines(path), [templatesDatabaseName], {
    ...context,
    report: { add: () => undefined },
    options: { ...context.options, ids: new Set([`_design/${perUserDatabaseTemplateName}`]), revives: false },
  });
}

interface RestoreContext {
  readonly node: RunningNodeClient;
  readonly report: Pick<RestoreListener, 'add'>;
  readonly journal: RestoreJournal;
  readonly options: RestoreOptions;
}

interface PartlyReadDatabase {
  readonly settings: BackupDatabaseHeader;
  /** The lines so far, as long as the database is small. */
  readonly held: BackupLine[];
  bytes: number;
  large?: DatabaseRestorer;
}

async function restoreDatabases(
  lines: AsyncIterable<BackupLine>,
  names: readonly string[],
  { node, report, journal, options }: RestoreContext,
): Promise<void> {
  const begin = async ({ held, settings }: PartlyReadDatabase) => {
    const name = options.as ?? settings.database;
    const database = await DatabaseRestorer.begin(node, { ...options, name, journal, settings });
    for (const line of held.splice(0)) await database.addLine(line);
    return database;
  };
  const ending = new BoundedTaskGroup(smallAtOnce * smallBytesMax);
  const end = (read: PartlyReadDatabase) =>
    ending.begin(Math.max(read.bytes, smallBytesMax), async () => {
      const database = read.large ?? (await begin(read));
      report.add(await database.end());
    });
  const wanted = new Set(names);
  let left = names.length;
  let current: PartlyReadDatabase | undefined;
  try {
    for await (const line of lines) {
      if (line.kind === 'database' || line.kind === 'end') {
        if (current !== undefined) await end(current);
        if (left === 0) break;
        const settings = line.kind === 'database' ? parseBackupLine<BackupDatabaseHeader>(line) : undefined;
        current = settings && wanted.has(settings.database) ? { settings, held: [], bytes: 0 } : undefined;
        if (current !== undefined) left -= 1;
      } else if (current !== undefined) {
        current.bytes += line.text.length;
        if (current.bytes > smallBytesMax) current.large ??= await begin(current);
        if (current.large === undefined) current.held.push(line);
        else await current.large.addLine(line);
      }
    }
  } finally {
    await ending.allDone();
  }
}
