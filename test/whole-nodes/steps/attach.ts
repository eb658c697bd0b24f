/** Somebody adds an attachment to a document. */

import { ids, readAndWrite } from '../edits.ts';
import { contentOf } from '../replicas.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 4,
  async run(world, random) {
    const target = { database: random.pick(world.databases), id: random.pick(ids), kind: 'edit' } as const;
    await readAndWrite(world, random, target, (calls, { _id, _rev }, { token }) =>
      _rev === undefined ? undefined : calls.attach({ _id, _rev }, token, contentOf(token)),
    );
  },
};
