/** `tercet restore FILE`: puts a backup into a running cluster, the same one or another. */

import { type RunningNode, RunningNodeError } from '../admin/running-node.ts';
import { linesIn, withBackupFile } from '../backup/format/file.ts';
import { BackupGaps } from '../backup/format/gaps.ts';
import { type BackupLine, parseLine } from '../backup/format/lines.ts';
import { checkRestore, type Wish } from '../backup/restore/check.ts';
import { type DatabaseSettings, RestoringDatabase } from '../backup/restore/database.ts';
import { RestoreNotes } from '../backup/restore/journal.ts';
import { RestoreRequests } from '../backup/restore/requests.ts';
import { RightsReport } from '../backup/restore/rights-report.ts';
import { OptionsError } from '../config/config.ts';
import { checkName, isSystemDatabase, templatesDatabase } from '../database/databases.ts';
import { TercetError } from '../errors/errors.ts';
import { type Progress, progressOn } from '../reporting/progress.ts';
import { SideBySide } from '../runtime/side-by-side.ts';
import { userTemplate } from '../sharing/names.ts';
import { type FlagTable, helpText, readFlags } from './input/flags.ts';
import { nodeFlags, runningNode } from './input/node-flags.ts';
import { RestoreReport } from './output/restore-report.ts';
import { abandon } from './restore-abandon.ts';
import { exitWithGaps } from './run-command.ts';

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
  ...nodeFlags,
} as const satisfies FlagTable;

const story = `Puts a file of "tercet backup" into a running cluster. The file is checked first. Missing databases are made, with their settings.
Documents are joined into databases that exist: newer revisions there stay, and restoring twice changes nothing. "-" is standard
input.

Exits with 0 when all is restored, with 3 when the backup lacks data, with 1 when a node fails or refuses documents, and with 2 for a
wrong command or a damaged file.`;

const closing = `  tercet restore tercet.backup --url http://10.0.0.1:5984 --user anna:secret
  tercet restore tercet.backup --database calendar --as calendar-of-monday
  tercet restore tercet.backup --database calendar --document 2026-10-03

docs/operating/backup.md says more.`;

/** Databases up to this size are read into memory and restored side by side, so that they share the waits for disks and peers. */
const smallBytesMax = 262_144;
const smallAtOnce = 32;

/** @returns the exit code @throws OptionsError */
export async function restore(argv: readonly string[]): Promise<number> {
  const read = readFlags(restoreFlags, argv, argv.includes('--abandon') ? [] : ['FILE']);
  if (read.kind === 'help') {
    process.stdout.write(helpText('tercet restore FILE [flags]', story, restoreFlags, closing));
    return 0;
  }
  const { operands, values } = read;
  const progress = progressOn(process.stderr, () => performance.now());
  if (values.has('abandon')) return abandon(values, progress);
  const wish = wishOf(values, progress);
  const node = runningNode(values, process.env);
  try {
    return await withBackupFile(operands[0] ?? '', async (path) => {
      const gaps = new BackupGaps();
      const names = await checkRestore(path, node, wish, gaps);
      // A node of an older release has to refuse before any database is made and closed to its members.
      await new RestoreRequests(node, '/_users').probe();
      const report = new RestoreReport(progress, names.length);
      const restoring = { node, report, restoreNotes: await RestoreNotes.read(node), wish };
      // Chosen documents leave no database half restored, and complete none.
      const isWhole = wish.ids === undefined;
      if (isWhole)
        await restoring.restoreNotes.begin(
          names.map((name) => wish.as ?? name),
          progress,
        );
      if (names.length > 1 && names.includes(templatesDatabase)) await putBackUserTemplate(path, restoring);
      for (const round of inRounds(names)) await putBack(linesIn(path), round, restoring);
      report.end();
      await wish.rightsReport.lookUpRevived(node);
      for (const sentence of gaps.sentences(wish.database)) progress.print(sentence);
      if (wish.ids !== undefined && !wish.overwrites && report.has('newer'))
        progress.print('--overwrite sets a newer document back to the content of the backup.');
      if (report.has('refused')) return 1;
      return isWhole && gaps.lacks(wish.database).length > 0 ? exitWithGaps : 0;
    });
  } catch (error) {
    if (!(error instanceof RunningNodeError)) throw error;
    progress.print(
      `tercet: ${error.message}\nThe documents restored so far stay. Run the same command again to go on.`,
    );
    return 1;
  } finally {
    // The next run would not know which rights an interrupted one has given.
    for (const sentence of wish.rightsReport.sentences()) progress.print(sentence);
  }
}

