/** The operator makes another node the leader, while an admin changes server admins, roles or settings. */

import type { SeededRandom } from '../../../simulation/random.ts';
import { runPromoteLeaderCommand } from '../../../src/tools/cli/promote.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';
import { textOf, type World } from '../world.ts';

export const step: Step = {
  weight: 2,
  async run(world, random) {
    const { members } = world.cluster;
    const promote = () =>
      Operator.of(world).run(runPromoteLeaderCommand, random.pick(members), random.pick(members).name);
    await Promise.all([world.contact.disturb('fault', promote), administer(world, random.fork('admin'))]);
  },
};

/** No other step depends on these changes. Each value is new, so each success needs an audit line. */
async function administer(world: World, random: SeededRandom): Promise<void> {
  const ask = async (line: string, body?: unknown) => {
    const answer = await world.ask('admin', random.pick(world.cluster.members), line, body);
    world.say(`${line}: ${textOf(answer)}`);
    return answer.json;
  };
  const [name, number] = [`clerk${random.hex(4)}`, random.between(10_000, 1_000_000_000)];
  const [config, database] = ['/_node/_local/_config', random.pick(world.databases).name];
  const setRole = (role: string, _rev?: string) =>
    ask(`PUT /_users/org.couchdb.user:${name}`, {
      _rev,
      name,
      type: 'user',
      roles: [role],
      password: 'a long password',
    });
  await world.time.wait(random.between(1, 40));
  await random.pick([
    () => ask(`PUT ${config}/admins/${name}`, 'a long password').then(() => ask(`DELETE ${config}/admins/${name}`)),
    () => setRole('staff').then(({ rev }) => setRole('boss', rev)),
    () => ask(`PUT ${config}/cors/max_age`, String(number)),
    () => ask(`PUT /${database}/_purged_infos_limit`, number),
  ])();
}
