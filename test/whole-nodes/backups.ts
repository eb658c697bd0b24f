/** The backups of a run, which the steps that restore choose from. */

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import type { SeededRandom } from '../../simulation/random.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { incompleteBackupExitCode } from '../../src/tools/cli/run-command.ts';
import { BrokenPromise } from './model/broken-promise.ts';
import { Operator } from './operator.ts';
import type { World } from './world.ts';

export interface Backup {
  readonly file: string;
  /** The backup has all writes that were acknowledged before this moment. */
  readonly beganAtMs: number;
  readonly endedAtMs: number;
}

const backupsOf = (world: World) => world.keep('backups', () => ({ tried: 0, whole: [] as Backup[] }));

/** The target of the run's continuous backups. */
export const pointsDirectoryOf = (world: World) => join(world.directory, 'backups');

/** More than the buffers between a node and a command hold. */
const archiveBytes = 600_000;

/** Stores a large file in a database that comes early in a backup. A backup then takes seconds, and other steps meet it halfway. */
function fillArchive(world: World): Promise<void> {
  return world.keep('archive', async () => {
    const file = { content_type: 'image/png', data: Buffer.alloc(archiveBytes).toString('base64') };
    await world.insist('admin', 'PUT /archive', undefined, 412);
    await world.insist('admin', 'PUT /archive/scan', { _attachments: { file } }, 409);
  });
}

/** A backup has each database, or a line that names it as a gap. */
function checkDatabases(world: World, file: string): void {
  const incomplete = `${file}.incomplete`;
  const lines = gunzipSync(readFileSync(existsSync(incomplete) ? incomplete : file));
  // A node that is behind may not know all databases.
  if (lines.includes('"behind":["')) return;
  const lacked = world.databases.find(({ name }) => !lines.includes(`"database":"${name}"`));
  if (lacked !== undefined)
    throw new BrokenPromise('a backup names its gaps', `A backup lacks ${lacked.name}, and does not say so.`);
}

export function hasConflictIn({ file }: Backup, database: string, id: string): boolean {
  const sections = gunzipSync(readFileSync(file))
    .toString()
    .split(/^(?={"database":)/m);
  const lines = sections.find((section) => section.startsWith(`{"database":"${database}"`))?.split('\n') ?? [];
  return lines.filter((line) => line.startsWith(`{"doc":{"_id":"${id}"`) && !JSON.parse(line).doc._deleted).length > 1;
}

/** Undefined: the command does not say that the backup is whole. */
export async function takeBackup(world: World, random: SeededRandom): Promise<Backup | undefined> {
  if (random.fork('archive').chance(0.7)) await fillArchive(world);
  const backups = backupsOf(world);
  const taken = {
    file: join(world.directory, `${++backups.tried}.backup`),
    beganAtMs: world.time.monotonic(),
  };
  const { code } = await Operator.of(world).run(runBackupCommand, random.pick(world.cluster.members), taken.file);
  if (code === 0 || code === incompleteBackupExitCode) checkDatabases(world, taken.file);
  if (code !== 0) return undefined;
  const backup = { ...taken, endedAtMs: world.time.monotonic() };
  backups.whole.push(backup);
  return backup;
}

/** For a cluster that is well. A backup rightly names a replica that one node has set aside as a gap, until the operator deletes it. */
export async function takeBackupAtRest(world: World, random: SeededRandom): Promise<Backup | undefined> {
  const backup = await takeBackup(world, random);
  return backup ?? ((await Operator.of(world).deleteNodeLocalCopies()) ? takeBackup(world, random) : undefined);
}

/** An earlier backup, or else a new one. */
export async function someBackup(world: World, random: SeededRandom): Promise<Backup | undefined> {
  const { whole } = backupsOf(world);
  return whole.length > 0 ? random.pick(whole) : takeBackup(world, random);
}
