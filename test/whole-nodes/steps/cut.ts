/** Some nodes are cut off from the others for a while, in one direction or in both. Clients still reach all of them. */

import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 3,
  async run(world, random) {
    const { cluster, network, time } = world;
    const side = random.sample(cluster.members, random.pick([1, 1, 2])).map(({ url }) => new URL(url).hostname);
    const isOneWay = random.chance(0.2);
    await Operator.of(world).fault(async () => {
      world.say(`cut off ${side}${isOneWay ? ', who still hear' : ''}`);
      const heal = network.cut(
        (from, to) => side.includes(from) !== side.includes(to) && (!isOneWay || side.includes(from)),
      );
      await time.wait(random.pick([300, 2_000, 6_000, 15_000]));
      heal();
      world.say(`heal ${side}`);
    });
  },
};
