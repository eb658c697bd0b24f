/** Somebody edits or deletes a document on a device, which syncs in the background until the end of the run. */

import { deviceOf } from '../devices.ts';
import { drawWriter, editOf, ids, orError } from '../edits.ts';
import type { Revision } from '../model/documents.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 6,
  async run(world, random) {
    const database = random.pick(world.databases);
    const [person, id] = [drawWriter(random, database), random.pick(ids)];
    const { begin, expectSynced, getOrWait, replica, who } = deviceOf(world, random, person, database);
    // A read that does not wait leads to edits from before the first sync.
    const reading = random.fork('waits').chance(0.5) ? getOrWait(id) : replica.get(id, { deadlineMs: 0 });
    const read = ((await reading) ?? { _id: id }) as Revision;
    const { _id, _rev } = read;
    const deletes = _rev !== undefined && random.chance(0.25);
    const write = begin(deletes ? 'deletion' : 'edit', read);
    const result = await orError(replica.put(deletes ? { _id, _rev, _deleted: true } : editOf(random, read, write)));
    if (result instanceof Error) database.documents.end(write, 'refused');
    else expectSynced(write);
    world.say(
      `${who} (${replica.sync.state}): ${deletes ? 'deletion' : 'edit'} ${write.token} of ${id} ${_rev}: ${result instanceof Error ? result : result.rev}`,
    );
  },
};
