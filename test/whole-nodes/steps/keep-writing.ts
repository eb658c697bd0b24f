/** A busy program edits one database for many seconds, so that the long steps of operators meet writes at each of their stages. */

import { editOf, ids, readAndWrite } from '../edits.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const database = random.pick(world.databases);
    const pauseMsMax = random.pick([30, 300, 1_500]);
    const edits: Promise<void>[] = [];
    for (let count = 0; count < 25; count += 1) {
      const own = random.fork(`edit ${count}`);
      const target = { database, id: own.pick(ids), kind: 'edit' } as const;
      const edit = readAndWrite(world, own, target, (calls, read, write) => calls.put(editOf(own, read, write)));
      edits.push(edit.catch(world.fail));
      await world.time.wait(random.between(1, pauseMsMax));
    }
    await Promise.all(edits);
  },
};
