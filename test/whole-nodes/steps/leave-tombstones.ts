/** A replicator brings so many deleted documents that reads use the list of live ones, and new devices get no old deletion. */

import type { Step } from '../steps.ts';
import { isOk, textOf } from '../world.ts';

const docs = Array.from({ length: 500 }, (_, at) => ({ _id: `gone-${at}`, _rev: '1-a', _deleted: true }));

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const line = `POST /${random.pick(world.databases).name}/_bulk_docs`;
    const answer = await world.ask('admin', random.pick(world.cluster.members), line, { docs, new_edits: false });
    world.say(`${line}: ${isOk(answer) ? `${docs.length} tombstones` : textOf(answer)}`);
  },
};
