/** A worker follows the live feed of a database with the typed client, until the end of the run. It must hear of every winner. */

import { followFeed } from '../room.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 1,
  run: async (world, random) => void followFeed(world, random, random.pick(world.databases)),
};
