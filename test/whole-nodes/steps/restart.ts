/** A node is stopped or killed, and starts again with its disk. */

import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 3,
  async run(world, random) {
    const { cluster, time } = world;
    const host = random.pick(cluster.members);
    const way = random.pick(['stop', 'kill'] as const);
    await Operator.of(world).take(host, async () => {
      world.say(`${way} ${host.name}`);
      await host[way]();
      await time.wait(random.pick([10, 500, 3_000, 12_000]));
      world.say(`start ${host.name}`);
      await cluster.start(host);
    });
  },
};
