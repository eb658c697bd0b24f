/** Cleo and Eve wait for the batches of a database. Cleo loses her right meanwhile, and the world's `fetch` judges each line. */

import { listenAt } from '../room.ts';
import type { Step } from '../steps.ts';
import { step as deleteAccount } from './delete-account.ts';
import { invite } from './invite.ts';
import { removeCleo } from './remove-person.ts';

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const database = world.databases.find(({ isShared }) => isShared) ?? random.pick(world.databases);
    const edit = async () => {
      await world.ask('anna', random.pick(world.cluster.members), `PUT /${database.name}/secret-${random.hex(4)}`, {});
      await world.time.wait(500);
    };
    if (database.isShared) await invite(world, random, database);
    const stops = await Promise.all(
      (['cleo', 'eve'] as const).map((person) => listenAt(world, random.pick(world.cluster.urls), database, person)),
    );
    await edit();
    if (database.isShared) {
      await (random.chance(0.8) ? removeCleo(world, random, database) : deleteAccount.run(world, random));
      // A node may tell one change by the name alone, as the first one of its feed.
      await edit();
      await edit();
    }
    for (const stop of stops) stop();
  },
};
