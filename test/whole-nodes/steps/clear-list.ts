/**
 * Under `fields: { _deleted: 'latest' }`, an offline device and a client tick and delete the items of a list, in each order.
 * The later of the two must win, although the device's edits arrive last.
 */

import { type DeviceDatabase, memoryStorage } from '../../../src/sdk/device/device.ts';
import { drawReplication, withFields } from '../layout.ts';
import { clocksDifferMsMax, type Revision, tombstoneHorizonMs } from '../model/documents.ts';
import { Operator } from '../operator.ts';
import { deviceVisitsTo, withOwnDatabase } from '../own-database.ts';
import type { Step } from '../steps.ts';

const [tick, deletion] = [{ done: true }, { _deleted: true }];
const rounds = [
  { onDevice: { jam: tick, tea: deletion }, atNode: { ham: tick, rice: deletion } },
  { onDevice: { ham: deletion, rice: tick }, atNode: { jam: deletion, tea: tick } },
];

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const { time } = world;
    const operator = Operator.of(world);
    const [name, storage] = [`list-${random.hex(4)}`, memoryStorage()];
    // An `async` write that a new leader has missed comes back at an unknown time.
    const { ack: _ack, ...drawn } = withFields(drawReplication(random));
    let slowestPushMs = 0;
    const send: typeof fetch = (url, init) => {
      const sentAtMs = time.monotonic();
      return world
        .fetchOf('admin')(url, init)
        .finally(() => {
          if (String(url).includes('/_bulk_docs')) slowestPushMs = Math.max(slowestPushMs, time.monotonic() - sentAtMs);
        });
    };
    const visit = deviceVisitsTo(world, random, name, { send });
    const writing = (changes: object) => async (list: DeviceDatabase<object>) => {
      for (const [_id, change] of Object.entries(changes)) await list.put({ _id, ...(await list.get(_id)), ...change });
    };

    await withOwnDatabase(world, name, async () => {
      await world.insist('admin', `PUT /${name}`, { replication: { ...drawn, fields: { _deleted: 'latest' } } }, 412);
      await operator.untilCalm();
      const item = { done: false };
      await visit(storage, writing({ ham: item, jam: item, rice: item, tea: item }));
      const [beganAtMs, pauseMs] = [time.monotonic(), random.pick([3_000, 10_000])];
      for (const { atNode, onDevice } of rounds) {
        await time.wait(pauseMs);
        await visit(storage, writing(onDevice), false);
        for (const [id, change] of Object.entries(atNode)) {
          const { json } = await world.insist('admin', `GET /${name}/${id}`);
          await world.insist('admin', `PUT /${name}/${id}`, { ...json, ...change }, 409);
        }
      }
      if (random.chance(0.5)) await operator.untilCalm();
      await visit(storage);
      // The edits of a slow request count as later (conflicts.md), and leaderless replicas forget old deletions.
      if (slowestPushMs + clocksDifferMsMax >= pauseMs || time.monotonic() - beganAtMs > tombstoneHorizonMs) return;
      await world.eventually('fields merge by their rules', async () => {
        const { json } = await world.insist('admin', `GET /${name}/_all_docs?include_docs=true&conflicts=true`);
        const items = json.rows.map(({ doc }: { doc: Revision }) => [doc._id, doc.done, doc._conflicts ?? []].flat());
        const shown = `${name} has ${JSON.stringify(items)}`;
        world.say(shown);
        return String(items) === 'rice,true,tea,true' ? undefined : `${shown}, but should have rice and tea, ticked`;
      });
    });
  },
};
