/** A node is lost during the first pause of a switch. The switch succeeds among the remaining nodes, with every document. */

import { expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { expectToHold } from './expect-to-hold.ts';
import type { Host } from './machines/host.ts';
import { changeMembers, promoteLearners } from './members.ts';
import { Operator } from './operator.ts';
import type { World } from './world.ts';

const seeds = { 'four nodes': 40, 'two regions': 11 };
const ids = ['a', 'b', 'c'];

/** What follows after the node has died. */
const losses = {
  'is removed'(world: World, host: Host, random: SeededRandom) {
    const { members } = world.cluster;
    members.splice(members.indexOf(host), 1);
    return changeMembers(world, random, ['remove', host.name], (kinds) => !kinds.has(host.name));
  },
  'loses its disk'(world: World, host: Host) {
    host.replaceDisk();
    return world.cluster.start(host);
  },
};

it.each([
  ['leaderless', 'single-leader', 'four nodes', 'base', 'is removed'],
  ['multi-leader', 'leaderless', 'four nodes', 'base', 'loses its disk'],
  ['leaderless', 'multi-leader', 'four nodes', 'copies', 'is removed'],
  ['multi-leader', 'leaderless', 'two regions', 'keeps', 'loses its disk'],
] as const)(
  'switches from %s to %s on %s although a node with the role "%s" %s',
  async (from, to, cluster, role, loss) => {
    const seed = seeds[cluster];
    const prelude = async (world: World) => {
      const { members } = world.cluster;
      const random = new SeededRandom(seed);
      const shown = async () => (await world.insist('admin', 'GET /notes/_replication')).json;
      await world.insist('admin', `PUT /notes?strategy=${from}`);
      for (const id of ids) await world.insist('admin', `PUT /notes/${id}`, {});
      await Operator.of(world).untilCalm();

      await world.insist('admin', 'PUT /notes/_replication', { strategy: to });
      const { node } = (await shown()).switch.nodes.find((each: { role: string }) => each.role === role);
      const host = members.find(({ name }) => name === node)!;
      while (!world.story.some((line) => line.includes('"step":"close"'))) await world.time.wait(1);
      await host.kill();
      await losses[loss](world, host, random);

      await world.eventually('the cluster recovers', async () => {
        const { last_switch: last, switch: present } = await shown();
        return last?.outcome === 'succeeded' ? undefined : JSON.stringify(present ?? last);
      });
      await promoteLearners(world, random);
      await Operator.of(world).untilCalm();
      for (const member of members) {
        const { rows } = (await world.ask('admin', member, 'GET /notes/_all_docs')).json;
        expect(rows.map(({ id }: { id: string }) => id)).toEqual(ids);
      }
    };
    await expectToHold({ seed, steps: [] }, { prelude });
  },
);
