/**
 * A person has forgotten the password, and chooses a new one by a code. The old login and the code must end, and the edit that a
 * device has made meanwhile must arrive after its next sign-in.
 */

import { memoryStorage, openDevice, TercetError } from '../../../src/sdk/device/device.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { Operator } from '../operator.ts';
import { withOwnDatabase } from '../own-database.ts';
import type { Step } from '../steps.ts';
import { isOk, textOf } from '../world.ts';

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const name = `forgetful-${random.hex(4)}`;
    const device = openDevice(world.cluster.balancers(random), {
      fetch: world.cluster.fetch,
      storage: memoryStorage(),
    });
    world.endings.close.push(() => device.close());
    const signIn = (password: string) =>
      world.eventually('the cluster recovers', () =>
        device.signIn(name, password).then(
          () => undefined,
          (error) => (error instanceof TercetError ? error.message : Promise.reject(error)),
        ),
      );
    const reset = (code: string, password: string) =>
      world.ask('admin', random.pick(world.cluster.members), 'POST /_reset_password', { code, password });

    await withOwnDatabase(world, name, async () => {
      const account = { name, password: 'old', type: 'user', roles: [] };
      await world.insist('admin', `PUT /_users/org.couchdb.user:${name}`, account, 409);
      await world.insist('admin', `PUT /${name}`, undefined, 412);
      await world.insist('admin', `PUT /${name}/_security`, { members: { names: [name] } });
      await signIn('old');
      const notes = device.database(name);
      let code = '';
      // Days may pass meanwhile, or an answer may get lost.
      await world.eventually('the cluster recovers', async () => {
        ({ code } = (await world.insist('admin', 'POST /_reset_code', { name })).json);
        const answer = await reset(code, 'new');
        return isOk(answer) ? undefined : textOf(answer);
      });
      if (isOk(await reset(code, 'stolen'))) throw new BrokenPromise('rights hold', `The code of ${name} works twice.`);
      await Operator.of(world).untilCalm();
      await notes.put({ _id: 'kept' });
      await world.eventually('rights hold', async () =>
        device.login.hasEnded ? undefined : `The old login of ${name} goes on: ${JSON.stringify(notes.sync)}`,
      );
      await world.eventually('synced clients agree', async () => {
        if (device.login.hasEnded) await signIn('new');
        return notes.sync.state === 'synced' ? undefined : `${name}: ${JSON.stringify(notes.sync)}`;
      });
      await device.close();
      await world.askUntil(({ status }) => status === 200, 'admin', `GET /${name}/kept`);
    });
  },
};
