/** Somebody adds an attachment to a document. In a run with a bucket, most are large enough to go there. */

import { ids, readAndWrite } from '../edits.ts';
import { contentOf } from '../replicas.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 4,
  async run(world, random) {
    const target = { database: random.pick(world.databases), id: random.pick(ids), kind: 'edit' } as const;
    const isLarge = world.hasBucket && target.database.quotaBytes === 0 && random.fork('size').chance(0.8);
    await readAndWrite(world, random, target, (calls, { _id, _rev }, { token }) =>
      _rev === undefined ? undefined : calls.attach({ _id, _rev }, token, contentOf(token, { isLarge })),
    );
  },
};
