/** What a point contains: the lines of a full backup (law 7), at a cost that follows the changes (law 8), whichever nodes fail. */

import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { Databases } from '../../src/storage/database/databases.ts';
import { runAttachmentsCommand } from '../../src/tools/cli/attachments.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { runStatusCommand } from '../../src/tools/cli/status.ts';
import { isLong } from '../runner/cases.ts';
import type { MemoryChain } from '../support/memory-chain.ts';
import { pointsDirectoryOf } from './backups.ts';
import { expectChainToEqualBackup, openChain } from './captured-chain.ts';
import { expectToHold, expectToHoldOn } from './expect-to-hold.ts';
import type { Host } from './machines/host.ts';
import { Operator } from './operator.ts';
import { parsePlan } from './plan.ts';
import type { World } from './world.ts';

const kinds = [...replicationStrategyNames.map((strategy) => ({ strategy })), { strategy: 'leaderless', n: 1 }];
const onThreeNodes = (story: (world: World) => Promise<void>) =>
  expectToHoldOn([undefined, undefined, undefined], story);
const create = (world: World, name: string, replication: object) =>
  world.insist('admin', `PUT /${name}`, { replication }, 412);
const cutOff = (world: World, { url }: Host) =>
  world.network.cut((from, to) => [from, to].includes(new URL(url).hostname));
const idsIn = async (chain: MemoryChain, name: string) =>
  (await chain.linesOf(name)).flatMap((line) => JSON.parse(line).doc?._id ?? []);

/** Any request may be refused, such as an edit of a deleted database. */
async function changeSomething(world: World, random: SeededRandom): Promise<void> {
  const host = random.pick(world.cluster.members.filter(({ serving }) => serving));
  const ask = (line: string, body?: unknown) => world.ask('admin', host, line, body);
  const at = random.between(0, kinds.length - 1);
  const [db, n] = [`/h${at}`, random.between(0, 99)];
  // These ids sort differently as bytes and as JavaScript's texts, and stand on both sides of the design documents.
  const id = random.pick(['A', 'a', 'b"\\', '\uff5e', '😀', '_design/d']);
  const path = `${db}/${encodeURIComponent(id)}`;
  const local = `${db}/_local/${random.pick(['x', 'y'])}`;
  const write = async (target: string, fields: object) =>
    ask(`PUT ${target}`, { _rev: (await ask(`GET ${target}`)).json._rev, ...fields });
  const edit = () => write(path, { n });
  await random.pick<() => Promise<unknown>>([
    ...[edit, edit, edit, edit],
    () => write(path, { _deleted: true }),
    () => write(path, { _attachments: { file: { content_type: 'text/plain', data: btoa(`${n}`) } } }),
    () => ask(`POST ${db}/_bulk_docs`, { new_edits: false, docs: [{ _id: id, _rev: `1-${random.hex(16)}`, n }] }),
    () => Promise.all(world.cluster.members.map((each) => world.ask('admin', each, `PUT ${db}/same-${n}`, { n }))),
    async () => ask(`POST ${db}/_purge`, { [id]: [(await ask(`GET ${path}`)).json._rev] }),
    () => write(local, { n }),
    () => write(local, { n }),
    () => write(local, { session_id: 's', last_seq: n }),
    async () => ask(`DELETE ${local}?rev=${(await ask(`GET ${local}`)).json._rev}`),
    () => ask(`PUT ${db}/_security`, { members: { names: [`user-${n}`] } }),
    () => ask(`PUT ${db}/_revs_limit`, 1 + (n % 3)),
    () => ask(`POST ${db}/_compact`, {}),
    random.pick([
      () => ask(`PUT ${db}/_replication`, { resolver: random.pick(['merge', 'keep']) }),
      () => ask(`PUT ${db}/_replication`, { strategy: random.pick(replicationStrategyNames) }),
      () => ask(`DELETE ${db}`),
    ]),
    () => ask(`PUT ${db}`, { replication: kinds[at] }),
  ])();
}

