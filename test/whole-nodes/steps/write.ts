/** One or more people edit the same document at once. */

import { editOf, ids, readAndWrite } from '../edits.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 12,
  async run(world, random) {
    const target = { database: random.pick(world.databases), id: random.pick(ids), kind: 'edit' } as const;
    const edit = (writer: number) => {
      const own = random.fork(`writer ${writer}`);
      return readAndWrite(world, own, target, (calls, read, write) => calls.put(editOf(own, read, write)));
    };
    await Promise.all([1, 2, 3].slice(0, random.between(1, 3)).map(edit));
  },
};
