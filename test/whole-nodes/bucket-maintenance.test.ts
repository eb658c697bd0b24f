/** `tercet attachments` against whole nodes: no move and no sweep takes an attachment that somebody may still need. */

import { mkdirSync } from 'node:fs';
import { expect, it } from 'vitest';
import type { Database } from '../../src/storage/database/database.ts';
import { contentNameOfObject } from '../../src/storage/objects/content-objects.ts';
import { databaseKeyKindOf, databaseKeyKinds, databaseNumberOfKey } from '../../src/storage/store/keys.ts';
import { runAttachmentsCommand } from '../../src/tools/cli/attachments.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { runStatusCommand } from '../../src/tools/cli/status.ts';
import { pointsDirectoryOf } from './backups.ts';
import { expectToHold, expectToHoldOn } from './expect-to-hold.ts';
import type { Host } from './machines/host.ts';
import { Operator } from './operator.ts';
import { parsePlan } from './plan.ts';
import type { World } from './world.ts';

const hourMs = 3_600_000;
const threeNodes = [undefined, undefined, undefined];
const strategies = ['single-leader', 'multi-leader', 'leaderless'];
const withBucket = { hasBucket: true };
const photoOf = (path: string) => path.padEnd(270_000, '.');

function tercet(world: World, line: string, host = world.cluster.members[0]!) {
  return Operator.of(world).run(runAttachmentsCommand, host, ...line.split(' '));
}

async function putPhoto(world: World, path: string, host = world.cluster.members[0]!): Promise<string> {
  const _attachments = { photo: { content_type: 'image/png', data: btoa(photoOf(path)) } };
  const { json } = await world.ask('admin', host, `PUT /${path}`, { _attachments });
  expect(json).toMatchObject({ ok: true });
  await world.time.wait(1_000);
  return json.rev;
}

async function expectPhotos(world: World, paths: readonly string[]): Promise<void> {
  for (const host of world.cluster.members)
    for (const path of paths)
      expect((await world.ask('admin', host, `GET /${path}/photo`)).json === photoOf(path), path).toBe(true);
}

async function objectsOf({ bucket }: World): Promise<string[]> {
  const names: string[] = [];
  for await (const { name } of bucket.store.list('contents/')) if (contentNameOfObject(name)) names.push(name);
  return names;
}

async function countChunks(host: Host): Promise<number> {
  const isChunk = ({ key }: { key: Uint8Array }) =>
    databaseNumberOfKey(key) !== undefined && databaseKeyKindOf(key) === databaseKeyKinds.chunk;
  return (await host.records()).filter(isChunk).length;
}

async function allowLostObjects(world: World): Promise<void> {
  const { onLog } = world.surroundings;
  const expectingLoss: typeof onLog = (host, level, message, fields) =>
    onLog(host, message.includes('bucket has lost') ? 'warn' : level, message, fields);
  Object.assign(world.surroundings, { onLog: expectingLoss });
  for (const host of world.cluster.members) await host.stop().then(() => world.cluster.start(host));
  await Operator.of(world).untilWell();
}

async function pass(world: World, hours: number): Promise<void> {
  world.time.jump(hours * hourMs);
  await world.time.wait(8_000);
}

it.each([[threeNodes], [['east', 'east', 'east', 'west']]])(
  'attachments of each strategy move back and there, end as one set of objects, and free their old place: %j',
  (regions) =>
    expectToHoldOn(
      regions,
      async (world) => {
        const paths = strategies.map((strategy) => `${strategy}/cat`);
        for (const strategy of strategies) await world.insist('admin', `PUT /${strategy}?strategy=${strategy}`);
        for (const path of paths) await putPhoto(world, path);
        const back = await tercet(world, 'move --back');
        expect(back).toMatchObject({ code: 0, printed: expect.stringContaining('Moved 3 files (1 MB) back') });
        for (const object of await objectsOf(world)) await world.bucket.store.delete(object);
        await putPhoto(world, 'leaderless/dog');
        paths.push('leaderless/dog');
        await expectPhotos(world, paths);
        expect(await objectsOf(world)).toEqual([]);
        const rev = await putPhoto(world, 'single-leader/deleted');
        await world.insist('admin', `DELETE /single-leader/deleted?rev=${rev}`);
        const there = await tercet(world, 'move', world.cluster.members[1]);
        expect(there).toMatchObject({ code: 0, printed: expect.stringContaining('Moved 4 files') });
        expect(await objectsOf(world)).toHaveLength(4);
        await pass(world, 1);
        await pass(world, 1);
        for (const host of world.cluster.members) expect(await countChunks(host), host.name).toBe(0);
        await expectPhotos(world, paths);
        expect((await tercet(world, 'check')).printed).toContain('Found 4 files');
      },
      withBucket,
    ),
);