it.each(isLong ? Array.from({ length: 40 }, (_, seed) => seed) : [2, 6])(
  'the pieces of a random history equal a full backup: seed %i',
  (seed) => {
    const prelude = async (world: World) => {
      const random = new SeededRandom(seed).fork('history');
      const { cluster } = world;
      for (const [at, kind] of kinds.entries()) await create(world, `h${at}`, kind);
      const chain = openChain(world, cluster.members[0]!.url);
      let hasLostSession = false;
      for (let round = 0; round < 10; round += 1) {
        for (let points = random.between(1, 3); points > 0; points -= 1) {
          const changes = Array.from({ length: 8 }, (_, at) =>
            changeSomething(world, random.fork(`${round} ${points} ${at}`)),
          );
          const isStored = random.chance(0.8);
          hasLostSession ||= !isStored;
          await Promise.all([chain.take({ isStored, isFull: random.chance(0.03) }), ...changes]);
        }
        if (random.chance(0.2)) {
          hasLostSession = true;
          chain.restart(random.pick(cluster.urls));
        }
        if (random.chance(0.3)) {
          hasLostSession = true;
          const host = random.pick(cluster.members);
          await host[random.pick(['stop', 'kill'] as const)]();
          if (cluster.members.length > 1 && chain.url !== host.url) await chain.take();
          await cluster.start(host);
          await Operator.of(world).untilWell();
        }
        await expectChainToEqualBackup(world, chain, { hasLostSession });
      }
    };
    return expectToHold({ seed, steps: [] }, { prelude });
  },
);

it('a session notices that a compaction has shortened a history', () =>
  expectToHoldOn([undefined], async (world) => {
    await create(world, 'short', { strategy: 'multi-leader' });
    const docs = [{ _id: 'old', _revisions: { start: 3, ids: [...'cba'].map((letter) => letter.repeat(32)) } }];
    await world.insist('admin', 'POST /short/_bulk_docs', { docs, new_edits: false });
    const chain = openChain(world, world.cluster.urls[0]!);
    await chain.take();
    await world.insist('admin', 'PUT /short/_revs_limit', 1);
    await world.insist('admin', 'POST /short/_compact', {});
    await world.time.wait(1_000);
    await expectChainToEqualBackup(world, chain);
    expect((await chain.linesOf('short')).join()).not.toContain('a'.repeat(32));
  }));

it('points that meet cuts, restarts, a switch and a lost disk end as a full backup', () =>
  expectToHold(
    parsePlan(
      '6 keep-writing:1+0 capture:2+50 cut:3+200 capture:4+500 switch:5+100 restart:6+900 lose-disk:7+2000 capture:8+100',
    ),
  ));

