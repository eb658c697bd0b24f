/** For a while, the links of one node to the others flip bits, and repeat, shorten and drop packets. Clients are not affected. */

import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 2,
  async run(world, random) {
    const { cluster, network, time } = world;
    const hosts = cluster.members.map(({ url }) => new URL(url).hostname);
    const [host, share] = [random.pick(hosts), random.pick([0.01, 0.05, 0.2])];
    const flip = (bytes: Buffer) => {
      const changed = Buffer.from(bytes);
      changed[random.between(0, bytes.length - 1)]! ^= 1 << random.between(0, 7);
      return [changed];
    };
    const damages = [flip, flip, (bytes: Buffer) => [bytes, bytes], (bytes: Buffer) => [bytes.subarray(1)], () => []];
    await Operator.of(world).fault(async () => {
      world.say(`the links of ${host} damage ${100 * share} % of their packets`);
      const end = network.damage((bytes, from, to) => {
        const isOnLink = from !== to && [from, to].includes(host) && hosts.includes(from) && hosts.includes(to);
        return isOnLink && bytes.length > 0 && random.chance(share) ? random.pick(damages)(bytes) : [bytes];
      });
      await time.wait(random.pick([1_000, 5_000, 15_000]));
      end();
      world.say(`the links of ${host} are sound again`);
    });
  },
};
