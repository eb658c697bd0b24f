/** The operator compacts a database. */

import type { Step } from '../steps.ts';
import { textOf } from '../world.ts';

export const step: Step = {
  weight: 2,
  async run(world, random) {
    const line = `POST /${random.pick(world.databases).name}/_compact`;
    world.say(`${line}: ${textOf(await world.ask('admin', random.pick(world.cluster.members), line, {}))}`);
  },
};
