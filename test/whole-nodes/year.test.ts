/** A year with a constant live set and nobody on duty: costs level off, and erased data is gone after a day. */

import { getHeapCodeStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { isLong } from '../runner/cases.ts';
import { expectToHoldOn } from './expect-to-hold.ts';
import { Operator } from './operator.ts';
import { findRemains, passErasureTime, requireErased } from './remains.ts';
import { createShared } from './setup.ts';
import type { World } from './world.ts';

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;
const strategies = ['single-leader', 'multi-leader', 'leaderless'] as const;
const oldRevisionsBytesMax = 100_000;
const revisionsLimit = 10;
const ids = ['a', 'b', 'c', 'd', 'e', 'f'];
const [photoBytes, textBytes] = [50_000, 2_000];
const liveBytes = strategies.length * (photoBytes + ids.length * textBytes);
/** An erasure compacts its databases, so the months that are judged last have none. */
const erasureMonths = [1, 5, 11];
const clusters = [[undefined, undefined, undefined], ...(isLong ? [['east', 'east', 'east', 'west']] : [])];

setFlagsFromString('--expose-gc');
const collectGarbage: () => void = runInNewContext('gc');

async function pass(world: World, ms: number): Promise<void> {
  world.time.jump(ms);
  await world.time.wait(3_000);
}

async function replaceDocuments(world: World, database: string, textOf: () => string): Promise<void> {
  const { rows } = (await world.insist('admin', `POST /${database}/_all_docs`, { keys: ids })).json;
  const docs = ids.map((_id, at) => ({ _id, _rev: rows[at].value?.rev, text: textOf() }));
  const { json } = await world.insist('admin', `POST /${database}/_bulk_docs`, { docs });
  expect(json.filter(({ error }: { error?: string }) => error)).toEqual([]);
}

/** Replaces each document five times, and a photo once. */
async function replaceAll(world: World, random: SeededRandom, database: string): Promise<void> {
  const { _rev } = (await world.insist('admin', `GET /${database}/photo`, undefined, 404)).json;
  const _attachments = { cat: { content_type: 'image/png', data: btoa(random.hex(photoBytes / 2)) } };
  await world.insist('admin', `PUT /${database}/photo`, { _rev, _attachments });
  for (let count = 0; count < 5; count += 1) await replaceDocuments(world, database, () => random.hex(textBytes / 2));
}

/** The store traffic of replacing empty texts by empty texts. Large bodies would hide a history that grows. */
async function measureWriteBytes(world: World, database: string): Promise<number> {
  const traffic = () => world.cluster.members.reduce((sum, host) => sum + host.storeTrafficBytes, 0);
  const costs: number[] = [];
  for (let count = 0; count < 3; count += 1) {
    const before = traffic();
    await replaceDocuments(world, database, () => '');
    await world.time.wait(300);
    costs.push(traffic() - before);
  }
  // The first write replaces large texts, and a compaction may fall into another one.
  return Math.min(...costs);
}

/** The last node misses most of the erasure. @returns texts that only this person had */
async function addAndErasePerson(world: World, random: SeededRandom): Promise<readonly string[]> {
  const { cluster, time } = world;
  const name = `person-${random.hex(4)}`;
  const markers: string[] = [];
  const marker = () => markers[markers.push(random.hex(12)) - 1]!;
  const account = `/_users/org.couchdb.user:${name}`;
  const user = { name, password: 'a long password', type: 'user', roles: [], address: marker() };
  const { rev } = (await world.insist('admin', `PUT ${account}`, user)).json;
  const firsts: (readonly [database: string, revision: string])[] = [];
  for (const strategy of strategies) {
    await world.insist('admin', `PUT /${name}-${strategy}?strategy=${strategy}`);
    for (const database of [`${name}-${strategy}`, strategy]) {
      const _attachments = { letter: { content_type: 'image/png', data: btoa(marker()) } };
      const { json } = await world.insist('admin', `PUT /${database}/${name}`, { secret: marker(), _attachments });
      firsts.push([database, json.rev]);
    }
  }
  // The budget may compact a replaced body at once, so the search has to find each text while it is current.
  const countFound = async (texts: readonly string[]) =>
    new Set((await findRemains(world, texts)).map(({ marker }) => marker)).size;
  expect(await countFound(markers)).toBe(markers.length);
  const purges: typeof firsts = [];
  for (const [database, _rev] of firsts) {
    const { json } = await world.insist('admin', `PUT /${database}/${name}`, { _rev, secret: marker() });
    if (!database.startsWith(name)) purges.push([database, json.rev]);
  }
  await time.wait(2_000);
  for (const host of cluster.members)
    for (const strategy of strategies) await world.ask('admin', host, `GET /${strategy}/_design/all/_view/secrets`);
  expect(await countFound(markers.slice(-firsts.length))).toBe(firsts.length);

  const purge = ([database, revision]: (typeof purges)[number]) =>
    world.insist('admin', `POST /${database}/_purge`, { [name]: [revision] });
  // A leaderless purge needs all owners.
  await purge(purges.pop()!);
  const away = cluster.members.at(-1)!;
  await away.kill();
  for (const each of purges) await purge(each);
  await world.insist('admin', `DELETE ${account}?rev=${rev}`);
  for (const strategy of strategies) await world.insist('admin', `DELETE /${name}-${strategy}`, undefined, 404);
  await pass(world, dayMs);
  await cluster.start(away);
  await Operator.of(world).untilWell();
  return markers;
}

async function measureDiskBytes({ cluster }: World): Promise<number> {
  const stores = await Promise.all(cluster.members.map((host) => host.records()));
  return Math.max(
    ...stores.map((records) => records.reduce((sum, { key, value }) => sum + key.length + value.length, 0)),
  );
}

/** The heap and the buffers, but for compiled code and for the stores in memory, which stand for disks. */
async function measureMemoryBytes({ cluster }: World): Promise<number> {
  const records = (await Promise.all(cluster.members.map((host) => host.records()))).flat();
  const stored = new Set(records.flatMap(({ key, value }) => [key.buffer, value.buffer]));
  // Buffers are freed in the background, and the next collection waits for that.
  collectGarbage();
  collectGarbage();
  const { arrayBuffers, heapUsed } = process.memoryUsage();
  const code = getHeapCodeStatistics();
  const codeBytes = code.code_and_metadata_size + code.bytecode_and_metadata_size;
  return [...stored].reduce((rest, { byteLength }) => rest - byteLength, heapUsed + arrayBuffers - codeBytes);
}

it.each(clusters.map((regions) => [regions]))(
  'disk, memory and the work of a write level off, and each erased person is gone after a day: %j',
  (regions) =>
    expectToHoldOn(regions, async (world) => {
      const { cluster } = world;
      const [operator, random] = [Operator.of(world), new SeededRandom(1)];
      cluster.options = { oldRevisionsBytesMax };
      for (const host of cluster.members) {
        await host.stop();
        await cluster.start(host);
        await operator.untilWell();
      }
      for (const strategy of strategies) {
        await world.insist('admin', `PUT /${strategy}?strategy=${strategy}`);
        await world.insist('admin', `PUT /${strategy}/_revs_limit`, revisionsLimit);
        const views = { secrets: { map: 'function (doc) { emit(doc.secret, doc.secret); }' } };
        await world.insist('admin', `PUT /${strategy}/_design/all`, { views });
      }

      const months: { diskBytes: number; writeBytes: number; memoryBytes: number }[] = [];
      for (let month = 0; month < 12; month += 1) {
        let writeBytes = 0;
        for (const strategy of strategies) writeBytes += await measureWriteBytes(world, strategy);
        for (const strategy of strategies) await replaceAll(world, random, strategy);
        if (erasureMonths.includes(month)) {
          const markers = await addAndErasePerson(world, random);
          await passErasureTime(world);
          await requireErased(world, markers);
        }
        for (const ms of [2 * hourMs, dayMs, 29 * dayMs]) await pass(world, ms);
        await operator.untilWell();
        // The story is the only part of the test itself that grows.
        world.story.length = 0;
        months.push({
          diskBytes: await measureDiskBytes(world),
          writeBytes,
          memoryBytes: await measureMemoryBytes(world),
        });
      }

      const [early, late] = [months.slice(2, 7), months.slice(7, 11)];
      const growth = (cost: keyof (typeof months)[number]) =>
        Math.max(...late.map((month) => month[cost])) - Math.max(...early.map((month) => month[cost]));
      // Each month replaces 330 kB on every node. The limit of revisions alone would level the disk off too, but far above the budget.
      expect(Math.max(...late.map(({ diskBytes }) => diskBytes))).toBeLessThan(liveBytes + oldRevisionsBytesMax);
      expect(growth('diskBytes')).toBeLessThan(oldRevisionsBytesMax / 2);
      expect(growth('writeBytes')).toBeLessThan(early[0]!.writeBytes / 10);
      expect(growth('memoryBytes')).toBeLessThan(1_000_000);
    }),
);

it('a list that never holds more than 100 items never fills its quota', () =>
  expectToHoldOn([undefined, undefined, undefined], async (world) => {
    const lists: string[] = [];
    for (const [at, strategy] of strategies.entries()) {
      const replication = { strategy, resolver: strategy === 'single-leader' ? 'keep' : 'merge' };
      const layout = { replication, hasValidation: false, isShared: true, quotaBytes: 200_000 };
      lists.push(await createShared(world, `list${at}`, layout));
    }
    for (let day = 0; day < 400; day += 40) {
      for (const list of lists) {
        const write = async (body: object) => {
          const { json } = await world.insist('ben', `POST /${list}/_bulk_docs`, body);
          expect(json.filter(({ error }: { error?: string }) => error)).toEqual([]);
          return json as { readonly id: string; readonly rev: string }[];
        };
        const items = await write({ docs: Array.from({ length: 100 }, (_, at) => ({ _id: `${day}-${at}`, at })) });
        await write({ docs: items.slice(50).map(({ id, rev }) => ({ _id: id, _rev: rev, _deleted: true })) });
        // As PouchDB sends them. No replica ever forgets these tombstones.
        const docs = items.slice(0, 50).map(({ id, rev }) => {
          const _revisions = { start: 2, ids: ['d'.repeat(32), rev.slice(2)] };
          return { _id: id, _rev: `2-${_revisions.ids[0]}`, _deleted: true, _revisions };
        });
        await write({ docs, new_edits: false });
      }
      await pass(world, 40 * dayMs);
    }
  }));
