/** A node misses more revisions of a document than `_revs_limit`. Its old leaf must end, and its own edit must stay. */

import { describe, expect, it } from 'vitest';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { expectToHoldOn } from './expect-to-hold.ts';
import { findRemains } from './remains.ts';
import { credentialsOf, type World } from './world.ts';

const threeNodes = Array(3).fill(undefined);
const replications = [
  { strategy: 'multi-leader' },
  { strategy: 'multi-leader', resolver: 'merge' },
  { strategy: 'multi-leader', fields: { n: 'counter' } },
  { strategy: 'leaderless' },
  { strategy: 'leaderless', resolver: 'merge' },
  { strategy: 'leaderless', fields: { n: 'counter' } },
];

/** Cuts off the last node with its region, and raises a counter at the first one. */
async function outgrow(world: World, replication: object, patches = 12) {
  const { cluster, network, time } = world;
  const [writer, away] = [cluster.members[0]!, cluster.members.at(-1)!];
  const ask = (line: string, body?: unknown, host = writer) => world.ask('admin', host, line, body);
  await world.insist('admin', 'PUT /busy', { replication });
  await world.insist('admin', 'PUT /busy/_revs_limit', 8);
  const first: string = (await world.insist('admin', 'PUT /busy/counter', { n: 0 })).json.rev;
  await time.wait(5_000);
  const absent = cluster.members.filter((host) => host === away || (away.region && host.region === away.region));
  const isAway = (name: string) => absent.some(({ url }) => new URL(url).hostname === name);
  const heal = network.cut((from, to) => isAway(from) !== isAway(to));
  await time.wait(15_000);
  let rev = first;
  for (let n = 0; n < patches; n++) ({ rev } = (await ask('PATCH /busy/counter', { increment: { n: 1 } })).json);
  expect(rev).toMatch(`${patches + 1}-`);
  return {
    ask,
    away,
    first,
    heal,
    rev,
    remove: async () => expect((await ask(`DELETE /busy/counter?rev=${rev}`)).status).toBe(200),
    /** A list shows each replica by itself, and repairs nothing. */
    async expectEverywhere(documents: readonly object[]) {
      await time.wait(60_000);
      for (const host of cluster.members) {
        const { rows } = (await ask('GET /busy/_all_docs?include_docs=true&conflicts=true', undefined, host)).json;
        expect(rows.map(({ doc }: { doc: object }) => doc)).toEqual(documents);
      }
    },
  };
}

const counter = (n: number) => ({ _id: 'counter', _rev: expect.any(String), n });

describe.each(replications)('%j', (replication) => {
  it('a document stays deleted, also after compactions during a long absence', () =>
    expectToHoldOn(threeNodes, async (world) => {
      const { ask, expectEverywhere, heal, remove } = await outgrow(world, replication);
      await remove();
      world.time.jump(86_400_000);
      await world.time.wait(15_000);
      expect((await ask('POST /busy/_compact', {})).status).toBe(202);
      await world.time.wait(15_000);
      heal();
      await expectEverywhere([]);
    }));

  // After eight patches, the oldest revision of the history still names the old leaf as its parent.
  it.each([8, 40])('a document has no conflict after %i patches', (patches) =>
    expectToHoldOn(threeNodes, async (world) => {
      const { expectEverywhere, heal } = await outgrow(world, replication, patches);
      heal();
      await expectEverywhere([counter(patches)]);
    }),
  );

  it('an edit at the absent node outlives the deletion', () =>
    expectToHoldOn(threeNodes, async (world) => {
      const { ask, away, expectEverywhere, first, heal, remove } = await outgrow(world, replication);
      await remove();
      const quorum = replication.strategy === 'leaderless' ? '?w=1' : '';
      expect((await ask(`PUT /busy/counter${quorum}`, { _rev: first, n: -1 }, away)).status).toBe(201);
      heal();
      // Under `fields`, the document stays with the twelve counts from before its deletion.
      await expectEverywhere([counter('fields' in replication ? 11 : -1)]);
    }));
});

it.each([
  [{ strategy: 'multi-leader' }, 'consistency=session'],
  [{ strategy: 'leaderless', read_repair: 'off', anti_entropy: false }, 'r=2'],
  [{ strategy: 'leaderless', read_repair: 'blocking', anti_entropy: false }, 'r=2'],
])('under %j, the first read with %s at the returned node shows the deletion', (replication, level) =>
  expectToHoldOn(threeNodes, async (world) => {
    const { away, heal, rev } = await outgrow(world, replication);
    const { name, password } = credentialsOf('admin');
    const [fetch, authorization] = [world.fetchOf('admin'), `Basic ${btoa(`${name}:${password}`)}`];
    const url = `${world.cluster.members[0]!.url}/busy/counter?rev=${rev}`;
    const deleted = await fetch(url, { method: 'DELETE', headers: { authorization } });
    const headers = { authorization, 'tercet-after': deleted.headers.get('tercet-position')! };
    // The other nodes cannot pull the old leaf yet, and so cannot end it.
    const dialOnTime = ['n1.test', 'n2.test'].map((host) => world.network.delayDials(host, 2_000));
    await world.time.wait(5_000);
    heal();
    for (let read = 0; read < 300; read++) {
      const answer = await fetch(`${away.url}/busy/counter?${level}`, { headers });
      expect([404, 503], await answer.text()).toContain(answer.status);
    }
    expect((await fetch(`${away.url}/busy/counter?${level}`, { headers })).status).toBe(404);
    for (const undo of dialOnTime) undo();
  }),
);

