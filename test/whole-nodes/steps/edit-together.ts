/** Anna and Ben take turns to edit a large document on their devices, while other programs watch. Edits then travel as deltas. */

import type { SeededRandom } from '../../../simulation/random.ts';
import { editOf, ids, orError } from '../edits.ts';
import type { Revision } from '../model/documents.ts';
import { roomOf, watchBehindProxy } from '../room.ts';
import type { Step } from '../steps.ts';
import type { Database, World } from '../world.ts';

/** A delta counts UTF-16 code units, and JSON escapes some characters. */
const prose = 'Tea 🍵, "차" and a line\n'.repeat(40);

/** @param pauses how long a person may wait before the next edit */
export async function editTogether(world: World, random: SeededRandom, database: Database, pauses: readonly number[]) {
  const { devices } = roomOf(world, random, database);
  const id = random.pick(ids);
  for (let turn = 0; turn <= 6; turn += 1) {
    await world.time.wait(random.pick(pauses));
    for (const { replica, traffic } of devices) traffic.shows((await replica.get(id))?._rev);
    if (turn === 6) return;
    const { begin, expectSynced, replica, who } = devices[turn % 2]!;
    const read = ((await replica.get(id)) ?? { _id: id }) as Revision;
    database.documents.see(read);
    const write = begin('edit', read);
    // A validation function would refuse many of the other edits.
    const { a = 0, b = 0 } = read;
    const result = await orError(replica.put({ ...editOf(random, read, write), a, b, n: random.between(3, 9), prose }));
    if (result instanceof Error) database.documents.end(write, 'refused');
    else expectSynced(write);
    const outcome = result instanceof Error ? result : result.rev;
    world.say(`${who} (${replica.sync.state}): edit ${write.token} of ${id} ${read._rev}: ${outcome}`);
  }
}

export const step: Step = {
  weight: 4,
  run(world, random) {
    const database = random.pick(world.databases);
    const ofProxy = random.fork('proxy');
    if (ofProxy.chance(0.3)) watchBehindProxy(world, ofProxy, database);
    return editTogether(world, random, database, [1, 30, 200, 200, 1_000]);
  },
};
