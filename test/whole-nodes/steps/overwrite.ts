/** The operator takes a wrong write back, with `tercet restore --overwrite`. People go on writing, and their devices follow by sync. */

import { runRestoreCommand } from '../../../src/tools/cli/restore.ts';
import { hasConflictIn, someBackup } from '../backups.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { cardId } from '../model/card.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';
import { textOf } from '../world.ts';

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const operator = Operator.of(world);
    const { card, documents, name } = random.pick(world.databases);
    const backup = await someBackup(world, random);
    if (backup === undefined) return;
    await operator.change(async () => {
      const wrong = `/${name}/wrong-${random.hex(4)}`;
      await world.insist('admin', `PUT ${wrong}`, { imported: true }, 409);
      // An attempt without an answer may still be on its way.
      await operator.untilCalm();
      documents.oldRevisionsComeFrom.add('set-back');
      const excuse = 'the database was set back to a backup';
      const end = documents.mayLose(excuse, ({ endedAtMs }) => endedAtMs >= backup.beganAtMs);
      card.hasRestoredConflict ||= hasConflictIn(backup, name, cardId);
      const words = [backup.file, '--database', name, '--overwrite'];
      await operator.insist(runRestoreCommand, random, ...words);
      end();
      await operator.untilCalm();
      const answer = await world.askUntil(({ status }) => status === 200 || status === 404, 'admin', `GET ${wrong}`);
      if (answer.status !== 404)
        throw new BrokenPromise('an overwrite goes back', `${wrong} has outlived the overwrite: ${textOf(answer)}`);
    });
  },
};