it('an idle point visits no database and sends no position, and a change costs its document, also behind a balancer', () =>
  onThreeNodes(async (world) => {
    const names = Array.from({ length: 40 }, (_, at) => `person-${10 + at}`);
    await Promise.all(names.map((name, at) => create(world, name, kinds[at % kinds.length]!)));
    const putInAll = (some: readonly string[], path: string) =>
      Promise.all(some.map((name) => world.insist('admin', `PUT /${name}/${path}`, {})));
    await putInAll(names, 'first');
    await putInAll(names, '_local/first');
    let [requests, bytes] = [0, 0];
    const chain = openChain(world, 'http://balancer.test', async (url, init) => {
      const next = world.cluster.urls[requests++ % 3]!;
      const answer = await world.fetchOf('admin')(String(url).replace('http://balancer.test', next), init);
      const text = await answer.text();
      bytes += String(init?.body).length + text.length;
      return new Response(text, answer);
    });
    await chain.take();
    await world.time.wait(150_000);
    for (const _ of [1, 2]) await chain.take();

    const lookups = (['get', 'has', 'replication', 'names'] as const).map((method) =>
      vi.spyOn(Databases.prototype, method),
    );
    [requests, bytes] = [0, 0];
    const idle = await chain.take();
    const visited = lookups.flatMap(({ mock }) => mock.calls.map(([name = 'all']) => name));
    for (const spy of lookups) spy.mockRestore();
    expect([idle.pieces, idle.behind, idle.lacks]).toEqual([[], [], []]);
    expect(visited.filter((name) => name === 'all' || names.slice(kinds.length).includes(name))).toEqual([]);
    expect([requests, bytes < 2_500]).toEqual([3, true]);

    const changed = names.slice(8, 20);
    await putInAll(changed, 'second');
    const linesOf = ({ pieces }: typeof idle) =>
      Object.fromEntries(
        pieces.map(({ database, extent, stored }) => [
          database,
          [extent, stored.filter((line) => /^{"(doc|local)"/.test(line)).length],
        ]),
      );
    expect(linesOf(await chain.take())).toEqual(Object.fromEntries(changed.map((name) => [name, ['changes', 1]])));
    chain.restart();
    expect(linesOf(await chain.take())).toEqual({});
  }));

it('a database whose only owner is away keeps its state, is named in each point, and is not skipped afterwards', () =>
  onThreeNodes(async (world) => {
    await create(world, 'single', kinds.at(-1)!);
    await world.insist('admin', 'PUT /single/before', {});
    const { owners } = (await world.insist('admin', 'GET /single/_replication')).json;
    const owner = world.cluster.members.find(({ name }) => JSON.stringify(owners).includes(name))!;
    const chain = openChain(world, world.cluster.members.find((host) => host !== owner)!.url);
    await chain.take();
    await world.insist('admin', 'PUT /single/unseen', {});
    await owner.stop();
    for (const _ of [1, 2]) {
      const { deleted, lacks, unread } = await chain.take();
      expect([deleted, unread, await idsIn(chain, 'single')]).toEqual([[], ['single'], ['before']]);
      expect(lacks[0]!.lacks).toMatch(/^the changes of single since its last piece: No node can read it/);
    }
    await world.cluster.start(owner);
    await Operator.of(world).untilWell();
    expect([(await chain.take()).lacks, await idsIn(chain, 'single')]).toEqual([[], ['before', 'unseen']]);
  }));

it('a node that is cut off is passed over, and as the last one it neither deletes a database nor sets one back', () =>
  onThreeNodes(async (world) => {
    const [lagging, ...others] = world.cluster.members as [Host, Host, Host];
    await create(world, 'old', kinds[0]!);
    await create(world, 'notes', { strategy: 'multi-leader' });
    const chain = openChain(world, lagging.url);
    await chain.take();
    const heal = cutOff(world, lagging);
    await world.time.wait(10_000);
    for (const line of ['PUT /new?strategy=single-leader', 'PUT /new/a', 'PUT /old/a', 'PUT /notes/a'])
      expect((await world.ask('admin', others[0], line, {})).status).toBeLessThan(300);
    const passed = await chain.take();
    expect([passed.node === lagging.name, passed.behind]).toEqual([
      false,
      expect.arrayContaining([`what ${lagging.name} alone has of multi-leader databases`]),
    ]);

    for (const host of others) await host.stop();
    const last = await chain.take();
    expect([last.node, last.deleted, last.unread]).toEqual([
      lagging.name,
      [],
      expect.arrayContaining(['new', 'notes', 'old']),
    ]);
    expect(last.behind[0]).toContain('no leader confirms');
    for (const name of ['new', 'notes', 'old']) expect(await idsIn(chain, name)).toEqual(['a']);
    heal();
    await Promise.all(others.map((host) => world.cluster.start(host)));
    await Operator.of(world).untilWell();
    await expectChainToEqualBackup(world, chain);
  }));

it('a point says that a region is cut off', () =>
  expectToHoldOn(['east', 'east', 'east', 'west'], async (world) => {
    const [east, west] = [world.cluster.members[0]!, world.cluster.members[3]!];
    await create(world, 'notes', { strategy: 'multi-leader' });
    await Operator.of(world).untilCalm();
    const chain = openChain(world, east.url);
    const heal = cutOff(world, west);
    await world.time.wait(10_000);
    expect((await world.ask('admin', west, 'PUT /notes/far', {})).status).toBe(201);
    expect((await chain.take()).behind.join()).toMatch(new RegExp(`west|${west.name}`));
    heal();
    await Operator.of(world).untilCalm();
    expect([(await chain.take()).behind, await idsIn(chain, 'notes')]).toEqual([[], ['far']]);
  }));

it('a restore to a time writes nothing into a database that exists, and nothing from a damaged point', () =>
  expectToHoldOn([undefined], async (world) => {
    const [operator, host, target] = [Operator.of(world), world.cluster.members[0]!, pointsDirectoryOf(world)];
    const restore = (...words: string[]) =>
      operator.run(runRestoreCommand, host, target, '--at', 'now', '--database', 'notes', ...words);
    await create(world, 'notes', kinds[0]!);
    for (const id of ['a', 'b']) {
      await world.insist('admin', `PUT /notes/${id}`, {});
      expect((await operator.run(runBackupCommand, host, `${target}/`)).code).toBe(0);
      await world.time.wait(2_000);
    }
    await expect(restore()).rejects.toThrow(/exists.*--overwrite.*--as.*--document/);
    const folder = join(target, 'points');
    for (const name of readdirSync(folder)) if (name.includes('2.data-')) writeFileSync(join(folder, name), 'noise');
    const said = await restore('--as', 'copy').then(({ said }) => said, String);
    expect(said).toMatch(/last whole point.* 2030-/i);
    expect((await world.ask('admin', host, 'GET /copy')).status).toBe(404);
  }));

it('a point has the writes that only another node had when it began', () =>
  onThreeNodes(async (world) => {
    const [main, other] = world.cluster.members as [Host, Host];
    await create(world, 'notes', { strategy: 'multi-leader' });
    await create(world, 'carts', { strategy: 'leaderless', w: 1, r: 1 });
    const chain = openChain(world, main.url);
    await Operator.of(world).untilCalm();
    for (const _ of [1, 2, 3]) await chain.take();
    main.extraSyncMs = 800;
    for (const name of ['notes', 'carts']) await world.ask('admin', other, `PUT /${name}/late`, {});
    expect([(await chain.take()).behind, await idsIn(chain, 'notes'), await idsIn(chain, 'carts')]).toEqual([
      [],
      ['late'],
      ['late'],
    ]);
    main.extraSyncMs = 0;
  }));

it('points and status name a replica that another node has set aside, until it is deleted', () =>
  onThreeNodes(async (world) => {
    const operator = Operator.of(world);
    const [main, other] = world.cluster.members as [Host, Host];
    await create(world, 'notes', { strategy: 'multi-leader' });
    const chain = openChain(world, main.url);
    await operator.untilCalm();
    await chain.take();
    await operator.fault(async () => {
      const heal = world.network.cut((...ends) => ends.includes(`${other.name}.test`) && !ends.includes('admin'));
      await world.insist('admin', 'DELETE /notes', undefined, 404);
      await world.ask('admin', other, 'PUT /notes/late', {});
      heal();
    });
    await operator.untilCalm();
    for (const _ of [1, 2]) expect((await chain.take()).behind).toEqual([expect.stringContaining('notes-local-')]);
    expect((await operator.run(runStatusCommand, main)).printed).toContain('One lost disk would destroy notes-local-');
    await operator.deleteNodeLocalCopies();
    expect((await chain.take()).behind).toEqual([]);
  }));

it('a point has the record of an attachment in the bucket, and its bytes after a move back', () =>
  expectToHoldOn(
    [undefined, undefined, undefined],
    async (world) => {
      const [host] = world.cluster.members as [Host];
      const _attachments = { photo: { content_type: 'image/png', data: btoa('.'.repeat(270_000)) } };
      for (const strategy of replicationStrategyNames) {
        await create(world, strategy, { strategy });
        await world.insist('admin', `PUT /${strategy}/cat`, { _attachments });
      }
      const chain = openChain(world, host.url);
      await Operator.of(world).untilCalm();
      for (const _ of [1, 2, 3]) await chain.take();
      for (const name of replicationStrategyNames) {
        const text = (await chain.linesOf(name)).join('\n');
        expect([text.includes('"bucket":{'), text.includes('{"data":')]).toEqual([true, false]);
      }
      expect((await Operator.of(world).run(runAttachmentsCommand, host, 'move', '--back')).code).toBe(0);
      await expectChainToEqualBackup(world, chain);
      // A run has to end with a cluster that is well.
      await Operator.of(world).run(runAttachmentsCommand, host, 'move');
    },
    { hasBucket: true },
  ));

it('a forgotten tombstone leaves a point by one line, and by a whole piece after a restart of the command', () =>
  onThreeNodes(async (world) => {
    await create(world, 'carts', { strategy: 'leaderless' });
    const { rev } = (await world.insist('admin', 'PUT /carts/a', {})).json;
    await world.insist('admin', `DELETE /carts/a?rev=${rev}`);
    const chains = [1, 2].map(() => openChain(world, world.cluster.urls[0]!));
    for (const chain of chains) await chain.take();
    chains[1]!.restart();
    await world.eventually('the cluster recovers', async () => {
      world.time.jump(30 * 86_400_000);
      await world.time.wait(10_000);
      await world.insist('admin', 'POST /carts/_anti_entropy', {});
      return (await world.insist('admin', 'GET /carts')).json.doc_del_count === 0 ? undefined : 'The tombstone stays.';
    });
    const pieces = [];
    for (const chain of chains) pieces.push(...(await chain.take()).pieces);
    expect(pieces.map(({ extent, stored }) => [extent, ...stored.slice(1)])).toEqual([
      ['changes', '{"removed":"a"}'],
      ['whole'],
    ]);
  }));

it('every node knows the last point after a restart, and warns when it is overdue, until its target is forgotten', () =>
  onThreeNodes(async (world) => {
    const { cluster, time } = world;
    const [first, second] = cluster.members as [Host, Host];
    const chain = openChain(world, first.url);
    const status = async () => (await Operator.of(world).run(runStatusCommand, second)).printed;
    const metrics = async () => (await world.ask('admin', second, 'GET /metrics')).json;
    const { madeAt } = await chain.take();
    expect(
      await chain.capturer.report({ target: 's3://b/p', madeAt, intervalMs: 1_000, isComplete: true }),
    ).toBeUndefined();
    expect((await chain.take()).pieces).toEqual([]);
    expect((await world.ask('admin', second, 'GET /_backup')).json).not.toContain('tercet-backups');
    for (const host of cluster.members) await host.stop();
    await Promise.all(cluster.members.map((host) => cluster.start(host)));
    await Operator.of(world).untilWell();
    expect(await status()).toMatch(/\nThe last point in s3:\/\/b\/p was made \d+ seconds? ago\.\n$/);
    expect(await metrics()).toContain('tercet_backup_point_overdue{target="s3://b/p"} 0');
    time.jump(310_000);
    await time.wait(10_000);
    expect(await status()).toMatch(/^The backup in s3:\/\/b\/p has had no point since .*made 5 minutes ago/s);
    expect(await metrics()).toContain('tercet_backup_point_overdue{target="s3://b/p"} 1');
    expect((await Operator.of(world).run(runBackupCommand, second, 's3://b/p/', '--forget')).code).toBe(0);
    expect(await status()).not.toContain('s3://');
  }));
