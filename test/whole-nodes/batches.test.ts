/** Programs that wait get edits in batches, and come back to them after each event that sends them to a pull. */

import { expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { expectToHoldOn } from './expect-to-hold.ts';
import { Operator } from './operator.ts';
import { roomOf } from './room.ts';
import { createShared } from './setup.ts';
import { editTogether } from './steps/edit-together.ts';
import { steps } from './steps.ts';

it.each([
  [{ strategy: 'single-leader', resolver: 'keep' }, ['outstay', 'restart', 'set-back']],
  [{ strategy: 'multi-leader', resolver: 'merge' }, ['crash-after-batch', 'purge', 'switch']],
  [{ strategy: 'leaderless', resolver: 'last-write-wins' }, ['go-offline', 'restore', 'switch']],
] as const)('sends batches and deltas in a database %o, also after each of %o', (replication, events) =>
  expectToHoldOn([undefined, undefined, undefined], async (world) => {
    const random = new SeededRandom(1);
    const layout = { replication, hasValidation: false, isShared: true, quotaBytes: 0 };
    const name = await createShared(world, 'room', layout);
    world.databases.length = 0;
    world.addDatabase(name, layout);
    const database = world.databases[0]!;
    const { devices, feed } = roomOf(world, random, database);
    const [anna, ben, selecting] = devices;
    const counts = () => ({
      'applied by Anna': anna.traffic.applied.size,
      'applied by Ben': ben.traffic.applied.size,
      'applied with a selector': selecting.traffic.applied.size,
      'applied by the feed': feed.applied.size,
      'received as deltas': ben.traffic.receivedDeltas,
      'pushed as deltas': ben.traffic.pushedDeltas,
    });
    for (const event of ['the start', ...events]) {
      await steps.get(event)?.run(world, random.fork(event));
      await Operator.of(world).untilCalm();
      const before: Record<string, number> = counts();
      await editTogether(world, random, database, [300]);
      const unchanged = Object.entries(counts()).filter(([what, count]) => count === before[what]);
      expect(unchanged, `after ${event}`).toEqual([]);
    }
  }),
);
