/** Each replica frees attachments at its own time, and no replica ever lacks one that a document has. */

import { expect, it } from 'vitest';
import type { Database } from '../../src/storage/database/database.ts';
import { runPromoteLeaderCommand } from '../../src/tools/cli/promote.ts';
import { documentEdit } from '../support/memory-database.ts';
import { expectToHoldOn } from './expect-to-hold.ts';
import type { Host } from './machines/host.ts';
import { Operator } from './operator.ts';
import { findRemains } from './remains.ts';
import { credentialsOf, type World } from './world.ts';

const hourMs = 3_600_000;
const strategies = ['single-leader', 'multi-leader', 'leaderless'] as const;

async function putPhoto(world: World, database: string, content: string, _rev?: string): Promise<string> {
  const _attachments = { photo: { content_type: 'image/png', data: btoa(content) } };
  return (await world.insist('admin', `PUT /${database}/cat`, { _rev, _attachments })).json.rev;
}

/** The hosts that have a content among their attachments. */
async function hostsWith(world: World, content: string): Promise<readonly string[]> {
  return (await findRemains(world, [content])).filter(({ place }) => place === 'DA').map(({ host }) => host);
}

async function pass({ time }: World, ms: number): Promise<void> {
  time.jump(ms);
  await time.wait(5_000);
}

it.each([[[undefined, undefined, undefined]], [['east', 'east', 'east', 'west']]])(
  'a replaced attachment leaves all nodes within two hours, in each strategy, across restarts and switches: %j',
  (regions) =>
    expectToHoldOn(regions, async (world) => {
      const { cluster, time } = world;
      for (const strategy of strategies) {
        await world.insist('admin', `PUT /${strategy}?strategy=${strategy}`);
        const first = await putPhoto(world, strategy, 'old photo');
        await time.wait(2_000);
        await putPhoto(world, strategy, `new photo in ${strategy}`, first);
      }
      await time.wait(2_000);
      expect(await hostsWith(world, 'old photo')).toHaveLength(regions.length);
      await world.insist('admin', 'PUT /leaderless/_replication', { strategy: 'single-leader' });
      await Operator.of(world).untilCalm();
      expect((await world.insist('admin', 'GET /leaderless/_replication')).json.strategy).toBe('single-leader');
      for (let halfHours = 0; halfHours < 4; halfHours += 1) {
        await pass(world, hourMs / 2 - 15_000);
        await cluster.members[0]!.kill();
        await cluster.start(cluster.members[0]!);
      }
      expect(await hostsWith(world, 'old photo')).toEqual([]);
      for (const strategy of strategies) {
        for (const host of cluster.members)
          expect((await world.ask('admin', host, `GET /${strategy}/cat/photo`)).json).toBe(`new photo in ${strategy}`);
      }
    }),
);

it.each([
  ['the leader logs it again', false],
  ['they fetch it if the leader does not, as those of earlier releases', true],
])('a write may name a content that all replicas but a late leader have swept: %s', (_, isLeaderOld) =>
  expectToHoldOn([undefined, undefined, undefined], async (world) => {
    const { cluster, time } = world;
    const { leader } = (await world.insist('admin', 'GET /_cluster/nodes')).json;
    const late = cluster.members.find(({ name }) => name !== leader) as Host;
    await world.insist('admin', 'PUT /photos?strategy=single-leader');
    const first = await putPhoto(world, 'photos', 'old photo');
    await time.wait(1_000);
    await late.stop();
    const second = await putPhoto(world, 'photos', 'new photo', first);
    await time.wait(1_000);
    await pass(world, 2 * hourMs);
    await cluster.start(late);
    await Operator.of(world).untilWell();
    expect(await hostsWith(world, 'old photo')).toEqual([late.name]);
    for (const line of [`GET /photos/cat/photo?rev=${first}`, `GET /photos/cat?rev=${first}&attachments=true`])
      expect((await world.ask('admin', cluster.members.find(({ name }) => name === leader)!, line)).status).toBe(404);
    expect((await Operator.of(world).run(runPromoteLeaderCommand, late, late.name)).code).toBe(0);
    const { databases } = cluster.members.find(({ name }) => name === leader)!.serving!.node;
    const replica = databases.get('photos') as unknown as Database;
    if (isLeaderOld) late.serving!.node.databases.get('photos').blobs.mayBeSweptElsewhere = () => false;
    await world.insist('admin', 'POST /photos/_conflicts/cat', { keep: first, sides: [second] });
    await time.wait(5_000);
    await pass(world, 2 * hourMs);
    expect(await hostsWith(world, 'old photo')).toHaveLength(3);
    expect(replica.isRetired, 'the replica was fetched anew').toBe(isLeaderOld);
  }),
);

