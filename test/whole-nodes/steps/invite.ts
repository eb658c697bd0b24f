/** Anna invites Cleo to a shared database, and Cleo joins. */

import { clientOf, orError } from '../edits.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 3,
  async run(world, random) {
    const database = world.pickDatabase(random, ({ isShared }) => isShared);
    if (database === undefined) return;
    const { name, rights } = database;
    const invited = await orError(clientOf(world, random, 'anna').tercet.database(name).invite({ right: 'write' }));
    if (invited instanceof Error) return world.say(`anna cannot invite: ${invited.message}`);
    const ended = rights.grant('cleo');
    const joined = await orError(clientOf(world, random, 'cleo').tercet.join(invited.code));
    world.say(`cleo joins: ${joined}`);
    // A join that has failed may still happen.
    if (!(joined instanceof Error)) ended();
  },
};
