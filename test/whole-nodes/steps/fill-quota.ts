/** Ben writes large or wide documents and deletes them again. However often he does, the quota has room at the end. */

import { BrokenPromise } from '../model/broken-promise.ts';
import type { Step } from '../steps.ts';
import { isOk, textOf } from '../world.ts';

export const step: Step = {
  weight: 2,
  async run(world, random) {
    const database = world.pickDatabase(random, ({ quotaBytes }) => quotaBytes > 0);
    if (database === undefined) return;
    const { name, quotaBytes } = database;
    const body = { ballast: random.hex(quotaBytes / 10) };
    const host = random.pick(world.cluster.members);
    for (let count = random.between(2, 8); count > 0; count -= 1) {
      const path = `/${name}/ballast-${random.hex(4)}`;
      const written = await world.ask('ben', host, `PUT ${path}`, body);
      if (isOk(written)) await world.ask('ben', host, `DELETE ${path}?rev=${written.json.rev}`);
      world.say(`PUT ${path}: ${textOf(written)}`);
    }
    world.keep(`ballast of ${name}`, () => {
      const clear = async () => {
        const { json } = await world.insist('ben', `GET /${name}/_all_docs?startkey="ballast-"&endkey="ballast."`);
        for (const { id, value } of json.rows)
          await world.insist('ben', `DELETE /${name}/${id}?rev=${value.rev}`, undefined, 409);
      };
      world.endings.send.unshift(clear);
      world.endings.check.push(async () => {
        // Under a rule that merges, the tombstones of these documents take more bytes than the quota.
        const fields = Object.fromEntries(Array.from({ length: 200 }, (_, at) => [`f${at}`, 0]));
        const docs = Array.from({ length: 15 }, (_, at) => ({ _id: `ballast-wide-${at}`, ...fields }));
        await clear();
        await world.insist('ben', `POST /${name}/_bulk_docs`, { docs });
        await clear();
        const path = `/${name}/ballast-last`;
        const written = await world.insist('ben', `PUT ${path}`, body, 507);
        if (!isOk(written)) throw new BrokenPromise('deleting makes room', textOf(written));
        await world.insist('ben', `DELETE ${path}?rev=${written.json.rev}`);
      });
    });
  },
};
