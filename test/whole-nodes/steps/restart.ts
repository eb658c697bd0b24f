/** A node is stopped or killed, and starts again with its disk. Sometimes its own links open later than those of its peers. */

import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 3,
  async run(world, random) {
    const { cluster, network, time } = world;
    const host = random.pick(cluster.members);
    const way = random.pick(['stop', 'kill'] as const);
    await Operator.of(world).take(host, async () => {
      world.say(`${way} ${host.name}`);
      await host[way]();
      await time.wait(random.pick([10, 500, 3_000, 12_000]));
      const dialDelayMs = random.chance(0.3) ? 1_500 : 0;
      world.say(`start ${host.name}, whose links open ${dialDelayMs} ms late`);
      const dialOnTime = network.delayDials(`${host.name}.test`, dialDelayMs);
      await cluster.start(host);
      await time.wait(dialDelayMs);
      dialOnTime();
    });
  },
};
