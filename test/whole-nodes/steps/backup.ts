/** The operator takes a backup, and restores one of its databases under another name. */

import { runRestoreCommand } from '../../../src/tools/cli/restore.ts';
import { takeBackup, takeBackupAtRest } from '../backups.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { Operator } from '../operator.ts';
import { agreedLeaves, namesOf } from '../replicas.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 3,
  async run(world, random) {
    const operator = Operator.of(world);
    const database = random.pick(world.databases);
    const restoreCopy = (file: string, copy: string) =>
      operator.insist(runRestoreCommand, random, file, '--database', database.name, '--as', copy);
    const backup = await takeBackup(world, random);
    if (backup === undefined) return;
    const copy = `copy-${random.hex(4)}`;
    const { losses } = operator;
    const restore = database.documents.begin('change', { _id: copy });
    await restoreCopy(backup.file, copy);
    database.documents.end(restore, 'acknowledged');
    world.endings.check.push(async () => {
      // If only a lost disk may have had a part of the copy, a new copy shows what the backup has.
      const judged = operator.losses > losses && restore.excuse !== undefined ? `second-${copy}` : copy;
      if (judged !== copy) await restoreCopy(backup.file, judged);
      database.documents.judge(await agreedLeaves(world, database, judged), backup.beganAtMs);
    });

    // Only a backup at rest can be compared with its source revision by revision.
    world.keep(`backup of ${database.name}`, () =>
      world.endings.check.push(async () => {
        const law = 'a restored backup equals its source';
        const last = await takeBackupAtRest(world, random);
        if (last === undefined) throw new BrokenPromise(law, 'A cluster that is well gives no whole backup.');
        await restoreCopy(last.file, `last-${copy}`);
        const read = async (name: string) => namesOf(await agreedLeaves(world, database, name)).join(', ');
        const [source, restored] = [await read(database.name), await read(`last-${copy}`)];
        if (source !== restored) throw new BrokenPromise(law, `${database.name} has ${source}, its copy ${restored}`);
      }),
    );
  },
};