function wishOf(values: ReadonlyMap<string, readonly string[]>, progress: Progress): Wish {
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
    rightsReport: new RightsReport(),
    withReplications: values.has('replications'),
    progress,
  };
}

/** A restore into a database that cannot exist would stay unfinished. */
function checkNewName(name: string): void {
  try {
    checkName(name);
  } catch (error) {
    throw error instanceof TercetError ? new OptionsError(`--as: ${error.reason}`) : error;
  }
}

/**
 * A cluster may make a database for each new user, which would lack the settings of the backup. So users come after their
 * databases. Templates come next, because a device removes a shared database whose template exists without it.
 * Only replications follow them, because these may create their targets too.
 */
function inRounds(names: readonly string[]): readonly (readonly string[])[] {
  const last = ['_replicator', templatesDatabase].find((name) => names.includes(name));
  if (names.length > 1 && last !== undefined)
    return [...inRounds(names.filter((name) => name !== last)), [last]];
  // The name of such a database ends in hex digits, whatever its prefix is.
  if (!names.includes('_users') || !names.some((name) => /[0-9a-f]{2}$/.test(name))) return [names];
  return [names.filter((name) => name !== '_users'), ['_users']];
}

/**
 * The template of users' databases comes before them, because a node would merge conflicts that its function keeps open.
 * The round of all templates meets it again, and reports it.
 */
function putBackUserTemplate(path: string, restoring: Restoring): Promise<void> {
  return putBack(linesIn(path), [templatesDatabase], {
    ...restoring,
    report: { add: () => undefined },
    wish: { ...restoring.wish, ids: new Set([`_design/${userTemplate}`]), revives: false },
  });
}

interface Restoring {
  readonly node: RunningNode;
  readonly report: Pick<RestoreReport, 'add'>;
  readonly restoreNotes: RestoreNotes;
  readonly wish: Wish;
}

/** A database of which not all lines have been read. */
interface Reading {
  readonly settings: DatabaseSettings;
  /** The lines so far, as long as the database is small. */
  readonly held: BackupLine[];
  bytes: number;
  large?: RestoringDatabase;
}

async function putBack(
  lines: AsyncIterable<BackupLine>,
  names: readonly string[],
  { node, report, restoreNotes, wish }: Restoring,
): Promise<void> {
  const begin = async ({ held, settings }: Reading) => {
    const database = await RestoringDatabase.begin(node, {
      ...wish,
      name: wish.as ?? settings.database,
      restoreNotes,
      settings,
    });
    for (const line of held.splice(0)) await database.take(line);
    return database;
  };
  const ending = new SideBySide(smallAtOnce * smallBytesMax);
  const end = (read: Reading) =>
    ending.begin(Math.max(read.bytes, smallBytesMax), async () => {
      const database = read.large ?? (await begin(read));
      report.add(await database.end());
    });
  const wanted = new Set(names);
  let left = names.length;
  let present: Reading | undefined;
  try {
    for await (const line of lines) {
      if (line.kind === 'database' || line.kind === 'end') {
        if (present !== undefined) await end(present);
        if (left === 0) break;
        const settings = line.kind === 'database' ? parseLine<DatabaseSettings>(line) : undefined;
        present = settings && wanted.has(settings.database) ? { settings, held: [], bytes: 0 } : undefined;
        if (present !== undefined) left -= 1;
      } else if (present !== undefined) {
        present.bytes += line.text.length;
        if (present.bytes > smallBytesMax) present.large ??= await begin(present);
        if (present.large === undefined) present.held.push(line);
        else await present.large.take(line);
      }
    }
  } finally {
    await ending.allDone();
  }
}
