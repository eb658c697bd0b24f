/** How many people in rooms of ten three nodes serve in time. Each person edits every ten seconds. Rooms are added until edits are late. */

import { creationQueryOf, tercetCluster } from '../clusters/tercet.ts';
import { percentile } from '../load-client.ts';
import { cpuMicroseconds } from '../processes.ts';
import { peopleOfRoom, Rooms } from '../rooms/rooms.ts';
import { roomRows } from '../rooms/rows.ts';
import { type BenchPart, type BenchPartContext, inDirectory } from './part.ts';

type RoomRowId = keyof typeof roomRows;
type Step = Record<RoomRowId, number>;

const waitMsMax = 250;
const firstRooms = 50;
const warmUpEditsPerSecond = 200;
/** A generator that takes more of one core delays the edits itself. */
const generatorPercentMax = 70;

async function measureStep(
  context: BenchPartContext,
  rooms: Rooms,
  pids: readonly number[],
  count: number,
): Promise<Step> {
  const times = () =>
    [pids, [process.pid]].map((each) => each.reduce((sum, pid) => sum + (cpuMicroseconds(pid) ?? Number.NaN), 0));
  const [beganMs, before] = [performance.now(), times()];
  const { error, pulls, waitsMs } = await rooms.run({ editsPerSecond: count, seconds: context.settings.rooms.seconds });
  const [nodes, generator] = times().map((now, at) => (now - before[at]!) / (10 * (performance.now() - beganMs))) as [
    number,
    number,
  ];
  const [people, p50, p99] = [count * peopleOfRoom, percentile(waitsMs, 0.5), percentile(waitsMs, 0.99)];
  context.progress(
    `rooms: ${people} people wait ${p50.toFixed(0)} ms (p50) and ${p99.toFixed(0)} ms (p99), with ${pulls} pulls; ` +
      `nodes ${nodes.toFixed(0)} % of a core, generator ${generator.toFixed(0)} %${error ? `; ${error}` : ''}`,
  );
  return {
    'rooms-people': people,
    'rooms-wait': error ? Infinity : p99,
    'rooms-nodes': nodes,
    'rooms-generator': generator,
  };
}

/** The last step that was in time. */
async function search(context: BenchPartContext, rooms: Rooms, pids: readonly number[]): Promise<Step | undefined> {
  const { countMax, seconds } = context.settings.rooms;
  await rooms.growTo(firstRooms);
  await rooms.run({ editsPerSecond: warmUpEditsPerSecond, seconds: 2 * seconds });
  let served: Step | undefined;
  for (let count = firstRooms; ;) {
    await rooms.growTo(count);
    // Each room has an edit that does not count.
    await rooms.run({ editsPerSecond: count, seconds: 1 });
    let step = await measureStep(context, rooms, pids, count);
    // One pause of the machine must not end the search.
    if (step['rooms-wait'] > waitMsMax) step = await measureStep(context, rooms, pids, count);
    if (step['rooms-wait'] > waitMsMax) {
      const [nodes, generator] = [step['rooms-nodes'], step['rooms-generator']].map(Math.round);
      const limit = generator! > generatorPercentMax ? ', so the generator was the limit' : '';
      context.describe(
        `${step['rooms-people']} people in rooms were too many: the nodes took ${nodes} % of a core, and the generator ${generator} %${limit}`,
      );
      return served;
    }
    served = step;
    if (count === countMax) {
      context.describe('the search for people in rooms ended at its largest size, and not at a limit of the nodes');
      return served;
    }
    const growth = step['rooms-wait'] < waitMsMax / 4 ? 1.6 : 1.2;
    count = Math.min(countMax, 10 * Math.round((count * growth) / 10));
  }
}

export const rooms: BenchPart = {
  rows: Object.keys(roomRows) as RoomRowId[],
  async run(context) {
    const { peopleStrategy, profileDirectory, systems } = context.settings;
    if (!systems.includes('tercet')) return [];
    const system = tercetCluster(profileDirectory, peopleStrategy);
    context.describe(system.description);
    return inDirectory(context, async (directory) => {
      const { addresses, pids, stop } = await system.start(directory);
      const opened = new Rooms(addresses, creationQueryOf(peopleStrategy));
      try {
        const served = (await search(context, opened, pids)) ?? { 'rooms-people': 0 };
        return Object.entries(served).map(([row, value]) => ({ row: row as RoomRowId, system: 'tercet', value }));
      } finally {
        opened.close();
        await stop();
      }
    });
  },
};
