/** The operator gives the cluster a new secret, by the two rolling restarts of docs/operating/security.md. */

import { runStatusCommand } from '../../../src/tools/cli/status.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';
import { isOk, textOf } from '../world.ts';

export const step: Step = {
  weight: 1,
  run(world, random) {
    const { cluster, time } = world;
    const operator = Operator.of(world);
    async function restartAll(): Promise<void> {
      for (const host of random.sample(cluster.members, cluster.members.length)) {
        const restart = async () => {
          world.say(`restart ${host.name} with ${Object.keys(cluster.secrets).join(' and ')}`);
          await host.stop();
          await cluster.start(host);
        };
        while (!(await operator.take(host, restart))) await time.wait(500);
        await world.eventually('the cluster recovers', async () => {
          const answer = await world.ask('admin', host, 'GET /readyz');
          return isOk(answer) ? undefined : textOf(answer);
        });
      }
    }
    return operator.change(async () => {
      const secret = random.hex(16);
      cluster.secrets = { secret, oldSecret: cluster.secrets.secret };
      await restartAll();
      await world.eventually('the cluster recovers', async () => {
        const { printed } = await operator.run(runStatusCommand, random.pick(cluster.members));
        return printed.includes('All nodes have the new secret') ? undefined : printed;
      });
      cluster.secrets = { secret };
      await restartAll();
    });
  },
};
