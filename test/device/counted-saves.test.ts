/** The law of a counter on a device: each step counts once, through drafts, forms and plain saves, beside conflicts and refusals. */

import { expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import type { DeviceDatabase } from '../../src/sdk/device/device.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { RuledWorld } from './ruled-world.ts';
import { openVoter, type VotedCard } from './voter.ts';

const world = new RuledWorld();
const firstDenseSeed = 1_000;
/** Stories that have shown a fault. */
const findings = [23, 58, 70, 93, 137, 180, 212, 340, 353, 399, 440, 1_105, 1_181, 1_239];
const denseSeeds = [...Array(sizeOfRun(5, 250)).keys()].map((each) => firstDenseSeed + each);
const seeds = [...new Set([...Array(sizeOfRun(20, 600)).keys(), ...denseSeeds, ...findings])];

it.each(seeds)('a counter has each step once in story %i', async (seed) => {
  const random = new SeededRandom(seed);
  const { name } = await world.board(
    { strategy: 'multi-leader', fields: { votes: 'counter' } },
    { votes: 0, title: '' },
  );
  const remote = world.client.database<VotedCard>(name);
  const { hold, notes } = world.phone(name);
  const cards = notes as unknown as DeviceDatabase<VotedCard>;
  await cards.synced();
  const voter = await openVoter(cards, random, {
    isDense: seed >= firstDenseSeed,
    isPartial: seed % 61 > 40,
    patch: (change) => remote.patch('a', change),
  });
  const { story } = voter;

  for (let round = 0; round < 4; round++) {
    const isRefused = random.chance(0.5);
    await hold(async () => {
      await voter.actSome();
      if (isRefused) await world.validateBy("throw { forbidden: 'locked' };", name);
    });
    await cards.synced();
    await world.validateBy('', name);
    story.push(isRefused ? 'refused' : 'synced');
    if (!isRefused || !random.chance(0.3)) continue;
    story.push('retried', cards.sync.refused.length);
    await voter.retryAll();
  }
  await voter.close();
  await cards.synced();
  await voter.retryAll();
  await cards.synced();
  async function shown() {
    const { _conflicts = [], votes } = (await remote.get('a', { conflicts: true }))!;
    const others = await Promise.all(_conflicts.map((rev) => remote.get('a', { rev })));
    return [...new Set([votes, ...others.map((side) => side!.votes)])];
  }
  await expect.poll(shown, { interval: 5, message: JSON.stringify(story) }).toEqual([voter.votes()]);
  expect(cards.sync.refused).toEqual([]);
});
