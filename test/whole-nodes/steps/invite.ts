/** Anna invites Cleo to a shared database. Cleo joins, unless Anna withdraws the invitation. Anna may give it a title meanwhile. */

import type { SeededRandom } from '../../../simulation/random.ts';
import { clientOf, orError, outcomeOf } from '../edits.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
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

/** The titles that a database may have. A request with an unknown outcome, or a repeated one, may count late. */
const askedTitles = new WeakMap<Database, Set<string>>();

async function giveTitle(world: World, random: SeededRandom, database: Database): Promise<void> {
  const asked = askedTitles.get(database) ?? new Set();
  const title = `여행 ${random.hex(4)}`;
  askedTitles.set(database, asked.add(title));
  const failure = await orError(clientOf(world, random, 'anna').tercet.database(database.name).setTitle(title));
  world.say(`anna gives the title ${title}: ${failure ?? 'done'}`);
  if (outcomeOf(failure) === 'refused') asked.delete(title);
  if (failure !== undefined) return;
  // Changes of rights and faults come in between.
  await world.time.wait(random.between(0, 3_000));
  const { json } = await world.ask('ben', random.pick(world.cluster.members), 'GET /_shared');
  const listed = json?.current && json.databases.find(({ name }: { name: string }) => name === database.name);
  if (listed && !asked.has(listed.title))
    throw new BrokenPromise(
      'acknowledged writes stay',
      `${database.name} has the title ${listed.title} after ${title}.`,
    );
}

export const step: Step = {
  weight: 3,
  async run(world, random) {
    const database = world.pickDatabase(random, ({ isShared }) => isShared);
    if (database === undefined) return;
    const ofTitle = random.fork('title');
    await Promise.all([
      invite(world, random, database, random.fork('withdrawal').chance(0.15)),
      ofTitle.chance(0.5) && giveTitle(world, ofTitle, database),
    ]);
  },
};
