/** The CLI command `tercet restore FILE`, run by main.ts: loads a backup file into a running cluster. */

import { NodeAdminRequestError } from '../admin/running-node-client.ts';
import { withRereadableBackupFile } from '../backup/format/backup-file.ts';
import { abandonUnfinishedRestores } from '../backup/restore/abandon.ts';
import type { RestoreOptions } from '../backup/restore/options.ts';
import { restoreBackup } from '../backup/restore/restore-backup.ts';
import { RestoreRightsReport } from '../backup/restore/rights-report.ts';
import { OptionsError } from '../config/config.ts';
import { isSystemDatabase, validateDatabaseName } from '../database/databases.ts';
import { TercetError } from '../errors/errors.ts';
import type { CliProgressReporter } from '../reporting/progress.ts';
import { nodeConnectionFlags } from './input/connection-flags.ts';
import { type CliFlagTable, type CliFlagValues, formatCommandHelp } from './input/flags.ts';
import { RestoreResultPrinter } from './output/restore-result-printer.ts';
import { formatRestoreRightsReport } from './output/rights-text.ts';
import { type CliCommandContext, incompleteBackupExitCode, runCliCommandAgainstNode } from './run-command.ts';

const restoreFlags = {
  database: { value: 'NAME', help: 'Only this database.' },
  as: { value: 'NAME', help: 'With --database: put it into the database of this name.' },
  document: {
    value: 'ID',
    help: 'With --database: only this document, also if it was deleted since. May be repeated.',
    repeatable: true,
  },
  overwrite: { help: 'With --document: write its content over changes that were made since.' },
  replace: {
    help: 'With --database: set its documents and settings back to the backup. Its rights stay, and no device drops a newer document.',
  },
  revive: { help: 'Bring back documents that were deleted since.' },
  replications: { help: 'Also the documents of _replicator, whose replications this cluster then runs too.' },
  abandon: {
    help: 'Without FILE: give up unfinished restores, or that into --database. The documents restored so far stay, and users may use them.',
  },
  ...nodeConnectionFlags,
} as const satisfies CliFlagTable;

const description = `Puts a file of "tercet backup" into a running cluster. The file is checked first. Missing databases are made, with their settings.
Documents are joined into databases that exist: newer revisions there stay, and restoring twice changes nothing. "-" is standard
input.

Exits with 0 when all is restored, with 3 when the backup lacks data, with 1 when a node fails or refuses documents, and with 2 for a
wrong command or a damaged file.`;

const epilog = `  tercet restore tercet.backup --url http://10.0.0.1:5984 --user anna:secret
  tercet restore tercet.backup --database calendar --as calendar-of-monday
  tercet restore tercet.backup --database calendar --document 2026-10-03

docs/operating/backup.md says more.`;

/** @returns the exit code @throws OptionsError */
export function runRestoreCommand(argv: readonly string[]): Promise<number> {
  const syntax = {
    flags: restoreFlags,
    help: formatCommandHelp('tercet restore FILE [flags]', description, restoreFlags, epilog),
  };
  if (argv.includes('--abandon')) return runCliCommandAgainstNode(argv, { ...syntax, operands: [] }, abandon);
  return runCliCommandAgainstNode(argv, { ...syntax, operands: ['FILE'] }, restoreFile);
}

async function restoreFile({ node, operands: [file = ''], progress, values }: CliCommandContext): Promise<number> {
  const options = parseRestoreOptions(values, progress);
  const report = new RestoreResultPrinter(progress);
  try {
    const input = file === '-' ? process.stdin : file;
    const gaps = await withRereadableBackupFile(input, (path) => restoreBackup(path, node, options, report));
    for (const sentence of gaps.formatWarnings(options.database)) progress.print(sentence);
    if (options.ids !== undefined && !options.overwrites && report.has('newer'))
      progress.print('--overwrite sets a newer document back to the content of the backup.');
    if (report.has('refused')) return 1;
    return options.ids === undefined && gaps.lacks(options.database).length > 0 ? incompleteBackupExitCode : 0;
  } catch (error) {
    if (!(error instanceof NodeAdminRequestError)) throw error;
    progress.print(
      `tercet: ${error.message}\nThe documents restored so far stay. Run the same command again to go on.`,
    );
    return 1;
  } finally {
    // The next run would not know which rights an interrupted one has given.
    for (const sentence of formatRestoreRightsReport(options.rightsReport)) progress.print(sentence);
  }
}

async function abandon({ node, progress, values }: CliCommandContext): Promise<number> {
  const stray = [...values.keys()].find(
    (flag) => !['abandon', 'database'].includes(flag) && !(flag in nodeConnectionFlags),
  );
  if (stray !== undefined)
    throw new OptionsError(`--abandon takes no --${stray}: --database names the database that the restore wrote to.`);
  const names = await abandonUnfinishedRestores(node, values.get('database'), (name, outcome) => {
    if (outcome === 'not_unfinished') return progress.print(`No restore into ${name} is unfinished.`);
    const state =
      outcome === 'missing'
        ? 'It does not exist, and a later restore gives it the rights of the backup.'
        : 'It keeps the documents that it has.';
    progress.print(`The restore into ${name} is given up. ${state}`);
  });
  if (names.length === 0) progress.print('No restore is unfinished.');
  return 0;
}

function parseRestoreOptions(values: CliFlagValues, progress: CliProgressReporter): RestoreOptions {
  if (values.has('as') && !values.has('database'))
    throw new OptionsError('--as needs --database: name the database that gets the new name.');
  const as = values.get('as')?.[0];
  if (as !== undefined) checkNewName(as);
  const ids = values.get('document');
  if (ids !== undefined && !values.has('database'))
    throw new OptionsError('--document needs --database: name the database that had the document.');
  if (ids === undefined && values.has('overwrite'))
    throw new OptionsError('--overwrite needs --document: name each document that is set back.');
  const target = (values.get('as') ?? values.get('database'))?.[0];
  if (values.has('replace') && (target === undefined || ids !== undefined))
    throw new OptionsError('--replace needs --database, without --document: it replaces one whole database.');
  if (values.has('replace') && isSystemDatabase(target!))
    throw new OptionsError(
      `--replace does not delete ${target}, which the cluster needs: use --revive, or --document.`,
    );
  return {
    database: values.get('database')?.[0],
    as,
    ids: ids && new Set(ids),
    revives: values.has('revive') || ids !== undefined,
    overwrites: values.has('overwrite'),
    replaces: values.has('replace'),
    rightsReport: new RestoreRightsReport(),
    withReplications: values.has('replications'),
    progress,
  };
}

/** A restore into a database that cannot exist would stay unfinished. */
function checkNewName(name: string): void {
  try {
    validateDatabaseName(name);
  } catch (error) {
    throw error instanceof TercetError ? new OptionsError(`--as: ${error.reason}`) : error;
  }
}
