/**
 * Two devices run a later version of the app, which adds a field. Each votes for two items and deletes one of them. One has not heard of
 * the rules yet, and seeds its items. It has a page and a worker, and may be full at its first sync.
 * The other finds its items by a selector on the added field, and undoes its deletion.
 * The old app votes too, and writes that field. All votes must count, and the written value must stay.
 */

import type { SeededRandom } from '../../../simulation/random.ts';
import { type DeviceDatabase, type DeviceStorage, memoryStorage, openDevice } from '../../../src/sdk/device/device.ts';
import { browserContexts, browserStorages } from '../../device/browser-storages.ts';
import { drawReplication, withFields } from '../layout.ts';
import { type Revision, tombstoneHorizonMs } from '../model/documents.ts';
import { Operator } from '../operator.ts';
import { deviceVisitsTo, withOwnDatabase } from '../own-database.ts';
import type { Step } from '../steps.ts';
import { credentialsOf, type World } from '../world.ts';

const ids = ['ham', 'jam', 'rice', 'tea'];
const upgrade = <Item extends object>(item: Item) => ({ aisle: 'none', ...item });
const selector: object = { aisle: 'none' };
const seed = (list: DeviceDatabase<object>) => list.seed(ids.map((_id) => ({ _id, votes: 3 })));

async function voteAndDelete(list: DeviceDatabase<object>): Promise<void> {
  await seed(list);
  for (const id of ['jam', 'tea']) await list.patch(id, { increment: { votes: 10 } });
  await list.remove((await list.get('tea'))!);
}

async function voteAndUndo(list: DeviceDatabase<object>, pause: () => Promise<void>): Promise<void> {
  for (const id of ['ham', 'rice']) await list.patch(id, { increment: { votes: 10 } });
  const seen = (await list.get('rice'))!;
  await list.remove(seen);
  await pause();
  await list.save(seen, {});
}

async function trySyncing(world: World, random: SeededRandom, name: string, storage: DeviceStorage): Promise<void> {
  const options = { credentials: credentialsOf('admin'), fetch: world.fetchOf('admin'), storage };
  const device = openDevice(world.cluster.balancers(random), options);
  world.endings.close.push(() => device.close());
  device.database<object>(name, { upgrade });
  await world.time.wait(random.pick([5, 200, 5_000]));
  await device.close();
}

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const operator = Operator.of(world);
    const [name, older, partial] = [`app-${random.hex(4)}`, memoryStorage(), memoryStorage()];
    const [browser, ofBrowser] = [browserStorages(), random.fork('browser')];
    const newer = () => browser[ofBrowser.pick(browserContexts)];
    // An `async` write that a new leader has missed comes back at an unknown time.
    const { ack: _ack, ...drawn } = withFields(drawReplication(random));
    const visitOld = deviceVisitsTo(world, random, name);
    const visitNew = deviceVisitsTo(world, random, name, { upgrade });
    const visitPart = deviceVisitsTo(world, random, name, { selector, upgrade });
    const expectInPart = (wanted: readonly string[]) =>
      visitPart(partial, (list) =>
        world.eventually('synced clients agree', async () => {
          const shown: string[] = [];
          for await (const { _id } of list.all()) shown.push(_id);
          return String(shown) === String(wanted)
            ? undefined
            : `a part of ${name} has [${shown}], but should have [${wanted}]`;
        }),
      );
    const pause = () => world.time.wait(random.pick([1, 50, 2_000]));

    await withOwnDatabase(world, name, async () => {
      await world.insist('admin', `PUT /${name}`, { replication: { ...drawn, fields: { votes: 'counter' } } }, 412);
      await operator.untilCalm();
      await visitOld(older, seed);
      await expectInPart(ids);
      const beganAtMs = world.time.monotonic();
      await visitNew(newer(), voteAndDelete, false);
      if (ofBrowser.chance(0.5)) await browser.whileFull(() => trySyncing(world, ofBrowser, name, newer()));
      await visitPart(partial, (list) => voteAndUndo(list, pause), random.chance(0.5));
      const change = { increment: { votes: 1 }, set: { aisle: 'dairy' } };
      await visitOld(older, (list) => Promise.all(ids.map((id) => list.patch(id, change))), false);
      const syncs = [() => visitNew(newer()), () => visitOld(older), () => visitPart(partial)];
      for (const sync of random.sample(syncs, syncs.length)) await sync();
      // Leaderless replicas forget old deletions, and their counts with them.
      if (world.time.monotonic() - beganAtMs > tombstoneHorizonMs) return;
      await world.eventually('fields merge by their rules', async () => {
        const { json } = await world.insist('admin', `GET /${name}/_all_docs?include_docs=true&conflicts=true`);
        const items = json.rows.map(({ doc }: { doc: Revision }) =>
          [doc.votes, doc.aisle, doc._conflicts ?? []].flat(),
        );
        const shown = `${name} has ${JSON.stringify(items)}`;
        world.say(shown);
        return String(items) === String(ids.map(() => [14, 'dairy']))
          ? undefined
          : `${shown}, but all four should have 14 and dairy`;
      });
      await expectInPart([]);
    });
  },
};
