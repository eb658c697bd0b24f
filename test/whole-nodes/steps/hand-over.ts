/** The operator makes another node the leader, while an admin changes server admins, roles or settings. */

import type { SeededRandom } from '../../../simulation/random.ts';
import { runPromoteLeaderCommand } from '../../../src/tools/cli/promote.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';
import { isOk, textOf, type World } from '../world.ts';

const realmPath = '/_node/_local/_config/chttpd/WWW-Authenticate';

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
    () => {
      world.endings.check.push(() => expectOneRealm(world));
      return ask(`PUT ${realmPath}`, `Basic realm="${name}"`);
    },
    () => ask(`PUT /${database}/_purged_infos_limit`, number),
  ])();
}

/** A setting that a node shows is in force at all nodes. */
function expectOneRealm(world: World): Promise<unknown> {
  return world.eventually('the cluster recovers', async () => {
    const stored = await world.insist('admin', `GET ${realmPath}`, undefined, 404);
    if (!isOk(stored)) return undefined;
    for (const url of world.cluster.urls) {
      const sent = (await world.cluster.fetch(`${url}/_all_dbs`)).headers.get('www-authenticate');
      if (sent !== stored.json) return `${url} asks for ${sent}, but the setting is ${stored.json}`;
    }
    return undefined;
  });
}
