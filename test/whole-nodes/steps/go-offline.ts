/** A person's programs reach no node for a while. */

import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 2,
  async run(world, random) {
    const person = random.pick(['anna', 'ben', 'cleo'] as const);
    world.say(`${person} goes offline`);
    world.offline.add(person);
    await world.time.wait(random.pick([500, 5_000, 15_000]));
    world.offline.delete(person);
  },
};
