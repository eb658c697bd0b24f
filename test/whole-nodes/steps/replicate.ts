/** A lasting replication keeps a mirror of a database, which has a strategy of its own, and often the same `fields`. */

import { drawReplication } from '../layout.ts';
import { Operator } from '../operator.ts';
import { agreedLeaves, lackedOf } from '../replicas.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const database = random.pick(world.databases);
    const mirror = `mirror-${random.hex(4)}`;
    const { losses } = Operator.of(world);
    const { strategy } = drawReplication(random);
    // The mirror has no validation function that could forbid a merge.
    const fields = database.hasValidation ? undefined : database.replication.fields;
    await world.insist('admin', `PUT /${mirror}?strategy=${strategy}`, undefined, 412);
    if (fields !== undefined) {
      await world.insist('admin', `PUT /${mirror}/_replication`, { fields });
      await Operator.of(world).untilCalm();
    }
    // The validation function would refuse the admin's replication.
    const selector = { _id: { $gt: 'a' } };
    const replication = { source: database.name, target: mirror, continuous: true, selector };
    await world.insist('admin', `PUT /_replicator/${mirror}`, replication, 409);
    world.say(`${mirror} follows ${database.name}`);
    world.endings.check.push(async () => {
      if (Operator.of(world).losses > losses) return;
      await world.eventually('synced clients agree', async () => {
        await agreedLeaves(world, database, mirror);
        const leaves = await agreedLeaves(world, database);
        const missing = await lackedOf(
          leaves,
          async (asked) => (await world.insist('admin', `POST /${mirror}/_revs_diff`, asked)).json,
        );
        return missing.length === 0 ? undefined : `${mirror} lacks ${missing} of ${database.name}`;
      });
      if (fields !== undefined) database.card.judge(await agreedLeaves(world, database, mirror));
    });
  },
};
