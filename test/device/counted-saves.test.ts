/** The law of a counter on a device: each step counts once, through drafts, forms and plain saves, beside conflicts and refusals. */

import { expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import type { DeviceDatabase } from '../../src/sdk/device/device.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { RuledWorld } from './ruled-world.ts';

interface Card {
  readonly votes: number;
  readonly title: string;
  readonly [other: `field${number}`]: boolean;
}

const world = new RuledWorld();
/** Stories that have shown a fault. */
const findings = [23, 58, 70, 93, 137, 180, 212, 340, 353, 399, 440];
const seeds = [...new Set([...Array(sizeOfRun(20, 600)).keys(), ...findings])];

it.each(seeds)('a counter has each step once in story %i', async (seed) => {
  const random = new SeededRandom(seed);
  const { name } = await world.board(
    { strategy: 'multi-leader', fields: { votes: 'counter' } },
    { votes: 0, title: '' },
  );
  const remote = world.client.database<Card>(name);
  const { line, notes } = world.phone(name);
  const cards = notes as unknown as DeviceDatabase<Card>;
  await cards.synced();
  const [seen, draft] = [(await cards.get('a'))!, cards.draft('a')];
  await draft.ready;
  const story: unknown[] = [];
  let [votes, form] = [0, { votes: 0 }];

  function change(who: string, card: Pick<Card, 'votes'>): Partial<Card> {
    const step = random.pick([1, 1, -1, 0, 0]);
    const other = random.chance(0.5) ? { title: `${story.length}` } : { [`field${story.length}`]: true };
    votes += step;
    story.push(who, step || other);
    return step ? { votes: card.votes + step } : other;
  }
  const acts = [
    async () => {
      draft.change(change('draft', draft.value!));
      await draft.flush();
    },
    async () => {
      const changed = change('form', form);
      form = { ...form, ...changed };
      // Some forms name only the field that the person has touched.
      await cards.save(seen, seed % 61 > 40 ? changed : form);
    },
    () => cards.get('a').then((card) => cards.save(card!, change('save', card!))),
    () => {
      const { votes = 0, ...set } = change('node', { votes: 0 });
      return remote.patch('a', votes ? { increment: { votes } } : { set });
    },
  ];
  const validate = (body: string) =>
    remote.update('_design/rules', () => ({ validate_doc_update: `function () {${body}}` }) as never);
  const retryAll = () => Promise.all(cards.sync.refused.map((each) => cards.retry(each)));

  /** Holds the traffic up, because a device pauses after a failed request. */
  async function offline(work: () => Promise<void>): Promise<void> {
    const working = Promise.resolve().then(work);
    line.news = () => working;
    line.fetch = (url, init) => working.then(() => world.fetch(url, init));
    await working;
  }

  for (let round = 0; round < 4; round++) {
    const isRefused = random.chance(0.5);
    await offline(async () => {
      for (let count = random.between(1, 4); count > 0; count--) await random.pick(acts)();
      if (isRefused) await validate("throw { forbidden: 'locked' };");
    });
    await cards.synced();
    await validate('');
    story.push(isRefused ? 'refused' : 'synced');
    if (!isRefused || !random.chance(0.3)) continue;
    story.push('retried', cards.sync.refused.length);
    await retryAll();
  }
  await draft.close();
  await cards.synced();
  await retryAll();
  await cards.synced();
  async function shown() {
    const { _conflicts = [], votes } = (await remote.get('a', { conflicts: true }))!;
    const others = await Promise.all(_conflicts.map((rev) => remote.get('a', { rev })));
    return [...new Set([votes, ...others.map((side) => side!.votes)])];
  }
  await expect.poll(shown, { interval: 5, message: JSON.stringify(story) }).toEqual([votes]);
  expect(cards.sync.refused).toEqual([]);
});
