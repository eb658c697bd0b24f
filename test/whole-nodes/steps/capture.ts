/** A continuous backup takes some points while other steps go on. At the end, its pieces have to equal a full backup line by line. */

import { NodeAdminRequestError } from '../../../src/tools/admin/running-node-client.ts';
import { expectChainToEqualBackup, openChain } from '../captured-chain.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const chain = openChain(world, random.pick(world.cluster.balancers(random)));
    for (let left = random.between(2, 6); left > 0; left -= 1) {
      try {
        const { behind, lacks, node, pieces } = await chain.take({ isStored: random.chance(0.9) });
        world.say(`a point at ${node} has ${pieces.length} pieces. ${JSON.stringify({ behind, lacks })}`);
        const named = new Set([...chain.positions.keys(), ...[...pieces, ...lacks].map(({ database }) => database)]);
        const lacked = world.databases.find(({ name }) => !named.has(name));
        // A restore may have deleted the database in order to replace it, and the point then names that.
        if (lacked !== undefined && behind.length === 0)
          throw new BrokenPromise('a backup names its gaps', `A point lacks ${lacked.name}, and does not say so.`);
      } catch (error) {
        if (!(error instanceof NodeAdminRequestError)) throw error;
        world.say(`no point: ${error.message}`);
      }
      if (random.chance(0.2)) chain.restart();
      await world.time.wait(random.pick([50, 1_000, 4_000]));
    }
    world.endings.check.push(() => expectChainToEqualBackup(world, chain));
  },
};