describe.each([[threeNodes], [['east', 'east', 'east', 'west']], [['east', 'west', 'west']]])(
  'with the regions %j',
  (regions) => {
    it.each(['deleted', 'purged'])('a multi-leader document stays %s', (end) =>
      expectToHoldOn(regions, async (world) => {
        const { ask, expectEverywhere, heal, remove, rev } = await outgrow(world, replications[0]!);
        if (end === 'deleted') await remove();
        else expect((await ask('POST /busy/_purge', { counter: [rev] })).json.purged).toEqual({ counter: [rev] });
        await world.time.wait(120_000);
        heal();
        await expectEverywhere([]);
      }),
    );

    it('the old revision stays if it was written back after the purge', () =>
      expectToHoldOn(regions, async (world) => {
        const { ask, expectEverywhere, first, heal, rev } = await outgrow(world, replications[0]!);
        await ask('POST /busy/_purge', { counter: [rev] });
        expect((await ask('PUT /busy/counter?new_edits=false', { _rev: first, n: 0 })).status).toBe(201);
        heal();
        await expectEverywhere([counter(0)]);
      }));
  },
);

it('a leaderless purge removes the old leaf of an owner that has just returned', () =>
  expectToHoldOn(threeNodes, async (world) => {
    const { ask, expectEverywhere, heal, rev } = await outgrow(world, { strategy: 'leaderless' });
    heal();
    while ((await ask('POST /busy/_purge', { counter: [rev] })).status !== 201) await world.time.wait(5);
    await expectEverywhere([]);
  }));

it('a document that is written anew after a purge stays, although other nodes end its first revision meanwhile', () =>
  expectToHoldOn(threeNodes, async (world) => {
    const { ask, expectEverywhere, first, heal, rev } = await outgrow(world, { strategy: 'multi-leader' });
    await world.time.wait(5_000);
    const healWriter = world.network.cut((from, to) => (from === 'n1.test') !== (to === 'n1.test'));
    await ask('POST /busy/_purge', { counter: [rev] });
    expect((await ask('PUT /busy/counter', { n: 0 })).json.rev).toBe(first);
    heal();
    await world.time.wait(30_000);
    healWriter();
    await expectEverywhere([counter(0)]);
  }));

it.each(['multi-leader', 'leaderless'])('a purge of the winner also removes an ended leaf: %s', (strategy) =>
  expectToHoldOn(threeNodes, async (world) => {
    const { ask, away, expectEverywhere, first, heal, rev } = await outgrow(world, { strategy });
    heal();
    await expectEverywhere([counter(12)]);
    expect((await ask('POST /busy/_purge', { counter: [rev] })).json.purged).toEqual({ counter: [rev] });
    await expectEverywhere([]);
    expect((await ask(`GET /busy/counter?rev=${first}`, undefined, away)).status).toBe(404);
    await ask('PUT /busy/counter?new_edits=false', { _rev: first, n: 0 });
    await expectEverywhere([counter(0)]);
  }),
);

it('a compaction deletes the records of stemmed revisions once the node is back', () =>
  expectToHoldOn(threeNodes, async (world) => {
    const { ask, expectEverywhere, heal } = await outgrow(world, { strategy: 'multi-leader' });
    const places = async () => (await findRemains(world, ['counter'])).map(({ place }) => place);
    expect(await places()).toContain('DS');
    heal();
    await expectEverywhere([counter(12)]);
    world.time.jump(3_600_000);
    await world.time.wait(15_000);
    await ask('POST /busy/_compact', {});
    await world.time.wait(15_000);
    expect(await places()).not.toContain('DS');
  }));

const rules = [undefined, { n: 'counter' }];

it.each(replicationStrategyNames.flatMap((strategy) => rules.map((fields) => ({ strategy, fields }))))(
  'a document stays deleted when a stopped node returns: %j',
  (replication) =>
    expectToHoldOn(threeNodes, async (world) => {
      const { cluster, time } = world;
      const [writer, away] = [cluster.members[0]!, cluster.members[2]!];
      await world.insist('admin', 'PUT /busy', { replication });
      await world.insist('admin', 'PUT /busy/_revs_limit', 8);
      let { rev } = (await world.insist('admin', 'PUT /busy/counter', { n: 0 })).json;
      await time.wait(5_000);
      await away.stop();
      await time.wait(5_000);
      for (let n = 0; n < 12; n++)
        ({ rev } = (await world.ask('admin', writer, 'PATCH /busy/counter', { increment: { n: 1 } })).json);
      expect(rev).toMatch(/^13-/);
      expect((await world.ask('admin', writer, `DELETE /busy/counter?rev=${rev}`)).status).toBe(200);
      await cluster.start(away);
      await time.wait(30_000);
      const answers = await Promise.all(cluster.members.map((host) => world.ask('admin', host, 'GET /busy/counter')));
      expect(answers.map(({ json }) => json.reason)).toEqual(['deleted', 'deleted', 'deleted']);
    }),
);
