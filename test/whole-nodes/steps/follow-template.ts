/** A worker follows the template of a shared database. Each further step ends it, and starts it at other nodes. It must finish every winner. */

import type { Revision } from '../model/documents.ts';
import type { Step } from '../steps.ts';
import { Worker } from '../worker.ts';

export const step: Step = {
  weight: 2,
  async run(world, random) {
    const database = world.pickDatabase(random, ({ isShared }) => isShared);
    if (database === undefined) return;
    const running = world.keep(`worker of ${database.name}`, () => {
      const worker = new Worker(world, database.name.split('-')[0]!);
      worker.onChange = ({ document }) => {
        if (document) world.see(database, document as Revision);
        return world.time.wait(random.pick([1, 1, 200]));
      };
      world.endings.check.push(() => worker.untilDone([database.name]));
      return { worker, ends: [] as ReturnType<Worker['start']>[] };
    });
    const earlier = running.ends.pop();
    running.ends.push(running.worker.start(world.cluster.balancers(random)));
    await earlier?.(random.pick(['stop', 'crash'] as const));
  },
};
