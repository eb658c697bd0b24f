/** Somebody saves each letter of a title on a device, always with the revision that the form has read. That makes no conflict, and takes an earlier tick back. */

import { deviceOf } from '../devices.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { agreedLeaves } from '../replicas.ts';
import type { Step } from '../steps.ts';

const title = 'Buy milk';

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const database = random.pick(world.databases);
    const { expectSynced, replica, who } = deviceOf(world, random, random.pick(['anna', 'ben']), database);
    const _id = `title-${random.hex(4)}`;
    const write = database.documents.begin('edit', { _id });
    await replica.put({ _id, [write.token]: true, done: false });
    const seen = (await replica.get(_id))!;
    await replica.save(seen, { done: true });
    for (let length = 1; length <= title.length; length += 1) {
      await world.time.wait(random.pick([1, 10, 400]));
      await replica.save(seen, { title: title.slice(0, length), done: false });
    }
    expectSynced(write);
    world.say(`${who} has typed the title of ${_id}`);
    world.endings.check.push(async () => {
      const leaves = (await agreedLeaves(world, database)).filter((leaf) => leaf._id === _id);
      const titles = leaves.map((leaf) => (leaf.done ? `${leaf.title} (ticked)` : leaf.title));
      if (write.excuse === undefined && String(titles) !== title)
        throw new BrokenPromise('nobody conflicts with their own edits', `${database.name}/${_id} has "${titles}"`);
    });
  },
};
