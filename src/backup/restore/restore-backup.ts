/**
 * Puts a backup into a running cluster; `tercet restore` calls it. It checks the whole file first, records in the cluster which
 * databases are unfinished, and then restores them in an order in which none depends on a later one.
 */

import type { RunningNode } from '../../admin/running-node.ts';
import { templatesDatabase } from '../../database/databases.ts';
import { SideBySide } from '../../runtime/side-by-side.ts';
import { userTemplate } from '../../sharing/names.ts';
import { linesIn } from '../format/file.ts';
import { BackupGaps } from '../format/gaps.ts';
import { type BackupLine, type DatabaseSettings, parseLine } from '../format/lines.ts';
import { checkRestore } from './check.ts';
import { type Restored, RestoringDatabase } from './database.ts';
import { RestoreNotes } from './journal.ts';
import type { Wish } from './options.ts';
import { RestoreRequests } from './requests.ts';

/** Databases up to this size are read into memory and restored side by side, so that they share the waits for disks and peers. */
const smallBytesMax = 262_144;
const smallAtOnce = 32;

/** Receives the number of databases, then the result of each one, and then the end. */
export interface RestoreListener {
  begin(databases: number): void;
  add(restored: Restored): void;
  end(): void;
}

/** @returns the data that the backup lacks @throws OptionsError, RunningNodeError */
export async function restoreBackup(
  path: string,
  node: RunningNode,
  wish: Wish,
  report: RestoreListener,
): Promise<BackupGaps> {
  const gaps = new BackupGaps();
  const names = await checkRestore(path, node, wish, gaps);
  // A node of an older release has to refuse before any database is made and closed to its members.
  await new RestoreRequests(node, '/_users').probe();
  report.begin(names.length);
  const restoring = { node, report, restoreNotes: await RestoreNotes.read(node), wish };
  const targets = names.map((name) => wish.as ?? name);
  // Chosen documents leave no database half restored, and complete none.
  if (wish.ids === undefined) await restoring.restoreNotes.begin(targets, wish.progress);
  if (names.length > 1 && names.includes(templatesDatabase)) await putBackUserTemplate(path, restoring);
  for (const round of inRounds(names)) await putBack(linesIn(path), round, restoring);
  report.end();
  await wish.rightsReport.lookUpRevived(node);
  return gaps;
}

/**
 * A cluster may make a database for each new user, which would lack the settings of the backup. So users come after their
 * databases. Templates come next, because a device removes a shared database whose template exists without it.
 * Only replications follow them, because these may create their targets too.
 */
function inRounds(names: readonly string[]): readonly (readonly string[])[] {
  const last = ['_replicator', templatesDatabase].find((name) => names.includes(name));
  if (names.length > 1 && last !== undefined) return [...inRounds(names.filter((name) => name !== last)), [last]];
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
  readonly report: Pick<RestoreListener, 'add'>;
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
