/**
 * An admin retires the version of an open device. The device must learn of it, keep a later edit, and ask seldom. The edit must arrive when
 * the next version opens the replica, or when the admin takes the setting back.
 */

import { memoryStorage, openDevice } from '../../../src/sdk/device/device.ts';
import { drawReplication } from '../layout.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { Operator } from '../operator.ts';
import { deviceVisitsTo, withOwnDatabase } from '../own-database.ts';
import type { Step } from '../steps.ts';
import { credentialsOf } from '../world.ts';

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const [name, storage] = [`retired-${random.hex(4)}`, memoryStorage()];
    const setting = `/_node/_local/_config/app_version_min/${name}`;
    // An `async` write that a new leader has missed comes back at an unknown time.
    const { ack: _ack, ...replication } = drawReplication(random);
    let refusals = 0;
    const counting: typeof fetch = async (url, init) => {
      const answer = await world.fetchOf('admin')(url, init);
      if (answer.status === 410) refusals += 1;
      return answer;
    };

    await withOwnDatabase(world, name, async () => {
      await world.insist('admin', `PUT /${name}`, { replication }, 412);
      const options = { app: { name, version: 1 }, credentials: credentialsOf('admin'), fetch: counting, storage };
      const device = openDevice(world.cluster.balancers(random), options);
      world.endings.close.push(() => device.close());
      const list = device.database(name);
      const until = (wanted: string) =>
        world.eventually('synced clients agree', async () =>
          list.sync.state === wanted ? undefined : `${name} should be ${wanted}: ${JSON.stringify(list.sync)}`,
        );
      await until('synced');
      await world.insist('admin', `PUT ${setting}`, 2);
      await until('outdated');
      await list.put({ _id: 'kept' });
      await world.time.wait(60_000);
      refusals = 0;
      await world.time.wait(60_000);
      if (refusals > 5) throw new BrokenPromise('synced clients agree', `${name} asks ${refusals} times a minute`);
      if (random.chance(0.5)) {
        await world.insist('admin', `PUT ${setting}`, 1);
        await until('synced');
      }
      await device.close();
      await deviceVisitsTo(world, random, name, { app: { name, version: 2 } })(storage);
      await Operator.of(world).untilCalm();
      await world.askUntil(({ status }) => status === 200, 'admin', `GET /${name}/kept`);
    });
  },
};
