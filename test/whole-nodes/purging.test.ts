/** Purges that cross a partition, on the ways that random steps rarely take. */

import { expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { expectToHold } from './expect-to-hold.ts';
import type { Host } from './machines/host.ts';
import { promoteLearners } from './members.ts';
import { Operator } from './operator.ts';
import { passErasureTime, requireErased } from './remains.ts';
import type { World } from './world.ts';

const seeds = { 'three nodes': 6, 'two regions': 11 };

/** What follows the purges. The partition heals after it at the latest. */
const events = {
  'the partition heals': async () => {},
  async 'a switch begins'(world: World, heal: () => void) {
    heal();
    await world.insist('admin', 'PUT /notes/_replication', { strategy: 'leaderless' });
  },
  /** Two replicas are replaced, and move in with their purges and with the revisions that were written again. */
  async 'the nodes enter a region'({ cluster }: World, heal: () => void) {
    for (const host of cluster.members) await host.kill();
    heal();
    await Promise.all(cluster.members.map((host) => cluster.start(Object.assign(host, { region: 'east' }))));
  },
};

it.each([
  ['two regions', 'the partition heals'],
  ['two regions', 'a switch begins'],
  ['three nodes', 'the nodes enter a region'],
] as const)('purges on both sides of a partition reach all of %s when %s', async (layout, event) => {
  const prelude = async (world: World) => {
    const { cluster, network } = world;
    const [near, far] = [cluster.members[0]!, cluster.members.at(-1)!];
    const ok = async (host: Host, line: string, body?: object) => {
      const { json, status } = await world.ask('admin', host, line, body);
      expect(status, `${line} ${JSON.stringify(json)}`).toBeLessThan(300);
      return json;
    };
    await world.insist('admin', 'PUT /notes?strategy=multi-leader');
    for (const side of [far, near])
      for (const kind of ['purged', 'again']) await world.insist('admin', `PUT /notes/${kind}-${side.name}`, {});
    await Operator.of(world).untilCalm();

    const { hostname } = new URL(far.url);
    const heal = network.cut((from, to) => (from === hostname) !== (to === hostname));
    for (const host of [far, near]) {
      const [purged, again] = [`purged-${host.name}`, `again-${host.name}`];
      const old = await ok(host, `GET /notes/${again}`);
      // The other side has only the ancestor.
      const { rev } = await ok(host, `PUT /notes/${purged}`, await ok(host, `GET /notes/${purged}`));
      await ok(host, 'POST /notes/_purge', { [purged]: [rev], [again]: [old._rev] });
      await ok(host, `PUT /notes/${again}`, {});
    }
    await events[event](world, heal);
    heal();

    const wanted = [near, far].map(({ name }) => `again-${name}`).join();
    await Operator.of(world).untilCalm();
    await world.eventually('purged revisions are gone', async () => {
      for (const host of cluster.members) {
        const { rows = [] } = (await world.ask('admin', host, 'GET /notes/_all_docs')).json;
        const ids = rows.map(({ id }: { id: string }) => id).join();
        if (ids !== wanted) return `${host.name} has ${ids}`;
      }
      return undefined;
    });
  };
  await expectToHold({ seed: seeds[layout], steps: [] }, { prelude });
});

it('a node warns when it has missed purges that the others have forgotten', () => {
  const prelude = async (world: World) => {
    const { cluster, story, time } = world;
    const away = cluster.members.at(-1)!;
    const purge = async (id: string) => {
      const { _rev } = (await world.insist('admin', `GET /far/${id}`)).json;
      await world.insist('admin', 'POST /far/_purge', { [id]: [_rev] });
      await time.wait(3_000);
    };
    await world.insist('admin', 'PUT /far?strategy=multi-leader');
    await world.insist('admin', 'PUT /far/_purged_infos_limit', 1);
    for (const id of ['a', 'b']) await world.insist('admin', `PUT /far/${id}`, {});
    await Operator.of(world).untilCalm();
    await time.wait(10_000);
    await away.stop();
    await purge('a');
    time.jump(100 * 86_400_000);
    await time.wait(5_000);
    await purge('b');
    await cluster.start(away);
    await time.wait(5_000);
    const warnings = story.filter((line) => line.includes('may have missed purges'));
    expect(warnings).not.toEqual([]);
    for (const line of warnings) expect(line).toMatch(new RegExp(`${away.name} logs: .*"database":"far"`));
    const { _rev } = (await world.ask('admin', away, 'GET /far/a')).json;
    await world.ask('admin', away, 'POST /far/_purge', { a: [_rev] });
  };
  return expectToHold({ seed: seeds['three nodes'], steps: [] }, { prelude });
});

it('a restore knows a deletion that the database has forgotten before a switch', () => {
  const prelude = async (world: World) => {
    const { cluster, directory, time } = world;
    const [operator, host, file] = [Operator.of(world), cluster.members[0]!, `${directory}/forgotten.backup`];
    await world.insist('admin', 'PUT /old?strategy=leaderless&tombstone_horizon_ms=1000');
    const { rev } = (await world.insist('admin', 'PUT /old/a', {})).json;
    await operator.untilCalm();
    await operator.run(runBackupCommand, host, file, '--database', 'old');
    await world.insist('admin', `DELETE /old/a?rev=${rev}`);
    for (let round = 0; round < 3; round++) {
      time.jump(7_200_000);
      await time.wait(2_500);
      for (const each of cluster.members) await world.ask('admin', each, 'POST /old/_anti_entropy', {});
    }
    await world.insist('admin', 'PUT /old/_replication', { strategy: 'single-leader' });
    await operator.untilCalm();
    expect((await world.insist('admin', 'GET /old')).json.doc_del_count).toBe(0);
    await operator.run(runRestoreCommand, host, file);
    expect(world.story.join()).toContain('old: 1 deleted since');
    await operator.run(runRestoreCommand, host, file, '--revive');
    await world.insist('admin', 'GET /old/a');
  };
  return expectToHold({ seed: seeds['three nodes'], steps: [] }, { prelude });
});

it('a purge does not wait for a removed owner that no node can replace, and reaches that owner if it returns', () => {
  const prelude = async (world: World) => {
    const { cluster } = world;
    const [operator, removed] = [Operator.of(world), cluster.members.at(-1)!];
    await world.insist('admin', 'PUT /notes?strategy=leaderless');
    const { rev } = (await world.insist('admin', 'PUT /notes/a', { secret: 'only in a' })).json;
    await operator.untilCalm();
    await removed.stop();
    await world.insist('admin', `DELETE /_cluster/nodes/${cluster.members.pop()!.name}`);
    await operator.untilCalm();
    const purge = await world.ask('admin', cluster.members[0]!, 'POST /notes/_purge', { a: [rev] });
    expect(purge.json).toMatchObject({ purged: { a: [rev] } });

    await cluster.start(removed);
    await world.insist('admin', 'POST /_cluster/nodes', { name: removed.name, url: removed.url }, 409);
    cluster.members.push(removed);
    await promoteLearners(world, new SeededRandom(1));
    await operator.untilCalm();
    await passErasureTime(world);
    await requireErased(world, ['only in a']);
  };
  return expectToHold({ seed: seeds['three nodes'], steps: [] }, { prelude });
});
