/** Somebody deletes a document. `remove` would also delete the other sides, which the model does not count as seen. */

import { deleteBallot } from '../ballot.ts';
import { ids, readAndWrite } from '../edits.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 4,
  async run(world, random) {
    const target = {
      database: random.pick(world.databases),
      id: random.pick(ids),
      kind: 'deletion',
    } as const;
    await readAndWrite(world, random, target, (calls, { _id, _rev }) =>
      _rev === undefined ? undefined : calls.put({ _id, _rev, _deleted: true }),
    );
    if (target.database.replication.fields && random.chance(0.5)) await deleteBallot(world, random, target.database);
  },
};
