/** The operator removes a node from a cluster that is well. */

import { removeMember } from '../members.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 1,
  run: (world, random) =>
    Operator.of(world).change(async () => {
      if (world.cluster.members.length < 3) return;
      await Operator.of(world).untilWell();
      const host = random.pick(world.cluster.members);
      await removeMember(world, random, host, ['remove', host.name]);
    }),
};
