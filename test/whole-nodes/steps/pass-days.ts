/** Hours, days or months pass. The nodes run for some seconds between the jumps, so that their periodic work gets its turns. */

import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';

const dayMs = 24 * 3_600_000;

export const step: Step = {
  weight: 2,
  async run(world, random) {
    await Operator.of(world).fault(async () => {
      for (let jumps = random.between(1, 3); jumps > 0; jumps -= 1) {
        const days = random.pick([0.2, 2, 35, 120]);
        world.say(`${days} days pass`);
        world.time.jump(days * dayMs);
        await world.time.wait(random.between(500, 4_000));
      }
    });
  },
};
