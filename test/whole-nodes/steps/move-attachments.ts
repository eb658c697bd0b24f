/** The operator moves the large attachments into the bucket, sometimes after moving them all back. People go on attaching. */

import { runAttachmentsCommand } from '../../../src/cli/attachments.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';
import { step as attach } from './attach.ts';

export const step: Step = {
  weight: 3,
  needsBucket: true,
  async run(world, random) {
    const operator = Operator.of(world);
    const move = async () => {
      if (random.chance(0.7))
        await operator.run(runAttachmentsCommand, random.pick(world.cluster.members), 'move', '--back');
      await attach.run(world, random.fork('paused'));
      await operator.insist(runAttachmentsCommand, random, 'move');
    };
    await attach.run(world, random.fork('before'));
    await Promise.all([move(), attach.run(world, random.fork('during'))]);
  },
};
