/**
 * Two devices without a network convert a plain text to a rich one. One person makes a heading of a line, while the other types
 * into it. The nodes must have each line once, and the typed words as a clash. Other steps restore and purge, so this one has its own database.
 */

import { isDeepStrictEqual } from 'node:util';
import { memoryStorage, openDevice } from '../../../src/sdk/device/device.ts';
import { SharedText, type TextMembers } from '../../../src/sdk/device/text/text.ts';
import { blocksOf, element, textOfBlock } from '../../support/rich-texts.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';
import { credentialsOf } from '../world.ts';

const strategies = ['single-leader', 'multi-leader', 'leaderless'];
const wanted = { text: 'Plan\nBuy tea', clashes: [['', 'and ham']] };

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const operator = Operator.of(world);
    const name = `plans-${random.hex(4)}`;
    let isOnline = true;
    async function openPerson(author: string) {
      const device = openDevice(world.cluster.balancers(random), {
        credentials: credentialsOf('admin'),
        fetch: (url, init) =>
          isOnline ? world.fetchOf('admin')(url, init) : Promise.reject(new TypeError('fetch failed')),
        storage: memoryStorage(),
      });
      world.endings.close.push(() => device.close());
      const draft = device.database<TextMembers>(name).draft('a');
      await draft.ready;
      const text = new SharedText(draft, { author: () => author });
      text.doc.clientID = random.word();
      text.makeRich();
      await world.eventually('synced clients agree', async () =>
        draft.value ? undefined : `${author} lacks ${name}/a`,
      );
      return { device, draft, text };
    }

    await operator.change(async () => {
      await world.insist('admin', `PUT /${name}?strategy=${random.pick(strategies)}`, undefined, 412);
      await operator.untilCalm();
      await world.insist('admin', `PUT /${name}/a`, { text: wanted.text }, 409);
      await operator.untilCalm();
      const [anna, ben] = [await openPerson('Anna'), await openPerson('Ben')];
      isOnline = false;
      anna.text.doc.transact(() => {
        blocksOf(anna.text.doc).delete(1);
        blocksOf(anna.text.doc).push([element('heading', 'Buy tea')]);
      });
      textOfBlock(ben.text.doc, 1).insert(7, ' and ham');
      await Promise.all([anna.draft.flush(), ben.draft.flush()]);
      isOnline = true;
      await world.eventually('synced clients agree', async () => {
        const { text } = (await world.insist('admin', `GET /${name}/a`)).json;
        const history = (await world.insist('admin', `GET /${name}/_collaborate/a`)).json;
        const found = [history.clashes, ...[anna, ben].map((person) => [...person.text.clashes.values()])].map(
          (clashes: readonly { readonly sides: unknown }[]) => ({ text, clashes: clashes.map(({ sides }) => sides) }),
        );
        return found.every((each) => isDeepStrictEqual(each, wanted))
          ? undefined
          : `${name}/a: ${JSON.stringify(found)}`;
      });
      await Promise.all([anna.device.close(), ben.device.close()]);
      world.say(`${name}/a is a rich text with one clash`);
    });
    world.endings.send.push(() => operator.deleteNodeLocalCopies([name]));
  },
};
