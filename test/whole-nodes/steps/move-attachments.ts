/** The operator moves the large attachments into the bucket, sometimes after moving them all back. People go on attaching. */

import { runAttachmentsCommand } from '../../../src/tools/cli/attachments.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';
import { step as attach } from './attach.ts';

export const step: Step = {
  weight: 3,
  needsBucket: true,
  async run(world, random) {
    const operator = Operator.of(world);
    const run = (...flags: string[]) =>
      operator.run(runAttachmentsCommand, random.pick(world.cluster.members), 'move', ...flags);
    const movesBack = world.keep('moves back', () => ({ begun: 0, ended: 0 }));
    const moveToBucket = async () => {
      const { ended } = movesBack;
      const { code, said } = await run();
      const isCalledOff = movesBack.begun > ended && said.includes('has stopped uploads');
      // The step that has called this move off ends with a move of its own.
      return code === 0 || isCalledOff ? undefined : said;
    };
    const move = async () => {
      if (random.chance(0.7)) {
        movesBack.begun += 1;
        await run('--back');
        movesBack.ended += 1;
      }
      await attach.run(world, random.fork('paused'));
      await world.despiteFaults(moveToBucket);
    };
    await attach.run(world, random.fork('before'));
    await Promise.all([move(), attach.run(world, random.fork('during'))]);
  },
};
