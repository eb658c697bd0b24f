/** Somebody types into one note in two tabs, which share a storage. Neither tab may replace words that it has not shown. */

import { deviceOf } from '../devices.ts';
import type { Step } from '../steps.ts';

const turns = 6;

export const step: Step = {
  weight: 2,
  async run(world, random) {
    const database = random.pick(world.databases);
    const { expectSynced, openTab, replica, who } = deviceOf(world, random, random.pick(['anna', 'ben']), database);
    const _id = `tabs-${random.hex(4)}`;
    const creation = database.documents.begin('edit', { _id });
    await replica.put({ _id, text: creation.token });
    expectSynced(creation);
    const seen = (await replica.get(_id))!;
    // In a browser only one tab syncs. Two processes on one SQLite file both do.
    const second = openTab({ syncs: random.chance(0.5) });
    const tabs = [replica, second.database(database.name)].map((notes) => ({ notes, text: creation.token }));
    for (let turn = 0; turn < turns; turn += 1) {
      await world.time.wait(random.pick([1, 10, 400]));
      const at = random.between(0, 1);
      const tab = tabs[at]!;
      // The form stays as the person has filled it, so it shows no later write.
      const write = database.documents.begin('edit', { _id, text: tab.text }, 0);
      write.isOfDevice = true;
      tab.text = at === 0 ? `${write.token} ${tab.text}` : `${tab.text} ${write.token}`;
      await tab.notes.save(seen, { text: tab.text });
      // This call reads the storage, as a browser's tab does when it hears of another one's write.
      await replica.unsentEdits();
      expectSynced(write);
      world.say(`${who} (${replica.sync.state}): tab ${at + 1} saves "${tab.text}" in ${_id}`);
    }
    await second.close();
  },
};
