/** Ben votes offline, while Anna votes and deletes the ballot. It has to stay with both votes. The step `delete` calls this. */

import type { SeededRandom } from '../../simulation/random.ts';
import { deviceOf } from './devices.ts';
import { clientOf, orError, outcomeOf } from './edits.ts';
import { BrokenPromise } from './model/broken-promise.ts';
import type { Revision, Write } from './model/documents.ts';
import { agreedLeaves } from './replicas.ts';
import type { Database, Person, World } from './world.ts';

function voterOf(world: World, random: SeededRandom, person: Person, database: Database, isOnDevice: boolean) {
  const { documents, name } = database;
  const device = isOnDevice ? deviceOf(world, random, person, database) : undefined;
  const calls = device?.replica ?? clientOf(world, random, person).tercet.database(name);
  /** Undefined: the person does not have the ballot as expected. */
  return async (_id: string, seen: number | undefined, change: object): Promise<Write | undefined> => {
    const read = (await orError(calls.get(_id) as Promise<Revision | undefined>)) ?? { _id };
    if (read instanceof Error || (read as Revision).votes !== seen) return undefined;
    const write = (device ?? documents).begin('change', read);
    const result = await orError(calls.put({ ...read, ...change }));
    if (device === undefined || result instanceof Error) documents.end(write, outcomeOf(result));
    else device.expectSynced(write);
    world.say(`${person}: ${write.token} writes ${JSON.stringify(change)} into ${_id}: ${JSON.stringify(result)}`);
    await world.time.wait(random.pick([200, 1_500]));
    return write;
  };
}

export async function deleteBallot(world: World, random: SeededRandom, database: Database): Promise<void> {
  const id = `ballot-${random.hex(4)}`;
  const anna = voterOf(world, random, 'anna', database, random.chance(0.5));
  const ben = voterOf(world, random, 'ben', database, true);
  const writes = [await anna(id, undefined, { votes: 3 })];
  await world.time.wait(1_000);
  world.offline.add('ben');
  writes.push(await ben(id, 3, { votes: 13 }), await anna(id, 3, { votes: 4 }), await anna(id, 4, { _deleted: true }));
  world.offline.delete('ben');
  world.endings.check.push(async () => {
    // PouchDB passes a tombstone on without its counts.
    if (database.card.hasRelay || !writes.every((write) => write?.outcome === 'acknowledged' && !write.excuse)) return;
    const live = (await agreedLeaves(world, database)).filter(({ _id }) => _id === id);
    if (live.length !== 1 || live[0]!.votes !== 14)
      throw new BrokenPromise('fields merge by their rules', `${id} should have 14 votes: ${JSON.stringify(live)}`);
  });
}
