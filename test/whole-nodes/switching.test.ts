/** Switches that meet a fault at a moment which random steps rarely hit. */

import { join } from 'node:path';
import { expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { databaseKeyKindOf, databaseKeyKinds, databaseNumberOfKey } from '../../src/storage/store/keys.ts';
import { runCheckCommand } from '../../src/tools/cli/check.ts';
import { runPromoteLeaderCommand } from '../../src/tools/cli/promote.ts';
import { runSwitchStrategyCommand } from '../../src/tools/cli/switch.ts';
import { expectToHold, expectToHoldOn } from './expect-to-hold.ts';
import type { Host } from './machines/host.ts';
import { changeMembers, promoteLearners } from './members.ts';
import { Operator } from './operator.ts';
import type { World } from './world.ts';

const seeds = { 'four nodes': 40, 'two regions': 11 };
const ids = ['a', 'b', 'c'];

/** What follows after a node has died during the first pause. */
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

it('names a cut line between the base and a node that copies, and goes on when it heals', async () => {
  const seed = seeds['four nodes'];
  const prelude = async (world: World) => {
    const { cluster, network, time } = world;
    await world.insist('admin', 'PUT /notes?strategy=multi-leader');
    await world.insist('admin', 'PUT /notes/a', {});
    await Operator.of(world).untilCalm();

    // The leader becomes the base. The next leader reaches both ends of the cut line, so no node is silent.
    const [base, copier, leader] = cluster.members as [Host, Host, Host];
    await Operator.of(world).insist(runPromoteLeaderCommand, new SeededRandom(seed), base.name);
    await world.ask('admin', base, 'PUT /notes/_replication', { strategy: 'single-leader' });
    const ends = [base, copier].map(({ url }) => new URL(url).hostname);
    const heal = network.cut((from, to) => ends.includes(from) && ends.includes(to));
    await Operator.of(world).run(runPromoteLeaderCommand, leader, leader.name);
    const shown = async () => (await world.ask('admin', leader, 'GET /notes/_replication')).json;

    await time.wait(15_000);
    // The leader rolls the switch back after five minutes of such words; see switch-leader.test.ts.
    expect((await shown()).switch.hindrances).toMatchObject([
      { text: expect.stringMatching(`^${base.name} cannot gather from ${copier.name}`) },
      { text: `${copier.name} cannot read the base's feed.` },
    ]);
    heal();
    await world.eventually('the cluster recovers', async () => {
      const { last_switch: last, switch: present } = await shown();
      return last?.outcome === 'succeeded' ? undefined : JSON.stringify(present ?? last);
    });
  };
  await expectToHold({ seed, steps: [] }, { prelude });
});

it.each([
  ['multi-leader', 'single-leader'],
  ['leaderless', 'multi-leader'],
])('refuses to switch from %s to %s until an odd copy that a check has found is repaired', (from, to) =>
  expectToHoldOn([undefined, undefined, undefined], async (world) => {
    const { members } = world.cluster;
    const odd = members[0]!;
    const operator = Operator.of(world);
    for (const name of ['notes', 'other']) await world.insist('admin', `PUT /${name}?strategy=${from}`);
    await world.insist('admin', 'PUT /notes/a', { price: 'euros 100' });
    await operator.untilCalm();
    const isHead = (key: Uint8Array) =>
      databaseNumberOfKey(key) !== undefined && databaseKeyKindOf(key) === databaseKeyKinds.head;
    const { key, value } = (await odd.records()).find(
      (each) => isHead(each.key) && Buffer.from(each.value).includes('euros 100'),
    )!;
    const changed = Buffer.from(value);
    changed.write('euros 900', changed.indexOf('euros 100'));
    await odd.tamper([{ kind: 'put', key, value: changed }]);
    expect((await operator.run(runCheckCommand, odd)).code).toBe(1);

    const switchTo = (...words: string[]) => operator.run(runSwitchStrategyCommand, members[1]!, ...words);
    const remedy = expect.stringMatching(/odd copies on n1\..*"tercet check --database notes --repair"/);
    expect(await switchTo('notes', to, '--dry-run')).toMatchObject({ code: 1, printed: remedy });
    expect(await world.ask('admin', members[2]!, 'PUT /notes/_replication', { strategy: to })).toMatchObject({
      status: 412,
      json: { reason: remedy },
    });
    expect((await switchTo('other', to, '--dry-run')).code).toBe(0);

    const repair = ['--database', 'notes', '--repair', '--odd-copies', join(world.directory, 'odd.jsonl')];
    expect((await operator.run(runCheckCommand, odd, ...repair)).code).toBe(0);
    expect((await switchTo('notes', to)).code).toBe(0);
    await operator.untilCalm();
    for (const member of members)
      expect((await world.ask('admin', member, 'GET /notes/a?consistency=eventual')).json.price).toBe('euros 100');
  }),
);
