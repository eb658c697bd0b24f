/** A lasting replication keeps a mirror of a database, which has a strategy of its own. */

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
    await world.insist('admin', `PUT /${mirror}?strategy=${drawReplication(random).strategy}`, undefined, 412);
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
    });
  },
};
