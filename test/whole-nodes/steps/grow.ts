/** A single node becomes three, or a cluster gets one more node. */

import { changeMembers, promoteLearners, startNewNode } from '../members.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';

const membersMax = 4;

export const step: Step = {
  weight: 2,
  run: (world, random) =>
    Operator.of(world).change(async () => {
      const { members } = world.cluster;
      if (members.length >= membersMax) return;
      for (let count = members.length === 1 ? 2 : 1; count > 0; count -= 1) {
        const host = await startNewNode(world, random);
        await changeMembers(world, random, ['add', `${host.name}=${host.url}`], (kinds) => kinds.has(host.name));
        members.push(host);
      }
      await promoteLearners(world, random);
    }),
};
