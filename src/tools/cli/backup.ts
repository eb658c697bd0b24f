/** The CLI command `tercet backup`, run by main.ts: saves a running cluster in one file, or as points (backup-points.ts). */

import { existsSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { sep } from 'node:path';
import type { Writable } from 'node:stream';
import { OptionsError } from '../../core/config/config.ts';
import type { BackupSummary } from '../backup/create/backup-collector.ts';
import { backupWriteError, reportBackupCompleted, writeBackup } from '../backup/create/write-backup.ts';
import { withRereadableBackupFile } from '../backup/format/backup-file.ts';
import { verifyBackupFile } from '../backup/format/verify-file.ts';
import { formatCountWithNoun } from '../reporting/counts.ts';
import { runBackupOnPoints } from './backup-points.ts';
import { nodeConnectionFlags } from './input/connection-flags.ts';
import { type CliFlagTable, formatCommandHelp } from './input/flags.ts';
import { s3Flags } from './input/s3-flags.ts';
import { writeFileAtomically } from './output/atomic-file.ts';
import { formatFileVerification } from './output/points-text.ts';
import { type CliCommandContext, incompleteBackupExitCode, runCliCommandAgainstNode } from './run-command.ts';

const pointFlags = {
  every: { value: 'DURATION', help: 'Add a point at this interval, such as 1m, until a signal ends the command.' },
  keep: {
    value: 'DURATION',
    help: 'Delete the chains that no time within this duration needs, such as 30d. Without it, nothing is deleted.',
  },
  full: { help: 'Begin a new chain with a full point now, also after the points of a cluster that this one replaces.' },
  list: { help: 'Show the points, their gaps, and which are incomplete. It needs no node.' },
  verify: {
    help: 'Read a FILE or all points as a restore does, with their attachments in a bucket. It needs no node.\nWith --url or TERCET_URL, it also finds out whether the newest points are gone, and tells status and alerts its result.',
  },
  forget: { help: 'Make status, alerts and sweeps forget a TARGET that is gone for good. It deletes no point.' },
  ...s3Flags,
} as const satisfies CliFlagTable;

const backupFlags = {
  database: { value: 'NAME', help: 'With FILE: only this database.' },
  ...pointFlags,
  ...nodeConnectionFlags,
} as const satisfies CliFlagTable;

const description = `Saves all databases of a running cluster, as they are at one moment: documents with their histories, conflicts, deletions and
attachments, users with their passwords, and settings. FILE appears when it is complete; "-" is standard output.

A TARGET is s3://BUCKET/PREFIX, or a directory: one that exists, or DIR/. It gets a point with the changes since its last one.
A full point begins a new chain each week. "tercet restore TARGET --at TIME" brings a point back.

Exits with 0 when the backup is whole, with 3 when it saved all that it could but may lack data, with 1 when a node or the target fails
or --list or --verify finds damage, and with 2 for a wrong command or a file that cannot be written.`;

const epilog = `  tercet backup tercet.backup --url http://10.0.0.1:5984 --user anna:secret
  tercet backup - | ssh backups 'cat > tercet.backup'
  tercet backup /mnt/backups/ --every 1m --keep 30d
  tercet backup s3://bucket/backups --s3-endpoint https://s3.example --list

docs/operating/backup.md says more.`;

/** @returns the exit code @throws OptionsError */
export function runBackupCommand(argv: readonly string[]): Promise<number> {
  const help = formatCommandHelp('tercet backup FILE|TARGET [flags]', description, backupFlags, epilog);
  return runCliCommandAgainstNode(argv, { flags: backupFlags, operands: ['FILE'], help }, async (command) => {
    if (command.values.has('forget') || (await isTargetOfPoints(command))) return runBackupOnPoints(command);
    return command.values.has('verify') ? verifyFile(command) : save(command);
  });
}

/** @throws OptionsError when the flags ask for points, and the operand is a file */
async function isTargetOfPoints({ operands: [target = ''], values }: CliCommandContext): Promise<boolean> {
  // A path that cannot be looked at fails later, with the reason.
  const found = await stat(target).catch(() => undefined);
  if (/^[a-z][a-z0-9]+:\/\//i.test(target) || target.endsWith('/') || target.endsWith(sep) || found?.isDirectory())
    return true;
  const flags = Object.keys(pointFlags).filter((name) => values.has(name));
  const flag = flags.find((name) => name !== 'verify') ?? flags[0];
  if (flag === undefined) return false;
  if (target !== '-' && target !== '' && found === undefined && values.has('every')) return true;
  if (flags.length === 1 && flag === 'verify') return false;
  throw new OptionsError(
    `--${flag} needs a directory or s3://BUCKET/PREFIX, and "${target}" is neither. A new directory is written DIR/.`,
  );
}

async function verifyFile({ operands: [file = ''] }: CliCommandContext): Promise<number> {
  return withRereadableBackupFile(file === '-' ? process.stdin : file, async (readable) => {
    try {
      const result = await verifyBackupFile(readable);
      process.stdout.write(formatFileVerification(result));
      if (result.unreadable.length > 0) return 1;
      return result.gaps.formatWarnings().length > 0 ? incompleteBackupExitCode : 0;
    } catch (error) {
      // For this command, a damaged file is a finding and no wrong argument.
      if (!(error instanceof OptionsError)) throw error;
      process.stdout.write(`${error.message}\n`);
      return 1;
    }
  });
}

async function save({ node, operands: [file = ''], progress, values }: CliCommandContext): Promise<number> {
  const database = values.get('database')?.[0];
  const isFile = file !== '-';
  // An earlier backup may have the last copy of the data that this one lacks.
  const pathFor = ({ gaps }: BackupSummary) => (isFile && gaps.lacks().length > 0 ? `${file}.incomplete` : file);
  const write = (target: Writable) => writeBackup(node, { database, target, endsTarget: isFile, progress });
  const summary = await (isFile ? writeFileAtomically(file, write, backupWriteError, pathFor) : write(process.stdout));
  progress.print(
    `${formatCountWithNoun(summary.documents, 'document')} of ${formatCountWithNoun(summary.databases, 'database')} ${summary.documents === 1 ? 'is' : 'are'} in ${isFile ? pathFor(summary) : 'the backup'}`,
  );
  if (pathFor(summary) !== file && existsSync(file)) progress.print(`${file} stays as it was.`);
  const gaps = summary.gaps.formatWarnings();
  for (const sentence of gaps) progress.print(sentence);
  if (gaps.length > 0) return incompleteBackupExitCode;
  const failure = database === undefined ? await reportBackupCompleted(node, summary) : undefined;
  if (failure !== undefined) progress.print(`The backup is whole, but no metric counts it. ${failure}`);
  return 0;
}
