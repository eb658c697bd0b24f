/** The law: under `last-write-wins`, a client's retry counts with the time of its first attempt, at whichever node it arrives. */

import { describe, expect, it } from 'vitest';
import { connect, type Database } from '../../src/sdk/client/client.ts';
import { orError, outcomeOf } from './edits.ts';
import { expectToHoldOn } from './expect-to-hold.ts';
import { losingFirstWrite } from './lost-write.ts';
import { admin } from './machines/cluster.ts';
import type { World } from './world.ts';

type Notes = Database<{ by: string }>;
type Write = (notes: Notes, read: { _id: string; _rev: string }) => Promise<unknown>;

const three = [undefined, undefined, undefined];
/** More than the clocks of the nodes differ. */
const pauseMs = 70_000;

/** No patch is among them, because a second node refuses its retry. */
const writes: Record<string, Write> = {
  put: (notes, read) => notes.put({ ...read, by: 'retry' }),
  bulk: (notes, read) => notes.bulk([{ ...read, by: 'retry' }]),
  remove: (notes, read) => notes.remove(read),
};

function notesAt(world: World, nodes: readonly number[], fetch = world.fetchOf('admin')): Notes {
  const urls = nodes.map((at) => world.cluster.urls[at]!);
  return connect(urls, { credentials: admin, fetch, deadlineMs: 20 * pauseMs }).database('notes');
}

/** A client whose first write is stored at node 0, but not answered. It tries node 1 next. */
function withLostAnswer(world: World, meanwhile: () => Promise<unknown>): Notes {
  const losing = losingFirstWrite(world, async (arrive) => {
    await (await arrive()).text();
    await world.time.wait(pauseMs);
    await meanwhile();
    await world.time.wait(pauseMs);
  });
  return notesAt(world, [0, 1], losing);
}

/**
 * While the nodes are apart, node 0 takes the write, and its answer is lost. Node 1 takes the retry.
 * @returns what each node has when they have met again
 */
async function afterRetry(
  world: World,
  write: Write,
  { afterwards, meanwhile }: { meanwhile: () => Promise<unknown>; afterwards?: () => Promise<unknown> },
) {
  const { network, time } = world;
  await notesAt(world, [0]).put({ _id: 'a', by: 'nobody' });
  await time.wait(pauseMs);
  const { _id, _rev } = (await notesAt(world, [0]).get('a'))!;
  const heal = network.cut(() => true);
  await write(withLostAnswer(world, meanwhile), { _id, _rev });
  expect((await notesAt(world, [1]).get('a'))?.by, 'node 1 has taken the retry').not.toBe('nobody');
  await afterwards?.();
  heal();
  await time.wait(2 * pauseMs);
  return Promise.all([0, 1, 2].map(async (at) => (await notesAt(world, [at]).get('a'))?.by));
}

describe.each([{ strategy: 'multi-leader' }, { strategy: 'leaderless', r: 1, w: 1 }])('$strategy', (settings) => {
  const inWorld = (story: (world: World) => Promise<void>) =>
    expectToHoldOn(three, async (world) => {
      await world.insist('admin', 'PUT /notes', { replication: { ...settings, resolver: 'last-write-wins' } });
      await story(world);
    });
  async function edit(notes: Notes, change: { by?: string }) {
    await notes.put({ ...(await notes.get('a'))!, ...change });
  }

  it.each(Object.keys(writes))('lets the retry of a %s lose to an edit between its attempts', (kind) =>
    inWorld(async (world) => {
      const meanwhile = () => edit(notesAt(world, [2]), { by: 'rival' });
      expect(await afterRetry(world, writes[kind]!, { meanwhile })).toEqual(['rival', 'rival', 'rival']);
    }),
  );

  it('refuses the retry of a creation that finds a later deletion', () =>
    inWorld(async (world) => {
      const other = notesAt(world, [1]);
      const heal = world.network.cut(() => true);
      const notes = withLostAnswer(world, async () => other.remove(await other.put({ _id: 'b', by: 'rival' })));
      const outcome = await orError(notes.put({ _id: 'b', by: 'retry' }));
      expect(outcomeOf(outcome)).not.toBe('refused');
      heal();
      await world.time.wait(2 * pauseMs);
      for (const at of [0, 1, 2]) expect(await notesAt(world, [at]).get('b')).toBeUndefined();
    }));

  it('keeps the edit that was made from the first attempt when somebody saves the retry unchanged', () =>
    inWorld(async (world) => {
      const meanwhile = () => edit(notesAt(world, [0]), { by: 'successor' });
      const afterwards = () => edit(notesAt(world, [1]), {});
      expect(new Set(await afterRetry(world, writes.put!, { afterwards, meanwhile }))).toEqual(new Set(['successor']));
    }));
});
