/** Purges that cross a partition, on the ways that random steps rarely take. */

import { expect, it } from 'vitest';
import { expectToHold } from './expect-to-hold.ts';
import type { Host } from './machines/host.ts';
import { Operator } from './operator.ts';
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
      await ok(host, 'POST /notes/_bulk_docs', { new_edits: false, docs: [old] });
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
