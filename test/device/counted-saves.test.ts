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
const findings = [23, 58, 70, 93, 137, 180, 212, 340, 353, 399, 440, 1_105, 1_181, 1_239];
/** From this seed on, stories have longer rounds, more clashes, and people who end conflicts. */
const firstDenseSeed = 1_000;
const denseSeeds = [...Array(sizeOfRun(5, 250)).keys()].map((each) => firstDenseSeed + each);
const seeds = [...new Set([...Array(sizeOfRun(20, 600)).keys(), ...denseSeeds, ...findings])];

it.each(seeds)('a counter has each step once in story %i', async (seed) => {
  const [random, isDense] = [new SeededRandom(seed), seed >= firstDenseSeed];
  const { name } = await world.board(
    { strategy: 'multi-leader', fields: { votes: 'counter' } },
    { votes: 0, title: '' },
  );
  const remote = world.client.database<Card>(name);
  const { hold, notes } = world.phone(name);
  const cards = notes as unknown as DeviceDatabase<Card>;
  await cards.synced();
  const [seen, draft] = [(await cards.get('a'))!, cards.draft('a')];
  await draft.ready;
  const story: unknown[] = [];
  let votes = 0;
  let form: Pick<Card, 'votes'> & Partial<Card> = { votes };

  function change(who: string, card: Pick<Card, 'votes'>): Partial<Card> {
    const step = random.pick([1, 1, -1, 0, 0]);
    const other = random.chance(isDense ? 0.9 : 0.5)
      ? { title: `${story.length}` }
      : { [`field${story.length}`]: true };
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
  async function rewriteTitle() {
    story.push('title');
    await cards.save((await cards.get('a'))!, { title: `${story.length}` });
  }
  async function removeSide() {
    const { _conflicts = [], _rev } = (await cards.get('a', { conflicts: true }))!;
    if (_conflicts.length === 0) return;
    story.push('side');
    await cards.remove({ _id: 'a', _rev: random.pick([_rev, ..._conflicts]) });
  }
  async function typeInForm() {
    story.push('typing');
    for (let letter = 0; letter < 40; letter++) {
      form = { ...form, title: `${story.length} ${letter}` };
      await cards.save(seen, form);
    }
  }
  if (isDense) acts.push(acts[1]!, acts[1]!, acts[3]!, rewriteTitle, rewriteTitle, removeSide, typeInForm);
  const validate = (body: string) =>
    remote.update('_design/rules', () => ({ validate_doc_update: `function () {${body}}` }) as never);
  const retryAll = () => Promise.all(cards.sync.refused.map((each) => cards.retry(each)));

  for (let round = 0; round < 4; round++) {
    const isRefused = random.chance(0.5);
    await hold(async () => {
      for (let count = random.between(1, isDense ? 8 : 4); count > 0; count--) await random.pick(acts)();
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