it('a sweep deletes only after two sweeps, and nothing while a member is silent', () =>
  expectToHoldOn(
    threeNodes,
    async (world) => {
      const { cluster, network } = world;
      const away = cluster.members[2]!;
      await world.insist('admin', 'PUT /photos?strategy=multi-leader');
      await world.insist('admin', 'PUT /account?strategy=single-leader');
      await putPhoto(world, 'account/cat');
      await world.insist('admin', 'DELETE /account');
      expect((await tercet(world, 'sweep --keep 2d')).printed, 'the log names it').not.toContain('Unnamed');
      await pass(world, 24);
      expect((await tercet(world, 'sweep --keep 2d')).printed).toContain('Unnamed: 1 file');
      await pass(world, 24);
      expect((await tercet(world, 'sweep --keep 2d')).printed).toContain('Deleted 0 files');
      const heal = network.cut((...ends) => ends.includes(new URL(away.url).hostname));
      await putPhoto(world, 'photos/dog', away);
      await pass(world, 25);
      for (const line of ['sweep --keep 2d', 'check', 'move --back'])
        expect(await tercet(world, line)).toMatchObject({
          code: 1,
          said: expect.stringContaining('n3: It does not answer'),
        });
      heal();
      await world.time.wait(15_000);
      expect((await tercet(world, 'sweep --keep 2d --dry-run')).printed).toContain('would delete 1 file');
      expect(await objectsOf(world)).toHaveLength(2);
      expect((await tercet(world, 'sweep --keep 2d')).printed).toContain('Deleted 1 file');
      expect(await objectsOf(world)).toHaveLength(1);
      await expectPhotos(world, ['photos/dog']);
      expect((await tercet(world, 'move')).code).toBe(0);
    },
    withBucket,
  ));

it('a point keeps the attachment of a deleted database through sweeps, also if the cluster has not heard of it', () =>
  expectToHoldOn(
    [undefined],
    async (world) => {
      const [operator, host, target] = [Operator.of(world), world.cluster.members[0]!, pointsDirectoryOf(world)];
      await world.insist('admin', 'PUT /account');
      await putPhoto(world, 'account/cat');
      mkdirSync(target);
      expect((await operator.run(runBackupCommand, host, target)).code).toBe(0);
      await putPhoto(world, 'account/dog');
      await world.insist('admin', 'DELETE /account');
      expect(await tercet(world, 'sweep --keep 1d')).toMatchObject({
        code: 1,
        said: expect.stringContaining(`add --backups ${target}`),
      });
      await world.insist('admin', `DELETE /_backup/targets?target=${encodeURIComponent(target)}`);
      for (const _ of [1, 2, 3]) {
        expect((await tercet(world, `sweep --keep 1d --backups ${target}`)).code).toBe(0);
        await pass(world, 25);
      }
      expect(await objectsOf(world)).toHaveLength(1);
      expect((await operator.run(runRestoreCommand, host, target, '--database', 'account')).code).toBe(0);
      await expectPhotos(world, ['account/cat']);
    },
    withBucket,
  ));

it('without its bucket a node answers 503 for a file there, and keeps new ones until a move takes them', () =>
  expectToHoldOn(
    threeNodes,
    async (world) => {
      await world.insist('admin', 'PUT /photos?strategy=multi-leader');
      await putPhoto(world, 'photos/cat');
      world.bucket.faults.add({ kind: 'down' });
      const reader = world.cluster.members[1]!;
      expect((await world.ask('admin', reader, 'GET /photos/cat/photo')).status).toBe(503);
      expect((await world.ask('admin', reader, 'GET /photos/cat')).status).toBe(200);
      await putPhoto(world, 'photos/dog');
      await expectPhotos(world, ['photos/dog']);
      world.bucket.faults.clear();
      await Operator.of(world).untilWell();
      expect((await tercet(world, 'move')).printed).toContain('Moved 1 file');
      await expectPhotos(world, ['photos/cat', 'photos/dog']);
    },
    withBucket,
  ));

it('a sweep sees a record that goes from a member that it has not read to one that it has', () =>
  expectToHoldOn(
    threeNodes,
    async (world) => {
      await world.insist('admin', 'PUT /photos?strategy=multi-leader');
      const [first, last] = [0, 2].map(
        (at) => world.cluster.members[at]!.serving!.node.databases.get('photos') as unknown as Database,
      );
      const { blob } = await last!.storeBlob(ReadableStream.from([Buffer.from(photoOf('cat'))]), 1e6);
      const [record, { fetch }] = [last!.blobs.chunksOf(blob), globalThis];
      globalThis.fetch = async (url, init) => {
        if (/"member":"n2".*"records"/.test(String(init?.body))) {
          await first!.blobs.installRecord({ ...record, blob }, record.chunkSet);
          await last!.blobs.deleteUnlessNamed([blob], new Set());
        }
        return fetch(url, init);
      };
      const { printed } = await tercet(world, 'sweep --keep 1d').finally(() => Object.assign(globalThis, { fetch }));
      expect(last!.blobs.bucketPartOf(blob)).toBeUndefined();
      expect(printed).toContain('Named by members or backups: 1 file');
    },
    withBucket,
  ));

