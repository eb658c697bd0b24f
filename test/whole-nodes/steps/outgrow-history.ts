/**
 * Some nodes are cut off while a document gets more revisions than `_revs_limit`, and perhaps its deletion. Their old leaf must not
 * return. The model needs whole histories, so the step has its own database.
 */

import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';
import { textOf } from '../world.ts';

const settings = ['multi-leader', 'multi-leader&resolver=merge', 'leaderless', 'leaderless&resolver=merge'];
const revisionsLimit = 4;

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const { cluster, network, time } = world;
    const operator = Operator.of(world);
    const [name, last, isDeleted] = [`busy-${random.hex(4)}`, random.pick([5, 6, 12]), random.chance(0.7)];
    const ids: string[] = [];

    /** The step names the revisions, so a repeated request makes no second one. */
    function writeNext() {
      const n = ids.unshift(random.hex(16));
      const document = { _id: 'a', _revisions: { start: n, ids }, _deleted: isDeleted && n === last, n };
      return world.insist('admin', `POST /${name}/_bulk_docs`, { new_edits: false, docs: [document] });
    }

    await operator.change(async () => {
      await world.insist('admin', `PUT /${name}?strategy=${random.pick(settings)}`, undefined, 412);
      await operator.untilCalm();
      await world.insist('admin', `PUT /${name}/_revs_limit`, revisionsLimit);
      await writeNext();
      await operator.untilCalm();
      const away = random.sample(cluster.members.slice(1), 1).map(({ url }) => new URL(url).hostname);
      const cutting = operator.fault(async () => {
        world.say(`cut off ${away} from the edits of ${name}`);
        const heal = network.cut((from, to) => away.includes(from) !== away.includes(to));
        await time.wait(15_000);
        heal();
      });
      await time.wait(8_000);
      while (ids.length < last) await writeNext();
      await cutting;
      await operator.untilCalm();
      for (const host of cluster.members)
        await world.eventually('replicas agree', async () => {
          const answer = await world.ask('admin', host, `GET /${name}/a?conflicts=true`);
          const { _conflicts, n, reason } = answer.json;
          const isLast = isDeleted ? reason === 'deleted' : n === last && _conflicts === undefined;
          return isLast ? undefined : `${name}/a at ${host.name} is ${textOf(answer)}`;
        });
    });
    world.endings.send.push(() => operator.deleteNodeLocalCopies([name]));
  },
};
