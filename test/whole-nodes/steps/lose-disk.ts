/** After "All is well", any one disk of three may go. Its node starts again with an empty one. */

import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 2,
  run: (world, random) =>
    Operator.of(world).change(async () => {
      const { cluster, time } = world;
      const operator = Operator.of(world);
      if (cluster.members.length < 3) return;
      await (random.chance(0.5) ? operator.untilCalm() : operator.untilWell());
      const host = random.pick(cluster.members);
      await operator.take(host, async () => {
        world.say(`${host.name} loses its disk`);
        const excused = operator.mayLoseUncopied('only the lost disk had it', host);
        await host.kill();
        host.replaceDisk();
        await time.wait(random.pick([10, 2_000, 8_000]));
        await cluster.start(host);
        await excused;
      });
    }),
};
