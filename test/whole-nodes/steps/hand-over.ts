/** The operator makes another node the leader. */

import { runPromoteLeaderCommand } from '../../../src/cli/promote.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 2,
  async run(world, random) {
    const { members } = world.cluster;
    await Operator.of(world).run(runPromoteLeaderCommand, random.pick(members), random.pick(members).name);
  },
};
