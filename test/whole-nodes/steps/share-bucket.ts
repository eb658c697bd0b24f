/** Somebody starts a second cluster with the same prefix. It keeps its files on its disk, and neither writes nor sweeps there. */

import { readBucketOwner } from '../../../src/server/bucket/owner-object.ts';
import { runAttachmentsCommand } from '../../../src/tools/cli/attachments.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { Operator } from '../operator.ts';
import { contentOf } from '../replicas.ts';
import type { Step } from '../steps.ts';
import { isOk, textOf } from '../world.ts';

const law = 'only its owner changes a bucket';

export const step: Step = {
  weight: 1,
  needsBucket: true,
  async run(world, random) {
    // A bucket without an owner goes to the cluster that claims it first.
    if ((await readBucketOwner(world.bucket.store, {})) === undefined) return world.say('the bucket has no owner yet');
    const stranger = world.cluster.newHost(undefined);
    world.say(`${stranger.name} starts a second cluster with the same bucket`);
    await world.cluster.start(stranger, {});
    const create = (path: string, body?: object) =>
      world.eventually(law, async () => {
        const answer = await world.ask('admin', stranger, `PUT ${path}`, body);
        // A jump of time can leave an earlier attempt with an unknown outcome. The read below shows that it has happened.
        return isOk(answer) || [409, 412].includes(answer.status) ? undefined : `PUT ${path}: ${textOf(answer)}`;
      });
    const photo = contentOf(random.hex(4), { isLarge: true });
    await create('/photos');
    await create('/photos/cat', { _attachments: { photo: { data: photo.toString('base64') } } });
    if ((await world.ask('admin', stranger, 'GET /photos/cat/photo')).json !== photo.toString())
      throw new BrokenPromise('contents stay as written', `${stranger.name} does not give its file back`);
    for (const words of [['move'], ['sweep', '--keep', '1d']]) {
      const { code } = await Operator.of(world).run(runAttachmentsCommand, stranger, ...words);
      if (code !== 1) throw new BrokenPromise(law, `${words[0]} at ${stranger.name} exits with ${code}`);
    }
    await stranger.stop();
    if (world.bucket.writers.has(stranger.name)) throw new BrokenPromise(law, `${stranger.name} has changed it`);
  },
};
