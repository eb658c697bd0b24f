/** The operator sweeps the bucket on three days. In the end, `tercet attachments check` finds all that documents name. */

import type { SeededRandom } from '../../../simulation/random.ts';
import { PointArchive } from '../../../src/backup/points/point-archive.ts';
import { runAttachmentsCommand } from '../../../src/cli/attachments.ts';
import { createDirectoryObjectStore } from '../../../src/objects/directory-object-store.ts';
import { pointsDirectoryOf } from '../backups.ts';
import { Operator } from '../operator.ts';
import { contentOf } from '../replicas.ts';
import type { Step } from '../steps.ts';
import type { World } from '../world.ts';
import { step as attach } from './attach.ts';
import { pointsTargetOf } from './keep-points.ts';

/** Stores a file in the bucket that soon only a point names. */
async function leaveFileToPoint(world: World, random: SeededRandom): Promise<void> {
  const scan = { data: contentOf('scan', { isLarge: true }).toString('base64') };
  await world.insist('admin', 'PUT /receipts', undefined, 412);
  await world.insist('admin', 'PUT /receipts/lamp', { _attachments: { scan } }, 409);
  await pointsTargetOf(world, random).tryPoint(random);
  await world.insist('admin', 'DELETE /receipts', undefined, 404);
}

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
    await world.keep('file of a point', () => leaveFileToPoint(world, random.fork('point')));
    await attach.run(world, random.fork('before'));
    await Promise.all([sweep(), attach.run(world, random.fork('during'))]);
    // The log names a deleted file until the first day has passed, and the sweep then keeps it for the second one.
    for (let day = 1; day <= 2; day += 1) {
      await operator.fault(async () => {
        world.say('a day passes');
        world.time.jump(25 * 3_600_000);
        await world.time.wait(4_000);
      });
      await sweep();
    }
  },
};
