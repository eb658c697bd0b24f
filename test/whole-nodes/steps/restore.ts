/** The operator restores a backup into a database in use. That loses nothing newer, and revives nothing. */

import { runRestoreCommand } from '../../../src/tools/cli/restore.ts';
import { someBackup } from '../backups.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 2,
  async run(world, random) {
    const backup = await someBackup(world, random);
    if (backup === undefined) return;
    const { documents, name } = random.pick(world.databases);
    documents.oldRevisionsComeFrom.add('restore');
    await Operator.of(world).insist(runRestoreCommand, random, backup.file, '--database', name);
  },
};
