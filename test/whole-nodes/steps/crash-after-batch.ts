/** A node is killed as soon as a batch of it has shown an edit. Nobody sends that edit again, and it must stay. */

import { ids } from '../edits.ts';
import type { Revision } from '../model/documents.ts';
import { Operator } from '../operator.ts';
import { listenAt } from '../room.ts';
import type { Step } from '../steps.ts';
import { isOk, textOf } from '../world.ts';

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const { cluster, time } = world;
    const [database, host] = [random.pick(world.databases), random.pick(cluster.members)];
    const read: Revision = { _id: `${random.pick(ids)}-${random.hex(4)}` };
    await Operator.of(world).take(host, async () => {
      let killed: Promise<void> | undefined;
      const kill = () => {
        killed ??= host.kill();
      };
      const stop = await listenAt(world, host.url, database, 'ben', kill);
      await time.wait(100);
      // A batch that does not wait for the disk is then far ahead of it.
      host.extraSyncMs = 200;
      const write = database.documents.begin('edit', read);
      const answer = await world.ask('anna', host, `PUT /${database.name}/${read._id}`, { [write.token]: true });
      if (answer.status !== 202 && isOk(answer)) database.documents.end(write, 'acknowledged');
      await time.wait(500);
      host.extraSyncMs = 0;
      stop();
      world.say(`${write.token} at ${host.name}, which ${killed ? 'was killed' : 'sent no batch'}: ${textOf(answer)}`);
      if (killed) await killed.then(() => cluster.start(host));
    });
  },
};
