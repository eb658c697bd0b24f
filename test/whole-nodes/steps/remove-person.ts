/** Anna removes Cleo from a shared database. */

import type { SeededRandom } from '../../../simulation/random.ts';
import { clientOf, orError } from '../edits.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';
import type { Database, World } from '../world.ts';

export async function removeCleo(world: World, random: SeededRandom, { name, rights }: Database): Promise<void> {
  const note = rights.revoke('cleo');
  const result = await orError(clientOf(world, random, 'anna').tercet.database(name).setRight('cleo', 'none'));
  world.say(`anna removes cleo from ${name}: ${result ?? 'done'}`);
  if (result instanceof Error) return;
  note('ending');
  await Operator.of(world).untilCalm();
  note('none');
}

export const step: Step = {
  weight: 2,
  async run(world, random) {
    const database = world.pickDatabase(random, ({ isShared }) => isShared);
    if (database !== undefined) await removeCleo(world, random, database);
  },
};
