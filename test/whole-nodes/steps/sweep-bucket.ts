/** The operator sweeps the bucket twice, a day apart. In the end, `tercet attachments check` finds all that documents name. */

import { PointArchive } from '../../../src/backup/points/point-archive.ts';
import { runAttachmentsCommand } from '../../../src/cli/attachments.ts';
import { createDirectoryObjectStore } from '../../../src/objects/directory-object-store.ts';
import { pointsDirectoryOf } from '../backups.ts';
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
      // The operator names the target even if the cluster has not heard of its points. A sweep refuses one without points.
      const target = pointsDirectoryOf(world);
      const { chains } = await PointArchive.open(createDirectoryObjectStore(target));
      const backups = chains.length > 0 ? ['--backups', target] : [];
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
