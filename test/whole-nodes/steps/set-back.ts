/** The operator sets a database back to a backup, with `tercet restore --replace`. */

import { runRestoreCommand } from '../../../src/tools/cli/restore.ts';
import { someBackup } from '../backups.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const operator = Operator.of(world);
    const { documents, name } = random.pick(world.databases);
    const backup = await someBackup(world, random);
    if (backup === undefined) return;
    await operator.change(async () => {
      documents.oldRevisionsComeFrom.add('set-back');
      const excuse = 'the database was set back to a backup';
      const end = documents.mayLose(excuse, ({ endedAtMs }) => endedAtMs >= backup.beganAtMs);
      const { settings } = documents;
      const endChange = settings.change(...settings.between(backup.beganAtMs, backup.endedAtMs));
      await operator.insist(runRestoreCommand, random, backup.file, '--database', name, '--replace');
      // A node that is cut off takes writes into the old database until it hears of the new one.
      await operator.untilCalm();
      endChange('succeeded');
      end();
    });
  },
};
