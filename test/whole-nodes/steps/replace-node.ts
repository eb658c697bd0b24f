/** The operator replaces a node of a cluster that is well with a new one. */

import { removeMember, startNewNode } from '../members.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 1,
  run: (world, random) =>
    Operator.of(world).change(async () => {
      const { members } = world.cluster;
      if (members.length < 3) return;
      await Operator.of(world).untilWell();
      const [old, added] = [random.pick(members), await startNewNode(world, random)];
      await removeMember(world, random, old, ['replace', old.name, `${added.name}=${added.url}`], added);
    }),
};
