/** The operator sweeps the bucket twice, a day apart. In the end, `tercet attachments check` finds all that documents name. */

import { runAttachmentsCommand } from '../../../src/cli/attachments.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';
import { step as attach } from './attach.ts';

export const step: Step = {
  weight: 3,
  needsBucket: true,
  async run(world, random) {
    const operator = Operator.of(world);
    const sweep = async () => {
      const host = random.pick(world.cluster.members);
      const { targets = [] } = (await world.ask('admin', host, 'GET /_backup/targets')).json;
      const backups = targets.flatMap(({ target }: { target: string }) => ['--backups', target]);
      await operator.run(runAttachmentsCommand, host, 'sweep', '--keep', '1d', ...backups);
    };
    world.keep('sweep-bucket', () =>
      world.endings.check.push(() => operator.insist(runAttachmentsCommand, random, 'check')),
    );
    await attach.run(world, random.fork('before'));
    await Promise.all([sweep(), attach.run(world, random.fork('during'))]);
    await operator.fault(async () => {
      world.say('a day passes');
      world.time.jump(25 * 3_600_000);
      await world.time.wait(4_000);
    });
    await sweep();
  },
};
