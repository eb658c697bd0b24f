/** Somebody deletes a document. */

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
      _rev === undefined ? undefined : calls.remove({ _id, _rev }),
    );
  },
};