it('a follower that is cut off keeps a content whose document it has not got yet', () =>
  expectToHoldOn([undefined, undefined, undefined], async (world) => {
    const { cluster, network, time } = world;
    const { json } = await world.insist('admin', 'GET /_cluster/nodes');
    const leader = cluster.members.find(({ name }) => name === json.leader)!;
    const away = new URL(cluster.members.find((host) => host !== leader)!.url).hostname;
    await world.insist('admin', 'PUT /photos?strategy=single-leader');
    const database = leader.serving!.node.databases.get('photos');
    const blob = await database.storeBlob(ReadableStream.from([Buffer.from('slow photo')]), 100);
    await time.wait(1_000);
    const heal = network.cut((from, to) => from === away || to === away);
    const attachments = [{ kind: 'stored', name: 'photo', contentType: 'a/b', blob }] as const;
    await database.edit([{ ...documentEdit('cat', {}), attachments }]);
    await pass(world, 2 * hourMs);
    await time.wait(20_000);
    heal();
    await Operator.of(world).untilWell();
    expect(await hostsWith(world, 'slow photo')).toHaveLength(3);
  }));

it('the first content of a request waits for a last one that takes hours', () =>
  expectToHoldOn([undefined], async (world) => {
    await world.insist('admin', 'PUT /photos?strategy=single-leader');
    const follows = (text: string) => ({ follows: true, content_type: 'a/b', length: text.length });
    const document = JSON.stringify({ _attachments: { photo: follows('quick photo'), film: follows('slow film') } });
    const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
    const { name, password } = credentialsOf('admin');
    const writer = writable.getWriter();
    const { node } = world.cluster.members[0]!.serving!;
    const answer = node.fetch('/photos/cat', {
      method: 'PUT',
      headers: {
        authorization: `Basic ${btoa(`${name}:${password}`)}`,
        'content-type': 'multipart/related; boundary=b',
      },
      body: readable,
      duplex: 'half',
    } as RequestInit);
    const parts = `--b\r\ncontent-type: application/json\r\n\r\n${document}\r\n--b\r\n\r\nquick photo\r\n--b\r\n\r\nslow `;
    void writer.write(Buffer.from(parts));
    await world.time.wait(1_000);
    expect(await hostsWith(world, 'quick photo')).toHaveLength(1);
    // A jump of the clock would end the request as a silent one.
    void (node.databases.get('photos') as unknown as Database).compactor.sweep(Number.POSITIVE_INFINITY);
    await world.time.wait(1_000);
    void writer.write(Buffer.from('film\r\n--b--')).then(() => writer.close());
    await world.time.wait(1_000);
    expect(await (await answer).json()).toMatchObject({ ok: true });
  }));

it('a single node forgets the old tombstones of a leaderless database', () =>
  expectToHoldOn([undefined], async (world) => {
    await world.insist('admin', 'PUT /carts?strategy=leaderless');
    const { rev } = (await world.insist('admin', 'PUT /carts/a', {})).json;
    await world.insist('admin', `DELETE /carts/a?rev=${rev}`);
    const tombstones = async () => (await world.insist('admin', 'GET /carts')).json.doc_del_count;
    await pass(world, 24 * hourMs);
    expect(await tombstones()).toBe(1);
    await pass(world, 400 * 24 * hourMs);
    expect(await tombstones()).toBe(0);
  }));
