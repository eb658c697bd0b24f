/** The backups of a run, which the steps that restore choose from. */

import { join } from 'node:path';
import type { SeededRandom } from '../../simulation/random.ts';
import { backup } from '../../src/cli/backup.ts';
import { Operator } from './operator.ts';
import type { World } from './world.ts';

export interface Backup {
  readonly file: string;
  /** The backup has all writes that were acknowledged before this moment. */
  readonly beganAtMs: number;
}

const backupsOf = (world: World) => world.keep('backups', () => ({ tried: 0, whole: [] as Backup[] }));

/** Undefined: the command does not say that the backup is whole. */
export async function takeBackup(world: World, random: SeededRandom): Promise<Backup | undefined> {
  const backups = backupsOf(world);
  const taken = {
    file: join(world.directory, `${++backups.tried}.backup`),
    beganAtMs: world.time.monotonic(),
  };
  const { code } = await Operator.of(world).run(backup, random.pick(world.cluster.members), taken.file);
  if (code !== 0) return undefined;
  backups.whole.push(taken);
  return taken;
}

/** An earlier backup, or else a new one. */
export async function someBackup(world: World, random: SeededRandom): Promise<Backup | undefined> {
  const { whole } = backupsOf(world);
  return whole.length > 0 ? random.pick(whole) : takeBackup(world, random);
}
