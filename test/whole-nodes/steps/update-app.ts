/**
 * A new device runs a later version of the app, which adds a field. Before it has heard of the rules, it seeds two items, votes for both
 * and deletes one. The old app votes too, and writes that field. All votes must count, and the written value must stay.
 */

import { type DeviceDatabase, memoryStorage } from '../../../src/sdk/device/device.ts';
import { drawReplication, withFields } from '../layout.ts';
import { type Revision, tombstoneHorizonMs } from '../model/documents.ts';
import { Operator } from '../operator.ts';
import { deviceVisitsTo, withOwnDatabase } from '../own-database.ts';
import type { Step } from '../steps.ts';

const ids = ['jam', 'tea'];
const seed = (list: DeviceDatabase<object>) => list.seed(ids.map((_id) => ({ _id, votes: 3 })));

async function voteAndDelete(list: DeviceDatabase<object>): Promise<void> {
  await seed(list);
  for (const id of ids) await list.patch(id, { increment: { votes: 10 } });
  await list.remove((await list.get('tea'))!);
}

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const operator = Operator.of(world);
    const [name, older, newer] = [`app-${random.hex(4)}`, memoryStorage(), memoryStorage()];
    // An `async` write that a new leader has missed comes back at an unknown time.
    const { ack: _ack, ...drawn } = withFields(drawReplication(random));
    const visitOld = deviceVisitsTo(world, random, name);
    const visitNew = deviceVisitsTo(world, random, name, { upgrade: (item) => ({ aisle: 'none', ...item }) });

    await withOwnDatabase(world, name, async () => {
      await world.insist('admin', `PUT /${name}`, { replication: { ...drawn, fields: { votes: 'counter' } } }, 412);
      await operator.untilCalm();
      await visitOld(older, seed);
      const beganAtMs = world.time.monotonic();
      await visitNew(newer, voteAndDelete, false);
      const change = { increment: { votes: 1 }, set: { aisle: 'dairy' } };
      await visitOld(older, (list) => Promise.all(ids.map((id) => list.patch(id, change))), false);
      const syncs = [() => visitNew(newer), () => visitOld(older)];
      for (const sync of random.chance(0.5) ? syncs : syncs.reverse()) await sync();
      // Leaderless replicas forget old deletions, and their counts with them.
      if (world.time.monotonic() - beganAtMs > tombstoneHorizonMs) return;
      await world.eventually('fields merge by their rules', async () => {
        const { json } = await world.insist('admin', `GET /${name}/_all_docs?include_docs=true&conflicts=true`);
        const items = json.rows.map(({ doc }: { doc: Revision }) =>
          [doc.votes, doc.aisle, doc._conflicts ?? []].flat(),
        );
        const shown = `${name} has ${JSON.stringify(items)}`;
        world.say(shown);
        return String(items) === '14,dairy,14,dairy' ? undefined : `${shown}, but both should have 14 and dairy`;
      });
    });
  },
};
