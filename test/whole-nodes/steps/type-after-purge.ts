/**
 * A shared text is purged while a device without a network has it open, and its person types on. No node may get the old words
 * again, and the device has to list the new ones. Other steps restore and purge, so this one has its own database.
 */

import { memoryStorage, openDevice } from '../../../src/sdk/device/device.ts';
import { SharedText, type TextMembers } from '../../../src/sdk/device/text/text.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';
import { credentialsOf, textOf } from '../world.ts';

const strategies = ['single-leader', 'multi-leader', 'leaderless'];

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const operator = Operator.of(world);
    const name = `memos-${random.hex(4)}`;
    let isOnline = true;
    const device = openDevice(world.cluster.balancers(random), {
      credentials: credentialsOf('admin'),
      fetch: (url, init) =>
        isOnline ? world.fetchOf('admin')(url, init) : Promise.reject(new TypeError('fetch failed')),
      storage: memoryStorage(),
    });
    world.endings.close.push(() => device.close());

    await operator.change(async () => {
      await world.insist('admin', `PUT /${name}?strategy=${random.pick(strategies)}`, undefined, 412);
      await operator.untilCalm();
      const memos = device.database<TextMembers>(name);
      const draft = memos.draft('a');
      await draft.ready;
      const text = new SharedText(draft, { author: () => 'Anna' });
      text.doc.clientID = random.word();
      const type = async (words: string) => {
        text.shared.insert(0, words);
        await draft.flush();
      };
      const untilSent = async () => {
        await world.eventually('synced clients agree', async () =>
          memos.sync.state === 'synced' && memos.sync.unsent === 0
            ? undefined
            : `${name}: ${JSON.stringify(memos.sync)}`,
        );
        await operator.untilCalm();
      };
      await type('secret');
      await untilSent();
      isOnline = false;
      await type('a ');
      const { _rev } = (await world.insist('admin', `GET /${name}/a`)).json;
      await world.insist('admin', `POST /${name}/_purge`, { a: [_rev] });
      await operator.untilCalm();
      isOnline = true;
      await untilSent();
      await type('not ');
      await untilSent();
      const answer = await world.insist('admin', `GET /${name}/a`, undefined, 404);
      const listed = String(memos.sync.refused.map(({ document }) => document.text));
      await device.close();
      world.say(`${name}/a is purged, and its device lists "${listed}"`);
      if (answer.status !== 404) throw new BrokenPromise('purged revisions are gone', `${name}/a is ${textOf(answer)}`);
      if (listed !== 'not a secret')
        throw new BrokenPromise('acknowledged writes stay', `The device of ${name} lists "${listed}".`);
    });
    world.endings.send.push(() => operator.deleteNodeLocalCopies([name]));
  },
};