it('a lost object is named by its document, and holds up a move back only while a leaf names it', () =>
  expectToHoldOn(
    threeNodes,
    async (world) => {
      await allowLostObjects(world);
      await world.insist('admin', 'PUT /photos?strategy=single-leader');
      const rev = await putPhoto(world, 'photos/cat');
      await world.bucket.store.delete((await objectsOf(world))[0]!);
      await putPhoto(world, 'photos/dog');
      for (const line of ['check', 'move --back']) {
        const { code, printed, said } = await tercet(world, line);
        expect([code, printed]).toEqual([
          1,
          expect.stringMatching(/1 file.*\nphotos, document "cat", attachment "photo": .* is missing/),
        ]);
        expect(said).not.toContain('Run the command again');
        const status = await Operator.of(world).run(runStatusCommand, world.cluster.members[1]!);
        expect(status.printed).not.toContain('All is well');
      }
      await world.insist('admin', `DELETE /photos/cat?rev=${rev}`);
      expect((await tercet(world, 'move --back')).code).toBe(0);
      expect((await tercet(world, 'move')).code).toBe(0);
    },
    withBucket,
  ));

it('after a restore of lost objects at one member, a check or a move back repairs the others', () =>
  expectToHoldOn(
    threeNodes,
    async (world) => {
      const [operator, file] = [Operator.of(world), `${pointsDirectoryOf(world)}.backup`];
      const paths = strategies.map((strategy) => `${strategy}/cat`);
      await allowLostObjects(world);
      for (const strategy of strategies) await world.insist('admin', `PUT /${strategy}?strategy=${strategy}`);
      for (const path of paths) await putPhoto(world, path);
      expect((await operator.run(runBackupCommand, world.cluster.members[0]!, file)).code).toBe(0);
      // The first member has its intact content on the disk before the others are asked. The last one has it in the bucket.
      for (const [line, at, result] of [
        ['check', 1, 'Repaired'],
        ['move --back', 0, 'Moved 3 files'],
        ['move --back', 2, 'Moved 3 files'],
      ] as const) {
        for (const object of await objectsOf(world)) await world.bucket.store.delete(object);
        expect((await operator.run(runRestoreCommand, world.cluster.members[at]!, file)).code).toBe(0);
        expect(await tercet(world, line)).toMatchObject({ code: 0, printed: expect.stringContaining(result) });
        await expectPhotos(world, paths);
        expect((await tercet(world, 'move')).code).toBe(0);
        await operator.untilWell();
      }
    },
    withBucket,
  ));

it('without a bucket each command says so, and bad input is refused', () =>
  expectToHoldOn([undefined], async (world) => {
    for (const line of ['move', 'move --back', 'check', 'sweep --keep 30d', 'take-over']) {
      const { code, said } = await tercet(world, line);
      expect([code, said]).toEqual([1, expect.stringMatching(/n1 has no bucket: start it with --attachments.\n$/)]);
    }
    await expect(tercet(world, 'sweep --keep 23h')).rejects.toThrow('at least 1d');
    await expect(tercet(world, 'sweep')).rejects.toThrow('--keep 30d');
    const steps = [{ kind: 'delete', name: '../owner', notes: [0] }];
    const host = world.cluster.members[0]!;
    expect((await world.ask('admin', host, 'POST /_attachments/sweep', { steps })).status).toBe(400);
    expect((await world.ask('anna', host, 'GET /_attachments')).status).toBeOneOf([401, 403]);
  }));

it('moves and sweeps meet a restart, a cut, a switch and points', () =>
  expectToHold(
    parsePlan(
      '3 write:1+0 write:2+0 write:3+0 write:4+0 attach:1+500 attach:2+50 move-attachments:1+200 restart:1+100 switch:2+100 ' +
        'capture:1+0 keep-points:1+0 sweep-bucket:1+2000 cut:1+300 move-attachments:2+500 sweep-bucket:2+20000',
    ),
  ));

it('moves that begin together all succeed', () =>
  expectToHoldOn(
    threeNodes,
    async (world) => {
      const hosts = [...world.cluster.members, ...world.cluster.members];
      for (const { code, said } of await Promise.all(hosts.map((host) => tercet(world, 'move', host))))
        expect(code, said).toBe(0);
    },
    withBucket,
  ));

it('a move says to run it again when the bucket is down at its start', () =>
  expectToHoldOn(
    [undefined],
    async (world) => {
      world.bucket.faults.add({ kind: 'down' });
      expect((await tercet(world, 'move')).said).toContain('Run the command again');
      world.bucket.faults.clear();
    },
    withBucket,
  ));
