/** The disk or the links of a node are slow for a while. That widens the moments in which other steps can come between two stages. */

import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 3,
  async run(world, random) {
    const host = random.pick(world.cluster.members);
    const { hostname } = new URL(host.url);
    const [syncMs, delayMs] = [random.pick([0, 60, 400]), random.pick([0, 60, 400])];
    await Operator.of(world).fault(async () => {
      world.say(`${host.name} is slow: its disk by up to ${syncMs} ms, its links by up to ${delayMs} ms`);
      host.extraSyncMs = syncMs;
      world.network.extraDelayMs.set(hostname, delayMs);
      await world.time.wait(random.pick([2_000, 8_000, 20_000]));
      host.extraSyncMs = 0;
      world.network.extraDelayMs.delete(hostname);
    });
  },
};
