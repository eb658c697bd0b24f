/** `tercet backup FILE`: writes a running cluster, or one of its databases, into one file. */

import { existsSync } from 'node:fs';
import type { Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { type RunningNode, RunningNodeError } from '../admin/running-node.ts';
import { askMsMax, BackupParts, type Gathered } from '../backup/create/parts.ts';
import { OptionsError } from '../config/config.ts';
import { formatCount } from '../reporting/counts.ts';
import { type Progress, progressOn } from '../reporting/progress.ts';
import { codeOf } from '../store/data-directory.ts';
import { type FlagTable, helpText, readFlags } from './input/flags.ts';
import { nodeFlags, runningNode } from './input/node-flags.ts';
import { toWholeFile } from './output/whole-file.ts';
import { exitWithGaps } from './run-command.ts';

const backupFlags = {
  database: { value: 'NAME', help: 'Only this database.' },
  ...nodeFlags,
} as const satisfies FlagTable;

const story = `Writes all databases of a running cluster into one file, as they are at one moment: documents with their histories, conflicts,
deletions and attachments, users with their passwords, and settings. FILE appears when it is complete; "-" is standard output.

Exits with 0 when the backup is whole, with 3 when it saved all that it could but may lack data, with 1 when a node fails, and with 2 for a
wrong command or a file that cannot be written.`;

const closing = `  tercet backup tercet.backup --url http://10.0.0.1:5984 --user anna:secret
  tercet backup - | ssh backups 'cat > tercet.backup'

docs/operating/backup.md says more.`;

/** @returns the exit code @throws OptionsError */
export async function backup(argv: readonly string[]): Promise<number> {
  const read = readFlags(backupFlags, argv, ['FILE']);
  if (read.kind === 'help') {
    process.stdout.write(helpText('tercet backup FILE [flags]', story, backupFlags, closing));
    return 0;
  }
  const [file = ''] = read.operands;
  const node = runningNode(read.values, process.env);
  const progress = progressOn(process.stderr, () => performance.now());
  const database = read.values.get('database')?.[0];
  // An earlier backup may have the last copy of the data that this one lacks.
  const pathFor = ({ gaps }: Gathered) =>
    file !== '-' && gaps.lacks().length > 0 ? `${file}.incomplete` : file;
  try {
    const write = (target: Writable) => writeBackup(node, database, { target, progress });
    const told =
      file === '-' ? await write(process.stdout) : await toWholeFile(file, write, unwritable, pathFor);
    progress.print(
      `${formatCount(told.documents)} documents of ${formatCount(told.databases)} databases are in ${file === '-' ? 'the backup' : pathFor(told)}`,
    );
    if (pathFor(told) !== file && existsSync(file)) progress.print(`${file} stays as it was.`);
    const gaps = told.gaps.sentences();
    for (const sentence of gaps) progress.print(sentence);
    if (gaps.length > 0) return exitWithGaps;
    if (database === undefined) await confirm(node, told, progress);
    return 0;
  } catch (error) {
    if (!(error instanceof RunningNodeError)) throw error;
    progress.print(`tercet: ${error.message}`);
    return 1;
  }
}

/** Only the command knows whether all parts are in the file, so it tells the node to count the backup in its metric. */
async function confirm(node: RunningNode, { madeAt }: Gathered, progress: Progress): Promise<void> {
  try {
    await node.json('POST', '/_backup', { timeoutMs: askMsMax, body: { made_at: madeAt } });
  } catch (error) {
    if (!(error instanceof RunningNodeError)) throw error;
    // A node of 0.4.0 lacks the method, and has counted the backup by itself.
    if (error.status !== 405)
      progress.print(`The backup is whole, but no metric counts it. ${error.message}`);
  }
}

function unwritable(cause: Error): OptionsError {
  return new OptionsError(`The backup cannot be written: ${cause.message}.`);
}

interface Writing {
  readonly target: Writable;
  readonly progress: Progress;
}

async function writeBackup(
  node: RunningNode,
  database: string | undefined,
  { progress, target }: Writing,
): Promise<Gathered> {
  const packed = createGzip({ level: 6 });
  const isWritten = pipeline(packed, target, { end: target !== process.stdout }).catch((cause: Error) => {
    throw unwritable(cause);
  });
  const parts = new BackupParts(node, packed, progress).gather(database);
  // The first failure says why; the other one follows from it.
  const told = await Promise.race([parts, isWritten.then(() => parts)]).catch((error: unknown) => {
    packed.destroy();
    isWritten.catch(() => undefined);
    throw codeOf(error) === undefined ? error : unwritable(error as Error);
  });
  packed.end();
  await isWritten;
  return told;
}
