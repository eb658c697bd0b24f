/** The operator compares the replicas again and again, whatever else goes on. No step spoils a copy, so none may differ. */

import { runCheckCommand } from '../../../src/tools/cli/check.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 4,
  async run(world, random) {
    const check = async () => {
      const { code, printed, said } = await Operator.of(world).run(runCheckCommand, random.pick(world.cluster.members));
      if (printed.includes(' differ in ')) throw new BrokenPromise('lag is no difference', printed);
      return code === 0 ? undefined : `tercet check exits with ${code}: ${said}${printed}`;
    };
    world.keep('check', () => world.endings.check.push(() => world.eventually('replicas agree', check)));
    for (let left = random.between(2, 8); left > 0; left -= 1) {
      await check();
      await world.time.wait(random.between(0, 1_500));
    }
  },
};
