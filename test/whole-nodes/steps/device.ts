/** Somebody edits or deletes a document on a device, which syncs in the background until the end of the run. */

import type { SeededRandom } from '../../../simulation/random.ts';
import { memoryStorage, openDevice } from '../../../src/device/device.ts';
import { drawWriter, editOf, ids, orError } from '../edits.ts';
import type { Revision, Write } from '../model/documents.ts';
import { difference } from '../replicas.ts';
import type { Step } from '../steps.ts';
import { credentialsOf, type Database, type Person, type World } from '../world.ts';

function openReplica(world: World, random: SeededRandom, person: Person, database: Database) {
  const options = {
    credentials: credentialsOf(person),
    fetch: world.fetchOf(person),
    storage: memoryStorage(),
  };
  const device = openDevice(world.cluster.balancers(random), options);
  const replica = device.database(database.name);
  const writes: Write[] = [];
  const client = `the device of ${person}`;
  const untilSynced = () =>
    world.eventually('synced clients agree', async () => {
      const { reason, state, unsent } = replica.sync;
      if (state !== 'synced' || unsent > 0) return `${client} is ${state}, with ${unsent} unsent: ${reason}`;
      return undefined;
    });
  world.endings.close.push(() => device.close());
  // A guest may have lost her right.
  if (person !== 'cleo') {
    world.endings.send.push(async () => {
      await untilSynced();
      for (const write of writes) {
        if (replica.sync.refused.some(({ id }) => id === write.id))
          write.excuse = 'the device shows the edit as refused (device.md)';
        database.documents.end(write, 'acknowledged');
      }
    });
    world.endings.check.push(() =>
      world.eventually('synced clients agree', async () => {
        await untilSynced();
        const all: Revision[] = [];
        for await (const revision of replica.all()) all.push(revision as Revision);
        return difference(world, database, client, all);
      }),
    );
  }
  return { replica, writes };
}

export const step: Step = {
  weight: 6,
  async run(world, random) {
    const database = random.pick(world.databases);
    const [person, id] = [drawWriter(random, database), random.pick(ids)];
    const key = `device of ${person} for ${database.name}`;
    const { replica, writes } = world.keep(key, () => openReplica(world, random, person, database));
    const read = ((await replica.get(id)) ?? { _id: id }) as Revision;
    const { _id, _rev } = read;
    const deletes = _rev !== undefined && random.chance(0.25);
    const write = database.documents.begin(deletes ? 'deletion' : 'edit', read);
    write.isOfDevice = true;
    const result = await orError(replica.put(deletes ? { _id, _rev, _deleted: true } : editOf(random, read, write)));
    if (result instanceof Error) database.documents.end(write, 'refused');
    else writes.push(write);
    world.say(
      `${key} (${replica.sync.state}): ${deletes ? 'deletion' : 'edit'} ${write.token} of ${id} ${_rev}: ${result instanceof Error ? result : result.rev}`,
    );
  },
};
