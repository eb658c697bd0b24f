/** Anna removes Cleo from a shared database. */

import { clientOf, orError } from '../edits.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 2,
  async run(world, random) {
    const database = world.pickDatabase(random, ({ isShared }) => isShared);
    if (database === undefined) return;
    const { name, rights } = database;
    const note = rights.revoke('cleo');
    const result = await orError(clientOf(world, random, 'anna').tercet.database(name).setRight('cleo', 'none'));
    world.say(`anna removes cleo from ${name}: ${result ?? 'done'}`);
    if (result instanceof Error) return;
    note('ending');
    await Operator.of(world).untilCalm();
    note('none');
  },
};
