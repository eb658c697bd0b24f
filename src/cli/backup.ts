/** The CLI command `tercet backup FILE`, run by main.ts: saves a running cluster, or one database, in one file. */

import { existsSync } from 'node:fs';
import type { Writable } from 'node:stream';
import type { BackupSummary } from '../backup/create/backup-collector.ts';
import { backupWriteError, reportBackupCompleted, writeBackup } from '../backup/create/write-backup.ts';
import { formatCount } from '../reporting/counts.ts';
import { nodeConnectionFlags } from './input/connection-flags.ts';
import { type CliFlagTable, formatCommandHelp } from './input/flags.ts';
import { writeFileAtomically } from './output/atomic-file.ts';
import { type CliCommandContext, incompleteBackupExitCode, runCliCommandAgainstNode } from './run-command.ts';

const backupFlags = {
  database: { value: 'NAME', help: 'Only this database.' },
  ...nodeConnectionFlags,
} as const satisfies CliFlagTable;

const description = `Writes all databases of a running cluster into one file, as they are at one moment: documents with their histories, conflicts,
deletions and attachments, users with their passwords, and settings. FILE appears when it is complete; "-" is standard output.

Exits with 0 when the backup is whole, with 3 when it saved all that it could but may lack data, with 1 when a node fails, and with 2 for a
wrong command or a file that cannot be written.`;

const epilog = `  tercet backup tercet.backup --url http://10.0.0.1:5984 --user anna:secret
  tercet backup - | ssh backups 'cat > tercet.backup'

docs/operating/backup.md says more.`;

/** @returns the exit code @throws OptionsError */
export function runBackupCommand(argv: readonly string[]): Promise<number> {
  const help = formatCommandHelp('tercet backup FILE [flags]', description, backupFlags, epilog);
  return runCliCommandAgainstNode(argv, { flags: backupFlags, operands: ['FILE'], help }, save);
}

async function save({ node, operands: [file = ''], progress, values }: CliCommandContext): Promise<number> {
  const database = values.get('database')?.[0];
  const isFile = file !== '-';
  // An earlier backup may have the last copy of the data that this one lacks.
  const pathFor = ({ gaps }: BackupSummary) => (isFile && gaps.lacks().length > 0 ? `${file}.incomplete` : file);
  const write = (target: Writable) => writeBackup(node, { database, target, endsTarget: isFile, progress });
  const summary = await (isFile ? writeFileAtomically(file, write, backupWriteError, pathFor) : write(process.stdout));
  progress.print(
    `${formatCount(summary.documents)} documents of ${formatCount(summary.databases)} databases are in ${isFile ? pathFor(summary) : 'the backup'}`,
  );
  if (pathFor(summary) !== file && existsSync(file)) progress.print(`${file} stays as it was.`);
  const gaps = summary.gaps.formatWarnings();
  for (const sentence of gaps) progress.print(sentence);
  if (gaps.length > 0) return incompleteBackupExitCode;
  const failure = database === undefined ? await reportBackupCompleted(node, summary) : undefined;
  if (failure !== undefined) progress.print(`The backup is whole, but no metric counts it. ${failure}`);
  return 0;
}
