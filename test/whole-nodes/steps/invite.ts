/** Anna invites Cleo to a shared database. Cleo joins, unless Anna withdraws the invitation. */

import type { SeededRandom } from '../../../simulation/random.ts';
import { clientOf, orError } from '../edits.ts';
import type { Step } from '../steps.ts';
import type { Database, World } from '../world.ts';

export async function invite(
  world: World,
  random: SeededRandom,
  { name, rights }: Database,
  withdraws = false,
): Promise<void> {
  const ofAnna = clientOf(world, random, 'anna').tercet.database(name);
  const invited = await orError(ofAnna.invite({ right: 'write' }));
  if (invited instanceof Error) return world.say(`anna cannot invite: ${invited.message}`);
  if (withdraws)
    return world.say(`anna withdraws the invitation: ${(await orError(ofAnna.withdraw(invited.id))) ?? 'done'}`);
  const ended = rights.grant('cleo');
  const joined = await orError(clientOf(world, random, 'cleo').tercet.join(invited.code));
  world.say(`cleo joins: ${joined}`);
  // A join that has failed may still happen.
  if (!(joined instanceof Error)) ended();
}

export const step: Step = {
  weight: 3,
  async run(world, random) {
    const database = world.pickDatabase(random, ({ isShared }) => isShared);
    if (database !== undefined) await invite(world, random, database, random.fork('withdrawal').chance(0.15));
  },
};
