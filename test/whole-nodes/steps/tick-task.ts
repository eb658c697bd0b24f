/**
 * Anna and Ben tick, untick, delete and create one task, with clients and on devices. Ben is often offline for the last turns.
 * The app on a device may seed the task at each start.
 */

import type { SeededRandom } from '../../../simulation/random.ts';
import { deviceOf } from '../devices.ts';
import { clientOf, orError, outcomeOf } from '../edits.ts';
import type { Revision } from '../model/documents.ts';
import { judgeTask, type Turn, taskIdPrefix } from '../model/task.ts';
import { agreedLeaves } from '../replicas.ts';
import type { Step } from '../steps.ts';
import type { Database, World } from '../world.ts';

const turnsMax = 8;

function drawState(random: SeededRandom, { state }: Revision): Turn['state'] {
  if (state === undefined) return 'open';
  if (random.chance(0.3)) return 'deleted';
  return state === 'open' ? 'done' : 'open';
}

/** Undefined: the person cannot read the task. */
async function takeTurn(
  world: World,
  random: SeededRandom,
  database: Database,
  _id: string,
): Promise<Turn | undefined> {
  const { documents, name } = database;
  const person = random.pick(['anna', 'ben'] as const);
  const device =
    world.offline.has(person) || random.chance(0.5) ? deviceOf(world, random, person, database) : undefined;
  const calls = device?.replica ?? clientOf(world, random, person).tercet.database(name);
  if (device && random.chance(0.4)) {
    world.say(`${device.who} seeds ${name}/${_id}`);
    await device.replica.seed([{ _id, state: 'default', app: random.between(1, 2) }]);
  }
  const read = (await orError(calls.get(_id) as Promise<Revision | undefined>)) ?? { _id };
  if (read instanceof Error) return undefined;
  const state = drawState(random, read);
  const write = (device ?? documents).begin('change', read);
  const { state: _state, ...base }: Revision = read;
  const result = await orError(calls.put(state === 'deleted' ? { ...base, _deleted: true } : { ...base, state }));
  if (device === undefined || result instanceof Error) documents.end(write, outcomeOf(result));
  else device.expectSynced(write);
  const rev = result instanceof Error ? undefined : result.rev;
  world.say(`${device?.who ?? person}: ${write.token} makes ${name}/${_id} ${base._rev} ${state}: ${rev ?? result}`);
  return { write, state };
}

export const step: Step = {
  weight: 3,
  async run(world, random) {
    const database = random.pick(world.databases);
    const id = taskIdPrefix + random.hex(4);
    const offlineFrom = random.between(0, turnsMax);
    const turns: Turn[] = [];
    for (let count = 0; count < turnsMax; count += 1) {
      if (count === offlineFrom) world.offline.add('ben');
      const turn = await takeTurn(world, random, database, id);
      if (turn !== undefined) turns.push(turn);
      await world.time.wait(random.pick([1, 200, 200, 1_500]));
    }
    if (offlineFrom < turnsMax) world.offline.delete('ben');
    world.endings.check.push(async () => {
      const live = (await agreedLeaves(world, database)).filter(({ _id }) => _id === id);
      world.excuses.push(...judgeTask(database.documents, turns, live));
    });
  },
};
