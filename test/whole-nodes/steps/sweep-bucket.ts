/** The operator sweeps the bucket twice, a day apart. In the end, the bucket has all that documents and points name. */

import type { SeededRandom } from '../../../simulation/random.ts';
import { contentObjectsPrefix } from '../../../src/storage/objects/content-objects.ts';
import { createDirectoryObjectStore } from '../../../src/storage/objects/directory-object-store.ts';
import { PointArchive } from '../../../src/tools/backup/points/point-archive.ts';
import { runAttachmentsCommand } from '../../../src/tools/cli/attachments.ts';
import { runRestoreCommand } from '../../../src/tools/cli/restore.ts';
import { pointsDirectoryOf } from '../backups.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { Operator } from '../operator.ts';
import { contentOf } from '../replicas.ts';
import type { Step } from '../steps.ts';
import type { World } from '../world.ts';
import { step as attach } from './attach.ts';
import { PointsTarget } from './keep-points.ts';

export const step: Step = {
  weight: 3,
  needsBucket: true,
  async run(world, random) {
    world.keep('sweep-bucket', () =>
      world.endings.check.push(
        () => sweepFileOfPoint(world, random),
        () => Operator.of(world).insist(runAttachmentsCommand, random, 'check'),
      ),
    );
    await attach.run(world, random.fork('before'));
    await Promise.all([sweep(world, random), attach.run(world, random.fork('during'))]);
    await passDay(world);
    await sweep(world, random);
  },
};

async function sweep(world: World, random: SeededRandom): Promise<void> {
  const host = random.pick(world.cluster.members);
  // The operator names the target even if the cluster has not heard of its points. A sweep refuses one without points.
  const target = pointsDirectoryOf(world);
  const { chains } = await PointArchive.open(createDirectoryObjectStore(target));
  const backups = chains.length > 0 ? ['--backups', target] : [];
  await Operator.of(world).run(runAttachmentsCommand, host, 'sweep', '--keep', '1d', ...backups);
}

function passDay(world: World): Promise<void> {
  return Operator.of(world).fault(async () => {
    world.say('a day passes');
    world.time.jump(25 * 3_600_000);
    await world.time.wait(4_000);
  });
}

/** Sweeps must keep a file that only a point names. Faults stop many sweeps, so these run in a cluster that is well. */
async function sweepFileOfPoint(world: World, random: SeededRandom): Promise<void> {
  const points = new PointsTarget(world, random);
  const scan = { data: contentOf('scan', { isLarge: true }).toString('base64') };
  await world.insist('admin', 'PUT /receipts', undefined, 412);
  await world.insist('admin', 'PUT /receipts/lamp', { _attachments: { scan } }, 409);
  await (await points.start(random)).runOnce();
  await world.insist('admin', 'DELETE /receipts', undefined, 404);
  // The log names the file during the first day, and `--keep` protects it during the second one.
  for (let day = 1; day <= 2; day += 1) {
    await passDay(world);
    await Operator.of(world).untilWell();
    await sweep(world, random);
  }
  await points.verify();
  await restoreFileOfPoint(world, random);
}

/** The restored document refers to the objects that the sweeps have kept. */
async function restoreFileOfPoint(world: World, random: SeededRandom): Promise<void> {
  const countObjects = async () => {
    let count = 0;
    for await (const _ of world.bucket.store.list(contentObjectsPrefix)) count += 1;
    return count;
  };
  const before = await countObjects();
  await Operator.of(world).insist(runRestoreCommand, random, pointsDirectoryOf(world), '--database', 'receipts');
  const { json } = await world.insist('admin', 'GET /receipts/lamp/scan');
  if (json !== contentOf('scan', { isLarge: true }).toString())
    throw new BrokenPromise('contents stay as written', 'The restore does not give the scan back.');
  if ((await countObjects()) > before)
    throw new BrokenPromise('a restored backup equals its source', 'The restore has uploaded the scan again.');
}
